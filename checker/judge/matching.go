package judge

// This file matches anomalies of records and offsets to the losses of their partition.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// follows reports whether a loss can have happened before the anomaly was complete.
func (a anomaly) follows(l *losses.Loss) bool {
	indeterminate := func(value int64) bool {
		s := a.send(value)
		return s != nil && s.Type == histories.Info
	}
	// An indeterminate send may be stored after its client has given up.
	return l.At <= a.seen || l.At <= losses.Later(a.seen, checker.Fenced) && slices.ContainsFunc(a.Values, indeterminate)
}

// lostWhere looks for a matching loss in the anomaly's partition. Where offsets cannot relate the
// two, the anomaly must have begun before the loss was over.
func (a anomaly) lostWhere(matches func(*losses.Loss) bool) ruling {
	return a.losses.Explain(losses.Partition, a.Part, func(l *losses.Loss) bool {
		located := len(a.Offsets) > 0 && l.Last != losses.Unbounded
		return (located || a.began <= l.By) && a.follows(l) && matches(l)
	})
}

// atOffsets matches a loss within the anomaly's offsets. A log ends one offset after its last entry.
func (a anomaly) atOffsets() func(*losses.Loss) bool {
	first, last := int64(0), int64(losses.Unbounded)
	if len(a.Offsets) > 0 {
		first, last = slices.Min(a.Offsets)-1, slices.Max(a.Offsets)
	}
	return func(l *losses.Loss) bool { return l.Overlaps(first, last) }
}

// lostOffsets looks for a loss within the anomaly's offsets, between the operations that disagree.
func (a anomaly) lostOffsets() ruling {
	atOffsets, contradicted := a.atOffsets(), a.contradicted()
	r := a.lostWhere(func(l *losses.Loss) bool { return atOffsets(l) && contradicted <= l.By })
	if r.Status == losses.Forbidden && a.run.Timeline.Any(timeline.Between(contradicted-checker.Fenced, a.seen)) {
		return a.lostWhere(atOffsets).Unproven() // a later fault may have brought back a replica with the old log
	}
	return r
}

// contradicted returns when the operation began that the anomaly's last read contradicts. If a loss was
// over by then, the two disagree about the new log.
func (a anomaly) contradicted() int64 {
	var starts []int64 // of the operations other than sends
	invoked := make(map[int]int64)
	for _, w := range a.Witnesses {
		switch op := a.run.Op(w); {
		case op == nil || op.Process == histories.NemesisProcess || op.F == histories.Scan || op.F == histories.Send:
		case op.Type == histories.Invoke:
			invoked[op.Process] = op.Time
		default:
			starts = append(starts, cmp.Or(invoked[op.Process], op.Time))
			delete(invoked, op.Process)
		}
	}
	slices.Sort(starts)
	if len(starts) > 1 {
		return starts[len(starts)-2]
	}
	at := a.began
	for _, value := range a.Values {
		if s := a.send(value); s != nil && s.Visible() && len(starts) == 1 && s.Return < starts[0] {
			at = max(at, s.Call)
		}
	}
	return at
}

// lostAt looks for the loss of a value from an offset.
func (a anomaly) lostAt(offset, value int64) ruling {
	own, s := a.losses.Record(a.Part, offset, value), a.send(value)
	if own != nil && a.follows(own) {
		return own.Explains(own.Ruling)
	}
	if s == nil || own == nil && a.run.Part(s.Part).Truth.Known && offset >= a.run.Part(s.Part).Start {
		return ruling{}
	}
	// An earlier loss may have taken it from one replica. Any record that no final read covers may be lost.
	return a.lostWhere(func(l *losses.Loss) bool { return l.Overlaps(offset, offset) && s.Call <= l.Until })
}

// lostRecord looks for the loss of any of the anomaly's messages from any of its offsets.
func (a anomaly) lostRecord() (r ruling) {
	if !a.namesSends() {
		return a.lostOffsets()
	}
	for i, value := range a.Values {
		offsets := a.Offsets
		if len(offsets) == len(a.Values) {
			offsets = offsets[i : i+1]
		} else if s := a.send(value); s != nil && len(offsets) == 0 {
			offsets = []int64{s.Offset}
		}
		for _, offset := range offsets {
			r = losses.Any(r, a.lostAt(offset, value))
		}
	}
	return r
}

func (a anomaly) namesSends() bool {
	return slices.ContainsFunc(a.Values, func(value int64) bool { return a.send(value) != nil })
}

// twoVersions decides about responses that no single version of the log explains.
func (a anomaly) twoVersions() ruling {
	pair := a.Class == checker.Nonlinearizable && len(a.Values) == 2 && len(a.Offsets) == 2
	if pair && a.invokedRead() == nil && a.kept(a.Part, a.Offsets[0], a.Values[0]) && a.kept(a.Part, a.Offsets[1], a.Values[1]) {
		return ruling{} // two sends are out of order in the final log
	}
	r := a.lostRecord()
	if r.Status != losses.Allowed && a.Class == checker.Nonlinearizable && len(a.Values) == 1 { // it may report a skip
		r = losses.Any(r, a.skippedRecords())
	}
	if r.Status == losses.Allowed {
		return r
	}
	return losses.Any(r, a.lostOffsets())
}

func (a anomaly) lostCopies() ruling {
	if !slices.ContainsFunc(a.Values, a.losses.Resends) {
		return ruling{}
	}
	s := a.send(a.Values[0])
	if s == nil || len(a.Offsets) == 0 { // a queue, or a compacted topic
		return only(!a.readTwice(), a.lostOffsets())
	}
	if a.storedTwice() || a.readTwice() {
		// A log with the first copy also has its sequence number, unless the system stores that elsewhere.
		return a.lostWhere(func(l *losses.Loss) bool {
			return l.Evidence == losses.Missing && l.Full && l.At <= s.Return && s.Call <= l.Until
		}).Unproven()
	}
	copies := make([]ruling, len(a.Offsets))
	for i, offset := range a.Offsets {
		copies[i] = a.lostAt(offset, s.Value)
	}
	kept := slices.Index(copies, losses.Each(copies...))
	return losses.Each(slices.Delete(copies, kept, kept+1)...)
}

func (a anomaly) lostFirstDifference() ruling {
	if len(a.Offsets) == 0 {
		return a.lostOffsets()
	}
	first := slices.Min(a.Offsets)
	return a.lostWhere(func(l *losses.Loss) bool {
		atEnd := first == l.Last+1 && a.began <= l.By // the old log also had uncommitted entries
		return (atEnd || l.Overlaps(first, first)) && !a.predates(l.At, "")
	})
}

// eachRecord returns the strictest ruling on any record of the anomaly. A loss that explains one record
// says nothing about its neighbours.
func (a anomaly) eachRecord(decide func(s *recorded.Send, offset int64) ruling) (r ruling) {
	for i, value := range a.Values {
		s := a.send(value)
		if s == nil {
			return ruling{}
		}
		offset := s.Offset
		if len(a.Offsets) == len(a.Values) {
			offset = a.Offsets[i]
		}
		if own := decide(s, offset); i == 0 || own.Status < r.Status {
			r = own
		}
		if r.Status == losses.Forbidden {
			break
		}
	}
	return r
}
