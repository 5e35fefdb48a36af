package forge

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// polls are ways to answer a read under load wrongly.
func polls() []way {
	return []way{
		{"poll-skips", pollSkips},
		{"poll-swaps", pollSwaps},
		{"poll-shifted", pollShifted},
		{"poll-invents", pollInvents},
		{"poll-of-other", pollOfOther},
		{"poll-refused-message", pollRefusedMessage},
		{"poll-beyond-end", pollBeyondEnd},
		{"end-falls", endFalls},
		{"end-too-high", endTooHigh},
		{"poll-before-send", pollBeforeSend},
		{"polls-blind", pollsBlind},
		{"polls-fail", pollsFail},
		{"poll-repeats", pollRepeats},
		{"poll-from-below", pollFromBelow},
		{"poll-stale", pollStale},
	}
}

// poll returns the place of an answered poll that is as asked.
func (f *forger) poll(is func(op *histories.Op) bool) (int, bool) {
	all := slices.DeleteFunc(slices.Clone(f.polls), func(i int) bool { return !is(&f.h[i]) })
	if len(all) == 0 {
		return 0, false
	}
	return all[f.pick(len(all))], true
}

func several(op *histories.Op) bool { return len(op.Msgs) > 1 }
func some(op *histories.Op) bool    { return len(op.Msgs) > 0 }

// pollSkips jumps over a message.
func pollSkips(f *forger) *answer {
	i, ok := f.poll(func(op *histories.Op) bool {
		asked := &msg{part: op.Part, call: op.Time - 2*settled}
		return len(op.Msgs) > 1 && f.anchored(asked) && slices.ContainsFunc(op.Msgs[:len(op.Msgs)-1], f.known)
	})
	if !ok {
		return nil
	}
	op := &f.h[i]
	k := slices.IndexFunc(op.Msgs, f.known)
	op.Msgs = slices.Delete(op.Msgs, k, k+1)
	return broken(checker.PollSkip)
}

// known reports whether a message was strongly acknowledged at its offset.
func (f *forger) known(m histories.Message) bool {
	s := f.sent[m.Value]
	return s != nil && s.strong && s.Offset == m.Offset && f.anchored(s)
}

// pollSwaps returns two messages in the wrong order.
func pollSwaps(f *forger) *answer {
	i, ok := f.poll(several)
	if !ok {
		return nil
	}
	m := f.h[i].Msgs
	k := f.r.IntN(len(m) - 1)
	m[k], m[k+1] = m[k+1], m[k]
	return broken(checker.NonmonotonicPoll)
}

// holder returns the message that is at an offset in the end.
func (f *forger) holder(part int32, offset int64) *msg {
	for _, m := range f.kept[part] {
		if m.Offset == offset {
			return m
		}
	}
	return nil
}

// pollShifted returns messages at the offsets above theirs.
func pollShifted(f *forger) *answer {
	i, ok := f.poll(func(op *histories.Op) bool { return slices.ContainsFunc(op.Msgs, f.known) })
	if !ok {
		return nil
	}
	op := &f.h[i]
	for k := range op.Msgs {
		op.Msgs[k].Offset++
	}
	op.HW++
	return broken(checker.InconsistentOffsets, checker.Duplicate, checker.PollSkip)
}

// begun returns the place of the invocation that a completion ends.
func (f *forger) begun(i int) int {
	for k := i - 1; k >= 0; k-- {
		if f.h[k].Process == f.h[i].Process {
			return k
		}
	}
	return 0
}

// pollInvents returns a message that nobody sent.
func pollInvents(f *forger) *answer {
	i, ok := f.poll(some)
	if !ok {
		return nil
	}
	m := f.h[i].Msgs
	m[f.r.IntN(len(m))].Value = stranger
	return broken(checker.Phantom)
}

// pollOfOther returns a message of another partition.
func pollOfOther(f *forger) *answer {
	i, ok := f.poll(some)
	if !ok {
		return nil
	}
	op := &f.h[i]
	to, ok := f.other(op.Part)
	if !ok {
		return nil
	}
	op.Msgs[f.r.IntN(len(op.Msgs))].Value = f.kept[to][f.r.IntN(len(f.kept[to]))].Value
	return broken(checker.Phantom, checker.Duplicate, checker.InconsistentOffsets)
}

// pollRefusedMessage returns a message that was refused and that no log has in the end.
func pollRefusedMessage(f *forger) *answer {
	i, ok := f.poll(func(op *histories.Op) bool { return slices.ContainsFunc(op.Msgs, f.known) })
	if !ok {
		return nil
	}
	op := &f.h[i]
	m := f.sent[op.Msgs[slices.IndexFunc(op.Msgs, f.known)].Value]
	f.refuse(m.done)
	f.forget(m.part, set(m), false)
	return broken(checker.AbortedRead)
}

