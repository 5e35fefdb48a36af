package reference

import (
	"math"
	"strings"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/histories"
)

// eventKinds are the kinds of the broker's events in the words of a run.
var eventKinds = [math.MaxUint8 + 1]histories.NodeEventKind{
	events.Opened:       histories.NodeOpened,
	events.Found:        histories.NodeFound,
	events.Appended:     histories.NodeAppended,
	events.Flushed:      histories.NodeFlushed,
	events.Cut:          histories.NodeCut,
	events.Failed:       histories.NodeFailed,
	events.Recorded:     histories.NodeRecorded,
	events.Removed:      histories.NodeRemoved,
	events.Begun:        histories.NodeBegun,
	events.Led:          histories.NodeLed,
	events.Committed:    histories.NodeCommitted,
	events.Acknowledged: histories.NodeAcknowledged,
	events.Served:       histories.NodeServed,
	events.Named:        histories.NodeNamed,
	events.Assigned:     histories.NodeAssigned,
	events.Asked:        histories.NodeAsked,
	events.OutOfStep:    histories.NodeOutOfStep,
	events.InStep:       histories.NodeInStep,
	events.Eligible:     histories.NodeEligible,
	events.Sound:        histories.NodeSound,
	events.Counted:      histories.NodeCounted,
	events.Shows:        histories.NodeShows,
}

// names returns the names of nodes, with commas between them.
func names(ids []int32) string {
	var out []string
	for _, id := range ids {
		out = append(out, string(NodeName(id)))
	}
	return strings.Join(out, ",")
}

// sink hands the events of a broker on; nil where nobody keeps them.
func sink(to func(histories.NodeEvent)) events.Sink {
	if to == nil {
		return nil
	}
	return func(e events.Event) {
		to(histories.NodeEvent{
			Kind: eventKinds[e.Kind], Leading: e.Leading, Joining: e.Joining, Late: e.Late, Alone: e.Alone, Group: e.Group, Epoch: int64(e.Epoch),
			From: e.From, End: e.End, Chain: e.Chain, Leader: int64(e.Leader), Vote: int64(e.Vote), Voters: names(e.Voters), Version: int64(e.Version), Unclean: int64(e.Unclean), Topic: e.Topic, Part: e.Partition, Offset: e.Offset,
			Last: e.LastOffset, Producer: e.Producer, Generation: int64(e.Generation), Sequence: int64(e.Sequence),
			Makes: e.Makes, Deletes: e.Deletes, Name: e.Name,
		})
	}
}
