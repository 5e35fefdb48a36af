package replay_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestOutsideSeesFailoverAndPowerLoss(t *testing.T) {
	events := append(failover()[:9], opened("n1", 100, 10))
	for i := range events {
		events[i].Time = int64(i) * int64(time.Second)
	}
	h := histtest.New()
	h.Send(0, 0, 1).OK(0)
	power := histories.Event{Strike: 1, Harm: histories.HarmUnsynced, Traits: histories.Crashes}
	h.At(6500 * time.Millisecond).Did(histories.NewInject("power", power, "n1"))
	h.At(8500 * time.Millisecond).Did(histories.NewHeal("power", 1, "n1"))
	h.At(12*time.Second).Leader(0, "n2")
	inside := h.History()
	outside := replay.Outside(recorded.Of(inside).WithNodes(events))
	require.NoError(t, histories.Validate(outside))
	require.Nil(t, histories.EventsOf(inside).Strikes[0].Dropped)

	seen := histories.EventsOf(outside)
	files, _ := seen.Strikes[0].Dropped.Of("n1", 0)
	require.EqualValues(t, 100, files[0].Bytes)
	require.Equal(t, []histories.TermStart{{Epoch: 1, Leader: "n1"}, {Epoch: 2, Start: 2, Leader: "n2"}},
		replay.TermStarts(seen.Observations[0]))
	g := replay.Observed(seen).Group(replay.ObservedLog(0))
	require.EqualValues(t, 2, g.Terms[1].StartOffset)
	require.Equal(t, replay.Present, g.Replica("n1").SeenWithOffset(3, 6.3e9, 6.5e9))
	require.Equal(t, replay.NotObserved, g.Replica("n1").SeenWithOffset(0, 6.6e9, 8.9e9))
	require.Equal(t, replay.Absent, g.Replica("n1").SeenWithOffset(2, 9e9, 12e9))
}
