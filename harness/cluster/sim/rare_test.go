package sim

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestFrequentStepsAreNotRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s steps
		beat, vote := step{"sends", "heartbeat"}, step{"sends", "vote"}
		for i := range 100 {
			require.Equal(t, i < rareFirst, s.rare(beat), i)
		}
		for range 20 {
			time.Sleep(rareEvery) // virtual
			require.True(t, s.rare(vote))
			require.False(t, s.rare(beat))
		}
	})
}

// A cluster under an even load takes no rare steps. A node that starts does.
func TestRareSteps(t *testing.T) {
	inBubble(t, 2, []string{"replication", "sync", "copies", "2"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		await := func(n harness.NodeID) <-chan error {
			done := make(chan error, 1)
			go func() {
				ctx, cancel := context.WithTimeout(w.Context(), time.Second)
				defer cancel()
				done <- w.moments.AwaitOf(ctx, harness.When{Node: n, Moment: harness.MomentRare})
			}()
			synctest.Wait()
			return done
		}
		require.Len(w, w.send(cl, 0, 100, time.Minute), 100)
		time.Sleep(5 * time.Second) // virtual
		quiet := await("n2")
		require.Len(w, w.send(cl, 100, 100, time.Minute), 100)
		require.ErrorIs(w, <-quiet, context.DeadlineExceeded)

		_, err := w.Wipe(w.Context(), "n2")
		require.NoError(w, err)
		files := await("n2")
		w.boot("n2")
		require.NoError(w, <-files)
	})
}
