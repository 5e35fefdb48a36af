// Builds the history of a window: the run's history, restricted to the sends whose outcome is
// known.

package live

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

// Window is a part of a run that can be checked like a whole run.
type Window struct {
	History histories.History
	// Start is the clock time from which the times in History count.
	Start time.Time
}

// windowBuilder builds one window.
type windowBuilder struct {
	*tracker
	began, ended historyPosition // the start and end of the window's read
	clockOrigin  time.Time       // when the run's clock was 0
	states       map[*send]SendState
	ops          histories.History
}

// includes reports whether a send belongs in the window. A sample, which is an old send kept to
// detect the loss of old data, is left out while it is intact, because it would stretch the window
// over the whole run.
func (b *windowBuilder) includes(s *send) bool {
	state := b.states[s]
	return state != Pending && state != Expired && (state != Intact || !s.sample)
}

// build returns the window, or nil if it would have no acknowledged message.
func (b *windowBuilder) build(reads []*partitionRead) *Window {
	origin, acknowledged := b.began.time, false
	reads = slices.DeleteFunc(slices.Clone(reads), func(r *partitionRead) bool { return r.err != nil })
	size := len(b.runNotes) + len(b.events)
	for _, r := range reads {
		size += 2 * (len(r.part.sends) + len(r.part.polls) + 3) // with the final read and its notes
	}
	b.ops = make(histories.History, 0, size)
	for _, r := range reads {
		for s := range r.part.allSends() {
			if b.includes(s) {
				b.ops = append(b.ops, s.inv, s.done)
				origin, acknowledged = min(origin, s.inv.Time), acknowledged || s.done.Type == histories.OK
			}
		}
		b.addPolls(r.part)
	}
	if !acknowledged {
		return nil
	}
	b.ops = append(append(b.ops, b.runNotes...), b.events...)
	b.addFinalReads(reads)
	slices.SortStableFunc(b.ops, func(x, y histories.Op) int { return cmp.Compare(x.Index, y.Index) })
	origin = max(0, origin-int64(time.Second)) // so that earlier events precede the first send
	last := int64(0)
	for i := range b.ops {
		op := &b.ops[i]
		last = max(last, op.Time-origin)
		op.Index, op.Time = int64(i), last
		if op.Event != nil {
			op.Event = rebaseEvent(*op.Event, origin)
		}
	}
	return &Window{History: b.ops, Start: b.clockOrigin.Add(time.Duration(origin))}
}

// filterMessages returns the messages that belong to the window: those of its sends, and those that
// no client sent, unless an earlier window has already covered their offsets.
func (b *windowBuilder) filterMessages(p *partition, msgs []histories.Message) []histories.Message {
	return slices.DeleteFunc(slices.Clone(msgs), func(m histories.Message) bool {
		if s := b.byValue[m.Value]; s != nil {
			return !b.includes(s)
		}
		return b.minValue <= m.Value && m.Value <= b.maxValue || m.Offset < p.checkedEnd
	})
}

// addPolls adds the polls before the window's read. It omits their high watermarks, which also
// count messages outside the window. Without one, an empty poll means the end of the log.
func (b *windowBuilder) addPolls(p *partition) {
	for _, poll := range p.polls {
		done := poll.done
		atEnd := len(done.Msgs) == 0 && done.From >= done.HW
		done.Msgs, done.HW = b.filterMessages(p, done.Msgs), histories.Unset
		if done.Index < b.began.index && (atEnd || len(done.Msgs) > 0) {
			b.ops = append(b.ops, poll.inv, done)
		}
	}
}

// UnmeasuredRecovery returns the recovery note of a window.
func UnmeasuredRecovery() histories.Op {
	note := histories.NewNote(histories.NoteRecovery)
	note.Effect = "not measured: this is one window of a longer run"
	return note
}

// addFinalReads appends the notes and final reads with which the harness ends a complete run.
func (b *windowBuilder) addFinalReads(reads []*partitionRead) {
	add := func(at historyPosition, op histories.Op) {
		op.Index, op.Time = at.index, at.time
		b.ops = append(b.ops, op)
	}
	add(b.began, histories.NewLoadNote(histories.Load{Done: true}))
	if !slices.ContainsFunc(b.events, func(op histories.Op) bool { return op.Fault == histories.NoteRecovery }) {
		add(b.began, UnmeasuredRecovery())
	}
	for i, r := range reads {
		if r.node != "" {
			leader := histories.NewNote(histories.NoteLeader, r.node)
			leader.Part = r.part.id
			add(b.began, leader)
		}
		op := histories.New(histories.Invoke, FirstReaderProcess+MaxReaders+i, histories.Final)
		op.Topic, op.Part, op.From = r.part.topic, r.part.id, 0
		add(b.began, op)
		op.Type, op.Node, op.Start, op.HW, op.Msgs = histories.OK, r.node, r.logStartOffset, r.logStartOffset, b.filterMessages(r.part, r.msgs)
		for _, m := range op.Msgs {
			op.HW = max(op.HW, m.Offset+1)
		}
		add(b.ended, op)
	}
}

// NoteRestart marks a window whose sends precede a restart of the canary, so its faults are
// unknown.
const NoteRestart = "canary-restart"
