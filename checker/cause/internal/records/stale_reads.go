// This file finds the write that a stale read missed.

package records

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// StaleRead is a response, and the last write that it should have reflected.
type StaleRead struct {
	*Index
	Response *histories.Op
	Call     int64 // when the read began, in ns
	Missed   *recorded.Send
	// WasOnlyRead means that the write was not acknowledged before the response, but that an earlier read had
	// shown it. Missed then has the node and the times of that read.
	WasOnlyRead bool
}

// StaleReadOf returns nil for any other anomaly, and if the read missed no write that the system kept.
func (ix *Index) StaleReadOf(a *checker.Anomaly) *StaleRead {
	if a.Class != checker.StaleRead || ix.HasCompleteTrace() || !ix.MayUseProof() {
		return nil
	}
	r := &StaleRead{Index: ix, Response: ix.LastResponse(a, histories.Poll)}
	if a.Response > 0 {
		r.Response = ix.Run.Op(a.Response)
	}
	if r.Response == nil {
		return nil
	}
	r.Call = ix.Run.Invocation(r.Response.Index).Time
	if a.Response > 0 {
		r.Missed = r.missedValue(a)
	} else {
		r.Missed = r.missedMessage(a)
	}
	if r.Missed == nil {
		r.Missed, r.WasOnlyRead = r.shownByEarlierRead(a), true
	}
	if r.Missed == nil {
		return nil
	}
	return r
}

// shownByEarlierRead returns the write that the response missed, as of the last witness that had read it.
func (r *StaleRead) shownByEarlierRead(a *checker.Anomaly) *recorded.Send {
	for _, op := range slices.Backward(r.WitnessedOps(a)) {
		if op.Type != histories.OK || op.Time >= r.Call {
			continue
		}
		w := &recorded.Send{Key: op.Key, Part: op.Part, Node: op.Node, Done: op.Index, Call: r.Run.Invocation(op.Index).Time, Return: op.Time}
		switch {
		case op.F == histories.Get && op.Value != histories.Unset && op.Value != ValueFoundBy(r.Response):
			w.Value, w.Offset = op.Value, UnknownPosition
			return w
		case op.F == histories.Poll && len(a.Offsets) > 0 && max(op.HW, NextOffset(op)) > a.Offsets[0] && r.keptAll(a.Values):
			w.Value, w.Offset = a.Values[0], a.Offsets[0]
			return w
		}
	}
	return nil
}

// keptAll reports whether there are messages, and the log has lost none of them.
func (r *StaleRead) keptAll(values []int64) bool {
	return len(values) > 0 && !slices.ContainsFunc(values, func(value int64) bool {
		i := r.Run.SendOf(value)
		return i < 0 || r.Run.Lost(i)
	})
}

func (r *StaleRead) missedMessage(a *checker.Anomaly) (last *recorded.Send) {
	values := slices.Clone(a.Values)
	for _, op := range r.WitnessedOps(a) {
		if sent := op.Sent(); op.F == histories.Send && len(sent) > 0 {
			values = append(values, sent[len(sent)-1])
		}
	}
	if !r.keptAll(values) {
		return nil
	}
	for _, value := range values {
		if s := &r.Run.Sends[r.Run.SendOf(value)]; s.Type == histories.OK && s.Return < r.Call && (last == nil || s.Return > last.Return) {
			last = s
		}
	}
	return last
}

// missedValue returns the last write that followed the value that was found, or that is a witness.
func (r *StaleRead) missedValue(a *checker.Anomaly) *recorded.Send {
	registers, found := r.indexRegisters(), r.Response.Value
	older, witnesses := registers.writes[found], r.WitnessedOps(a)
	return search.Last(registers.byKey[r.Response.Key], func(w *recorded.Send) bool {
		isNewer := found == histories.Unset || older != nil && w.Invoke > older.Done
		isWitness := w != older && slices.ContainsFunc(witnesses, func(op *histories.Op) bool { return op.Value == w.Value })
		return w.Return < r.Call && (isNewer || isWitness)
	})
}
