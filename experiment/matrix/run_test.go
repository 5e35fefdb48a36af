package matrix

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
)

// TestMain lets the test binary act as a simulation's child process.
func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

const testMatrixYAML = `
rows:
- {id: T-1, what: nothing is lost, nodes: 1, time: 2s, must-not: [lost-write]}
- {id: T-2, what: this cannot appear, nodes: 1, time: 2s, must: [duplicate], seeds: 2}
- {id: T-3, what: nothing is that fast, nodes: 1, time: 2s, availability: [acknowledged > 100000]}
- {id: T-4, what: there are no nodes to cut off, nodes: 2, time: 2s, must-not: [lost-write], unsupported: not here}
- {id: T-5, what: this needs a bug, time: 2s, must: [invariant], mutant: MS-01}
- {id: T-6, what: this cannot be configured, mode: none, must-not: [lost-write]}
- {id: T-7, what: later, todo: no time}
- {id: T-8, what: no run is that long, nodes: 1, time: 2s, must-not: [lost-write], needs: [longest gap > 1m]}
`

func TestRun(t *testing.T) {
	trials.Integration(t, "runs a matrix")
	rows, err := Read([]byte(testMatrixYAML), "sim")
	require.NoError(t, err)
	store := t.TempDir()
	var reported []string
	results, err := Run(t.Context(), experiment.Standard(), rows, Options{
		Env: "sim", Seed: 1, Seeds: 2, Jobs: 2, Store: store, Ended: func(r *report.MatrixRow) { reported = append(reported, r.ID) },
	})
	require.NoError(t, err)
	require.Len(t, reported, 8)
	var got []string
	for i := range results {
		got = append(got, string(results[i].Status))
	}
	require.Equal(t, []string{"pass", "fail", "fail", "unsupported", "unsupported", "error", "todo", "fail"}, got, "%+v", results)
	require.Equal(t, 2, results[0].Seeds)
	require.Equal(t, 2, results[1].Seeds, "no more than the row allows")
	require.Contains(t, results[1].Reason, "no duplicate")
	require.Equal(t, []uint64{0, 0, 1}, []uint64{results[0].FailedSeed, results[1].FailedSeed, results[2].FailedSeed})
	require.Len(t, results[2].Runs, 1, "an unexpected run is kept even if it is valid")
	require.FileExists(t, filepath.Join(results[2].Runs[0], "history.jsonl"))
	require.Contains(t, results[7].Reason, "22 of 22 seeds were inconclusive")
	require.Len(t, results[7].Runs, 1, "only one inconclusive run is kept")
	kept, err := os.ReadDir(store)
	require.NoError(t, err)
	require.Len(t, kept, 2, "no other run is kept")

	summary := report.NewMatrix("sim", results)
	require.Equal(t, 1, summary.Exit())
	require.NoError(t, Save(summary, store, series.Shard{Index: 1, Count: 2}))
	merged, err := Merge([]string{store}, "sim", append(rows, Row{ID: "T-9", What: "belongs to another shard"}))
	require.NoError(t, err)
	require.Equal(t, results, merged.Rows[:8])
	require.Equal(t, report.RowUnknown, merged.Rows[8].Status)
	_, err = Merge([]string{t.TempDir()}, "sim", rows)
	require.ErrorContains(t, err, "matrix-")
	_, err = Merge([]string{store}, "docker", rows)
	require.Error(t, err)
	require.NoError(t, Save(summary, store, series.Shard{Index: 1, Count: 1}))
	_, err = Merge([]string{store}, "sim", rows)
	require.ErrorContains(t, err, "different runs", "a stale result must not hide a missing shard")

	var b strings.Builder
	require.NoError(t, summary.JUnit(&b))
	require.Contains(t, b.String(), `tests="8" failures="3" errors="1" skipped="3"`)
}

func TestRunInterrupted(t *testing.T) {
	rows, err := Read([]byte(testMatrixYAML), "sim")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	results, err := Run(ctx, experiment.Standard(), rows[:1], Options{Env: "sim", Seed: 1, Seeds: 1, Store: t.TempDir()})
	require.NoError(t, err)
	require.Equal(t, report.RowUnknown, results[0].Status)
	require.Equal(t, 2, report.NewMatrix("sim", results).Exit())
}

func TestParseBuilds(t *testing.T) {
	all, err := parseBuilds("ASSAY_MUTANT=MS-01 /m/assay\n/m/RF-12/assay\n", []string{"MS-01", "RF-12"})
	require.NoError(t, err)
	require.Equal(t, map[string]experiment.Build{
		"MS-01": {Program: "/m/assay", Env: []string{"ASSAY_MUTANT=MS-01"}}, "RF-12": {Program: "/m/RF-12/assay", Env: []string{}},
	}, all)
	_, err = parseBuilds("", []string{"MS-01"})
	require.ErrorContains(t, err, "did not build MS-01")
}
