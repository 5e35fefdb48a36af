package forge

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// loads are ways to answer wrongly what only a rich load asks: look-ups, several sends of a
// producer at once, topics that are made again.
func loads() []way {
	return []way{
		{"list-passes-message", listPassesMessage},
		{"list-end-too-high", listEndTooHigh},
		{"producer-out-of-order", producerOutOfOrder},
		{"deleted-comes-back", deletedComesBack},
		{"polls-withhold", pollsWithhold},
		{"reorder-key", reorderKey},
	}
}

// list returns the place of an answered look-up that is as asked, of a partition whose log nothing
// cut.
func (f *forger) list(is func(op *histories.Op) bool) (int, bool) {
	all := slices.DeleteFunc(f.reads(anyPart, histories.List), func(i int) bool {
		op := &f.h[i]
		return len(f.kept[op.Part]) == 0 || len(f.cuts(op.Part)) > 0 || !is(op)
	})
	if len(all) == 0 {
		return 0, false
	}
	return all[f.pick(len(all))], true
}

// listPassesMessage answers a time with the offset behind the right one.
func listPassesMessage(f *forger) *answer {
	i, ok := f.list(func(op *histories.Op) bool {
		m := f.holder(op.Part, op.Offset)
		return op.Stamp >= 0 && m != nil && m.ret < op.Time-int64(1e9)
	})
	if !ok {
		return nil
	}
	f.h[i].Offset++
	return broken(checker.WrongListOffset)
}

// listEndTooHigh counts a message that was sent later.
func listEndTooHigh(f *forger) *answer {
	later := func(op *histories.Op) *msg {
		for _, m := range f.kept[op.Part] {
			if m.call > op.Time {
				return m
			}
		}
		return nil
	}
	i, ok := f.list(func(op *histories.Op) bool { return op.Stamp == histories.Latest && later(op) != nil })
	if !ok {
		return nil
	}
	f.h[i].Offset = later(&f.h[i]).Offset + 1
	return broken(checker.WrongListOffset)
}

// producerOutOfOrder says that two sends of a producer went out the other way round.
func producerOutOfOrder(f *forger) *answer {
	_, kept, ok := f.part()
	if !ok {
		return nil
	}
	for i, a := range kept {
		for _, b := range kept[i+1:] {
			x, y := &f.h[a.done], &f.h[b.done]
			if a.done != b.done && x.Producer > 0 && x.Producer == y.Producer && x.Seq > 0 && x.Seq < y.Seq {
				x.Seq, y.Seq = y.Seq, x.Seq
				return broken(checker.NonmonotonicSend)
			}
		}
	}
	return nil
}

// reorderKey stores two messages of one key that were sent to one partition, one after the other,
// in the wrong order, and says so in the acknowledgements.
func reorderKey(f *forger) *answer {
	part, all, ok := f.part()
	if !ok {
		return nil
	}
	for i, a := range all {
		for _, b := range all[i+1:] {
			if x, y := &f.h[a.inv], &f.h[b.inv]; x.Key == 0 || x.Key != y.Key || b.inv < a.done {
				continue
			}
			f.swap(part, a.Value, b.Value, histories.Poll, histories.Final, histories.Scan)
			at := a.Offset
			f.setOffset(a, b.Offset)
			f.setOffset(b, at)
			return broken(checker.NonmonotonicKey)
		}
	}
	return nil
}

// deletedComesBack lets the final read of a topic return a message of the topic that it replaced.
func deletedComesBack(f *forger) *answer {
	for i := range f.h {
		made := &f.h[i]
		if made.F != histories.Create || made.Type != histories.OK || len(f.reads(made.Part, histories.Final)) == 0 {
			continue
		}
		old := slices.IndexFunc(f.h, func(op histories.Op) bool {
			return op.F == histories.Delete && op.Type == histories.Invoke && op.Topic == made.Topic && op.Part < made.Part
		})
		if old < 0 {
			continue
		}
		for _, value := range slices.Sorted(maps.Keys(f.sent)) {
			m := f.sent[value]
			if m.part != f.h[old].Part || !m.strong || m.done > old {
				continue
			}
			reads := f.reads(made.Part, histories.Final)
			op := &f.h[reads[len(reads)-1]]
			op.Msgs = append(op.Msgs, histories.Message{Offset: op.HW, Value: m.Value})
			op.HW++
			return broken(checker.Phantom)
		}
	}
	return nil
}

// pollsWithhold empties some polls that state that there is something.
func pollsWithhold(f *forger) *answer {
	part, _, ok := f.part()
	if !ok {
		return nil
	}
	some := slices.DeleteFunc(f.reads(part, histories.Poll), func(i int) bool { return len(f.h[i].Msgs) == 0 || f.h[i].From >= f.h[i].HW })
	if len(some) < 3 {
		return nil
	}
	for _, i := range some[:3] {
		f.h[i].Msgs = nil
	}
	return broken(checker.UncommittedRead)
}
