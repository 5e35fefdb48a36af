// This file indexes the acknowledged writes of every workload as sends, and what the registers held.

package records

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// survivor is an acknowledged write that was dequeued, is in the final log, or is the final value of a
// register.
type survivor struct {
	sentAt      int64
	earliestAck int64 // of this survivor and all that were sent after it
}

// writeIndex indexes the acknowledged writes.
type writeIndex struct {
	compacted map[int64]*recorded.Send // by value: the puts and tombstones that were acknowledged with an offset
	survivors map[int32][]survivor     // by partition, in order of sentAt
}

// asSend converts an acknowledged write of another kind.
func asSend(inv, done *histories.Op) *recorded.Send {
	return &recorded.Send{
		Value: inv.Value, Part: inv.Part, Offset: done.Offset, Node: done.Node, Type: done.Type, Acks: done.Acks,
		Invoke: inv.Index, Done: done.Index, Call: inv.Time, Return: done.Time,
	}
}

func (ix *Index) indexWrites() *writeIndex {
	if ix.writes != nil {
		return ix.writes
	}
	x := &writeIndex{make(map[int64]*recorded.Send), make(map[int32][]survivor)}
	for i := range ix.Run.Sends {
		if s := &ix.Run.Sends[i]; s.Type == histories.OK && ix.Run.InFinalLog(int32(i)) {
			x.survivors[s.Part] = append(x.survivors[s.Part], survivor{s.Call, s.Return})
		}
	}
	q := ix.Run.Queue()
	for i := range q.Enqueues {
		if s := &q.Enqueues[i]; s.Type == histories.OK && q.FirstDelivery(s.Value) != nil {
			x.survivors[s.Part] = append(x.survivors[s.Part], survivor{s.Call, s.Return})
		}
	}
	if len(ix.Run.Sends) == 0 && !ix.Run.IsQueue() {
		x.addCompactedWrites(ix.Run)
		x.addFinalValues(ix.indexRegisters(), ix.Run.FinalPhase)
	}
	for _, list := range x.survivors {
		slices.SortFunc(list, func(a, b survivor) int { return cmp.Compare(a.sentAt, b.sentAt) })
		for i := len(list) - 2; i >= 0; i-- {
			list[i].earliestAck = min(list[i].earliestAck, list[i+1].earliestAck)
		}
	}
	ix.writes = x
	return x
}

func (x *writeIndex) addCompactedWrites(run *recorded.Run) {
	for inv, done := range run.Walk() {
		isWrite := inv.F == histories.Put || inv.F == histories.Tombstone
		if isWrite && done != nil && done.Type == histories.OK && done.Offset != histories.Unset {
			x.compacted[inv.Value] = asSend(inv, done)
		}
	}
}

// addFinalValues adds the register writes that were read after the history index finalPhase.
func (x *writeIndex) addFinalValues(registers *registerIndex, finalPhase int64) {
	for value, w := range registers.writes {
		if seen := registers.reads[value]; len(seen) > 0 && seen[len(seen)-1].invoke > finalPhase {
			x.survivors[w.Part] = append(x.survivors[w.Part], survivor{w.Call, w.Return})
		}
	}
}

// WriteOf returns the acknowledged send, enqueue or register write of an anomaly's first value, or nil.
func (ix *Index) WriteOf(a *checker.Anomaly) *recorded.Send {
	if s := cmp.Or(ix.LostWriteOf(a), ix.EnqueueOf(a)); s != nil && s.Type == histories.OK {
		return s
	}
	return nil
}

// SurvivorsSentBy counts the survivors of a partition that were sent at or before a time.
func (ix *Index) SurvivorsSentBy(part int32, at int64) int {
	list := ix.indexWrites().survivors[part]
	return sort.Search(len(list), func(i int) bool { return list[i].sentAt > at })
}

// CompactedWrites returns the writes to a compacted topic, by value.
func (ix *Index) CompactedWrites() map[int64]*recorded.Send { return ix.indexWrites().compacted }

// CompactedWriteOf returns the put or tombstone of an anomaly's first value, or nil.
func (ix *Index) CompactedWriteOf(a *checker.Anomaly) *recorded.Send {
	if len(a.Values) == 0 {
		return nil
	}
	return ix.CompactedWrites()[a.Values[0]]
}

// replicaID identifies one node's replica of a partition.
type replicaID struct {
	part int32
	node string
}

