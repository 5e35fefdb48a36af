// This file collects the observed facts when the evidence proves no cause. These are an anomaly's
// witnesses (the operations that prove it), and its onset (the interval from the last good observation
// to the first bad one).

package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// unexplainedCause presents anomalies by the one that became visible first, among the given number of
// candidates. Without candidates, it presents the first in the list, and has no location.
func (an *analyzer) unexplainedCause(list []*diagnosis, subject wording.Anomalies, candidates int) judge.Cause {
	i, o := an.firstOnset(list, candidates)
	a, ex := list[i].Anomaly, &explanation{name: NotKnown}
	u := wording.Unexplained{Anomalies: subject, First: a}
	witnessed := an.witnessExplanation(a)
	if o == nil {
		ex.at, ex.until = witnessed.at, witnessed.until
	} else {
		ex.at, ex.until, u.Evidence = o.lastGood.at, o.firstBad.at, o.summary
		ex.addNodes(o.firstBad.node, o.lastGood.node)
		ex.addNodes(o.nodes...)
		if o.activeFault != nil {
			an.cite(ex, fact.Injected, o.activeFault)
		}
	}
	var c judge.Cause
	if ack := an.ackOf(a); a.Class == checker.LostWrite && ack != nil {
		u.Register = ack.F == histories.Put || ack.F == histories.CAS
		if s := an.sendOf(a); s != nil && u.Evidence != "" {
			p := an.run.Part(s.Part)
			ex.at = min(ex.at, s.Call)
			u.Holders, u.Scanned, u.Replicas = an.finalHoldersOf(s), p.CompleteScans(), len(an.run.Members(p))
			ex.addNodes(u.Holders...)
		}
		c = ex.causeAbout(a, subject.Count, u.LossSentence())
		c.Values = exampleValues(list[i:])
	} else {
		ex.addNodes(witnessed.nodes...)
		if a.Class == checker.Stall {
			u.Error, u.FailedSends = an.mostFrequentSendError(a.Part, witnessed.at, witnessed.until)
		}
		if note := an.topicGoneDuring(a); note != nil {
			u.TopicDenied = new(ex.attributeToTopicGone(note))
		} else if o != nil && o.stop != nil {
			ex.name, u.Stop = NodeDown, o.stop
		}
		u.RevivedTail = an.revivedTailOf(a, o)
		c = ex.causeAbout(a, subject.Count, u.Sentence())
	}
	if o != nil {
		an.locate(&c, a)
	}
	return c
}

// causeAbout returns a cause whose sentence is about a single anomaly, out of count.
func (ex *explanation) causeAbout(a *checker.Anomaly, count int64, sentence string) judge.Cause {
	return judge.Cause{
		Name: ex.name, Text: sentence, Class: a.Class, Count: count, Part: a.Part, Txns: a.Txns,
		Values: append([]int64{}, a.Values[:min(len(a.Values), maxExampleValues)]...),
		Nodes:  append([]string{}, ex.nodes...), Faults: sorted(ex.faults), FromMS: ex.at / 1e6, ToMS: ex.until / 1e6,
	}
}

// ackOf returns the witness that acknowledged an anomaly's first value, or nil.
func (an *analyzer) ackOf(a *checker.Anomaly) (ack *histories.Op) {
	for _, op := range an.witnessedOps(a) {
		switch op.F {
		case histories.Send, histories.Enqueue, histories.Put, histories.CAS, histories.Tombstone:
			if op.Type == histories.OK && len(a.Values) > 0 && slices.Contains(op.Sent(), a.Values[0]) {
				ack = op
			}
		}
	}
	return ack
}

// finalHoldersOf returns the replicas that have a lost message in their final scans.
func (an *analyzer) finalHoldersOf(s *recorded.Send) []string {
	holders := an.finalHolders[s.Part]
	if holders == nil {
		holders = make(map[int64][]string)
		for _, c := range an.run.Part(s.Part).Scans {
			an.run.Each(c, func(m histories.Message, _ *recorded.Read) {
				if i := an.run.SendOf(m.Value); i >= 0 && !an.run.InTruth(i) {
					holders[m.Value] = appendNew(holders[m.Value], c.Node)
				}
			})
		}
		an.finalHolders[s.Part] = holders
	}
	return holders[s.Value]
}

// witnessSpan returns only the times of an anomaly's first and last witnesses.
func (an *analyzer) witnessSpan(a *checker.Anomaly) particulars {
	span := particulars{at: histories.Never}
	for op := range evidence.Witnesses(an.run, a.Witnesses) {
		span.at, span.until = min(span.at, op.Time), max(span.until, op.Time)
	}
	span.at = min(span.at, span.until)
	return span
}

// witnessExplanation returns an explanation that has only the times and nodes of an anomaly's witnesses.
func (an *analyzer) witnessExplanation(a *checker.Anomaly) *explanation {
	ex := &explanation{particulars: an.witnessSpan(a)}
	for _, w := range a.Witnesses {
		if op := an.run.Op(w); op != nil && op.Process != histories.NemesisProcess {
			ex.addNodes(op.Node)
		}
	}
	return ex
}

// mostFrequentSendError returns the most frequent error code of the sends to a partition between two
// times in ns, and its count, which is 0 if no error has a code.
func (an *analyzer) mostFrequentSendError(part int32, from, to int64) (mostFrequent histories.Code, count int) {
	p := an.run.Part(part)
	if p == nil {
		return "", 0
	}
	counts, previous := make(map[histories.Code]int), int64(histories.Unset)
	for _, i := range p.Sends {
		s := &an.run.Sends[i]
		if s.Type == histories.OK || s.Return < from || s.Return > to || s.Done == previous {
			continue
		}
		previous = s.Done // a batch counts once
		if code := an.run.Op(s.Done).ErrorCode(); code != "" && code != histories.CodeOther {
			if counts[code]++; counts[code] > counts[mostFrequent] {
				mostFrequent = code
			}
		}
	}
	return mostFrequent, counts[mostFrequent]
}
