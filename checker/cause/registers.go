// This file indexes the operations on registers.

package cause

import (
	"math"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// unknownPosition is the offset of a register write. No sampled log reaches it, so no log end offset
// counts as a copy of the write.
const unknownPosition = math.MaxInt64 - 1

// registerRead is a successful get or compare-and-set, which shows the value that a register had.
type registerRead struct {
	node         string
	invoke       int64 // the index of the invocation
	call, answer int64 // ns
}

// registerIndex has the successful operations on registers. Lists are in order of completion.
type registerIndex struct {
	writes map[int64]*recorded.Send   // by value
	byKey  map[int64][]*recorded.Send // the same writes
	all    []*recorded.Send
	reads  map[int64][]registerRead // by the value that they found
}

// indexRegisters returns an empty index for a run whose puts are not read with gets, or for the analysis
// of group IDs.
func (an *analyzer) indexRegisters() *registerIndex {
	if an.registers != nil {
		return an.registers
	}
	an.registers = new(registerIndex)
	if !an.hasRegisterAnomaly() || !an.mayUseProof() {
		return an.registers
	}
	x := &registerIndex{
		writes: make(map[int64]*recorded.Send), byKey: make(map[int64][]*recorded.Send), reads: make(map[int64][]registerRead),
	}
	for inv, done := range an.run.Walk() {
		if done != nil && done.Type == histories.OK {
			x.add(inv, done)
		}
	}
	an.registers = x
	return x
}

func (an *analyzer) hasRegisterAnomaly() bool {
	for a := range an.judgement.Report.All() {
		if a.Response > 0 {
			return true
		}
	}
	return false
}

func (x *registerIndex) add(inv, done *histories.Op) {
	if inv.F == histories.Get || inv.F == histories.CAS {
		found := valueFoundBy(done)
		x.reads[found] = append(x.reads[found], registerRead{done.Node, inv.Index, inv.Time, done.Time})
	}
	if inv.F == histories.Put || inv.F == histories.CAS {
		w := &recorded.Send{
			Value: inv.Value, Key: inv.Key, Part: inv.Part, Offset: unknownPosition, Node: done.Node, Type: done.Type, Acks: done.Acks,
			Invoke: inv.Index, Done: done.Index, Call: inv.Time, Return: done.Time,
		}
		x.writes[w.Value], x.byKey[w.Key], x.all = w, append(x.byKey[w.Key], w), append(x.all, w)
	}
}

// valueFoundBy returns the value that a successful get or compare-and-set found. A mismatch shows none.
func valueFoundBy(done *histories.Op) int64 {
	switch {
	case done.IsMismatch():
		return histories.Unset
	case done.F == histories.CAS:
		return done.From
	}
	return done.Value
}

// lostWriteOf returns the send of an anomaly's first message, the write that a register has lost, or nil.
func (an *analyzer) lostWriteOf(a *checker.Anomaly) *recorded.Send {
	if a.Response > 0 && a.Class == checker.LostWrite && len(a.Values) > 0 {
		return an.indexRegisters().writes[a.Values[0]]
	}
	return an.sendOf(a)
}

// replicaID identifies one node's replica of a partition.
type replicaID struct {
	part int32
	node string
}

// acksBy returns the messages or register writes that a node had acknowledged by a time, in that order.
func (an *analyzer) acksBy(part int32, node string, at int64) []*recorded.Send {
	if an.nodeAcks == nil {
		an.nodeAcks = make(map[replicaID][]*recorded.Send)
		add := func(s *recorded.Send) {
			id := replicaID{s.Part, s.Node}
			an.nodeAcks[id] = append(an.nodeAcks[id], s)
		}
		for _, w := range an.indexRegisters().all {
			add(w)
		}
		for i := range an.run.Sends {
			if s := &an.run.Sends[i]; s.Type == histories.OK {
				add(s)
			}
		}
	}
	acks := an.nodeAcks[replicaID{part, node}]
	return acks[:sort.Search(len(acks), func(i int) bool { return acks[i].Return > at })]
}

// acknowledgedWithin reports whether a node acknowledged a write that was sent and completed in a period.
func (an *analyzer) acknowledgedWithin(part int32, node string, from, to int64) bool {
	acks := an.acksBy(part, node, to)
	for i := len(acks) - 1; i >= 0 && acks[i].Return > from; i-- {
		if acks[i].Call > from {
			return true
		}
	}
	return false
}
