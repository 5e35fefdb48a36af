// Package testcache stops go test from reusing the result of a test whose inputs it cannot see.
//
// go test reuses a pass until the test binary changes, or an environment variable or a file in the
// module that the test read. It does not know about a container image, a server's executable, a
// running cluster or a random seed, so it would report a pass for a server that was never tested.
package testcache

import (
	"flag"
	"os"
	"sync"
	"testing"
)

// Disable keeps the result of the running test binary out of go test's cache.
func Disable(t testing.TB) {
	t.Helper()
	if err := DisableForProcess(); err != nil {
		t.Logf("assay: note: go test may reuse this result without running the test; pass -count=1: %v", err)
	}
}

// DisableForProcess is Disable for code that has no test. Outside a test binary, it does nothing.
func DisableForProcess() error { return disableOnce() }

// Package testing has no API for this. go test caches a result only if the binary wrote a well-formed
// log of its inputs, and it names that file only if caching is on. The binary holds the file open,
// so replacing it leaves go test an empty one. It must exist, for a TestMain that calls m.Run again.
var disableOnce = sync.OnceValue(func() error {
	inputLog := flag.Lookup("test.testlogfile")
	if inputLog == nil || inputLog.Value.String() == "" {
		return nil
	}
	path := inputLog.Value.String()
	if err := os.Remove(path); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o600)
})
