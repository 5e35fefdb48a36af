package sim

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Each trigger wakes only its first waiter, and every event is forwarded to the next sink.
func TestAwaitWakesOneWaiterPerTrigger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker triggerTracker
		forwarded := 0
		emit := tracker.wrapEventSink(func(histories.NodeEvent) { forwarded++ })
		got := make(chan harness.NodeID, 2)
		for range 2 {
			go func() {
				n, _ := tracker.Await(t.Context(), harness.MomentLed)
				got <- n
			}()
			synctest.Wait()
		}
		emit(histories.NodeEvent{Node: "n1", Kind: histories.NodeCut})
		emit(histories.NodeEvent{Node: "n2", Kind: histories.NodeLed})
		synctest.Wait()
		require.Len(t, got, 1)
		require.Equal(t, harness.NodeID("n2"), <-got)
		tracker.wrapEventSink(nil)(histories.NodeEvent{Node: "n3", Kind: histories.NodeLed})
		require.Equal(t, harness.NodeID("n3"), <-got)
		require.Equal(t, 2, forwarded)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := tracker.Await(ctx, harness.MomentRecorded)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Empty(t, tracker.waiters)
	})
}

// A plan waits for a trigger on a specific node, and all such waiters are woken. A follower's lag
// is evaluated when its leader appends.
func TestAwaitOfWakesAllWaitersForNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker triggerTracker
		emit := tracker.wrapEventSink(nil)
		wait := func(w harness.When) <-chan error {
			done := make(chan error, 1)
			go func() { done <- tracker.AwaitOf(t.Context(), w) }()
			synctest.Wait()
			return done
		}
		for _, n := range []string{"n1", "n2", "n3"} {
			emit(histories.NodeEvent{Node: n, Kind: histories.NodeOpened})
		}
		elected, alsoElected := wait(harness.When{Node: "n1", Moment: harness.MomentLed}), wait(harness.When{Node: "n1", Moment: harness.MomentLed})
		proposed, replicated := wait(harness.When{Node: "n1", Moment: harness.MomentProposed}), wait(harness.When{Node: "n2", Moment: harness.MomentCopied})
		lagging := wait(harness.When{Node: "n3", Moment: harness.MomentLags, Behind: 100})
		emit(histories.NodeEvent{Node: "n2", Kind: histories.NodeLed, Epoch: 1})
		synctest.Wait()
		require.Empty(t, elected)
		emit(histories.NodeEvent{Node: "n1", Kind: histories.NodeLed, Epoch: 2})
		require.NoError(t, <-elected)
		require.NoError(t, <-alsoElected)
		emit(histories.NodeEvent{Node: "n1", Kind: histories.NodeAppended, Epoch: 2, End: 99, Topic: 7})
		require.NoError(t, <-proposed)
		synctest.Wait()
		require.Empty(t, replicated)
		require.Empty(t, lagging)
		emit(histories.NodeEvent{Node: "n2", Kind: histories.NodeAppended, Epoch: 2, End: 99, Topic: 7})
		require.NoError(t, <-replicated)
		emit(histories.NodeEvent{Node: "n1", Kind: histories.NodeAppended, Epoch: 2, From: 99, End: 100, Topic: 7})
		require.NoError(t, <-lagging)
		require.ErrorContains(t, tracker.AwaitOf(t.Context(), harness.When{Node: "n1", Moment: "sneezed"}), "sneezed")
	})
}

// ISR triggers derive from a leader's ISR change requests, and from the partition state that the
// controller sends it.
func TestISREventsMapToTriggers(t *testing.T) {
	var tracker triggerTracker
	for _, tt := range []struct {
		event histories.NodeEvent
		want  harness.Moment
	}{
		{histories.NodeEvent{Kind: histories.NodeAsked, Epoch: 4, Voters: "n2,n1"}, harness.MomentAsked},
		{histories.NodeEvent{Kind: histories.NodeAsked, Epoch: 4}, ""}, // the change was abandoned
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 4, Leader: 1, Voters: "n1"}, harness.MomentAlone},
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 4, Leader: 1, Voters: "n1,n3"}, ""},
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 5, Leader: 2, Voters: "n2"}, ""}, // another node is the only ISR member
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 6, Leader: -1, Voters: "n1"}, ""},
	} {
		tt.event.Node, tt.event.Topic = "n1", 7
		require.Equal(t, tt.want, tracker.applyEvent(&tt.event), "%+v", tt.event)
	}
}
