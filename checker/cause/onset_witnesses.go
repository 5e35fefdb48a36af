// This file finds the onset of an anomaly: the interval from the last good observation (a sighting)
// to the first bad one. It starts from the anomaly's witnesses, the operations that prove it, so it
// works for any class and workload.

package cause

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

func runStart() sighting { return sighting{text: "the run began"} }

// witnessedOps returns the completed client operations among an anomaly's witnesses, in order.
func (an *analyzer) witnessedOps(a *checker.Anomaly) (all []*histories.Op) {
	for _, w := range slices.Compact(slices.Sorted(slices.Values(a.Witnesses))) {
		if op := an.run.Op(w); op != nil && op.Process != histories.NemesisProcess && op.Type != histories.Invoke {
			all = append(all, op)
		}
	}
	return all
}

// opSighting describes a completion: "op 40, get of key 2 with value 7 on n1: ok".
func opSighting(op *histories.Op) sighting {
	phrase := op.F
	if op.Key > 0 {
		phrase += fmt.Sprintf(" of key %d", op.Key)
	}
	if op.Value != histories.Unset {
		phrase += " with " + recorded.DescribeValue("value", op.Value)
	}
	if op.Offset != histories.Unset {
		phrase += fmt.Sprintf(" at offset %d", op.Offset)
	}
	if op.HW != histories.Unset {
		phrase += fmt.Sprintf(" from offset %d (%s, end offset %d)", op.From, text.Count(len(op.Msgs), "message"), op.HW)
	}
	if op.Txn > 0 {
		phrase += fmt.Sprintf(" in transaction %d", op.Txn)
	}
	if op.Node != "" {
		phrase += " on " + op.Node
	}
	s := sightingf(op.Time, op.Node, "op %d, %s: %s%s", op.Index, phrase, op.Type, wording.Parenthesize(op.Err))
	s.op = op.Index
	return s
}

// invocationSighting is like opSighting, but uses the invocation time, which is the earliest time
// at which the operation could have taken effect.
func (an *analyzer) invocationSighting(done *histories.Op) sighting {
	s := opSighting(done)
	s.at, s.answered = cmp.Or(an.run.Invocation(done.Index), done).Time, done.Time
	return s
}

// lastSuccess returns the last matching client operation that succeeded before a time.
func (an *analyzer) lastSuccess(before int64, matches func(*histories.Op) bool) sighting {
	end := sort.Search(an.run.Len(), func(i int) bool {
		op := an.run.Op(int64(i))
		return op == nil || op.Time >= before
	})
	for i := end - 1; i >= 0; i-- {
		if op := an.run.Op(int64(i)); op != nil && op.Type == histories.OK &&
			op.Process != histories.NemesisProcess && matches(op) {
			return an.invocationSighting(op)
		}
	}
	return runStart()
}

// witnessedOnset returns the interval that an anomaly's witnesses span.
func (an *analyzer) witnessedOnset(a *checker.Anomaly) *onset {
	ops := an.witnessedOps(a)
	if len(ops) == 0 {
		return an.harnessNoteOnset(a)
	}
	last := ops[len(ops)-1]
	o := &onset{part: a.Part, lastGood: an.invocationSighting(ops[0]), firstBad: opSighting(last)}
	switch {
	case len(ops) > 1:
		o.firstBad.text += fmt.Sprintf(", the last of %d operations that together show the anomaly", len(ops))
	case a.Class == checker.LostWrite, a.Class == checker.Unseen: // the only witness is the write
		o.firstBad = sighting{at: an.run.End(), text: "the run ended, and no consumer had received the message"}
	default:
		o.lastGood = an.lastSuccess(o.lastGood.at, func(op *histories.Op) bool { return op.F == last.F && op.Part == last.Part })
	}
	if first := an.firstConfirmedDequeue(ops); first != nil && a.Class == checker.Duplicate {
		o.lastGood = an.invocationSighting(first)
		if other := ops[max(0, len(ops)-2)]; first == last && other.F == histories.Dequeue && other.Time > o.lastGood.at {
			o.firstBad = opSighting(other) // it received the message while the first client held it
		}
	}
	if a.Class == checker.NonmonotonicKey || len(a.Txns) > 0 { // other partitions and coordinators take part
		o.part = -1
	}
	return o
}

// firstConfirmedDequeue returns the successful dequeue that was invoked first, or nil.
func (an *analyzer) firstConfirmedDequeue(ops []*histories.Op) (first *histories.Op) {
	for _, op := range ops {
		if op.F == histories.Dequeue && op.Type == histories.OK &&
			(first == nil || an.invocationSighting(op).at < an.invocationSighting(first).at) {
			first = op
		}
	}
	return first
}

// harnessNoteOnset locates an anomaly whose only witness is a note that the harness added to the
// history.
func (an *analyzer) harnessNoteOnset(a *checker.Anomaly) *onset {
	at := an.witnessSpan(a).until
	if at == 0 {
		return nil
	}
	o := &onset{part: a.Part, lastGood: runStart(), firstBad: sighting{at: at, node: a.Node, text: cmp.Or(a.Detail, a.Explanation)}}
	if a.Class != checker.Stall {
		return o
	}
	o.firstBad.text = "the cluster had not recovered"
	// A leader may be unavailable through no fault of its own.
	if unhealthy := an.run.Events.Unwell(); len(unhealthy) > 0 && unhealthy[0].Note != histories.NoteUnwell {
		o.firstBad.node = unhealthy[0].Node()
	}
	for _, n := range an.run.Events.Notes {
		if n.Note == histories.NoteWell && n.Time < at {
			o.lastGood = sighting{at: n.Time, text: "all nodes were healthy"}
		}
	}
	return o
}

// violationOnset locates an invariant violation or a panic.
func (an *analyzer) violationOnset(a *checker.Anomaly) *onset {
	if s := an.stops.Among(a.Witnesses); s != nil {
		return stopOnset(an, s, a.Part)
	}
	if a.At == 0 {
		return nil
	}
	o := &onset{part: a.Part, firstBad: sighting{at: a.At, node: a.Node, text: cmp.Or(a.Detail, a.Explanation)}}
	if ops := an.witnessedOps(a); len(ops) > 1 && ops[0].Time < a.At {
		o.lastGood = an.invocationSighting(ops[0])
	} else {
		o.lastGood = an.lastSuccess(a.At, func(op *histories.Op) bool { return a.Part < 0 || op.Part == a.Part })
	}
	return o
}
