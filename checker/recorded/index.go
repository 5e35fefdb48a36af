package recorded

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/histories"
)

// addTopic records the topic of an op's partition, and the number of that topic's first partition.
func (v indexer) addTopic(inv *histories.Op) {
	createsOrDeletes := inv.F == histories.Create || inv.F == histories.Delete
	if topic, ok := v.Topics[inv.Part]; ok && topic == inv.Topic && !createsOrDeletes {
		return
	} else if !ok && !createsOrDeletes {
		v.Topics[inv.Part] = inv.Topic
	}
	firsts := v.Firsts[inv.Topic]
	if firsts == nil {
		firsts = []int32{inv.Part}
	}
	if createsOrDeletes {
		firsts = append(firsts, inv.Part)
	}
	firsts[0], v.Firsts[inv.Topic] = min(firsts[0], inv.Part), firsts
}

// addPair indexes one client operation, given its invocation and its completion. done is nil if it
// never completed.
func (v indexer) addPair(p opPair, inv, done *histories.Op) {
	v.pairs = append(v.pairs, p)
	v.invoked[inv.F]++
	if inv.IsInterimScan() {
		if v.succeeded(inv, done) {
			part, r := v.ensurePart(inv.Part), readOf(inv, done)
			r.From = max(r.From, r.Start)
			part.Interim = append(part.Interim, r)
		}
		return
	}
	if inv.Txn != 0 {
		v.addToTxn(inv, done)
	}
	if inv.F != histories.InitTxn && inv.F != histories.CommitTxn && inv.F != histories.AbortTxn {
		v.addTopic(inv)
	}
	switch inv.F {
	case histories.InitTxn:
		if inv.Transactor != nil {
			v.Inits = append(v.Inits, Init{stepOf(inv, done), *inv.Transactor})
		}
	case histories.Join, histories.Heartbeat:
		if len(v.Txns) > 0 && inv.Member != nil {
			v.Membership = append(v.Membership, stepOf(inv, done))
		}
	case histories.Commit, histories.Committed:
		if inv.Txn == 0 || inv.F == histories.Committed {
			v.GroupOffsets = append(v.GroupOffsets, groupOffsetOf(inv, done))
		}
	case histories.Send:
		v.addSend(inv, done)
	case histories.Poll, histories.Final, histories.Scan:
		v.addRead(inv, done)
	case histories.List:
		v.addLookup(inv, done)
	case histories.Trim:
		v.addDeleteRecords(inv, done)
	}
}

// findWorkloadBounds sets the times at which the workload began and ended.
func (v indexer) findWorkloadBounds() {
	for i := range v.Sends {
		if s := &v.Sends[i]; s.Invoke < v.LoadOver {
			v.LoadEnd = max(v.LoadEnd, s.Call)
		}
	}
	var op histories.Op
	c, first, last := cursor{Run: v.Run, reuseBatch: true}, 0, v.Len()-1
	for first <= last && !v.OfLoad(c.opAt(first, &op)) {
		first++
	}
	for last > first && !v.OfLoad(c.opAt(last, &op)) {
		last--
	}
	if first <= last {
		v.LoadFrom, v.LoadTo = v.opAt(first).Time, v.opAt(last).Time
	}
}

// ensurePart returns a partition, and creates it if needed.
func (v *Run) ensurePart(id int32) *Part {
	p := v.parts[id]
	if p == nil {
		p = &Part{ID: id}
		v.parts[id] = p
		v.Parts = append(v.Parts, p)
	}
	return p
}

func (v indexer) addSend(inv, done *histories.Op) {
	s := Send{
		Offset: histories.Unset, Invoke: inv.Index, Done: histories.Unset, Call: inv.Time, Return: Never,
		Proc: inv.Process, Part: inv.Part, Type: histories.Info, Node: inv.Node, Producer: inv.Producer, Acks: inv.Acks,
		Key: inv.Key, Nth: inv.Nth, Txn: inv.Txn,
	}
	if done != nil {
		s.Done, s.Return, s.Type, s.Seq, s.Stamp, s.Acks = done.Index, done.Time, done.Type, done.Seq, done.Stamp, done.Acks
		s.Node = cmp.Or(done.Node, inv.Node)
		s.NotSent = done.Code == histories.CodeNotSent
		if s.Type != histories.Fail && v.incarnations.deletedBefore(inv.Part, done.Index) {
			s.Type = histories.Info // it may have reached the deleted topic, or the recreated one
		}
	}
	acked := s.Type == histories.OK || s.Type == histories.Weak
	if len(inv.Msgs) == 0 {
		s.Value = inv.Value
		if acked {
			s.Offset = done.Offset
		}
		v.appendSend(s)
		return
	}
	for i, m := range inv.Msgs {
		s.Value, s.Offset = m.Value, histories.Unset
		if i > 0 && s.Nth > 0 {
			s.Nth++
		}
		if acked && i < len(done.Msgs) && done.Msgs[i].Value == m.Value {
			s.Offset = done.Msgs[i].Offset
		}
		v.appendSend(s)
	}
}

