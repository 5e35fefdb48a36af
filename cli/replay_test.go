package cli

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
)

// A run that loses messages replays byte for byte, and shrinks to a smaller run with the same
// anomaly.
func TestReplaysAndShrinksExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	t.Chdir(t.TempDir())
	s := runJSON(t, "--nodes", "2", "--set", "preset=vendor", "--nemesis", "slow:follower,wipe:leader,promote", "--time", "20s", "--seed", "3")
	require.Equal(t, 4, s.Exit, "%+v", s)

	r := runCLI(t, "replay", s.Run)
	require.Zero(t, r.code, r.stdout+r.stderr)
	require.Contains(t, r.stdout, "byte-identical, attempt ")

	r = runCLI(t, "shrink", s.Run, "--json", "--within", "10m") // it ends long before that
	require.Equal(t, 4, r.code, r.stderr)
	var shrunk shrinkResult
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &shrunk))
	require.Equal(t, s.Anomalies[0].Class, shrunk.Anomalies[0].Class)
	require.Len(t, s.Faults, shrunk.Before.Injections+1, "the last fault is the closing crash")
	require.Len(t, shrunk.Faults, shrunk.After.Injections)
	require.Less(t, shrunk.After.Injections, shrunk.Before.Injections)
	require.Less(t, shrunk.After.Sends, shrunk.Before.Sends)
	require.Positive(t, shrunk.After.LoadMS)
	require.Equal(t, shrunk.Replays, *shrunk.Reproduced)

	r = runCLI(t, "replay", "missing")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, "missing")
}

// With --json, the output is a JSON object even if the run does not exist.
func TestShrinkReportsErrorAsJSON(t *testing.T) {
	r := runCLI(t, "shrink", "/nowhere", "--json")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stdout, `"error":`)
	require.Contains(t, r.stdout, `"before":`)
}

func TestReplayAndShrinkTakeTheLatestRun(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, command := range []string{"replay", "shrink"} {
		r := runCLI(t, command)
		require.Equal(t, 1, r.code)
		require.Contains(t, r.stderr, "there is no saved run in runs")
		require.Contains(t, runCLI(t, command, "--store", "other").stderr, "there is no saved run in other")
		require.Contains(t, runCLI(t, command, "a", "b").stderr, "takes one run directory")
	}
	runJSON(t, "--nemesis", "none", "--time", "1s", "--keep", "always", "--seed", "1")
	latest := runJSON(t, "--nemesis", "none", "--time", "1s", "--keep", "always", "--seed", "2").Run

	require.Contains(t, runCLI(t, "shrink").stderr, latest+" has no anomaly")
	r := runCLI(t, "replay", "--runs", "1", "--json")
	require.Contains(t, r.stderr, "latest run: "+latest+"\n")
	var result replayResult
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &result), "standard output must have only the result")
	require.Equal(t, 1, result.Replays)
}
