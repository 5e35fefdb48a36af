// Package mechanism looks in a history for the steps that a known bug needs. A finding's signature
// names them, so that it does not match another bug with the same symptom.
package mechanism

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Failure is an anomaly in the context of its run.
type Failure struct {
	Run     *recorded.Run
	Anomaly *checker.Anomaly
	Faults  []histories.Strike // those that may have caused it
	Nodes   int
	MinISR  int // 0 if the system has no such setting
}

func steps() map[string]func(*Failure) bool {
	return map[string]func(*Failure) bool{
		"crash":             (*Failure).followsCrash,
		"earlier-crash":     (*Failure).followsAnyCrash,
		"all-crashed":       (*Failure).followsCrashOfAllNodes,
		"acked-after-crash": (*Failure).wasAckedAfterCrash,
		"clock-set-back":    (*Failure).followsBackwardClockJump,
		"promotion":         (*Failure).followsPromotion,
		"isr-below-minimum": (*Failure).followsSmallISR,
		"concurrent-cas":    (*Failure).hasConcurrentCAS,
		"rejected-write":    (*Failure).followsRejectedWrite,
		"uncommitted-entry": (*Failure).hasUncommittedEntry,
		"undone-truncation": (*Failure).hasUndoneTruncation,
		"syncs-promptly":    (*Failure).syncsPromptly,
		"skipping-lookup":   (*Failure).hasSkippingLookup,
		"wrong-partition":   (*Failure).isInWrongPartition,
	}
}

// Names returns the names of all steps, in alphabetical order.
func Names() []string { return slices.Sorted(maps.Keys(steps())) }

// Shows reports whether the history has evidence of every named step.
func (f *Failure) Shows(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		shows := steps()[name]
		return shows == nil || !shows(f)
	})
}

func isCrash(s histories.Strike) bool {
	return s.Traits&(histories.Crashes|histories.Restarts) != 0 && !s.Traits.Has(histories.StopsCleanly)
}

func (f *Failure) followsCrash() bool { return slices.ContainsFunc(f.Faults, isCrash) }

// followsAnyCrash also counts earlier episodes, whose damage may have stayed latent.
func (f *Failure) followsAnyCrash() bool {
	return len(f.Faults) > 0 && slices.ContainsFunc(f.Run.Events.Struck(), func(s histories.Strike) bool {
		return isCrash(s) && s.From <= f.Faults[len(f.Faults)-1].From
	})
}

func (f *Failure) followsCrashOfAllNodes() bool {
	return slices.ContainsFunc(f.Faults, func(last histories.Strike) bool {
		var down []string
		for _, s := range f.Faults {
			if isCrash(s) && s.From <= last.From && last.From <= s.To {
				down = append(down, s.Nodes...)
			}
		}
		slices.Sort(down)
		return len(slices.Compact(down)) >= max(f.Nodes, 1)
	})
}

func (f *Failure) wasAckedAfterCrash() bool {
	send := f.send()
	return send != nil && slices.ContainsFunc(f.Faults, func(s histories.Strike) bool {
		return isCrash(s) && s.From < send.Return && slices.Contains(s.Nodes, send.Node)
	})
}

func (f *Failure) followsBackwardClockJump() bool {
	return slices.ContainsFunc(f.Faults, func(s histories.Strike) bool {
		return s.Traits.Has(histories.ShiftsClock) && (s.ClockOffset <= 0 || s.To < f.Anomaly.At) // a heal undoes a forward jump
	})
}

func (f *Failure) hasSkippingLookup() bool {
	send := f.send()
	return send != nil && slices.ContainsFunc(f.Run.Lists, func(l recorded.List) bool {
		isByTimestamp := l.Stamp != histories.Latest && l.Stamp != histories.Earliest
		skips := l.Offset == histories.Unset || l.Offset > send.Offset
		return isByTimestamp && skips && slices.Contains(f.Anomaly.Witnesses, l.Done)
	})
}