func (v indexer) appendSend(s Send) {
	slot := v.byValue.At(s.Value)
	if *slot != 0 {
		if v.Problem == "" {
			v.Problem = fmt.Sprintf("value %d was sent twice, by op %d and op %d: values must be unique",
				s.Value, v.Sends[*slot-1].Invoke, s.Invoke)
		}
		return
	}
	v.Sends = append(v.Sends, s)
	*slot = int32(len(v.Sends))
	p := v.ensurePart(s.Part)
	p.Sends = append(p.Sends, int32(len(v.Sends)-1))
	if s.Txn != 0 {
		t := v.Txn(s.Txn)
		t.Sends = append(t.Sends, int32(len(v.Sends)-1))
	}
}

// succeeded reports whether an operation completed as ok, before its topic was deleted. done may be nil.
func (v indexer) succeeded(inv, done *histories.Op) bool {
	return done != nil && done.Type == histories.OK && !v.incarnations.deletedBefore(inv.Part, done.Index)
}

func readOf(inv, done *histories.Op) Read {
	return Read{
		F: inv.F, Node: cmp.Or(done.Node, inv.Node), Invoke: inv.Index, Done: done.Index, Call: inv.Time, Return: done.Time,
		From: inv.From, Start: done.Start, HW: done.HW, Proc: inv.Process, Part: inv.Part, Msgs: done.Msgs, Resume: done.Next,
	}
}

func (v indexer) addRead(inv, done *histories.Op) {
	p := v.ensurePart(inv.Part)
	switch inv.F {
	case histories.Scan:
		if !slices.Contains(p.Tried, inv.Node) {
			p.Tried = append(p.Tried, inv.Node)
		}
		v.Scanned = min(v.Scanned, inv.Index)
	case histories.Final:
		if !inv.ReadCommitted {
			p.recordFinalAttempt(inv, done)
		}
	}
	if !v.succeeded(inv, done) {
		return
	}
	r := readOf(inv, done)
	r.ReadCommitted, r.LSO = inv.ReadCommitted, done.LSO
	if done.From != histories.Unset {
		r.From = done.From
	}
	v.Reads = append(v.Reads, r)
	i := int32(len(v.Reads) - 1)
	if inv.Txn != 0 {
		t := v.Txn(inv.Txn)
		t.Reads = append(t.Reads, i)
	}
	if inv.F != histories.Scan {
		p.Reads = append(p.Reads, i)
	}
	if inv.F != histories.Poll {
		p.fullReads = append(p.fullReads, i)
	}
	if inv.IsReadBack() {
		p.addReadBack(i, inv)
	}
}

func (v indexer) addLookup(inv, done *histories.Op) {
	if !v.succeeded(inv, done) {
		return
	}
	p := v.ensurePart(inv.Part)
	p.Lists = append(p.Lists, int32(len(v.Lists)))
	v.Lists = append(v.Lists, List{
		Node: done.Node, Invoke: inv.Index, Done: done.Index, Call: inv.Time, Return: done.Time,
		Stamp: inv.Stamp, Offset: done.Offset, Found: done.Value, Proc: inv.Process, Part: inv.Part,
	})
}

// recordFinalAttempt extends p.Asked, the period in which clients tried to read the whole partition
// after the faults, to cover one more request.
func (p *Part) recordFinalAttempt(inv, done *histories.Op) {
	a := &p.Asked
	if a.Last == 0 {
		a.First, a.From = inv.Index, inv.Time
	}
	done = cmp.Or(done, inv)
	a.First, a.From = min(a.First, inv.Index), min(a.From, inv.Time)
	a.Last, a.To = max(a.Last, done.Index), max(a.To, done.Time)
}
