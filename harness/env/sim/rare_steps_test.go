package sim

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/records/disktrace"
)

func TestFrequentStepsAreNotRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker triggerTracker
		frequent, vote := disktrace.Step{Path: "checkpoint"}, disktrace.Step{Path: "vote"}
		for i := range 100 {
			require.Equal(t, i < rareBurst, tracker.observeFileChange(frequent), i)
		}
		for i := range 40 {
			time.Sleep(rareInterval / 2) // virtual time
			require.True(t, i%2 == 0 || tracker.observeFileChange(vote))
			require.False(t, tracker.observeFileChange(frequent))
		}
	})
}

// A node retries many times while the cluster starts. The same requests must count as rare again
// when it restarts.
func TestStepIsRareAgainAfterBurst(t *testing.T) {
	var requests rarityCounter
	for range 100 {
		requests.observe(0)
	}
	for i := range 2 * rareBurst {
		require.Equal(t, i < rareBurst, requests.observe(rareInterval), i)
	}
}

func TestStartupTriggersRareStepButSteadyLoadDoesNot(t *testing.T) {
	withCluster(t, 2, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		await := func(n harness.NodeID) <-chan error {
			done := make(chan error, 1)
			go func() {
				ctx, cancel := context.WithTimeout(tc.Context(), time.Second)
				defer cancel()
				done <- tc.triggers.AwaitOf(ctx, harness.When{Node: n, Moment: harness.MomentRare})
			}()
			synctest.Wait()
			return done
		}
		require.Len(tc, tc.send(cl, 0, 100, time.Minute), 100)
		time.Sleep(5 * time.Second) // virtual time
		duringLoad := await("n2")
		require.Len(tc, tc.send(cl, 100, 100, time.Minute), 100)
		require.ErrorIs(tc, <-duringLoad, context.DeadlineExceeded)

		_, err := tc.Wipe(tc.Context(), "n2")
		require.NoError(tc, err)
		duringStartup := await("n2")
		tc.boot("n2")
		require.NoError(tc, <-duringStartup)
	})
}

// A rule for rare messages drops nothing under a steady load, but drops some of the messages of
// promotions.
func TestRareMessageRuleIgnoresSteadyLoad(t *testing.T) {
	withCluster(t, 2, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		countDropped := func(during func()) int64 {
			undo, err := tc.Intercept(tc.Context(), []harness.MessageRule{{From: "n2", Kind: harness.KindRare, Drop: true}})
			require.NoError(tc, err)
			during()
			effect, err := undo(tc.Context())
			require.NoError(tc, err)
			return effect.Count
		}
		require.Len(tc, tc.send(cl, 0, 100, time.Minute), 100)
		time.Sleep(5 * time.Second) // virtual time
		require.Zero(tc, countDropped(func() { require.Len(tc, tc.send(cl, 100, 100, time.Minute), 100) }))
		promoter, ok := harness.Can[harness.Promoter](tc.Cluster)
		require.True(tc, ok)
		require.Positive(tc, countDropped(func() {
			for range 30 {
				_, _ = promoter.Promote(tc.Context(), 0, "n2", false) // may fail because of a dropped message
				time.Sleep(4 * rareInterval)                          // virtual time
			}
		}))
	})
}
