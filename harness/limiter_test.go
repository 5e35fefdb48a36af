package harness

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEachOpHasItsOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, release := newLimiter(t.Context())
		defer release()
		for _, limit := range []time.Duration{time.Second, time.Minute, time.Millisecond, 0} {
			before := l.start(time.Second)
			before.Abort()
			begin, op := time.Now(), l.start(limit)
			l.check() // as if the timer had just fired for the op before
			child, cancel := context.WithCancel(op)
			<-child.Done()
			cancel()
			op.Abort()
			deadline, _ := op.Deadline()
			require.Equal(t, limit, deadline.Sub(begin))
			require.Equal(t, limit, time.Since(begin))
			require.ErrorIs(t, op.Err(), context.DeadlineExceeded)
			require.ErrorIs(t, context.Cause(child), context.DeadlineExceeded)
			require.ErrorIs(t, before.Err(), context.Canceled)
		}
	})
}

func TestOpsEndWithTheirParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, cancel := context.WithTimeout(t.Context(), time.Second)
		l, release := newLimiter(parent)
		defer release()
		begin, op := time.Now(), l.start(time.Minute)
		deadline, _ := op.Deadline()
		require.Equal(t, time.Second, deadline.Sub(begin))
		require.NoError(t, op.Err())
		cancel()
		<-op.Done()
		require.Zero(t, time.Since(begin))
		require.ErrorIs(t, op.Err(), context.Canceled)
		require.ErrorIs(t, l.start(time.Minute).Err(), context.Canceled)
	})
}
