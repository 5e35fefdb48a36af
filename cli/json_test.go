package cli

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/experiment/rundiff"
	"github.com/assay-project/assay/harness"
)

// decodeOutput runs a command with --json, and requires an exit code and one object without nulls.
func decodeOutput[T any](t *testing.T, code int, args ...string) (result T) {
	t.Helper()
	r := runCLI(t, append(args, "--json")...)
	require.Equal(t, code, r.code, r.stderr)
	require.NotContains(t, r.stdout, `":null`)
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &result))
	return result
}

func TestListJSONMatchesTheText(t *testing.T) {
	type lists = map[string][]listedEntry
	all := decodeOutput[lists](t, 0, "list")
	for _, category := range listCategories {
		require.NotEmpty(t, all[category], category)
		require.Equal(t, lists{category: all[category]}, decodeOutput[lists](t, 0, "list", category))
		text := "\n" + runCLI(t, "list", category, "--all").stdout
		for _, e := range all[category] {
			require.Contains(t, text, "\n"+e.Name)
			require.NotEmpty(t, e.Doc, e.Name)
		}
	}
	local := make(map[string]listedFault)
	for _, f := range decodeOutput[listResult](t, 0, "list", "faults", "--env", "local").Faults {
		local[f.Name] = f
	}
	require.NotContains(t, local, "power")
	require.Contains(t, local["kill"].Roles, "leader")
	require.Equal(t, "sustained", local["pause"].Timing)
}

func TestExplainJSON(t *testing.T) {
	all := decodeOutput[explainResult](t, 0, "explain").Entries
	for word, want := range map[string]string{
		"g1a": "aborted-read: anomaly class", "rule 5": "leader-completeness: replication rule", "vms-04": "VMS-04: matrix row",
		"permitted": "PERMITTED: verdict", "UNKNOWN": "UNKNOWN: verdict", "protected": "strength: term", "linearizable": "linearizable: term",
	} {
		entries := decodeOutput[explainResult](t, 0, "explain", word).Entries
		require.Len(t, entries, 1)
		require.Equal(t, want, entries[0].ID+": "+entries[0].Kind)
		require.Contains(t, all, entries[0])
	}
}

func TestLookupErrorsAsJSON(t *testing.T) {
	for _, args := range []string{"list nope", "list --env nope", "list modes --target nope", "explain nope", "replay nope", "replay --nope"} {
		require.NotEmpty(t, decodeOutput[struct{ Error string }](t, 1, strings.Fields(args)...).Error, args)
	}
}

func TestReplayJSON(t *testing.T) {
	run := runJSON(t, "--nemesis", "none", "--time", "2s", "--seed", "1", "--keep", "always", "--store", t.TempDir()).Run
	r := runCLI(t, "replay", run, "--runs", "1", "--until", "1500ms", "--json")
	var got replayResult
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &got), r.stderr)
	require.Equal(t, r.code, got.Exit)
	require.Equal(t, got.Identical == 1, got.Verdict == "reproduced") // not every machine replays exactly
	require.Equal(t, 1, got.Replays)
	require.Len(t, got.Nodes, 3)
}

func TestReplayJSONOfDivergence(t *testing.T) {
	r := &replay.Result{
		Runs: 2, Same: 1, Exact: true, States: [][]harness.NodeState{nil, {{Node: "n2", Up: true, Role: "leader", Epoch: 3, End: 9, Committed: 8}}},
		First: &rundiff.Difference{File: "history.jsonl", Line: 7, At: time.Second, Want: "a", Got: "b", Run: "runs/x"},
	}
	b, err := json.Marshal(newReplayResult(r, nil))
	require.NoError(t, err)
	require.JSONEq(t, `{"verdict":"diverged","exit":2,"replays":2,"identical":0,"same_outcome":1,"simulated":true,"other_build":false,
		"difference":{"file":"history.jsonl","line":7,"at_ms":1000,"original":"a","replay":"b","run":"runs/x"},
		"nodes":[{"node":"n2","group":1,"up":true,"role":"leader","epoch":3,"log_end":9,"high_watermark":8}]}`, string(b))
	failed := newReplayResult(r, errors.New("disk full"))
	require.Equal(t, []any{"error", 1, "disk full", 2}, []any{failed.Verdict, failed.Exit, failed.Error, failed.Replays})
}
