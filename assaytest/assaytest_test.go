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
	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/internal/trials"
)

func spec(t *testing.T) experiment.Spec {
	s := experiment.Default()
	s.Time, s.Interval, s.Seed, s.Store = 12*time.Second, 4*time.Second, 1, t.TempDir()
	return s
}

// TestValid: a run inside the test's own process and bubble.
func TestValid(t *testing.T) {
	s := spec(t)
	s.Nemesis = []string{"kill", "partition"}
	s.Options = map[string]string{"replication": "sync", "copies": "2"}
	res := assaytest.Run(t, s)
	require.Positive(t, res.Summary.Ops.OK)
	left, err := filepath.Glob(filepath.Join(s.Store, "*"))
	require.NoError(t, err)
	require.Empty(t, left, "a valid run is not kept")
}

// TestPermitted: losses that nobody promised to prevent are accepted on request.
func TestPermitted(t *testing.T) {
	s := spec(t)
	s.Nemesis = []string{"power:leader"}
	res := assaytest.Run(t, s, assaytest.AllowPermitted())
	require.Contains(t, []int{0, 4}, res.Summary.Exit)
}

// TestFails: the alarm is tested. The test runs itself once more in a process of its own, where an
// unpermitted verdict has to fail it.
func TestFails(t *testing.T) {
	const role = "ASSAYTEST_FAIL"
	if dir := os.Getenv(role); dir != "" {
		s := spec(t)
		s.Nemesis, s.Store, s.Time = []string{"power:leader"}, dir, 40*time.Second
		assaytest.Run(t, s) // loses messages under flush=async: permitted, but not here
		return
	}
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFails$", "-test.v")
	cmd.Env = append(os.Environ(), role+"="+dir)
	out, err := cmd.CombinedOutput()
	require.Error(t, err, string(out))
	require.Contains(t, string(out), "assay: permitted (exit 4)")
	require.Regexp(t, `(?m)^\s+\d+ lost-write \(allowed\): message \d+ was acknowledged`, string(out))
	require.NotContains(t, string(out), "assay run ", "that would run something else than the test")
	require.Contains(t, string(out), "assaytest.AllowPermitted()")
	require.Contains(t, string(out), "ASSAY_SEED=1 go test -run '^TestFails$' ")
	require.Contains(t, string(out), " -count=1 github.com/assay-project/assay/assaytest\n")
	reports, err := filepath.Glob(filepath.Join(dir, "*", "report.html"))
	require.NoError(t, err)
	require.Len(t, reports, 1, "the run is kept")
	require.Contains(t, string(out), reports[0])
}

// TestSeeds: an experiment without a seed takes that of the environment, or draws one. `go test -v`
// shows it first, and the verdict with its figures last. The test runs itself once more for each.
func TestSeeds(t *testing.T) {
	const role = "ASSAYTEST_SEEDS"
	if given := os.Getenv(role); given != "" {
		s := spec(t)
		s.Time, s.Seed = 2*time.Second, 0
		if given == "7" {
			s.Seed = 7
		}
		assaytest.Run(t, s)
		return
	}
	run := func(env ...string) string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSeeds$", "-test.v")
		cmd.Env = append(slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, assaytest.SeedEnv+"=") }), env...)
		out, _ := cmd.CombinedOutput() // what it says is looked at
		return string(out)
	}
	seeds := regexp.MustCompile(`(?s)assay: seed (\d+)\n.*assay: seed (\d+): valid \(exit 0\), \d+ ok, 0 weak, \d+ info, \d+ fail(?:, \d+ never sent)?\n`)
	first := run(role + "=none")
	drawn := seeds.FindStringSubmatch(first)
	require.Len(t, drawn, 3, first)
	require.Equal(t, drawn[1], drawn[2])
	require.NotEqual(t, drawn, seeds.FindStringSubmatch(run(role+"=none")), "each time another one")
	require.Equal(t, "4711", seeds.FindStringSubmatch(run(role+"=none", "ASSAY_SEED=4711"))[1])
	require.Equal(t, "7", seeds.FindStringSubmatch(run(role+"=7", "ASSAY_SEED=4711"))[1], "the spec's own one counts")
	require.Contains(t, run(role+"=none", "ASSAY_SEED=x"), `ASSAY_SEED="x" (want a whole number`)
}

// TestReplays: a run that failed in a test fails there again, in a process of its own and exactly
// from then on. The test runs itself once more for each.
func TestReplays(t *testing.T) {
	const role = "ASSAY_TEST_REPLAYS" // of the environment only what is meant for assay reaches a simulation
	if dir := os.Getenv(role); dir != "" {
		t.Run("of a (sub) test", func(t *testing.T) {
			s := spec(t)
			s.Nemesis, s.Store, s.Time = []string{"power:leader"}, dir, 40*time.Second
			assaytest.Run(t, s)
		})
		return
	}
	trials.Integration(t, "runs many simulations") // not earlier: a simulation's process would skip itself
	dir := t.TempDir()
	run := func(env ...string) string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReplays$", "-test.v")
		cmd.Env = append(append(os.Environ(), role+"="+dir), env...)
		out, err := cmd.CombinedOutput()
		require.Error(t, err, string(out))
		require.Contains(t, string(out), "assay: permitted (exit 4)")
		return string(out)
	}
	again := regexp.MustCompile(`ASSAY_REPLAY=(\S+) go test`)
	first := again.FindStringSubmatch(run())
	require.Len(t, first, 2)
	out := run(first[0][:len(first[0])-len(" go test")])
	require.Contains(t, out, "it ran inside a test process")
	kept := regexp.MustCompile(`the last replay was saved to (\S+)`).FindStringSubmatch(out)
	require.Len(t, kept, 2, out)
	out = run(assaytest.ReplayEnv + "=" + kept[1])
	if sim.Repeatable().Why == "" {
		require.Contains(t, out, "byte-identical, attempt 1 of 20")
	}
	require.DirExists(t, kept[1])
}
