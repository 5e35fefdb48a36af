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

// Each moment wakes the first who waits for it, and is passed on.
func TestMoments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m moments
		passed := 0
		see := m.see(func(histories.NodeEvent) { passed++ })
		got := make(chan harness.NodeID, 2)
		for range 2 {
			go func() {
				n, _ := m.Await(t.Context(), harness.MomentLed)
				got <- n
			}()
			synctest.Wait()
		}
		see(histories.NodeEvent{Node: "n1", Kind: histories.NodeCut})
		see(histories.NodeEvent{Node: "n2", Kind: histories.NodeLed})
		synctest.Wait()
		require.Len(t, got, 1)
		require.Equal(t, harness.NodeID("n2"), <-got)
		m.see(nil)(histories.NodeEvent{Node: "n3", Kind: histories.NodeLed})
		require.Equal(t, harness.NodeID("n3"), <-got)
		require.Equal(t, 2, passed)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := m.Await(ctx, harness.MomentRecorded)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Empty(t, m.watching)
	})
}

// A plan waits for a moment of one node; everybody who does gets it. How far a node lags is told
// by what its leader writes.
func TestMomentsOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m moments
		see := m.see(nil)
		wait := func(w harness.When) <-chan error {
			done := make(chan error, 1)
			go func() { done <- m.AwaitOf(t.Context(), w) }()
			synctest.Wait()
			return done
		}
		for _, n := range []string{"n1", "n2", "n3"} {
			see(histories.NodeEvent{Node: n, Kind: histories.NodeOpened})
		}
		led, twice := wait(harness.When{Node: "n1", Moment: harness.MomentLed}), wait(harness.When{Node: "n1", Moment: harness.MomentLed})
		proposed, copied := wait(harness.When{Node: "n1", Moment: harness.MomentProposed}), wait(harness.When{Node: "n2", Moment: harness.MomentCopied})
		lags := wait(harness.When{Node: "n3", Moment: harness.MomentLags, Behind: 100})
		see(histories.NodeEvent{Node: "n2", Kind: histories.NodeLed, Epoch: 1})
		synctest.Wait()
		require.Empty(t, led)
		see(histories.NodeEvent{Node: "n1", Kind: histories.NodeLed, Epoch: 2})
		require.NoError(t, <-led)
		require.NoError(t, <-twice)
		see(histories.NodeEvent{Node: "n1", Kind: histories.NodeAppended, Epoch: 2, End: 99, Topic: 7})
		require.NoError(t, <-proposed)
		synctest.Wait()
		require.Empty(t, copied)
		require.Empty(t, lags)
		see(histories.NodeEvent{Node: "n2", Kind: histories.NodeAppended, Epoch: 2, End: 99, Topic: 7})
		require.NoError(t, <-copied)
		see(histories.NodeEvent{Node: "n1", Kind: histories.NodeAppended, Epoch: 2, From: 99, End: 100, Topic: 7})
		require.NoError(t, <-lags)
		require.ErrorContains(t, m.AwaitOf(t.Context(), harness.When{Node: "n1", Moment: "sneezed"}), "sneezed")
	})
}

// Who is in sync is told by what a leader asks for, and by what it hears from the controllers.
func TestMomentsOfAnISR(t *testing.T) {
	var m moments
	for _, tt := range []struct {
		event histories.NodeEvent
		want  harness.Moment
	}{
		{histories.NodeEvent{Kind: histories.NodeAsked, Epoch: 4, Voters: "n2,n1"}, harness.MomentAsked},
		{histories.NodeEvent{Kind: histories.NodeAsked, Epoch: 4}, ""}, // it has given that up
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 4, Leader: 1, Voters: "n1"}, harness.MomentAlone},
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 4, Leader: 1, Voters: "n1,n3"}, ""},
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 5, Leader: 2, Voters: "n2"}, ""}, // another one is
		{histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 6, Leader: -1, Voters: "n1"}, ""},
	} {
		tt.event.Node, tt.event.Topic = "n1", 7
		require.Equal(t, tt.want, m.follow(&tt.event), "%+v", tt.event)
	}
}
