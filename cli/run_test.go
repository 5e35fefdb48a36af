package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// runJSON runs `assay run --json` and returns the decoded output.
func runJSON(t *testing.T, args ...string) judge.Summary {
	t.Helper()
	r := runCLI(t, append([]string{"run", "--json"}, args...)...)
	var s judge.Summary
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &s), "one object and nothing else: %q %q", r.stdout, r.stderr)
	require.Equal(t, s.Exit, r.code)
	require.Contains(t, r.stderr, "seed ", "the seed must be printed on standard error")
	return s
}

func TestCrashStepSeriesPrintsOneResult(t *testing.T) {
	t.Chdir(t.TempDir())
	r := runCLI(t, "run", "--json", "--nodes", "1", "--nemesis", "swarm/crash-steps", "--seed", "1")
	require.Equal(t, judge.ExitValid, r.code, r.stderr)
	require.True(t, json.Valid([]byte(r.stdout)), r.stdout)
	require.Regexp(t, `which passed \d+ crash steps:[^:]*crash@tear=N.seg`, r.stderr)
}

var leaderWipeFlags = []string{"--nodes", "2", "--nemesis", "slow:follower,wipe:leader,promote", "--time", "40s"}

// With replication=async, wiping the leader loses acknowledged messages, which the configuration's
// guarantees allow.
func TestAsyncReplicationLossIsPermitted(t *testing.T) {
	t.Chdir(t.TempDir())
	var s judge.Summary
	for _, seed := range []string{"1", "2", "3"} { // the seed alone does not determine which messages the wipe affects
		if s = runJSON(t, append(leaderWipeFlags, "--set", "replication=async", "--seed", seed)...); s.Exit == 4 {
			break
		}
	}
	require.Equal(t, 4, s.Exit, "%+v", s)
	require.Equal(t, "permitted", s.Verdict)
	for _, a := range s.Anomalies {
		require.True(t, a.Permitted)
	}
	lost := s.Anomalies[0]
	require.EqualValues(t, "lost-write", lost.Class, "lost writes must be listed first")
	require.NotEmpty(t, lost.Witnesses)
	require.Contains(t, lost.Explanation, "was acknowledged")
	require.NotEmpty(t, s.Faults)
	for _, f := range s.Faults {
		require.NotEmpty(t, f.Effect, "%+v", f)
	}

	// The saved run can be checked again, shown and reproduced.
	for _, name := range []string{histories.ManifestFile, histories.HistoryFile, histories.VerdictFile, histories.ReportFile, "nodes/n1.log", "nodes/n2.log"} {
		require.FileExists(t, filepath.Join(s.Run, name))
	}
	r := runCLI(t, "check", s.Run, "--json")
	require.Equal(t, 4, r.code, r.stdout)
	r = runCLI(t, "show", s.Run, "--anomaly", "1")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "lost-write 1 of", "the numbers follow the order of the summary")
	history := filepath.Join(s.Run, histories.HistoryFile)
	r = runCLI(t, "check", history, "--json")
	require.Equal(t, 4, r.code, "the manifest in the same directory must be used")
	recorded, err := os.ReadFile(history)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("copy.jsonl", recorded, 0o644))
	r = runCLI(t, "check", "copy.jsonl", "--json")
	require.Equal(t, 3, r.code, "without the manifest no exemption applies")
	f := runFlags{}
	cmd := (&app{catalog: experiment.Standard()}).runCommand()
	cmd.ResetFlags()
	f.bind(cmd, nil)
	require.NoError(t, cmd.ParseFlags(strings.Fields(s.Reproduce)[2:]), s.Reproduce)
	require.Equal(t, s.Seed, f.spec.Seed)
	require.Equal(t, 2, f.spec.Nodes)

	// A plan can be taken from a run.
	rerun := runJSON(t, "--nodes", "2", "--set", "replication=sync", "--time", "40s", "--plan", s.Run)
	require.Len(t, rerun.Faults, len(s.Faults))
	require.Equal(t, 0, rerun.Exit, "%v", rerun.Unknown)
}

