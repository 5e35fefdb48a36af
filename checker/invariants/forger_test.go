package invariants_test

import (
	"fmt"
	"time"

	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// entrySize is how much of a log every entry of a forged one takes.
const entrySize = 100

// forger writes the event logs of the nodes n1, n2 and n3.
type forger struct {
	now    int64
	events []histories.NodeEvent
	ops    histories.History
	logs   map[string][]uint64 // chains
	heal   histories.Op        // of the partition that is on
}

func newForger() *forger {
	f := &forger{logs: make(map[string][]uint64)}
	for _, n := range []string{"n1", "n2", "n3"} {
		f.add(n, histories.NodeEvent{Kind: histories.NodeOpened})
		f.add(n, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 3, Leading: n == "n1"})
	}
	f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3})
	return f
}

func (f *forger) add(node string, e histories.NodeEvent) {
	f.now += int64(time.Millisecond)
	e.Time, e.Node = f.now, node
	f.events = append(f.events, e)
}

func (f *forger) end(node string) int64 { return int64(len(f.logs[node])) * entrySize }

func (f *forger) chain(node string) uint64 {
	if log := f.logs[node]; len(log) > 0 {
		return log[len(log)-1]
	}
	return 0
}

// append adds an entry of an epoch with a content to the logs of nodes, one after the other.
func (f *forger) append(epoch, content int64, nodes ...string) {
	for _, n := range nodes {
		f.entry(n, histories.NodeEvent{Epoch: epoch, Last: content})
	}
}

// entry adds an entry whose batch, if it has one, e tells.
func (f *forger) entry(node string, e histories.NodeEvent) {
	e.Kind, e.From, e.End = histories.NodeAppended, f.end(node), f.end(node)+entrySize
	e.Chain = f.chain(node)*31 + uint64(e.Epoch)*1000 + uint64(e.Last) + 1
	f.logs[node] = append(f.logs[node], e.Chain)
	f.add(node, e)
}

// batch adds the batch at an offset of partition 0, which is the only one, to the logs of nodes.
func (f *forger) batch(epoch, offset int64, nodes ...string) {
	for _, n := range nodes {
		f.entry(n, histories.NodeEvent{Epoch: epoch, Topic: 7, Offset: offset, Last: offset, Producer: 5, Sequence: offset})
	}
}

func (f *forger) flush(nodes ...string) {
	for _, n := range nodes {
		f.add(n, histories.NodeEvent{Kind: histories.NodeFlushed, End: f.end(n)})
	}
}

func (f *forger) commit(node string, epoch int64) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: epoch, End: f.end(node)})
}

// cut ends a node's log after some entries.
func (f *forger) cut(node string, entries int) {
	f.logs[node] = f.logs[node][:entries:entries]
	f.add(node, histories.NodeEvent{Kind: histories.NodeCut, End: f.end(node)})
}

// reopen starts a node again with that much of its log.
func (f *forger) reopen(node string, epoch int64, entries int) {
	f.logs[node] = f.logs[node][:entries:entries]
	f.add(node, histories.NodeEvent{Kind: histories.NodeOpened, Epoch: epoch, Leading: node == "n1",
		End: f.end(node), Chain: f.chain(node)})
}

// lead records an epoch on nodes, and lets the first of them lead it.
func (f *forger) lead(epoch int64, nodes ...string) {
	for i, n := range nodes {
		f.add(n, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: epoch, Leading: i == 0})
	}
	f.append(epoch, 0, nodes[0])
	f.flush(nodes[0])
	f.add(nodes[0], histories.NodeEvent{Kind: histories.NodeLed, Epoch: epoch, End: f.end(nodes[0])})
}

// uncut has n1 cut off a batch and come back with it, and then lead on.
func (f *forger) uncut(harm histories.Harm) {
	f.batch(3, 2, "n1")
	f.flush("n1")
	f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
	log := f.logs["n1"]
	f.cut("n1", 3)
	f.strike(harm, "n1")
	f.logs["n1"] = log
	f.reopen("n1", 4, len(log))
	f.lead(6, "n1")
	f.batch(6, 3, "n1")
}

// lose lets n2 come back without a batch that it had flushed long before.
func (f *forger) lose() {
	for offset := range int64(2) {
		f.now += int64(time.Second)
		f.batch(3, 2+offset, "n1")
		f.flush("n1")
		f.batch(3, 2+offset, "n2")
		f.flush("n2")
	}
	f.strike(histories.HarmBits, "n2")
	f.reopen("n2", 3, 2)
}

