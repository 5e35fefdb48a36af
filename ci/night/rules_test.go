package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
)

func TestSummarySumsRuleCounts(t *testing.T) {
	st := store(t.TempDir())
	require.NoError(t, series.WriteJSON(st.path("plan.json"), &plan{Finished: true, Seeds: 4, Shards: 1}))
	for _, mode := range []string{"isr", "dledger"} {
		it := huntItem(t, stageSwarm, "--seeds 2 --seed 1 --mode "+mode)
		it.ID = mode
		hunt := fakeHuntResult(it.Args).with("rules", ruleCounts{
			{Rule: "idle", Number: 909, Missing: "votes"},
			{Rule: "busy", Number: 902, Checked: 1200, Violated: 1, Exempted: map[string]int{"rare": 1, "unused": 0}},
		}).with("exemptions", []map[string]any{{"name": "event-log/x", "anomalies": map[string]int{"lost-write": 4}}})
		out := &series.Output{Stdout: []byte(hunt.String())}
		res := it.newResult(out)
		require.NoError(t, st.saveResult(res))
	}
	p, done, err := st.load()
	require.NoError(t, err)
	markdown, err := summarize(p, done).write(st)
	require.NoError(t, err)
	require.Contains(t, markdown, "| 902 | busy | 2,400 | 2 | rare: 2; unused: 0 |\n| 909 | idle | 0 | 0 |  |\n")
	require.Regexp(t, `Never checked: .*leader-completeness, .*idle \(missing evidence: votes\)\.`, markdown)
	require.Contains(t, markdown, "Exemptions that never applied: busy/unused.")
	require.Equal(t, 2, strings.Count(markdown, "Invariants never checked in this mode's swarm seeds: idle"))
	page, err := os.ReadFile(st.path("index.html"))
	require.NoError(t, err)
	require.Contains(t, markdown, "| event-log/x | lost-write | 8 |")
	require.Contains(t, string(page), "<td>event-log/x<td>lost-write<td>8")
	require.Contains(t, string(page), "<td>busy<td>2,400<td>2<td>rare: 2; unused: 0")
	require.Contains(t, string(page), "<td>busy<td>1,200<td>1<td>rare: 1; unused: 0")
}