// AcksBy returns the messages or register writes that a node had acknowledged by a time, in that order.
func (ix *Index) AcksBy(part int32, node string, at int64) []*recorded.Send {
	if ix.nodeAcks == nil {
		ix.nodeAcks = make(map[replicaID][]*recorded.Send)
		add := func(s *recorded.Send) {
			id := replicaID{s.Part, s.Node}
			ix.nodeAcks[id] = append(ix.nodeAcks[id], s)
		}
		for _, w := range ix.indexRegisters().all {
			add(w)
		}
		for _, sends := range [][]recorded.Send{ix.Run.Sends, ix.Run.Queue().Enqueues} {
			for i := range sends {
				if s := &sends[i]; s.Type == histories.OK {
					add(s)
				}
			}
		}
	}
	acks := ix.nodeAcks[replicaID{part, node}]
	return acks[:sort.Search(len(acks), func(i int) bool { return acks[i].Return > at })]
}

// AcknowledgedWithin reports whether a node acknowledged a write that was sent and completed in a period.
func (ix *Index) AcknowledgedWithin(part int32, node string, from, to int64) bool {
	acks := ix.AcksBy(part, node, to)
	for i := len(acks) - 1; i >= 0 && acks[i].Return > from; i-- {
		if acks[i].Call > from {
			return true
		}
	}
	return false
}

// LaterWriteSurvived reports whether a write that was sent after the acknowledgement of w, and acknowledged
// before a time, survived.
func (ix *Index) LaterWriteSurvived(w *recorded.Send, before int64) bool {
	later := ix.indexWrites().survivors[w.Part][ix.SurvivorsSentBy(w.Part, w.Return):]
	return len(later) > 0 && later[0].earliestAck < before
}

// UnknownPosition is the offset of a write to a register or a queue. No sampled log reaches it, so no log end offset
// counts as a copy of the write.
const UnknownPosition = math.MaxInt64 - 1

// RegisterRead is a successful get or compare-and-set, which shows the value that a register had.
type RegisterRead struct {
	Node         string
	invoke       int64 // the index of the invocation
	Call, Answer int64 // ns
}

// registerIndex has the successful operations on registers. Lists are in order of completion.
type registerIndex struct {
	writes map[int64]*recorded.Send   // by value
	byKey  map[int64][]*recorded.Send // the same writes
	all    []*recorded.Send
	reads  map[int64][]RegisterRead // by the value that they found
}

// indexRegisters returns an empty index for a run whose puts are not read with gets, or for the analysis
// of group IDs.
func (ix *Index) indexRegisters() *registerIndex {
	if ix.registers != nil {
		return ix.registers
	}
	ix.registers = &registerIndex{
		writes: make(map[int64]*recorded.Send), byKey: make(map[int64][]*recorded.Send), reads: make(map[int64][]RegisterRead),
	}
	if !ix.hasRegisterAnomaly() || !ix.MayUseProof() {
		return ix.registers
	}
	for inv, done := range ix.Run.Walk() {
		if done != nil && done.Type == histories.OK {
			ix.registers.add(inv, done)
		}
	}
	return ix.registers
}

func (ix *Index) hasRegisterAnomaly() bool {
	return slices.ContainsFunc(slices.Collect(ix.Judgement.Report.All()), func(a *checker.Anomaly) bool { return a.Response > 0 })
}

func (x *registerIndex) add(inv, done *histories.Op) {
	if inv.F == histories.Get || inv.F == histories.CAS {
		found := ValueFoundBy(done)
		x.reads[found] = append(x.reads[found], RegisterRead{done.Node, inv.Index, inv.Time, done.Time})
	}
	if inv.F == histories.Put || inv.F == histories.CAS {
		w := asSend(inv, done)
		w.Key, w.Offset = inv.Key, UnknownPosition
		x.writes[w.Value], x.byKey[w.Key], x.all = w, append(x.byKey[w.Key], w), append(x.all, w)
	}
}

// ValueFoundBy returns the value that a successful get or compare-and-set found. A mismatch shows none.
func ValueFoundBy(done *histories.Op) int64 {
	switch {
	case done.IsMismatch():
		return histories.Unset
	case done.F == histories.CAS:
		return done.From
	}
	return done.Value
}

// RegisterReadsOf returns the operations that found a value in its register.
func (ix *Index) RegisterReadsOf(value int64) []RegisterRead { return ix.indexRegisters().reads[value] }
