package assaytest_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/cluster"
)

// go test caches a result only if the test binary logged its inputs. Package testcache tests that.
func TestResultsAreNotCached(t *testing.T) {
	for _, tc := range []struct {
		name      string
		userTest  func(t *testing.T)
		cacheable bool
	}{
		{name: "control", userTest: func(*testing.T) {}, cacheable: true},
		{name: "Run", userTest: func(t *testing.T) {
			assaytest.Run(t, assaytest.Spec{Mode: "dledger", Time: 10 * time.Second, Nemesis: []string{"kill"}, Seed: 1})
		}},
		{name: "Corpus", userTest: func(t *testing.T) {
			const entry = "master-slave-invalid-lost-write-9"
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(filepath.Join(dir, entry), os.DirFS(filepath.Join(corpusDir, entry))))
			assaytest.Corpus(t, dir)
		}},
		{name: "Start", userTest: func(t *testing.T) { cluster.Start(t, cluster.Nodes(1)) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if isChild() {
				tc.userTest(t)
				return
			}
			inputLog := filepath.Join(t.TempDir(), "testlog.txt")
			out, err := childCommand(t, t.TempDir(), "-test.testlogfile="+inputLog).CombinedOutput()
			require.NoError(t, err, string(out))
			inputs, err := os.ReadFile(inputLog)
			require.NoError(t, err)
			require.Equal(t, tc.cacheable, len(inputs) > 0)
		})
	}
}
