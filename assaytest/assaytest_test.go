package assaytest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
)

func newSpec(t *testing.T) experiment.Spec {
	s := experiment.Default()
	s.Time, s.Interval, s.Seed, s.Store = 12*time.Second, 4*time.Second, 1, t.TempDir()
	return s
}

// The simulation runs in the test process, inside a synctest bubble.
func TestValidRunPassesAndIsRemoved(t *testing.T) {
	s := newSpec(t)
	s.Nemesis = []string{"kill", "partition"}
	s.Options = map[string]string{"replication": "sync", "copies": "2"}
	res := assaytest.Run(t, s)
	require.Positive(t, res.Summary.Ops.OK)
	remaining, err := filepath.Glob(filepath.Join(s.Store, "*"))
	require.NoError(t, err)
	require.Empty(t, remaining, "a valid run is not kept")
}

func TestAllowPermittedAcceptsAllowedLoss(t *testing.T) {
	s := newSpec(t)
	s.Nemesis, s.Options = []string{"power:leader"}, map[string]string{"preset": "vendor"}
	res := assaytest.Run(t, s, assaytest.AllowPermitted())
	require.Contains(t, []int{0, 4}, res.Summary.Exit)
}

// A spec without a seed uses ASSAY_SEED or a random seed. `go test -v` prints the seed first, and
// the verdict with the totals last. The test re-executes itself for each case.
func TestSeedSelection(t *testing.T) {
	const childEnv = "ASSAYTEST_SEEDS"
	if specSeed := os.Getenv(childEnv); specSeed != "" {
		s := newSpec(t)
		s.Nemesis, s.Time, s.Seed = []string{"none"}, 2*time.Second, 0
		if specSeed == "7" {
			s.Seed = 7
		}
		assaytest.Run(t, s)
		return
	}
	run := func(env ...string) string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSeedSelection$", "-test.v")
		cmd.Env = append(slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, assaytest.SeedEnv+"=") }), env...)
		out, _ := cmd.CombinedOutput() // only the output matters
		return string(out)
	}
	seedPattern := regexp.MustCompile(`=== ATTR +TestSeedSelection seed (\d+)\n +\S+ assay: seed (\d+)\n` +
		` +System (?s:.*)Guarantee (?s:.*)Sends +\d+ acknowledged(?s:.*)Repeat +ASSAY_SEED=(?s:.*)VALID \(exit 0\)`)
	first := run(childEnv + "=none")
	randomSeeds := seedPattern.FindStringSubmatch(first)
	require.Len(t, randomSeeds, 3, first)
	require.Equal(t, randomSeeds[1], randomSeeds[2])
	require.NotEqual(t, randomSeeds, seedPattern.FindStringSubmatch(run(childEnv+"=none")), "each run gets a new seed")
	require.Equal(t, "4711", seedPattern.FindStringSubmatch(run(childEnv+"=none", "ASSAY_SEED=4711"))[1])
	require.Equal(t, "7", seedPattern.FindStringSubmatch(run(childEnv+"=7", "ASSAY_SEED=4711"))[1], "the spec's seed takes precedence")
	require.Contains(t, run(childEnv+"=none", "ASSAY_SEED=x"), `ASSAY_SEED="x" (want a whole number`)
}

// A run that failed in a test fails again when it is replayed in a child process, and that replay
// can itself be replayed exactly. The test re-executes itself for each step.
func TestReplayReproducesFailure(t *testing.T) {
	const childEnv = "ASSAY_TEST_REPLAYS" // a simulation's process inherits only assay's environment variables
	if dir := os.Getenv(childEnv); dir != "" {
		t.Run("in a (sub) test", func(t *testing.T) {
			s := newSpec(t)
			s.Nemesis, s.Store, s.Time = []string{"power:leader"}, dir, 40*time.Second
			s.Options = map[string]string{"preset": "vendor"}
			assaytest.Run(t, s)
		})
		return
	}
	trials.Integration(t, "runs many simulations") // must come after the child's branch, or the child would skip
	dir := t.TempDir()
	run := func(env ...string) string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReplayReproducesFailure$", "-test.v")
		cmd.Env = append(append(os.Environ(), childEnv+"="+dir), env...)
		out, err := cmd.CombinedOutput()
		require.Error(t, err, string(out))
		require.Contains(t, string(out), "PERMITTED (exit 4)")
		return string(out)
	}
	replayPattern := regexp.MustCompile(`ASSAY_REPLAY=(\S+) go test`)
	first := replayPattern.FindStringSubmatch(run())
	require.Len(t, first, 2)
	out := run(first[0][:len(first[0])-len(" go test")])
	require.Contains(t, out, "it ran inside a test process")
	savedReplay := regexp.MustCompile(`the last replay was saved to (\S+)`).FindStringSubmatch(out)
	require.Len(t, savedReplay, 2, out)
	out = run(assaytest.ReplayEnv + "=" + savedReplay[1])
	if sim.Repeatable().Why == "" {
		require.Contains(t, out, "byte-identical, attempt 1 of 20")
	}
	require.DirExists(t, savedReplay[1])
}
