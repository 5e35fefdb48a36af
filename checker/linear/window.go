package linear

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

const (
	maxDrawnOps = 60 // the largest partition that is drawn in full
	maxContext  = 40 // the most operations that are drawn besides the proof
	// contextRadius is the number of operations that are drawn before and after each witness. A
	// witness is an operation that is part of a violation's proof.
	contextRadius = 1
)

// placement is a send with an offset at which its message was stored. The offset is histories.Unset
// if it is unknown.
type placement struct {
	send   int32 // index into Run.Sends
	offset int64
}

// windowOp is one operation of a window.
type windowOp struct {
	send    int32   // index into Run.Sends; -1 for a read
	reads   []int32 // indexes into Run.Reads: one, or the chunks of a final read
	witness bool    // it is part of the proof, and not only context
	call    int64   // op index
	ret     int64   // op index; recorded.Never if it may take effect at any later time

	offset       int64 // send: where it appends
	slot         int   // send: the index of offset in window.offsets
	mustAppend   bool  // send: if false, it may have no effect
	cannotAppend bool  // send: it was rejected, or went to another partition
	illegal      bool  // read: no log state can produce its result
	mayBeStale   bool  // read: the messages that it missed do not constrain the log
	constraints  []slotConstraint
}

// slotConstraint is a condition that a read's result imposes on one slot of the log.
type slotConstraint struct {
	slot  int
	kind  constraintKind
	value int64 // with wantValue
}

type constraintKind uint8

const (
	wantEmpty constraintKind = iota // the slot is empty
	wantAny                         // the slot holds some message
	wantValue                       // the slot holds this message
)

// window is a small subset of a partition's operations, which Porcupine checks as a separate
// history. Its model is a plain log, without the sweep's ranks or offset table. So its verdict is
// an independent cross-check, and its visualization shows the log that each operation saw.
//
// The log has one slot for each relevant offset. Omitting other offsets and operations never makes
// a legal history illegal. A window is ready for use after assignSlots.
type window struct {
	m         *model
	violation *violation // nil for a whole partition
	offsets   []int64    // slot -> offset, ascending; the slot of histories.Unset is unordered
	ops       []windowOp
}

// proofWindow returns only the operations that prove a violation.
func (m *model) proofWindow(viol *violation) *window {
	w := &window{m: m, violation: viol, offsets: slices.Clone(viol.offsets)}
	for _, p := range viol.placements {
		w.offsets = append(w.offsets, p.offset)
	}
	// A message that cannot be in this partition has no placement. Show its send, if there is one.
	for _, value := range viol.values {
		if s := m.run.SendOf(value); s >= 0 && !m.mayBeStored(s) {
			w.addSend(placement{s, histories.Unset}, true)
		}
	}
	for _, p := range viol.placements {
		w.addSend(p, true)
		if send := &m.run.Sends[p.send]; send.Type != histories.OK || send.Offset != p.offset {
			if i := m.firstReadOf(p); i >= 0 {
				w.addRead(true, i)
			}
		}
	}
	for _, i := range viol.reads {
		w.addRead(true, i)
	}
	if viol.usesFinalRead {
		w.addRead(true, m.lastFinalRead()...)
	}
	w.assignSlots()
	return w
}

// contextWindow returns the proof of a violation with context: the last read of a lost message, the
// message that replaced it, the final read, and neighboring operations.
func (m *model) contextWindow(viol *violation) *window {
	w := m.proofWindow(viol)
	for _, p := range viol.placements {
		if m.lost[p.send] {
			if i := m.lastReadOf(p.send); i >= 0 {
				w.addRead(true, i)
			}
		}
	}
	for _, o := range viol.offsets {
		if s := m.sendAt.Get(o) - 1; s >= 0 {
			w.addSend(placement{s, o}, true)
		}
	}
	if len(viol.offsets) > 0 && m.part.FinalLog.Client {
		w.addRead(true, m.lastFinalRead()...)
	}
	w.addNeighbors()
	w.assignSlots()
	return w
}

