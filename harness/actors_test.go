package harness_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

type settling struct {
	harness.Workload
	began atomic.Bool
}

func (*settling) Act(context.Context, harness.Scene) {}

func (w *settling) Settle(ctx context.Context, s harness.Scene) {
	w.began.Store(true)
	if harness.Sleep(ctx, time.Minute) {
		s.NewActor().Did(histories.New(histories.Invoke, 0, histories.Process))
	}
}

func TestSettlePrecedesTheFinalReadsAndCanBeInterrupted(t *testing.T) {
	for _, interrupt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t.Context(), t, fakecluster.New(fakecluster.Options{}, 3), "none", func(test *harness.Test) {
				w := &settling{Workload: test.Workload}
				test.Workload, test.Stop = w, func() bool { return interrupt && w.began.Load() }
			})
			require.NoError(t, r.err)
			require.Equal(t, interrupt, r.ex.Interrupted)
			if interrupt {
				require.Less(t, r.took, time.Minute)
				return
			}
			first := func(f string) int { return slices.IndexFunc(r.h, func(op histories.Op) bool { return op.F == f }) }
			recovery := int(histories.EventsOf(r.h).Recovery().Index)
			caughtUp := int(notes(r.h, histories.NoteLeader)[0].Index)
			require.IsIncreasing(t, []int{recovery, first(histories.Process), caughtUp, first(histories.Final)})
		})
	}
}
