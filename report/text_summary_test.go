package report

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestDetailsGolden(t *testing.T) {
	var b strings.Builder
	require.NoError(t, DetailsText(&b, documentWithCause(), new(Measure(smallHistory())), Terminal{}))
	requireGolden(t, "details", b.String())
}

func TestTotalsCountEachMessageInBatch(t *testing.T) {
	b := histtest.New()
	b.Batch(0, 0, 1, 2, 3).OK(0)
	b.Batch(0, 0, 4, 5).Fail()
	b.Send(0, 0, 6)
	require.Contains(t, renderDetails(t, permittedDocument(), b.History()), "6 sent = 3 acknowledged + 1 indeterminate + 2 rejected\n")
	require.Contains(t, renderSummary(t, permittedDocument(), b.History(), Terminal{}), "3 acknowledged (1 lost), 1 indeterminate, 2 rejected\n")
}

func TestQueueTotalsCountOnlyEnqueues(t *testing.T) {
	ops := histories.OpCounts{OK: 3, Fail: 1}
	require.Equal(t, ops, countWrites(nil, []FunctionStats{{F: histories.Enqueue, Ops: ops}, {F: histories.Dequeue, Ops: ops}}))
}

func TestAcksTableAddsUpToTotal(t *testing.T) {
	d := permittedDocument()
	d.Summary.AckLevels = []judge.AckLevel{{Acks: histories.AcksLeader, Sent: 2}}
	require.Contains(t, renderDetails(t, d, smallHistory()), "and 1 sent after the load")
	d.Summary.AckLevels[0].Sent++
	require.NotContains(t, renderDetails(t, d, smallHistory()), "after the load")
}

func TestSummaryShowsVerdictCaveats(t *testing.T) {
	for _, c := range []struct {
		want   string
		change func(*judge.Summary, histories.History)
	}{
		{"Faults none", func(s *judge.Summary, _ histories.History) { s.Faults = nil }},
		{"1 fault had no effect", func(s *judge.Summary, _ histories.History) { s.Faults[6].Effect = "" }},
		{"1 ended with an error", func(s *judge.Summary, _ histories.History) { s.Faults[6].Err = "timeout" }},
		{"also x/retry", func(s *judge.Summary, _ histories.History) {
			s.Exemptions = []judge.ExemptionUse{{Name: "x/retry", Anomalies: map[checker.Class]int64{checker.Duplicate: 2}}}
		}},
		{"scan errors: 1 CORRUPT_MESSAGE", func(_ *judge.Summary, h histories.History) {
			h[len(h)-1].Type, h[len(h)-1].Code = histories.Fail, "CORRUPT_MESSAGE"
		}},
		{"Note replicas were not compared", func(s *judge.Summary, _ histories.History) { s.Incomplete = []string{"replicas were not compared"} }},
		{"assumed settings: acks=1", func(s *judge.Summary, _ histories.History) {
			s.Settings = []histories.EffectiveSetting{{Name: "acks", Value: "1", Source: histories.SourceAssumed}}
		}},
		{"Strength low: 8 of 10", func(s *judge.Summary, _ histories.History) {
			s.Strength = judge.Strength{Acknowledged: 10, Protected: 8}
		}},
	} {
		d, h := documentWithCause(), smallHistory()
		require.NotContains(t, unwrapped(renderSummary(t, d, h, Terminal{})), c.want)
		c.change(&d.Summary, h)
		require.Contains(t, unwrapped(renderSummary(t, d, h, Terminal{})), c.want)
	}
}

func TestOnlyNetworkSegmentsAreCalledPackets(t *testing.T) {
	for recorded, want := range map[string]string{
		"1 segment dropped, 413 segments delayed":   "1 network packet dropped, 413 network packets delayed",
		"2 segments and 1 disk operation held back": "2 network packets and 1 disk operation held back",
		"2 segments deleted":                        "2 segments deleted",
	} {
		require.Equal(t, want, effectText(&judge.FaultRecord{Effect: recorded}))
	}
}

// The page always counts unsent operations. The verdict mentions them if they are a large fraction
// of the load.
func TestUnsentOperationsAreReported(t *testing.T) {
	d := permittedDocument()
	d.Summary.Verdict, d.Summary.Exit, d.Summary.Anomalies, d.Findings = "valid", 0, nil, nil
	st := Measure(smallHistory())
	render := func(unsent int64) string {
		d.Summary.Ops = histories.OpCounts{OK: 800, Starved: unsent}
		var text, page strings.Builder
		require.NoError(t, Text(&text, d, &st, Terminal{}))
		require.NoError(t, HTML(&page, d, smallHistory(), Figures{}))
		require.Equal(t, unsent > 0, strings.Contains(page.String(), "never sent"))
		return text.String()
	}
	require.NotContains(t, render(0), "never sent")
	require.NotContains(t, render(1), "never sent")
	require.NotContains(t, render(80), "Note")
	require.Contains(t, render(400), "Note        400 of 1,200 operations (33 %) were never sent")
	require.Contains(t, render(400), "no anomalies, but 33 % of the load was never sent\n")
}

func TestSummaryShowsReadOutageLongerThanWriteOutage(t *testing.T) {
	for extra, shown := range map[time.Duration]bool{900 * time.Millisecond: false, time.Second: true} {
		st := Measure(smallHistory())
		send, poll := &st.Functions[0], &st.Functions[1]
		poll.Gap = Gap{To: send.Gap.Length() + extra}
		var b strings.Builder
		require.NoError(t, Text(&b, permittedDocument(), &st, Terminal{}))
		require.Equal(t, shown, strings.Contains(unwrapped(b.String()), "without a successful poll"), b.String())
	}
}

func TestTotalsOfOneCanaryWindowAreLabeled(t *testing.T) {
	d := permittedDocument()
	d.Summary.Env = "external"
	require.Contains(t, renderDetails(t, d, smallHistory()), "Messages\n  3 sent")
	d.Summary.Ops.OK += 100
	require.Contains(t, renderDetails(t, d, smallHistory()), "Messages (in the saved window only)\n  3 sent")
	require.Contains(t, unwrapped(renderSummary(t, d, smallHistory(), Terminal{})), "in the saved window only")
}
