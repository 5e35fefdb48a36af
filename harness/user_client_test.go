package harness_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// withUserClient is a healthy cluster whose client may be faulty.
type withUserClient struct {
	*fakecluster.Cluster
	panicked context.Context
	hung     []string
}

func (c withUserClient) Panicked() context.Context { return c.panicked }
func (withUserClient) Rejections() map[harness.NodeID]time.Time {
	return map[harness.NodeID]time.Time{"n2": time.Now().Add(-time.Second)}
}

func (c withUserClient) HungCalls() []string { return c.hung }

func TestPanicOfTheUsersClientEndsTheRunAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errPanic := errors.New("Status panicked")
		panicked, cancel := context.WithTimeoutCause(t.Context(), 3*time.Second, errPanic)
		defer cancel()
		r := run(t.Context(), t, withUserClient{Cluster: fakecluster.New(fakecluster.Options{}, 1), panicked: panicked}, "none", nil)
		require.ErrorIs(t, r.err, errPanic)
		require.False(t, r.ex.Interrupted)
		require.Less(t, r.elapsed, 5*time.Second)
		require.Equal(t, errPanic.Error(), histories.EventsOf(r.file).Broken())
	})
}

func TestHungCallsAndRejectionsOfTheUsersClientAreRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t.Context(), t, withUserClient{fakecluster.New(fakecluster.Options{}, 1), t.Context(), []string{"Read"}}, "none", nil)
		require.NoError(t, r.err)
		notes := histories.EventsOf(r.file).Notes
		i := slices.IndexFunc(notes, func(n histories.Noted) bool { return n.Note == histories.NoteHungCall })
		require.GreaterOrEqual(t, i, 0)
		require.Contains(t, notes[i].Err, "Read did not return")
		rejection := notes[i-1]
		require.Equal(t, []any{histories.NoteRejectedWrite, "n2", int64(time.Second)}, []any{rejection.Note, rejection.Node(), rejection.Age})
	})
}
