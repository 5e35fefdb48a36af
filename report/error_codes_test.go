package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func renderTextAndHTML(t *testing.T, s *judge.Summary, history histories.History) (plain, page string) {
	t.Helper()
	var a, b strings.Builder
	require.NoError(t, DetailsText(&a, &Document{Summary: *s}, new(Measure(history)), Terminal{}))
	require.NoError(t, HTML(&b, &Document{Summary: *s}, history, Figures{}))
	return strings.Join(strings.Fields(a.String()), " "), b.String()
}

func failWith(b *histtest.Builder, p *histtest.Pending, code histories.Code) {
	p.Fail()
	b.History()[len(b.History())-1].Code = code
}

func TestErrorsAreShownWhenNothingWasAcknowledged(t *testing.T) {
	b := histtest.New()
	for i, code := range []histories.Code{histories.CodeOther, "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS"} {
		failWith(b, b.Send(0, 0, int64(i+1)), code)
	}
	plain, page := renderTextAndHTML(t, &judge.Summary{Verdict: "unknown"}, b.History())
	const want = "send errors: 2 NOT_ENOUGH_REPLICAS, 1 other (such as timeouts and connection errors)"
	require.Contains(t, plain, want)
	require.Contains(t, page, want)
}

func TestOnlyPollsPastAllKnownOffsetsAreProbes(t *testing.T) {
	for from, failed := range map[int64]int64{3: 1, 6: 1, 7: 0} {
		b := histtest.New()
		b.Send(0, 0, 1).OK(5)
		failWith(b, b.Poll(1, 0, from), histories.CodePastEnd)
		require.Equal(t, failed, Measure(b.History()).Functions[1].Ops.Fail, "from %d", from)
	}
}

func TestUnknownVerdictStillReportsLoss(t *testing.T) {
	plain, page := renderTextAndHTML(t, &judge.Summary{
		Verdict: "unknown", Exit: 2, Interrupted: true, Strength: judge.Strength{Acknowledged: 2904, Protected: 2871},
		Anomalies: []judge.AnomalySummary{{Class: checker.LostWrite, Count: 150, Permitted: true, Doubtful: true}},
		Incidents: []judge.Incident{{Number: 1, Cause: judge.Cause{Name: "cut-off", Text: "Gone.", Remedy: "acks=all", LogNode: "n2", LogLine: "<i>\x1b[2J"}}},
	}, nil)
	require.Regexp(t, `UNKNOWN \(exit 2\): 150 messages were lost; unclear if that is allowed$`, plain)
	for _, output := range []string{plain, page} {
		require.Contains(t, output, "2,871 of 2,904 messages were protected")
		require.Contains(t, output, "acks=all")
	}
	require.Contains(t, plain, "n2 logged: <i>")
	require.NotContains(t, plain, "\x1b")
	require.Contains(t, page, "n2 logged: &lt;i&gt;")
}
