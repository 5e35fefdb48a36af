package assaytest_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
)

// go test caches a result only if the test binary logged its inputs. Package testcache tests that.
func TestOnlySeededSimulationsAreCached(t *testing.T) {
	t.Setenv(assaytest.SeedEnv, "")
	run := func(change func(*assaytest.Spec)) func(*testing.T) {
		return func(t *testing.T) {
			spec := assaytest.Spec{Mode: "dledger", Time: 10 * time.Second, Nemesis: []string{"kill"}, Seed: 1}
			change(&spec)
			assaytest.Run(t, spec)
		}
	}
	for _, tc := range []struct {
		name      string
		userTest  func(t *testing.T)
		cacheable bool
		isSlow    bool
	}{
		{name: "control", userTest: func(*testing.T) {}, cacheable: true},
		{name: "seeded", userTest: run(func(*assaytest.Spec) {}), cacheable: true},
		{name: "random", userTest: run(func(s *assaytest.Spec) { s.Seed, s.Nemesis = 0, []string{"none"} })},
		{name: "kept", userTest: run(func(s *assaytest.Spec) { s.Keep = experiment.KeepAlways })},
		{name: "processes", isSlow: true, userTest: run(func(s *assaytest.Spec) { s.Env, s.Nemesis = "local", []string{"none"} })},
		{name: "Corpus", userTest: func(t *testing.T) {
			const entry = "master-slave-invalid-lost-write-9"
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(filepath.Join(dir, entry), os.DirFS(filepath.Join(corpusDir, entry))))
			assaytest.Corpus(t, dir)
		}},
		{name: "Start", userTest: func(t *testing.T) { cluster.Start(t, cluster.Nodes(1)) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if tc.isSlow {
				trials.Integration(t, "runs in real time")
			}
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
