package waiting

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestQueue(t *testing.T) {
	start := time.Unix(1000, 0)
	at := func(s int) time.Time { return start.Add(time.Duration(s) * time.Second) }
	var q Queue
	_, any := q.Earliest()
	require.False(t, any)

	var all []*Waiter
	for i := range 3000 { // so many that those that were answered are forgotten on the way
		all = append(all, q.Put(Until(at(i), at(i+10)), int64(i), false))
		if i >= 100 {
			q.Finish(func(w *Waiter) (error, bool) { return nil, w.Position <= int64(i-100) })
			require.NoError(t, all[i-100].Wait(context.Background()))
		}
	}
	first, any := q.Earliest()
	require.True(t, any)
	require.Equal(t, at(2910), first)

	old := q.Put(Until(at(3000), at(2905)), 5, true)
	first, _ = q.Earliest()
	require.Equal(t, at(2905), first, "one that waits again may be the first whose time is over")
	late := errors.New("late")
	q.Finish(func(w *Waiter) (error, bool) { return late, !at(2905).Before(w.Deadline) })
	require.ErrorIs(t, old.Wait(context.Background()), late)

	ended, cancel := context.WithCancel(context.Background())
	cancel()
	require.ErrorIs(t, all[2999].Wait(ended), context.Canceled)
	stopped := errors.New("stopped")
	q.Fail(stopped)
	require.ErrorIs(t, all[2998].Wait(context.Background()), stopped)
	_, any = q.Earliest()
	require.False(t, any)
}
