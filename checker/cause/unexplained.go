// This file presents the observed facts when the evidence proves no cause, or only a violated invariant. These are an
// anomaly's witnesses (the operations that prove it), and its onset (the interval from the last good observation to
// the first bad one).

package cause

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/grouping"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// unexplainedCause presents anomalies by the one that became visible first, among the given number of
// candidates. Without candidates, it presents the first in the list, and has no location.
func (an *analyzer) unexplainedCause(list []*grouping.Member, subject wording.Anomalies, candidates int) judge.Cause {
	i, o := an.firstOnset(list, candidates)
	a, ex := list[i].Anomaly, &diagnosis.Explanation{Cause: NotKnown}
	u := wording.Unexplained{Anomalies: subject, First: a}
	witnessed := an.witnessExplanation(a)
	if o == nil {
		ex.From, ex.Until = witnessed.From, witnessed.Until
	} else {
		ex.From, ex.Until, u.Evidence = o.LastGood.At, o.FirstBad.At, o.Summary
		ex.AddNodes(o.FirstBad.Node, o.LastGood.Node)
		ex.AddNodes(o.Nodes...)
		if o.ActiveFault != nil {
			ex.Cite(an.Run, fact.Injected, o.ActiveFault)
		}
	}
	var c judge.Cause
	if ack := an.AckOf(a); a.Class == checker.LostWrite && ack != nil {
		u.Register = ack.F == histories.Put || ack.F == histories.CAS
		if s := an.SendOf(a); s != nil && u.Evidence != "" {
			p := an.Run.Part(s.Part)
			ex.From = min(ex.From, s.Call)
			u.Holders, u.Scanned, u.Replicas = an.FinalHoldersOf(s), p.CompleteScans(), len(an.Run.Members(p))
			ex.AddNodes(u.Holders...)
		}
		u.SentOffline = search.Count(list, func(d *grouping.Member) bool {
			s := an.EnqueueOf(d.Anomaly)
			return s != nil && an.WasSentOffline(s)
		})
		c = causeAbout(ex, a, subject.Count, u.LossSentence())
		c.Values = exampleValues(list[i:])
	} else {
		ex.AddNodes(witnessed.Nodes...)
		if a.Class == checker.Stall {
			u.Error, u.FailedSends = an.mostFrequentSendError(a.Part, witnessed.From, witnessed.Until)
		}
		if note := an.TopicGoneDuring(a); note != nil {
			u.TopicDenied = new(ex.AttributeToTopicGone(note))
		} else if o != nil && o.Stop != nil {
			ex.Cause, u.Stop = NodeDown, o.Stop
		} else if o != nil && o.IsSplitBrain {
			ex.Cause, u.IsSplitBrain = SplitBrain, true
		}
		c = causeAbout(ex, a, subject.Count, u.Sentence())
		if u.Stop != nil {
			c.LastLine = u.Stop.LastLine
		}
	}
	if o != nil {
		an.timelines.Locate(&c, a)
	}
	return c
}

// causeAbout returns a cause whose sentence is about a single anomaly, out of count.
func causeAbout(ex *diagnosis.Explanation, a *checker.Anomaly, count int64, sentence string) judge.Cause {
	return judge.Cause{
		Name: ex.Cause, Text: sentence, Class: a.Class, Count: count, Part: a.Part, Txns: a.Txns,
		Values: append([]int64{}, a.Values[:min(len(a.Values), maxExampleValues)]...),
		Nodes:  append([]string{}, ex.Nodes...), Faults: records.Sorted(ex.Faults), FromMS: ex.From / 1e6, ToMS: ex.Until / 1e6,
	}
}

// witnessExplanation returns an explanation that has only the times and nodes of an anomaly's witnesses.
func (an *analyzer) witnessExplanation(a *checker.Anomaly) *diagnosis.Explanation {
	span := an.WitnessSpan(a)
	ex := &diagnosis.Explanation{Particulars: diagnosis.Particulars{From: span.From, Until: span.To}}
	for _, w := range a.Witnesses {
		if op := an.Run.Op(w); op != nil && op.Process != histories.NemesisProcess {
			ex.AddNodes(op.Node)
		}
	}
	return ex
}

// mostFrequentSendError returns the most frequent error code of the sends to a partition between two
// times in ns, and its count, which is 0 if no error has a code.
func (an *analyzer) mostFrequentSendError(part int32, from, to int64) (mostFrequent histories.Code, count int) {
	p := an.Run.Part(part)
	if p == nil {
		return "", 0
	}
	counts, previous := make(map[histories.Code]int), int64(histories.Unset)
	for _, i := range p.Sends {
		s := &an.Run.Sends[i]
		if s.Type == histories.OK || s.Return < from || s.Return > to || s.Done == previous {
			continue
		}
		previous = s.Done // a batch counts once
		if code := an.Run.Op(s.Done).ErrorCode(); code != "" && code != histories.CodeOther {
			if counts[code]++; counts[code] > counts[mostFrequent] {
				mostFrequent = code
			}
		}
	}
	return mostFrequent, counts[mostFrequent]
}

// firstOnset returns the position and the onset of the anomaly that became visible first. It examines
// the first n anomalies of the list, and a sample of the rest of at most that size. The onset may be nil.
func (an *analyzer) firstOnset(list []*grouping.Member, n int) (position int, first *onset.Onset) {
	for i := 0; n > 0 && i < len(list) && !an.OutOfTime(); i++ {
		if i >= n && i%(1+len(list)/n) != 0 {
			continue
		}
		if o := onset.Earlier(first, an.onsets.Of(list[i].Anomaly)); o != first {
			position, first = i, o
		}
	}
	return position, first
}

func firstViolation(violations []*grouping.Member) *grouping.Member {
	return slices.MinFunc(violations, func(a, b *grouping.Member) int { return cmp.Compare(a.From, b.From) })
}

// mentionFirstViolation returns the end of a sentence that is mainly about another anomaly, or "".
func mentionFirstViolation(violations []*grouping.Member) string {
	if len(violations) == 0 {
		return ""
	}
	first := firstViolation(violations)
	return wording.FirstViolation(first.Anomaly, first.From)
}

// violationCause presents n violations by the first one.
func (an *analyzer) violationCause(first *grouping.Member, n int64, located bool) judge.Cause {
	ex := an.witnessExplanation(first.Anomaly)
	ex.AddNodes(an.MentionedNodes(cmp.Or(first.Detail, first.Explanation))...)
	slices.Sort(ex.Nodes)
	ex.Cause, ex.From, ex.Until = BrokenRule, first.From, first.From
	shown, stop := *first.Anomaly, an.Stops.Among(first.Witnesses)
	if stop != nil { // hunts group by Detail, so it has the very last line, which may not give the reason
		shown.Detail = wording.Stop(stop)
	}
	c := causeAbout(ex, first.Anomaly, n, wording.Violations(n, &shown, first.From)+wording.DamagedFiles(stop))
	if located {
		an.timelines.Locate(&c, first.Anomaly)
	}
	return c
}