// fullWindow returns a window with all operations of the partition.
func (m *model) fullWindow() *window {
	w := &window{m: m}
	for i := range m.entries {
		w.addContext(&m.entries[i])
	}
	w.assignSlots()
	return w
}

func (w *window) addContext(e *entry) {
	if e.send >= 0 {
		w.addSend(placement{e.send, w.m.offsets[e.rank]}, false)
	} else {
		w.addRead(false, e.read)
	}
}

// addSend adds the send of a placement, unless the window already has it.
func (w *window) addSend(p placement, witness bool) {
	for i := range w.ops {
		if op := &w.ops[i]; op.send == p.send && op.offset == p.offset {
			op.witness = op.witness || witness
			return
		}
	}
	send := &w.m.run.Sends[p.send]
	op := windowOp{send: p.send, offset: p.offset, witness: witness, call: send.Invoke, ret: recorded.Never}
	switch {
	case !w.m.mayBeStored(p.send):
		op.cannotAppend = true
		if send.Done != histories.Unset {
			op.ret = send.Done
		}
	case send.Type == histories.OK && send.Offset == p.offset:
		op.mustAppend, op.ret = true, w.m.effectDeadline(send)
	}
	w.ops = append(w.ops, op)
}

// addRead adds a read, or the chunks of one, unless the window already has it. For a read that may
// be stale, only the returned messages are checked.
func (w *window) addRead(witness bool, reads ...int32) {
	if len(reads) == 0 {
		return
	}
	for i := range w.ops {
		if op := &w.ops[i]; slices.Equal(op.reads, reads) {
			op.witness = op.witness || witness
			return
		}
	}
	first, last := &w.m.run.Reads[reads[0]], &w.m.run.Reads[reads[len(reads)-1]]
	w.ops = append(w.ops, windowOp{
		send: -1, reads: reads, witness: witness, call: first.Invoke, ret: last.Done, mayBeStale: !w.m.mustBeFresh(first),
	})
}

// assignSlots maps every operation to its slots. It also adds the send of each message that a read
// returned from an offset of the window.
func (w *window) assignSlots() {
	for i := range w.ops {
		if op := &w.ops[i]; op.send >= 0 && !op.cannotAppend {
			w.offsets = append(w.offsets, op.offset)
		}
	}
	slices.Sort(w.offsets)
	w.offsets = slices.Compact(w.offsets)
	for i := 0; i < len(w.ops); i++ { // addSend appends to the slice
		op := &w.ops[i]
		if op.send >= 0 {
			op.slot, _ = slices.BinarySearch(w.offsets, op.offset)
			continue
		}
		var seen []placement
		for _, r := range op.reads {
			for _, msg := range w.m.run.Reads[r].Msgs {
				s := w.m.run.SendOf(msg.Value)
				if _, ok := slices.BinarySearch(w.offsets, msg.Offset); ok && s >= 0 && w.m.mayBeStored(s) {
					seen = append(seen, placement{s, msg.Offset})
				}
			}
		}
		w.computeConstraints(op)
		for _, p := range seen {
			w.addSend(p, w.violation != nil && slices.Contains(w.violation.values, w.m.run.Sends[p.send].Value))
		}
	}
	slices.SortFunc(w.ops, func(a, b windowOp) int { return cmp.Compare(a.call, b.call) })
}

