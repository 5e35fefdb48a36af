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
		var m moments
		often, vote := change{"renames", "checkpoint"}, change{"renames", "vote"}
		for i := range 100 {
			require.Equal(t, i < rareFirst, m.changes(often), i)
		}
		for i := range 40 {
			time.Sleep(rareEvery / 2) // virtual
			require.True(t, i%2 == 0 || m.changes(vote))
			require.False(t, m.changes(often))
		}
	})
}

// A node retries often while the cluster starts. Its next start is rare all the same.
func TestBurstIsForgotten(t *testing.T) {
	var requests tally
	for range 100 {
		requests.rare(0)
	}
	for i := range 2 * rareFirst {
		require.Equal(t, i < rareFirst, requests.rare(rareEvery), i)
	}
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

// An even load loses no message to the rule. Promotes lose some.
func TestRareMessages(t *testing.T) {
	inBubble(t, 2, []string{"replication", "sync", "copies", "2"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		dropped := func(during func()) int64 {
			undo, err := w.Intercept(w.Context(), []harness.MessageRule{{From: "n2", Kind: harness.KindRare, Drop: true}})
			require.NoError(w, err)
			during()
			effect, err := undo(w.Context())
			require.NoError(w, err)
			return effect.Count
		}
		require.Len(w, w.send(cl, 0, 100, time.Minute), 100)
		time.Sleep(5 * time.Second) // virtual
		require.Zero(w, dropped(func() { require.Len(w, w.send(cl, 100, 100, time.Minute), 100) }))
		promoter, ok := harness.Can[harness.Promoter](w.Cluster)
		require.True(w, ok)
		require.Positive(w, dropped(func() {
			for range 30 {
				_, _ = promoter.Promote(w.Context(), 0, "n2", false) // it may fail for a lost message
				time.Sleep(4 * rareEvery)                            // virtual
			}
		}))
	})
}
