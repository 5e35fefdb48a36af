package experiment

import (
	"context"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// outsider is a checker of another module. It keeps the run that it was given.
type outsider struct{ got *recorded.Run }

func (*outsider) Name() string { return "outsider" }

func (o *outsider) Check(_ context.Context, h histories.Reader) checker.Result {
	o.got = recorded.Of(h)
	return checker.Result{Verdict: checker.Valid}
}

// The default time for judging grows with a history. One that was chosen does not.
func TestCheckTimeoutGrows(t *testing.T) {
	usual := Default().CheckTimeout
	require.Equal(t, usual, checkTimeout(0, 1000))
	require.Equal(t, 10*usual, checkTimeout(usual, 20_000_000))
	require.Equal(t, usual/2, checkTimeout(usual/2, 20_000_000))
}

// A run with faults and anomalies is sorted out once. Judge, checkers and reports share the result,
// and few of them walk the ops again.
func TestARunIsReadOnce(t *testing.T) {
	const maxPasses = 11 // five are those of the page
	c, spy := Standard(), &outsider{}
	for i, w := range c.Workloads {
		c.Workloads[i].Judging = func(terms contract.Terms) judge.Rules {
			rules := w.Judging(terms)
			rules.Checkers = append(slices.Clip(rules.Checkers), spy)
			return rules
		}
	}
	res, err := c.Judge(t.Context(), recordLossy(t).Summary.Run, JudgeOptions{})
	require.NoError(t, err)
	require.NotEmpty(t, res.Findings)
	require.NoError(t, res.writeHTML(io.Discard))

	run := res.Recorded()
	require.NotEmpty(t, spy.got.Nodes, "a checker gets the events of the nodes")
	require.Same(t, &run.Sends[0], &spy.got.Sends[0], "checkers and reports have the same run")
	require.Positive(t, run.Passes())
	require.LessOrEqual(t, run.Passes(), maxPasses)
	t.Logf("%d passes", run.Passes())
}
