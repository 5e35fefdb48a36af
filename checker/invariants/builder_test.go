package invariants_test

import (
	"fmt"
	"time"

	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// entrySize is the size of every entry in a synthetic log, in bytes.
const entrySize = 100

// runBuilder builds the history and the event logs of a synthetic run with the nodes n1, n2 and n3.
type runBuilder struct {
	now         int64
	events      []histories.NodeEvent
	ops         histories.History
	logs        map[string][]uint64 // by node: the chain hash of each entry
	pendingHeal histories.Op        // heals the active network partition
}

func newRunBuilder() *runBuilder {
	b := &runBuilder{logs: make(map[string][]uint64)}
	for _, n := range []string{"n1", "n2", "n3"} {
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeOpened})
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 3, Leading: n == "n1"})
	}
	b.addEvent("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3})
	return b
}

func (b *runBuilder) addEvent(node string, e histories.NodeEvent) {
	b.now += int64(time.Millisecond)
	e.Time, e.Node = b.now, node
	b.events = append(b.events, e)
}

func (b *runBuilder) logEnd(node string) int64 { return int64(len(b.logs[node])) * entrySize }

func (b *runBuilder) chainHash(node string) uint64 {
	if log := b.logs[node]; len(log) > 0 {
		return log[len(log)-1]
	}
	return 0
}

// append appends an entry with the given epoch and content to each node's log in turn.
func (b *runBuilder) append(epoch, content int64, nodes ...string) {
	for _, n := range nodes {
		b.appendEntry(n, histories.NodeEvent{Epoch: epoch, Last: content})
	}
}

// appendEntry appends an entry to a node's log. e describes the entry's batch, if it has one.
func (b *runBuilder) appendEntry(node string, e histories.NodeEvent) {
	e.Kind, e.From, e.End = histories.NodeAppended, b.logEnd(node), b.logEnd(node)+entrySize
	e.Chain = b.chainHash(node)*31 + uint64(e.Epoch)*1000 + uint64(e.Last) + 1
	b.logs[node] = append(b.logs[node], e.Chain)
	b.addEvent(node, e)
}

// appendBatch appends a batch at an offset of partition 0, the only partition, to each node's log.
func (b *runBuilder) appendBatch(epoch, offset int64, nodes ...string) {
	for _, n := range nodes {
		b.appendEntry(n, histories.NodeEvent{Epoch: epoch, Topic: 7, Offset: offset, Last: offset, Producer: 5, Sequence: offset})
	}
}

func (b *runBuilder) flush(nodes ...string) {
	for _, n := range nodes {
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeFlushed, End: b.logEnd(n)})
	}
}

func (b *runBuilder) commit(node string, epoch int64) {
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: epoch, End: b.logEnd(node)})
}

// truncate shortens a node's log to the given number of entries.
func (b *runBuilder) truncate(node string, entries int) {
	b.logs[node] = b.logs[node][:entries:entries]
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeCut, End: b.logEnd(node)})
}

// restart restarts a node with the given number of entries left in its log.
func (b *runBuilder) restart(node string, epoch int64, entries int) {
	b.logs[node] = b.logs[node][:entries:entries]
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeOpened, Epoch: epoch, Leading: node == "n1",
		End: b.logEnd(node), Chain: b.chainHash(node)})
}

// becomeLeader records an epoch on the given nodes, and makes the first of them its leader.
func (b *runBuilder) becomeLeader(epoch int64, nodes ...string) {
	for i, n := range nodes {
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: epoch, Leading: i == 0})
	}
	b.append(epoch, 0, nodes[0])
	b.flush(nodes[0])
	b.addEvent(nodes[0], histories.NodeEvent{Kind: histories.NodeLed, Epoch: epoch, End: b.logEnd(nodes[0])})
}

