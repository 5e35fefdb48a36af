package cli

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
)

// parseCompare parses and validates the flags of `assay compare` as the command does.
func parseCompare(t *testing.T, args ...string) ([]experiment.Configuration, error) {
	t.Helper()
	a := &app{catalog: experiment.Standard()}
	f := compareFlags{runFlags: runFlags{spec: experiment.Default()}}
	cmd := a.compareCommand()
	cmd.ResetFlags()
	f.bind(cmd, nil)
	require.NoError(t, cmd.ParseFlags(args))
	require.NoError(t, f.completeSpec(a.catalog))
	all, err := f.configurations()
	require.NoError(t, err)
	_, err = a.catalog.PrepareComparison(t.Context(), f.spec, all)
	return all, err
}

// The output is one JSON object. Each column has the fields of `assay run --json` and the compared
// metrics.
func TestCompareJSON(t *testing.T) {
	t.Chdir(t.TempDir())
	r := runCLI(t, "compare", "--json", "--set-a", "replication=async", "--set-b", "replication=sync", "--set-b", "copies=3",
		"--nemesis", "kill:follower", "--time", "10s", "--interval", "6s", "--seed", "4")
	require.Zero(t, r.code, r.stderr)
	require.Equal(t, "seed 4\n", r.stderr)
	require.Equal(t, 1, strings.Count(r.stdout, "\n"), "one object: %q", r.stdout)
	require.NotContains(t, r.stdout, "null")
	var got struct {
		Seed    uint64
		Plan    struct{ Strikes []any }
		Columns []map[string]any
	}
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &got))
	require.EqualValues(t, 4, got.Seed)
	require.NotEmpty(t, got.Plan.Strikes)
	require.Len(t, got.Columns, 2)
	a, b := got.Columns[0], got.Columns[1]
	require.Equal(t, map[string]any{"replication": "async"}, a["set"])
	require.Equal(t, map[string]any{"replication": "sync", "copies": "3"}, b["set"])
	for _, key := range []string{
		"name", "mode", "target", "verdict", "exit", "ops", "anomalies", "faults", "reproduce", "acked", "weak", "weak_lost", "lost", "duplicate", "longest_gap_ms",
		"gaps", "p50_ms", "p99_ms", "per_function",
	} {
		require.Contains(t, a, key)
	}
	require.GreaterOrEqual(t, len(a["gaps"].([]any)), 3, "one entry per partition of the permanent topic")
	require.Greater(t, b["longest_gap_ms"], 900.0, "copies=3 needs every follower")
	require.Less(t, a["longest_gap_ms"], 900.0, "async replication needs no follower")
	require.Greater(t, b["p50_ms"], a["p50_ms"], "sync replication adds latency")
}

// The text output starts with the seed, and ends with the reproduction command and the verdict.
func TestCompareText(t *testing.T) {
	t.Chdir(t.TempDir())
	r := runCLI(t, "compare", "--mode", "master-slave,dledger", "--set-b", "flush=async", "--time", "3s", "--seed", "11")
	require.Zero(t, r.code, r.stderr)
	lines := strings.Split(strings.TrimSpace(r.stdout), "\n")
	require.Equal(t, "seed 11", lines[0])
	require.Equal(t, "VALID (exit 0): master-slave: valid, dledger: valid", lines[len(lines)-1])
	require.Contains(t, lines[1], "master-slave lost none of ")
	require.Equal(t, "assay compare --mode master-slave,dledger --nemesis none --time 3s --seed 11 --set-b flush=async", lines[len(lines)-3])
	all, err := parseCompare(t, strings.Fields(lines[len(lines)-3])[2:]...)
	require.NoError(t, err)
	require.Equal(t, []experiment.Configuration{{Mode: "master-slave"}, {Mode: "dledger", Options: map[string]string{"flush": "async"}}}, all)
}

// Every `assay compare` example in the help passes validation.
func TestCompareExamplesAreValid(t *testing.T) {
	lines := regexp.MustCompile(`(?m)^  assay compare --.*$`).FindAllString(runCLI(t, "compare", "--help").stdout, -1)
	require.Greater(t, len(lines), 3)
	for _, line := range lines {
		_, err := parseCompare(t, strings.Fields(line)[2:]...)
		require.NoError(t, err, line)
	}
}