// computeConstraints derives the slot constraints of a read. See model.addRead for the rules.
func (w *window) computeConstraints(op *windowOp) {
	first, last := &w.m.run.Reads[op.reads[0]], &w.m.run.Reads[op.reads[len(op.reads)-1]]
	returned, at := make(map[int64]int64), first.From
	for _, i := range op.reads {
		at = min(at, w.m.run.Reads[i].From) // chunks may overlap
		for _, msg := range w.m.run.Reads[i].Msgs {
			op.illegal = op.illegal || msg.Offset < at
			returned[msg.Offset], at = msg.Value, max(at, msg.Offset+1)
		}
	}
	filledBelow, emptyFrom := int64(-1), int64(unbounded)
	coveredTo := first.From // lower offsets that the read passed without returning are empty
	if len(returned) > 0 {
		filledBelow, coveredTo = last.Next(), last.Next()
	}
	if last.ReadCommitted {
		coveredTo = first.From // it omits aborted records
	}
	switch {
	case revealsLength(last):
		filledBelow = max(filledBelow, last.HW)
		emptyFrom = filledBelow
	case isAtLogEnd(last) && len(returned) == 0:
		emptyFrom = first.From
	}
	op.constraints = op.constraints[:0]
	for slot, o := range w.offsets {
		value, ok := returned[o]
		switch {
		case ok:
			op.constraints = append(op.constraints, slotConstraint{slot, wantValue, value})
		case op.mayBeStale, o < coveredTo && w.m.mayOmit(last, o):
		case o >= emptyFrom, o >= first.From && o < coveredTo, o == histories.Unset &&
			slices.Equal(op.reads, w.m.lastFinalRead()):
			op.constraints = append(op.constraints, slotConstraint{slot, wantEmpty, 0})
		case o < filledBelow && o != histories.Unset:
			op.constraints = append(op.constraints, slotConstraint{slot, wantAny, 0})
		}
	}
}

// addNeighbors adds the operations just before and after each operation of the window, except
// around the final read, which is far from all others. It omits illegal operations, so that a
// visualization shows only one violation.
func (w *window) addNeighbors() {
	var candidates []*entry
	for i := range w.m.entries {
		if e := &w.m.entries[i]; !e.illegal && e.ret != recorded.Never {
			candidates = append(candidates, e)
		}
	}
	slices.SortFunc(candidates, func(a, b *entry) int { return cmp.Compare(a.call, b.call) })
	added := 0
	for _, op := range slices.Clone(w.ops) {
		if op.send < 0 && w.m.run.Reads[op.reads[0]].F == histories.Final {
			continue
		}
		at, _ := slices.BinarySearchFunc(candidates, op.call, func(e *entry, call int64) int { return cmp.Compare(e.call, call) })
		for _, e := range candidates[max(0, at-contextRadius):min(len(candidates), at+contextRadius+1)] {
			if e.call == op.call || added == maxContext {
				continue
			}
			added++
			w.addContext(e)
		}
	}
}

// lastFinalRead returns the chunks of the final read that began last, or nil if the final log does
// not come from a client's read.
func (m *model) lastFinalRead() []int32 {
	if !m.part.FinalLog.Known || !m.part.FinalLog.Client {
		return nil
	}
	return slices.MaxFunc(m.part.FinalLog.Chains, func(a, b recorded.Chain) int {
		return cmp.Compare(m.run.Reads[a.Reads[0]].Invoke, m.run.Reads[b.Reads[0]].Invoke)
	}).Reads
}

// firstReadOf returns the first checked read that returned the message of p.send at p.offset, or
// -1.
func (m *model) firstReadOf(p placement) int32 {
	want := histories.Message{Offset: p.offset, Value: m.run.Sends[p.send].Value}
	for _, i := range m.part.Reads {
		if r := &m.run.Reads[i]; m.shouldCheck(r) && slices.Contains(r.Msgs, want) {
			return i
		}
	}
	return -1
}

// lastReadOf returns the last read, checked or not, that returned the message of the s-th Send, or
// -1.
func (m *model) lastReadOf(s int32) int32 {
	value := m.run.Sends[s].Value
	for _, i := range slices.Backward(m.part.Reads) {
		if slices.ContainsFunc(m.run.Reads[i].Msgs, func(msg histories.Message) bool { return msg.Value == value }) {
			return i
		}
	}
	return -1
}
