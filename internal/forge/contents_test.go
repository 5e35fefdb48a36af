package forge

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// stranger is a value that nobody sent.
const stranger = 7_777_777_777

// contents are ways to confuse what is where.
func contents() []way {
	return []way{
		{"swap-contents", swapContents},
		{"swap-acks", swapAcks},
		{"shift-ack", func(f *forger) *answer { return f.moveAck(1) }},
		{"shift-ack-down", func(f *forger) *answer { return f.moveAck(-1) }},
		{"ack-far-off", func(f *forger) *answer { return f.moveAck(1 << 40) }},
		{"shift-contents", shiftContents},
		{"double", double},
		{"double-elsewhere", doubleElsewhere},
		{"move-elsewhere", moveElsewhere},
		{"invent", func(f *forger) *answer { return f.invent(stranger, histories.Final, histories.Scan) }},
		{"invent-in-final", func(f *forger) *answer { return f.invent(stranger, histories.Final) }},
		{"damage", func(f *forger) *answer { return f.invent(-5, histories.Final, histories.Scan) }},
		{"reorder-process", reorderProcess},
	}
}

// swap exchanges two values wherever a read of the given functions has them.
func (f *forger) swap(part int32, a, b int64, fs ...string) {
	for _, i := range f.reads(part, fs...) {
		swapIn(f.h[i].Msgs, a, b)
	}
}

func swapIn(msgs []histories.Message, a, b int64) {
	for k := range msgs {
		switch msgs[k].Value {
		case a:
			msgs[k].Value = b
		case b:
			msgs[k].Value = a
		}
	}
}

// pair returns two neighbours of a partition.
func (f *forger) pair() (part int32, a, b *msg, ok bool) {
	part, all, ok := f.part()
	if !ok {
		return 0, nil, nil, false
	}
	if all = f.once(all); len(all) < 2 {
		return 0, nil, nil, false
	}
	i := f.pick(len(all) - 1)
	return part, all[i], all[i+1], true
}

// swapContents puts two acknowledged messages at each other's offsets, everywhere; both survive.
func swapContents(f *forger) *answer {
	part, a, b, ok := f.pair()
	if !ok {
		return nil
	}
	f.swap(part, a.Value, b.Value, histories.Poll, histories.Final, histories.Scan)
	return broken(checker.InconsistentOffsets)
}

// setOffset changes where a message was acknowledged.
func (f *forger) setOffset(m *msg, at int64) {
	op := &f.h[m.done]
	if len(op.Msgs) == 0 {
		op.Offset = at
	}
	for k := range op.Msgs {
		if op.Msgs[k].Value == m.Value {
			op.Msgs[k].Offset = at
		}
	}
}

// swapAcks exchanges the offsets of two acknowledgements.
func swapAcks(f *forger) *answer {
	_, a, b, ok := f.pair()
	if !ok {
		return nil
	}
	f.setOffset(a, b.Offset)
	f.setOffset(b, a.Offset)
	return broken(checker.InconsistentOffsets)
}

// moveAck acknowledges a message elsewhere than where it is.
func (f *forger) moveAck(by int64) *answer {
	_, all, ok := f.part()
	if !ok {
		return nil
	}
	if all = f.once(all); len(all) == 0 {
		return nil
	}
	m := all[f.pick(len(all))]
	if m.Offset+by < 0 {
		return nil
	}
	f.setOffset(m, m.Offset+by)
	return broken(checker.InconsistentOffsets, checker.NonmonotonicSend, checker.Duplicate) // the last if nobody read that offset
}

// shiftContents moves all that follows a message up by one, in all reads after the load.
func shiftContents(f *forger) *answer {
	part, all, ok := f.part()
	if !ok {
		return nil
	}
	from := all[f.pick(len(all))].Offset
	for _, i := range f.reads(part, histories.Final, histories.Scan) {
		op := &f.h[i]
		for k := range op.Msgs {
			if op.Msgs[k].Offset >= from {
				op.Msgs[k].Offset++
			}
		}
		op.HW++
	}
	return broken(checker.InconsistentOffsets, checker.Duplicate, checker.PollSkip)
}

