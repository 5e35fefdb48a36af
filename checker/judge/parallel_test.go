package judge_test

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// funcChecker is a checker that calls a function and returns an unknown verdict.
type funcChecker func()

func (funcChecker) Name() string { return "func" }

func (f funcChecker) Check(context.Context, histories.Reader) checker.Result {
	f()
	return checker.Result(reportsUnknown)
}

// The results of the first checkers count, even if others panic or occupy every CPU until the
// timeout.
func TestParallelCheckersSurviveCrashesAndTimeouts(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, processors := range []int{1, 2} {
		runtime.GOMAXPROCS(processors)
		ctx, cancel := context.WithCancel(t.Context())
		var blocked sync.WaitGroup
		blocked.Add(processors)
		go func() { blocked.Wait(); cancel() }()
		slow, crashes := funcChecker(func() { blocked.Done(); <-ctx.Done() }), funcChecker(func() { panic("a bug") })
		j := judge.Judge(ctx, judge.Input{History: validHistory().h, Rules: logRules(reportsValid, crashes, reportsDuplicate, slow, slow)})
		require.Equal(t, judge.ExitInvalid, j.Exit, "%d processors: %q", processors, j.Unknown)
		var verdicts []checker.Verdict
		for _, r := range j.Report.Results[:5] { // the judge adds its own after them
			verdicts = append(verdicts, r.Result.Verdict)
		}
		require.Equal(t, []checker.Verdict{checker.Valid, checker.Unknown, checker.Invalid, checker.Unknown, checker.Unknown}, verdicts)
		require.Contains(t, j.Report.Results[1].Result.Reason, "checker crashed: a bug")
	}
}
