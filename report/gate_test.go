package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

func TestLastLineMentionsHeavyRejection(t *testing.T) {
	stall := []judge.AnomalySummary{{Class: checker.Stall, Count: 1, Permitted: true}}
	for sends, want := range map[histories.OpCounts]string{
		{OK: 50, Fail: 50}: "50 % of sends were rejected", {OK: 60, Fail: 10, Info: 30}: "40 % of sends were unacknowledged",
		{OK: 95, Fail: 5}: "", {Info: 100}: "",
	} {
		for _, s := range []judge.Summary{{Verdict: "valid", Sends: sends}, {Verdict: "permitted", Sends: sends, Anomalies: stall}} {
			var out strings.Builder
			require.NoError(t, Text(&out, &Document{Summary: s}, &Stats{}, Terminal{}))
			require.True(t, strings.HasSuffix(out.String(), want+"\n"), out.String())
			require.Equal(t, want != "", strings.Contains(out.String(), "of sends"))
		}
	}
}

func TestLookupsOfRealSystemsHaveARow(t *testing.T) {
	var out strings.Builder
	st := &Stats{Functions: []FunctionStats{{F: histories.List, Ops: histories.OpCounts{OK: 7}}}}
	require.NoError(t, Text(&out, &Document{Summary: judge.Summary{Verdict: "valid", Target: "kafka"}}, st, Terminal{}))
	require.Regexp(t, `\n  list +7 `, out.String())
}