func (f *Failure) followsPromotion() bool {
	isPromotion := func(n histories.Noted) bool { return n.Note == histories.NotePromote && n.Index <= f.lastWitness() }
	return slices.ContainsFunc(f.Run.Events.Notes, isPromotion) ||
		slices.ContainsFunc(f.Faults, func(s histories.Strike) bool { return s.Traits.Has(histories.Promotes) })
}

func (f *Failure) followsSmallISR() bool {
	return slices.ContainsFunc(f.Run.Events.Observations[f.Anomaly.Part], func(o histories.Observation) bool {
		isActive := func(s histories.Strike) bool { return s.From <= o.Answered && o.Asked <= s.To }
		return len(o.ISR) > 0 && len(o.ISR) < f.MinISR && slices.ContainsFunc(f.Faults, isActive)
	})
}

// hasConcurrentCAS reports whether a witness is a successful compare-and-set that overlapped another
// write of its key.
func (f *Failure) hasConcurrentCAS() bool {
	return slices.ContainsFunc(f.Anomaly.Witnesses, func(index int64) bool {
		cas, call := f.Run.Op(index), f.Run.Invocation(index)
		if call == nil || cas.F != histories.CAS || cas.Type != histories.OK {
			return false
		}
		key, called := call.Key, call.Index
		for inv, done := range f.Run.Walk() {
			isOtherWrite := inv.Key == key && inv.F != histories.Get && inv.Index != called
			wasPending := done == nil || done.Type == histories.Info || done.Type != histories.Fail && done.Index > called
			if isOtherWrite && wasPending && inv.Index < index {
				return true
			}
		}
		return false
	})
}

func (f *Failure) followsRejectedWrite() bool {
	last := f.lastWitness()
	for inv, done := range f.Run.Walk() {
		isWrite := inv.F == histories.Put || inv.F == histories.CAS
		if isWrite && done != nil && done.Type == histories.Fail && done.Index < last {
			return true
		}
	}
	return false
}

// isInWrongPartition reports whether a read returned the message from a partition that it was not sent to.
func (f *Failure) isInWrongPartition() bool {
	send := f.send()
	isSent := func(m histories.Message) bool { return m.Value == send.Value }
	return send != nil && slices.ContainsFunc(f.Run.Reads, func(r recorded.Read) bool {
		return r.Part != send.Part && slices.ContainsFunc(r.Msgs, isSent)
	})
}

// hasUncommittedEntry reports whether a read returned a message that was in flight during a fault, from
// one of the anomaly's offsets at which it was never acknowledged.
func (f *Failure) hasUncommittedEntry() bool {
	return f.readsUncommitted(func(*recorded.Read, *recorded.Send) bool { return true })
}

// readsUncommitted is like hasUncommittedEntry, for the reads and sends that satisfy a condition.
func (f *Failure) readsUncommitted(matches func(*recorded.Read, *recorded.Send) bool) bool {
	return slices.ContainsFunc(f.Run.Reads, func(r recorded.Read) bool {
		return r.Part == f.Anomaly.Part && slices.ContainsFunc(r.Msgs, func(m histories.Message) bool {
			i := f.Run.SendOf(m.Value)
			if i < 0 || f.Run.Sends[i].Offset == m.Offset || !slices.Contains(f.Anomaly.Offsets, m.Offset) {
				return false
			}
			send := &f.Run.Sends[i]
			return f.Run.Timeline.Any(timeline.Between(send.Call, send.Return)) && matches(&r, send)
		})
	})
}

// send returns the send of the anomaly's first message, or nil.
func (f *Failure) send() *recorded.Send {
	if len(f.Anomaly.Values) == 0 || f.Run.SendOf(f.Anomaly.Values[0]) < 0 {
		return nil
	}
	return &f.Run.Sends[f.Run.SendOf(f.Anomaly.Values[0])]
}

func (f *Failure) lastWitness() int64 { return slices.Max(append([]int64{0}, f.Anomaly.Witnesses...)) }
