package losses

// This file rules on the anomalies that an extension's checker declares to follow from a loss
// (checker.Follower). The judge cannot interpret an extension's operations, so it takes such an
// anomaly as the evidence of a loss, and asks whether the guarantee allows that loss.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// Implied rules on the losses that anomalies imply. It is not for concurrent use.
type Implied struct {
	list   *List
	writes map[int64][]valueWrite // by value; filled on demand
}

// valueWrite is an operation whose invocation has a value, and that did not fail.
type valueWrite struct {
	value       int64
	invoke      int64 // the op index of the invocation
	sent, acked int64 // ns; acked is 0 without an acknowledgement
	ack         contract.Ack
}

// NewImplied returns an Implied for the run of a list.
func NewImplied(list *List) *Implied { return &Implied{list: list} }

// ExplainBySend rules on an anomaly by the loss of a message that it names, and that no final read
// returned.
func (im *Implied) ExplainBySend(a *checker.Anomaly) (r Ruling) {
	run := im.list.run
	_, seen := Period(run, a)
	for _, value := range a.Values {
		i := run.SendOf(value)
		if i == noSend || run.InFinalLog(i) {
			continue
		}
		s := &run.Sends[i]
		known := im.list.LossOfRecord(s.Part, s.Offset, value)
		lostLater := known != nil && known.Earliest > seen
		if s.Type == histories.OK && !s.Removed && !lostLater {
			r = MostLenient(r, im.list.RulingOnReported(&checker.Anomaly{
				Class: checker.LostWrite, Part: s.Part, Values: []int64{value}, Offsets: []int64{s.Offset}, Witnesses: a.Witnesses,
			}))
		}
	}
	return asConsequence(r)
}

// ExplainByWrite rules on an anomaly of a run without sends, by the loss of a write that it lacks.
// If the anomaly identifies no such write, any write up to its first witness may be the one.
func (im *Implied) ExplainByWrite(a *checker.Anomaly) (r Ruling) {
	began, seen := Period(im.list.run, a)
	writes := im.missingWrites(a)
	if len(writes) == 0 {
		writes = []valueWrite{{value: histories.Unset, sent: began}}
	}
	for _, w := range writes {
		lost := lostWrite{
			record:    record{part: a.Part, offset: histories.Unset, value: w.value},
			Case:      contract.Case{Group: im.list.Group(a.Part), Began: w.sent, Seen: seen, Ack: w.ack, Acked: w.acked},
			send:      noSend,
			sent:      w.sent,
			presentAt: w.acked,
			acked:     w.acked != 0,
			reported:  true,
		}
		if r = MostLenient(r, im.list.decide(&lost).Ruling); r.Status == Allowed {
			break
		}
	}
	return asConsequence(r)
}

func asConsequence(r Ruling) Ruling {
	return (&Loss{Log: Partition, Evidence: Missing}).ConsequenceRuling(r)
}

// missingWrites returns the writes of an anomaly's values, or else the writes among its witnesses.
// It leaves out the values that the last witness read, such as the old value of a stale read.
func (im *Implied) missingWrites(a *checker.Anomaly) (missing []valueWrite) {
	witnessed, survivors := im.witnessedWrites(a), im.lastRead(a)
	for _, value := range a.Values {
		if slices.Contains(survivors, value) {
			continue
		}
		writes := witnessed[value] // they take precedence, because an extension may repeat a value
		if len(writes) == 0 {
			writes = im.writesOf(value)
		}
		missing = append(missing, writes...)
	}
	if len(missing) > 0 {
		return missing
	}
	for value, writes := range witnessed {
		if !slices.Contains(survivors, value) {
			missing = append(missing, writes...)
		}
	}
	slices.SortFunc(missing, byInvocation)
	return missing
}

// witnessedWrites returns the writes among an anomaly's witnesses, by value.
func (im *Implied) witnessedWrites(a *checker.Anomaly) map[int64][]valueWrite {
	run, witnessed := im.list.run, make(map[int64][]valueWrite)
	for _, index := range a.Witnesses {
		invoke := cmp.Or(run.Invocation(index), run.Op(index))
		if invoke == nil {
			continue
		}
		writes := im.writesOf(invoke.Value)
		if i, found := slices.BinarySearchFunc(writes, valueWrite{invoke: invoke.Index}, byInvocation); found {
			witnessed[invoke.Value] = append(witnessed[invoke.Value], writes[i])
		}
	}
	return witnessed
}

// lastRead returns the values that an anomaly's last witness returned, unless that is a write.
func (im *Implied) lastRead(a *checker.Anomaly) (values []int64) {
	if len(a.Witnesses) == 0 {
		return nil
	}
	last := slices.Max(a.Witnesses)
	invoke, done := im.list.run.Invocation(last), im.list.run.Op(last)
	if invoke == nil || invoke.Value != histories.Unset || done.Type != histories.OK {
		return nil
	}
	for _, m := range done.Msgs {
		values = append(values, m.Value)
	}
	return append(values, done.Value)
}

// writesOf returns the writes of a value, in the order of their invocations.
func (im *Implied) writesOf(value int64) []valueWrite {
	if im.writes != nil {
		return im.writes[value]
	}
	im.writes = make(map[int64][]valueWrite)
	for invoke, done := range im.list.run.Walk() {
		failed := done != nil && done.Type == histories.Fail
		if invoke.Value == histories.Unset || failed {
			continue
		}
		w := valueWrite{value: invoke.Value, invoke: invoke.Index, sent: invoke.Time}
		if done != nil && done.Type == histories.OK {
			w.acked, w.ack = done.Time, contract.AckOf(done.Acks)
		}
		im.writes[w.value] = append(im.writes[w.value], w)
	}
	for _, writes := range im.writes {
		slices.SortFunc(writes, byInvocation)
	}
	return im.writes[value]
}

func byInvocation(a, b valueWrite) int { return cmp.Compare(a.invoke, b.invoke) }
