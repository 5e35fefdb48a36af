package cli

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/internal/trials"
)

// TestReplaysAndShrinksExactly: a run that loses messages is made again, and then smaller.
func TestReplaysAndShrinksExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	t.Chdir(t.TempDir())
	s := runJSON(t, "--nodes", "2", "--set", "replication=async", "--nemesis", "slow:follower,wipe:leader,promote", "--time", "20s", "--seed", "3")
	require.Equal(t, 4, s.Exit, "%+v", s)

	r := runCLI(t, "replay", s.Run)
	require.Zero(t, r.code, r.stdout+r.stderr)
	require.Contains(t, r.stdout, "byte-identical, attempt ")

	r = runCLI(t, "shrink", s.Run, "--json", "--within", "30s")
	require.Equal(t, 4, r.code, r.stderr)
	var small shrinkResult
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &small))
	require.Equal(t, s.Anomalies[0].Class, small.Anomalies[0].Class)
	require.Len(t, s.Faults, small.Before.Strikes)
	require.Len(t, small.Faults, small.After.Strikes)
	require.Less(t, small.After.Strikes, small.Before.Strikes)
	require.Less(t, small.After.Sends, small.Before.Sends)
	require.Positive(t, small.After.LoadMS)
	require.Equal(t, small.Replays, *small.Reproduced)

	r = runCLI(t, "replay", "missing")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, "missing")
}

// A script that asked for an object gets one, also when there is nothing to make smaller.
func TestShrinkFailsInJSON(t *testing.T) {
	r := runCLI(t, "shrink", "/nowhere", "--json")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stdout, `"error":`)
	require.Contains(t, r.stdout, `"before":`)
}
