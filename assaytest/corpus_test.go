package assaytest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
)

const found = "../histories/corpus/found"

// TestCorpus: what `assay corpus add` has kept in this repository.
func TestCorpus(t *testing.T) { assaytest.Corpus(t, found) }

// TestCorpusFails: a verdict that changes fails the test, and so does a corpus without a run. The
// test runs itself once more, where both have to fail.
func TestCorpusFails(t *testing.T) {
	const role = "ASSAYTEST_CORPUS"
	if dir := os.Getenv(role); dir != "" {
		assaytest.Corpus(t, dir)
		return
	}
	run := func(dir string) string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestCorpusFails$")
		cmd.Env = append(os.Environ(), role+"="+dir)
		out, err := cmd.CombinedOutput()
		require.Error(t, err, "%s", out)
		return string(out)
	}
	require.Contains(t, run(t.TempDir()), "there are no runs in ")

	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(found)))
	path := filepath.Join(dir, "master-slave-invalid-lost-write-9", "expected.json")
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(b), `"count": 21`, `"count": 20`, 1)), 0o644))
	out := run(dir)
	require.Equal(t, 1, strings.Count(out, "--- FAIL: TestCorpusFails/"), "one entry: %s", out)
	require.Regexp(t, `expected invalid \(exit 3\): 20 lost-write \(forbidden\), .*\n\s+got      invalid \(exit 3\): 21 lost-write`, out)
}
