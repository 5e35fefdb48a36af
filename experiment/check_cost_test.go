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
	"github.com/assay-project/assay/report"
)

// spyChecker acts as a third-party checker, and saves the run that it receives.
type spyChecker struct{ got *recorded.Run }

func (*spyChecker) Name() string { return "outsider" }

func (s *spyChecker) Check(_ context.Context, h histories.Reader) checker.Result {
	s.got = recorded.Of(h)
	return checker.Result{Verdict: checker.Valid}
}

// The default check timeout grows with the history. An explicit timeout does not.
func TestDefaultCheckTimeoutScalesWithHistory(t *testing.T) {
	defaultTimeout := Default().CheckTimeout
	require.Equal(t, defaultTimeout, checkTimeout(0, 1000))
	require.Equal(t, 10*defaultTimeout, checkTimeout(defaultTimeout, 20_000_000))
	require.Equal(t, defaultTimeout/2, checkTimeout(defaultTimeout/2, 20_000_000))
}

// A run with faults and anomalies is indexed once. The checkers and reports share that index, and
// few of them iterate over the operations again.
func TestHistoryIsIndexedOnce(t *testing.T) {
	const maxPasses = 18 // the HTML report needs nine, and the copies and the untested promises one each
	c, spy := Standard(), &spyChecker{}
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
	require.NoError(t, res.WriteHTML(io.Discard, report.Figures{}))

	run := res.Recorded()
	require.NotZero(t, spy.got.NodeLog().Len(), "a checker gets the events of the nodes")
	require.Same(t, &run.Sends[0], &spy.got.Sends[0], "checkers and reports have the same run")
	require.Positive(t, run.Passes())
	require.LessOrEqual(t, run.Passes(), maxPasses)
	t.Logf("%d passes", run.Passes())
}

// keepingChecker keeps the ops that it reads, as a user's checker may.
type keepingChecker struct{ kept []*histories.Op }

func (*keepingChecker) Name() string { return "keeper" }

func (k *keepingChecker) Check(_ context.Context, h histories.Reader) checker.Result {
	k.kept = slices.Collect(h.Ops())
	return checker.Result{Verdict: checker.Valid}
}

// If a packed run reused its ops, such a checker would compare each op with itself, and pass.
func TestCheckerMayKeepItsOps(t *testing.T) {
	c, keeper := Standard(), &keepingChecker{}
	c.Workloads[0].Judging = func(contract.Terms) judge.Rules { return judge.Rules{Checkers: []checker.Checker{keeper}} }
	_, err := c.Judge(t.Context(), writeRun(t, nil), JudgeOptions{})
	require.NoError(t, err)
	require.Len(t, keeper.kept, 2)
	require.Equal(t, []histories.Type{histories.Invoke, histories.OK}, []histories.Type{keeper.kept[0].Type, keeper.kept[1].Type})
}
