package report

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func TestVerdictLineMentionsHighRejectionRate(t *testing.T) {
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

func TestLostRangesSurviveReorderedAcknowledgements(t *testing.T) {
	var h histories.History
	var lost []checker.Anomaly
	for i, offset := range []int64{1, 0, 2, 3, 4} {
		inv := histories.New(histories.Invoke, i, histories.Send)
		inv.Index, inv.Time, inv.Value = int64(len(h)), int64(i), offset
		done := inv
		done.Index, done.Type, done.Offset = inv.Index+1, histories.OK, offset
		h = append(h, inv, done)
		if offset != 0 && offset != 3 {
			lost = append(lost, checker.Anomaly{Class: checker.LostWrite, Values: []int64{offset}})
		}
	}
	var got [][2]int64
	for _, r := range LostRanges(recorded.Of(h), lost, time.Time{}) {
		got = append(got, [2]int64{r.First, r.Last})
	}
	require.Equal(t, [][2]int64{{1, 2}, {4, 4}}, got)
}

// GitLab shows only an element's text, and only the first of several cases with one class and name.
func TestJUnitHasReasonsAsTextAndNamesTheConfiguration(t *testing.T) {
	var out strings.Builder
	s := judge.Summary{Verdict: "error", Error: "no disk", Mode: "isr", Set: map[string]string{"acks": "1"}}
	require.NoError(t, SummaryJUnit(&out, &s, ""))
	require.Contains(t, out.String(), `">the harness failed: no disk</error>`)
	require.Contains(t, out.String(), `classname="assay isr acks=1"`)
}
