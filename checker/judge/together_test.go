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

// does is a checker that calls a function, and decides nothing.
type does func()

func (does) Name() string { return "does" }

func (d does) Check(context.Context, histories.Reader) checker.Result {
	d()
	return checker.Result(undecided)
}

// What the first checkers find counts, even if others crash, or keep every processor busy until the
// time is over.
func TestTogether(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, processors := range []int{1, 2} {
		runtime.GOMAXPROCS(processors)
		ctx, timeOver := context.WithCancel(t.Context())
		var idle sync.WaitGroup
		idle.Add(processors)
		go func() { idle.Wait(); timeOver() }()
		slow, crashes := does(func() { idle.Done(); <-ctx.Done() }), does(func() { panic("a bug") })
		j := judge.Judge(ctx, judge.Input{History: good().h, Rules: rules(fine, crashes, duplicate, slow, slow), Together: true})
		require.Equal(t, judge.ExitInvalid, j.Exit, "%d processors: %q", processors, j.Unknown)
		var verdicts []checker.Verdict
		for _, r := range j.Report.Results {
			verdicts = append(verdicts, r.Result.Verdict)
		}
		require.Equal(t, []checker.Verdict{checker.Valid, checker.Unknown, checker.Invalid, checker.Unknown, checker.Unknown}, verdicts)
		require.Contains(t, j.Report.Results[1].Result.Reason, "checker crashed: a bug")
	}
}