// overwrite lets n1 lead on without a batch that n2 has, and write another one in its place.
func (f *forger) overwrite() {
	f.append(3, 8, "n1")
	f.flush("n1")
	f.append(3, 8, "n2")
	f.strike(histories.HarmBits, "n1")
	f.reopen("n1", 3, 3)
	f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
	f.batch(3, 2, "n1")
}

func (f *forger) strike(harm histories.Harm, nodes ...string) {
	f.log(histories.NewInject("strike", histories.Event{Strike: len(f.ops) + 1, Harm: harm}, nodes...))
}

// log adds an op to the history, as of now.
func (f *forger) log(op histories.Op) {
	op.Time, op.Index = f.now, int64(len(f.ops))
	f.ops = append(f.ops, op)
}

func (f *forger) promoted(epoch int64, safe bool, node string) {
	held := []histories.Held{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}}
	f.log(histories.NewPromoteNote(0, node, histories.Promote{Epoch: epoch, Safe: safe, Forced: !safe}, held...))
}

var both = invariants.Quorum{Size: 2, Flushed: true}

// names is true for the node at index epoch mod 3.
func names(epoch int64, node string) bool { return node == fmt.Sprintf("n%d", epoch%3+1) }

// masterSlave is the loss policy of master-slave mode.
func masterSlave(copies invariants.Quorum, lossy bool) invariants.LossPolicy {
	return invariants.LossPolicy{Unclean: invariants.ForcedPromotion(), Undetected: invariants.LeaderLostTail(copies, lossy)}
}

func rules() []invariants.Rule {
	return []invariants.Rule{
		invariants.ElectionSafetyByOwner(names), invariants.EpochMonotonic(), invariants.LogMatching(false),
		invariants.CommitQuorum(both), invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog(),
		invariants.FailStop(), invariants.NoDirtyReads(false), invariants.ProducerSequence(),
		invariants.FlushBeforeReplicate(), invariants.LogRecovery(), invariants.AckAfterCommit(),
		invariants.ContiguousOffsets(), invariants.TruncateOnlyDivergent(), invariants.SafePromotion(both),
		invariants.EpochStartsOnce(), invariants.RejoinAfterCatchUp(),
		invariants.FollowerReadsMatchLeader(), invariants.PromotionRejectionJustified(both),
		invariants.CommitBeforeServing(names), invariants.TopicDeletionRequested(),
		invariants.RejectedPromotionKeepsLeader(both), invariants.MetadataConverges(),
		invariants.DataLossDetected(false), invariants.DivergedLeaderStepsDown(),
		invariants.RetentionOnlyCommitted(), invariants.RestartedLeaderChecksEpoch(time.Second),
	}
}

// refuse notes that a promote was refused as unsafe.
func (f *forger) refuse() {
	op := histories.NewNote(histories.NotePromote)
	op.Time, op.Index, op.Err = f.now, int64(len(f.ops)), "too few answers"
	op.Event = &histories.Event{Cause: histories.CauseUnsafe}
	f.ops = append(f.ops, op)
}

// halfway notes that a promote was refused, after the nodes of an epoch had recorded it.
func (f *forger) halfway(epoch int64, nodes ...string) {
	for _, n := range nodes {
		f.add(n, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: epoch})
	}
	op := histories.NewNote(histories.NoteRefused)
	op.Time, op.Index, op.Err = f.now, int64(len(f.ops)), "the candidate is gone"
	f.ops = append(f.ops, op)
}

// topic makes or deletes a topic in the logs of nodes.
func (f *forger) topic(makes, deletes uint64, nodes ...string) {
	for _, n := range nodes {
		f.entry(n, histories.NodeEvent{Epoch: 3, Last: int64(makes*10 + deletes), Makes: makes, Deletes: deletes, Name: "t"})
	}
}

// asksTo is a client that asks to make or delete topic t. answered: it also gets an answer.
func (f *forger) asksTo(do string, answered bool) {
	op := histories.New(histories.Invoke, 1, do)
	op.Topic, op.Time, op.Index = "t", f.now, int64(len(f.ops))
	f.ops = append(f.ops, op)
	if answered {
		op.Type, op.Index = histories.OK, op.Index+1
		f.ops = append(f.ops, op)
	}
}

// run is the beginning of most stories: n1 leads epoch 3, and two batches are on n1 and n2.
func run() *forger {
	f := newForger()
	f.append(3, 0, "n1")
	f.flush("n1")
	f.append(3, 0, "n2")
	f.flush("n2")
	f.commit("n1", 3)
	for offset := range int64(2) {
		f.batch(3, offset, "n1")
		f.flush("n1")
		f.batch(3, offset, "n2")
		f.flush("n2")
		f.commit("n1", 3)
		f.add("n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 7, Offset: offset})
	}
	f.add("n1", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
	return f
}