// undoTruncation makes n1 truncate a batch, restart with that batch after a fault, and become
// leader again.
func (b *runBuilder) undoTruncation(harm histories.Harm) {
	b.appendBatch(3, 2, "n1")
	b.flush("n1")
	b.addEvent("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
	log := b.logs["n1"]
	b.truncate("n1", 3)
	b.inject(harm, "n1")
	b.logs["n1"] = log
	b.restart("n1", 4, len(log))
	b.becomeLeader(6, "n1")
	b.appendBatch(6, 3, "n1")
}

// loseFlushedBatch restarts n2 without a batch that it had flushed long before.
func (b *runBuilder) loseFlushedBatch() {
	for offset := range int64(2) {
		b.now += int64(time.Second)
		b.appendBatch(3, 2+offset, "n1")
		b.flush("n1")
		b.appendBatch(3, 2+offset, "n2")
		b.flush("n2")
	}
	b.inject(histories.HarmBits, "n2")
	b.restart("n2", 3, 2)
}

// overwrite restarts n1 as the leader without an entry that n2 has. n1 then writes a different
// entry at that position.
func (b *runBuilder) overwrite() {
	b.append(3, 8, "n1")
	b.flush("n1")
	b.append(3, 8, "n2")
	b.inject(histories.HarmBits, "n1")
	b.restart("n1", 3, 3)
	b.addEvent("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: b.logEnd("n1")})
	b.appendBatch(3, 2, "n1")
}

func (b *runBuilder) inject(harm histories.Harm, nodes ...string) {
	b.addOp(histories.NewInject("strike", histories.Event{Strike: len(b.ops) + 1, Harm: harm}, nodes...))
}

// addOp adds an operation to the history at the current time.
func (b *runBuilder) addOp(op histories.Op) {
	op.Time, op.Index = b.now, int64(len(b.ops))
	b.ops = append(b.ops, op)
}

func (b *runBuilder) notePromotion(epoch int64, safe bool, node string) {
	held := []histories.Held{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}}
	b.addOp(histories.NewPromoteNote(0, node, histories.Promote{Epoch: epoch, Safe: safe, Forced: !safe}, held...))
}

var twoFlushedCopies = invariants.Quorum{Size: 2, Flushed: true}

// ownsEpoch assigns each epoch to the node at index epoch mod 3.
func ownsEpoch(epoch int64, node string) bool { return node == fmt.Sprintf("n%d", epoch%3+1) }

// masterSlavePolicy is the loss policy of master-slave mode.
func masterSlavePolicy(quorum invariants.Quorum, acksUnflushed bool) invariants.LossPolicy {
	return invariants.LossPolicy{
		Unclean: invariants.ForcedPromotion(), Undetected: invariants.LeaderLostTail(quorum, acksUnflushed), Quorum: quorum,
	}
}

func masterSlaveRules() []invariants.Rule {
	return []invariants.Rule{
		invariants.ElectionSafetyByOwner(ownsEpoch), invariants.EpochMonotonic(), invariants.LogMatching(false),
		invariants.CommitQuorum(twoFlushedCopies), invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog(),
		invariants.FailStop(), invariants.NoDirtyReads(false), invariants.ProducerSequence(),
		invariants.FlushBeforeReplicate(), invariants.LogRecovery(), invariants.AckAfterCommit(),
		invariants.ContiguousOffsets(), invariants.TruncateOnlyDivergent(), invariants.SafePromotion(twoFlushedCopies),
		invariants.EpochStartsOnce(), invariants.RejoinAfterCatchUp(),
		invariants.FollowerReadsMatchLeader(), invariants.PromotionRejectionJustified(twoFlushedCopies),
		invariants.CommitBeforeServing(ownsEpoch), invariants.TopicDeletionRequested(),
		invariants.RejectedPromotionKeepsLeader(twoFlushedCopies), invariants.MetadataConverges(),
		invariants.DataLossDetected(false), invariants.DivergedLeaderStepsDown(),
		invariants.RetentionOnlyCommitted(), invariants.RestartedLeaderChecksEpoch(time.Second),
	}
}

// rejectUnsafePromotion records that a promotion was rejected as unsafe.
func (b *runBuilder) rejectUnsafePromotion() {
	op := histories.NewNote(histories.NotePromote)
	op.Time, op.Index, op.Err = b.now, int64(len(b.ops)), "too few answers"
	op.Event = &histories.Event{Cause: histories.CauseUnsafe}
	b.ops = append(b.ops, op)
}

// rejectPromotionAfterFencing records that a promotion was rejected after the given nodes had
// persisted its epoch.
func (b *runBuilder) rejectPromotionAfterFencing(epoch int64, nodes ...string) {
	for _, n := range nodes {
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: epoch})
	}
	op := histories.NewNote(histories.NoteRefused)
	op.Time, op.Index, op.Err = b.now, int64(len(b.ops)), "the candidate is gone"
	b.ops = append(b.ops, op)
}

// appendTopicChange appends an entry that creates or deletes a topic to each node's log.
func (b *runBuilder) appendTopicChange(creates, deletes uint64, nodes ...string) {
	for _, n := range nodes {
		b.appendEntry(n, histories.NodeEvent{Epoch: 3, Last: int64(creates*10 + deletes), Makes: creates, Deletes: deletes, Name: "t"})
	}
}

// requestTopicChange records a client's request to create or delete topic t. If completed is set,
// it also records a successful response.
func (b *runBuilder) requestTopicChange(opKind string, completed bool) {
	op := histories.New(histories.Invoke, 1, opKind)
	op.Topic, op.Time, op.Index = "t", b.now, int64(len(b.ops))
	b.ops = append(b.ops, op)
	if completed {
		op.Type, op.Index = histories.OK, op.Index+1
		b.ops = append(b.ops, op)
	}
}

// newMasterSlaveRun returns the initial state of most scenarios: n1 leads epoch 3, and two batches
// are on n1 and n2.
func newMasterSlaveRun() *runBuilder {
	b := newRunBuilder()
	b.append(3, 0, "n1")
	b.flush("n1")
	b.append(3, 0, "n2")
	b.flush("n2")
	b.commit("n1", 3)
	for offset := range int64(2) {
		b.appendBatch(3, offset, "n1")
		b.flush("n1")
		b.appendBatch(3, offset, "n2")
		b.flush("n2")
		b.commit("n1", 3)
		b.addEvent("n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 7, Offset: offset})
	}
	b.addEvent("n1", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
	return b
}
