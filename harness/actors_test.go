package harness_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// settlingWorkload is a workload whose Settle takes a minute and then records one op.
type settlingWorkload struct {
	harness.Workload
	onSettle func()
}

func (*settlingWorkload) Act(context.Context, harness.Scene) {}

func (w *settlingWorkload) Settle(ctx context.Context, s harness.Scene) {
	w.onSettle()
	if harness.Sleep(ctx, time.Minute) {
		s.NewActor().Did(histories.New(histories.Invoke, 0, histories.Process))
	}
}

func TestSettlePrecedesTheFinalReadsAndCanBeInterrupted(t *testing.T) {
	for _, interrupt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r := run(ctx, t, fakecluster.New(fakecluster.Options{}, 3), "none", func(test *harness.Test) {
				test.Workload = &settlingWorkload{Workload: test.Workload, onSettle: func() {
					if interrupt {
						cancel()
					}
				}}
			})
			require.NoError(t, r.err)
			require.Equal(t, interrupt, r.ex.Interrupted)
			if interrupt {
				require.Less(t, r.elapsed, time.Minute)
				return
			}
			first := func(f string) int { return slices.IndexFunc(r.h, func(op histories.Op) bool { return op.F == f }) }
			recovery := int(histories.EventsOf(r.h).Recovery().Index)
			caughtUp := int(findNotes(r.h, histories.NoteLeader)[0].Index)
			require.IsIncreasing(t, []int{recovery, first(histories.Process), caughtUp, first(histories.Final)})
		})
	}
}