// pollBeyondEnd returns messages above the committed end that the same answer states.
func pollBeyondEnd(f *forger) *answer {
	i, ok := f.poll(some)
	if !ok {
		return nil
	}
	op := &f.h[i]
	op.HW = op.Msgs[f.r.IntN(len(op.Msgs))].Offset
	return broken(checker.UncommittedRead)
}

// endFalls states a lower end than the same node did before, in one leadership.
func endFalls(f *forger) *answer {
	type fall struct{ i, end int64 }
	var all []fall
	for _, i := range f.polls {
		op := &f.h[i]
		began := f.begun(i)
		for _, k := range f.polls {
			before := &f.h[k]
			if k < began && before.Part == op.Part && before.Node == op.Node && before.HW > 1 && before.HW > op.From && f.quiet(before.Time, op.Time) {
				all = append(all, fall{int64(i), max(op.From, before.HW-2)})
				break
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	at := all[f.pick(len(all))]
	op := &f.h[at.i]
	op.Msgs, op.HW = nil, at.end
	return broken(checker.UncommittedRead)
}

// endTooHigh states an end that the same node did not have afterwards.
func endTooHigh(f *forger) *answer {
	i, ok := f.poll(func(op *histories.Op) bool {
		return slices.ContainsFunc(f.polls, func(k int) bool {
			later := &f.h[k]
			return f.begun(k) > int(op.Index/spread)-1 && later.Part == op.Part && later.Node == op.Node && later.HW < op.HW+5 && f.quiet(op.Time, later.Time)
		})
	})
	if !ok {
		return nil
	}
	f.h[i].HW += 5
	return broken(checker.UncommittedRead)
}

// quiet reports whether nothing struck, healed or promoted within a time.
func (f *forger) quiet(from, to int64) bool {
	for i := range f.events.Strikes {
		if s := &f.events.Strikes[i]; s.From <= to && s.To+2*settled >= from {
			return false
		}
	}
	return !slices.ContainsFunc(f.events.Notes, func(n histories.Noted) bool {
		return n.Note == histories.NotePromote && n.Time <= to && n.Time+2*settled >= from
	})
}

// pollBeforeSend returns a message before it was sent.
func pollBeforeSend(f *forger) *answer {
	i, ok := f.poll(func(op *histories.Op) bool {
		m := f.holder(op.Part, next(op))
		return next(op) == op.HW && m != nil && m.call > op.Time
	})
	if !ok {
		return nil
	}
	op := &f.h[i]
	op.Msgs = append(op.Msgs, f.holder(op.Part, op.HW).Message)
	op.HW++
	return broken()
}

// pollsBlind never returns anything.
func pollsBlind(f *forger) *answer {
	if !f.linear() {
		return nil
	}
	for _, i := range f.polls {
		f.h[i].Msgs, f.h[i].HW = nil, f.h[i].From
	}
	return broken(checker.StaleRead, checker.UncommittedRead)
}

// linear reports whether a read under load has to see what was acknowledged before it, where one
// node alone leads.
func (f *forger) linear() bool {
	return f.option("read-from") != "follower" && (f.option("acks") == "all" || f.option("visible") == "appended")
}

// pollsFail refuses every poll.
func pollsFail(f *forger) *answer {
	for _, i := range f.polls {
		f.refuse(i)
	}
	return f.empty()
}

// pollStale misses what was acknowledged before the poll began.
func pollStale(f *forger) *answer {
	i, ok := f.poll(func(op *histories.Op) bool {
		return f.quiet(op.Time-settled, op.Time) && len(op.Msgs) > 0 && next(op) == op.HW && f.sent[op.Msgs[0].Value].strong && f.sent[op.Msgs[0].Value].done < f.begun(int(op.Index/spread)-1)
	})
	if !ok || !f.linear() {
		return nil
	}
	op := &f.h[i]
	op.Msgs, op.HW = nil, op.From
	return broken(checker.StaleRead, checker.UncommittedRead)
}

// pollRepeats returns a message twice.
func pollRepeats(f *forger) *answer {
	i, ok := f.poll(some)
	if !ok {
		return nil
	}
	op := &f.h[i]
	k := f.r.IntN(len(op.Msgs))
	op.Msgs = slices.Insert(op.Msgs, k, op.Msgs[k])
	return broken(checker.NonmonotonicPoll)
}

// pollFromBelow returns a message from below the offset that was asked for.
func pollFromBelow(f *forger) *answer {
	i, ok := f.poll(func(op *histories.Op) bool {
		m := f.holder(op.Part, op.From-1)
		return op.From > 0 && m != nil && f.anchored(m)
	})
	if !ok {
		return nil
	}
	op := &f.h[i]
	op.Msgs = slices.Insert(op.Msgs, 0, f.holder(op.Part, op.From-1).Message)
	return broken(checker.NonmonotonicPoll)
}
