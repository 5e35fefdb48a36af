package linear_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories/histtest"
)

// Messages 10 to 12 are at offsets 0 to 2, and retention removes them after the poll.
func TestPollsOfRemovedMessagesAreChecked(t *testing.T) {
	const yes, no = checker.Linearizable, checker.NotLinearizable
	for name, c := range map[string]struct {
		poll func(*histtest.Pending)
		want string
	}{
		"fresh":                {func(p *histtest.Pending) { p.OK(3, msgs(0, 10, 11, 12)...) }, yes},
		"log begins later":     {func(p *histtest.Pending) { p.From(2).OK(3, msgs(2, 12)...) }, yes},
		"unexplained start":    {func(p *histtest.Pending) { p.OK(3, msgs(2, 12)...) }, no},
		"duplicate that stays": {func(p *histtest.Pending) { p.OK(5, append(msgs(0, 10, 11, 12), msgs(4, 12)...)...) }, yes},
		"stale":                {func(p *histtest.Pending) { p.OK(2, msgs(0, 10, 11)...) }, no},
		"wrong order":          {func(p *histtest.Pending) { p.OK(3, msgs(0, 11, 10, 12)...) }, no},
		"gap":                  {func(p *histtest.Pending) { p.OK(3, append(msgs(0, 10), msgs(2, 12)...)...) }, no},
	} {
		t.Run(name, func(t *testing.T) {
			b := histtest.New()
			for i := range int64(3) {
				b.Send(1, 0, 10+i).OK(i)
			}
			c.poll(b.Poll(2, 0, 0))
			b.Send(1, 0, 13).OK(5)
			b.Final(3, 0, 0).From(3).OK(6, append(msgs(4, 12), msgs(5, 13)...)...)
			run := recorded.Of(b.History()).Retained()
			require.EqualValues(t, 3, run.Part(0).Start)
			for _, guaranteed := range []bool{false, true} {
				res := linear.New(linear.Config{ReadsUnderLoad: guaranteed}).Check(t.Context(), run)
				if guaranteed || c.want == yes {
					require.Equal(t, c.want == yes, res.Verdict == checker.Valid)
				}
				require.Equal(t, c.want, res.Linearizability.Result, res.Linearizability.Witness)
				require.GreaterOrEqual(t, res.Linearizability.Operations, int64(6), "four sends and two reads")
			}
		})
	}
}

// The judge needs the offset to match the anomaly with a loss.
func TestOverwriteOfAnUnacknowledgedMessageNamesItsOffset(t *testing.T) {
	b := histtest.New()
	b.Send(1, 0, 10).Info()
	b.Poll(2, 0, 0).OK(1, msgs(0, 10)...)
	b.Send(3, 0, 20).OK(0)
	b.Final(4, 0, 0).From(1).OK(1)
	res := linear.New(linear.Config{ReadsUnderLoad: true}).Check(t.Context(), recorded.Of(b.History()).Retained())
	require.Len(t, res.Anomalies, 1)
	require.Equal(t, []int64{0}, res.Anomalies[0].Offsets)
}
