package replaytest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/replay/replaytest"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestOutsideSeesFailoverAndPowerLoss(t *testing.T) {
	batch := func(node string, epoch, i int64) histories.NodeEvent { // 100 bytes with two messages
		return histories.NodeEvent{
			Node: node, Kind: histories.NodeAppended, Epoch: epoch, From: 100 * i, End: 100*i + 100,
			Chain: uint64(10*epoch + i), Topic: 7, Offset: 2 * i, Last: 2*i + 1,
		}
	}
	events := []histories.NodeEvent{
		{Node: "n1", Kind: histories.NodeOpened, Epoch: 1},
		{Node: "n2", Kind: histories.NodeOpened, Epoch: 1},
		{Node: "n1", Kind: histories.NodeLed, Epoch: 1},
		batch("n1", 1, 0), batch("n2", 1, 0), batch("n1", 1, 1),
		{Node: "n1", Kind: histories.NodeCommitted, Epoch: 1, End: 100},
		{Node: "n2", Kind: histories.NodeLed, Epoch: 2, End: 100},
		batch("n2", 2, 1),
		{Node: "n1", Kind: histories.NodeOpened, Epoch: 1, End: 100, Chain: 10},
	}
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
	outside := replaytest.Outside(recorded.Of(inside).WithNodes(events))
	require.NoError(t, histories.Validate(outside))
	require.Nil(t, histories.EventsOf(inside).Strikes[0].Dropped)

	seen := histories.EventsOf(outside)
	files, _ := seen.Strikes[0].Dropped.Of("n1", 0)
	require.EqualValues(t, 100, files[0].Bytes)
	var terms []histories.TermStart
	for _, o := range seen.Observations[0] {
		terms = append(terms, o.Terms...)
	}
	require.Equal(t, []histories.TermStart{{Epoch: 1, Leader: "n1"}, {Epoch: 2, Start: 2, Leader: "n2"}}, terms)
	require.EqualValues(t, 2, replay.Observed(seen).Group(replay.ObservedLog(0)).Terms[1].StartOffset)
	endsOfN1 := func(from, to int64) (ends []int64) {
		for _, o := range seen.Observations[0] {
			for _, l := range o.Logs {
				if l.Node == "n1" && from <= o.Answered && o.Answered <= to {
					ends = append(ends, l.End)
				}
			}
		}
		return slices.Compact(ends)
	}
	require.Equal(t, []int64{4}, endsOfN1(6.3e9, 6.5e9))
	require.Empty(t, endsOfN1(6.6e9, 8.9e9), "it is down")
	require.Equal(t, []int64{2}, endsOfN1(9e9, 12e9))
}
