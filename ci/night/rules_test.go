package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
)

func TestSummarySumsRuleCounts(t *testing.T) {
	to := store(t.TempDir())
	require.NoError(t, series.WriteJSON(to.path("plan.json"), &plan{Ended: true, Seeds: 4, Shards: 1}))
	for _, mode := range []string{"isr", "dledger"} {
		it := item{ID: mode, Stage: stageSwarm, Args: strings.Fields("run --seeds 2 --seed 1 --mode " + mode)}
		printed := seedsOf(it.Args, 0)
		for i, seed := range printed["seeds"].([]object) {
			seed["covered"] = judge.Covered{Rules: []checker.RuleCount{
				{Rule: "idle", Number: 9, Missing: "votes"},
				{Rule: "busy", Number: 2, Checked: 600, Violated: i, Exempted: map[string]int{"rare": i, "unused": 0}},
			}}
		}
		require.NoError(t, to.finish(&result{Item: it, Outcomes: it.outcomes(&series.Output{Stdout: []byte(printed.String())})}))
	}
	p, done, err := to.load()
	require.NoError(t, err)
	require.Empty(t, done["isr"].Outcomes[0].Covered.Rules, "only the sum is stored")
	markdown, err := sum(p, done).write(to)
	require.NoError(t, err)
	require.Contains(t, markdown, "| 2 | busy | 2,400 | 2 | rare: 2; unused: 0 |\n| 9 | idle | 0 | 0 |  |\n")
	require.Contains(t, markdown, "Never checked: idle (missing evidence: votes).")
	require.Contains(t, markdown, "Exemptions that never applied: busy/unused.")
	require.Equal(t, 2, strings.Count(markdown, "Invariants never checked in this mode: idle"))
	page, err := os.ReadFile(to.path("index.html"))
	require.NoError(t, err)
	require.Contains(t, string(page), "<td>busy<td>2,400<td>2<td>rare: 2; unused: 0")
	require.Contains(t, string(page), "<td>busy<td>1,200<td>1<td>rare: 1; unused: 0")
}