// With replication=sync and copies=2, wiping the leader loses no acknowledged message.
func TestSyncReplicationLosesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	s := runJSON(t, append(leaderWipeFlags, "--set", "replication=sync", "--set", "copies=2", "--seed", "1")...)
	require.Equal(t, 0, s.Exit, "%+v", s)
	require.Equal(t, "valid", s.Verdict)
	require.Greater(t, s.Ops.OK, int64(1000))
	require.Empty(t, s.Anomalies)
	require.NotNil(t, s.Unknown)
	for _, f := range s.Faults {
		require.NotEmpty(t, f.Effect, "%+v", f)
	}
	require.NoDirExists(t, s.Run, "a valid run is not kept by default")
}

// A power loss on the leader loses messages with RocketMQ's defaults, but not with flush=sync.
func TestPowerLoss(t *testing.T) {
	trials.Integration(t, "many simulations")
	t.Chdir(t.TempDir())
	s := runJSON(t, "--set", "preset=vendor", "--set", "flush=sync", "--nemesis", "power:leader", "--time", "20s", "--seed", "1", "--keep", "always")
	require.Equal(t, 0, s.Exit, "%+v", s)
	require.DirExists(t, s.Run)
	for _, seed := range []string{"1", "2", "3"} {
		if s = runJSON(t, "--set", "preset=vendor", "--nemesis", "power:leader", "--time", "20s", "--seed", seed); s.Exit == 4 {
			break
		}
	}
	require.Equal(t, 4, s.Exit, "%+v", s)
	r := runCLI(t, "run", "--set", "preset=vendor", "--nemesis", "power:all", "--time", "6s", "--interval", "5s", "--seed", "1", "--seeds", "2")
	require.Contains(t, r.stdout, "\nCause       never-flushed\n            seed 1: ", "a multi-seed summary must also report the cause")
}

// With --seeds, the summary aggregates the results of all seeds.
func TestSeeds(t *testing.T) {
	t.Chdir(t.TempDir())
	args := []string{"--nemesis", "kill", "--time", "8s", "--interval", "4s", "--seed", "5", "--seeds", "3", "--jobs", "2"}
	s := runJSON(t, args...)
	require.Equal(t, 0, s.Exit, "%+v", s)
	require.EqualValues(t, 5, s.Seed)
	require.Len(t, s.Seeds, 3)
	var ok int64
	for i, perSeed := range s.Seeds {
		require.EqualValues(t, 5+i, perSeed.Seed)
		require.Equal(t, "valid", perSeed.Verdict)
		ok += perSeed.Ops.OK
	}
	require.Equal(t, s.Ops.OK, ok)
	require.Contains(t, s.Reproduce, "--seed 5 --seeds 3 --jobs 2")
	entries, err := os.ReadDir("runs")
	require.NoError(t, err)
	require.Empty(t, entries)

	r := runCLI(t, append([]string{"run"}, args...)...)
	require.Zero(t, r.code)
	require.Contains(t, r.stdout, "Seeds       3 valid")
	require.Regexp(t, `--seed 5 --seeds 3 --jobs 2\n(?s:.*)\nVALID \(exit 0\): .*\n$`, r.stdout)
}

// The text output starts with the seed and ends with the verdict.
func TestRunText(t *testing.T) {
	t.Chdir(t.TempDir())
	r := runCLI(t, "run", "--nemesis", "none", "--time", "3s", "--seed", "11", "--progress")
	require.Zero(t, r.code, r.stdout+r.stderr)
	lines := strings.Split(strings.TrimSpace(r.stdout), "\n")
	require.Equal(t, "seed 11", lines[0])
	require.True(t, strings.HasPrefix(lines[len(lines)-1], "VALID (exit 0): "), r.stdout)
	require.Contains(t, lines, "Repeat      assay run --nemesis none --time 3s --seed 11")
	require.NotContains(t, r.stdout, "\x1b")
}