// store appends a value to the logs of a partition, as reads of the given functions show them.
func (f *forger) store(part int32, value int64, fs ...string) {
	end := int64(0)
	for _, i := range f.reads(part, fs...) {
		end = max(end, f.h[i].HW)
	}
	for _, i := range f.reads(part, fs...) {
		if op := &f.h[i]; next(op) >= op.HW {
			op.Msgs, op.HW = append(op.Msgs, histories.Message{Offset: end, Value: value}), end+1
		}
	}
}

// retried reports whether a repeat may be stored twice: by a client that does not number its
// messages, or where the first one may have been lost.
func (f *forger) retried() bool {
	resent := f.option("resend") == "some" || f.option("resend") == "all"
	return f.option("retries") != "0" && f.option("idempotence") == "false" || (resent || f.option("retries") != "0") && len(f.cuts(anyPart)) > 0
}

// double stores a message a second time, at the end.
func double(f *forger) *answer {
	part, all, ok := f.part()
	if !ok || f.retried() {
		return nil
	}
	if len(f.reads(part, histories.Final)) == 0 {
		return nil // nobody reads it there
	}
	f.store(part, all[f.pick(len(all)-1)].Value, histories.Final, histories.Scan)
	return broken(checker.Duplicate)
}

// other returns another partition than part that has messages.
func (f *forger) other(part int32) (int32, bool) {
	for id := range int32(64) {
		if id != part && len(f.kept[id]) > 0 {
			return id, true
		}
	}
	return 0, false
}

// doubleElsewhere stores a message in another partition too.
func doubleElsewhere(f *forger) *answer {
	part, all, ok := f.part()
	to, also := f.other(part)
	if !ok || !also || f.retried() || len(f.reads(part, histories.Final)) == 0 || len(f.reads(to, histories.Final)) == 0 {
		return nil
	}
	f.store(to, all[f.pick(len(all))].Value, histories.Final, histories.Scan)
	return broken(checker.Duplicate)
}

// moveElsewhere stores a message in another partition than the one that it was sent to.
func moveElsewhere(f *forger) *answer {
	part, all, ok := f.part()
	to, also := f.other(part)
	if !ok || !also {
		return nil
	}
	m := all[f.pick(len(all))]
	for _, i := range f.reads(part, histories.Poll, histories.Final, histories.Scan) {
		f.strip(i, set(m))
	}
	f.store(to, m.Value, histories.Final, histories.Scan)
	return broken(checker.Phantom)
}

// invent stores a message that nobody sent.
func (f *forger) invent(value int64, fs ...string) *answer {
	part, _, ok := f.part()
	if !ok || len(f.reads(part, histories.Final)) == 0 {
		return nil
	}
	f.store(part, value, fs...)
	return broken(checker.Phantom)
}

// reorderProcess stores two messages that one process sent one after the other in the wrong order,
// and says so in the acknowledgements.
func reorderProcess(f *forger) *answer {
	part, all, ok := f.part()
	if !ok || f.retried() {
		return nil
	}
	var firsts [][2]*msg
	for i, a := range all {
		k := slices.IndexFunc(all[i+1:], func(b *msg) bool { return f.h[b.inv].Process == f.h[a.inv].Process && b.inv > a.done })
		if k >= 0 {
			firsts = append(firsts, [2]*msg{a, all[i+1+k]})
		}
	}
	if len(firsts) == 0 {
		return nil
	}
	two := firsts[f.pick(len(firsts))]
	a, b := two[0], two[1]
	f.swap(part, a.Value, b.Value, histories.Poll, histories.Final, histories.Scan)
	f.setOffset(a, b.Offset)
	f.setOffset(b, a.Offset)
	return broken(checker.NonmonotonicSend)
}
