// This file finds the facts about each anomaly: its explanation, and the event behind it.

package cause

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/earlyack"
)

// diagnosis is what is known about one anomaly.
type diagnosis struct {
	*checker.Anomaly
	ruling judge.Ruling
	loss   *checker.Anomaly // see judge.Link
	// seenAs is the anomaly that clients see in a response that violates an invariant, or nil. Such a
	// violation only counts in that anomaly's incident, and neither names nor explains it.
	seenAs *diagnosis
	// account is shared by all anomalies with the same facts. It is nil if the evidence supports none.
	account *explanation
	particulars
	// name is the name of the cause. A loss without an account may have that of its rollback.
	name     string
	early    earlyack.Link
	incident *incident
}

func (d *diagnosis) isExplained() bool { return d.account != nil }

func (d *diagnosis) isLoss() bool { return d.Class.IsLoss() }

// kind identifies the anomalies that one judge.AnomalySummary covers.
type kind struct {
	class  checker.Class
	ruling judge.Ruling
}

func (d *diagnosis) kind() kind { return kind{d.Class, d.ruling} }

func kindOf(s *judge.AnomalySummary) kind {
	return kind{s.Class, judge.RulingOf(s.Permitted, s.Doubtful)}
}

// event identifies what happened by the record that proves it. At most one record is set, and none if
// the event is unknown.
type event struct {
	term        *replay.Term     // began without the message, or deposed the node that responded
	rollback    *evidence.LogEnd // a leader was observed to continue the log without the message
	replacement *replay.Entry    // deleted the topic, or created it again
	fault       *histories.Strike
	topicGone   *histories.Noted
	takeover    *epochs.Term // deposed the node that served a stale read

	inDoubt bool // another failover than that of the rollback may have lost the message
}

func (e event) isKnown() bool { return e != event{} }

// listAnomalies returns a diagnosis for each anomaly, with only what the judge decided.
func listAnomalies(j *judge.Judgement) []diagnosis {
	anomalies := slices.Collect(j.Report.All())
	all := make([]diagnosis, len(anomalies))
	for i, a := range anomalies {
		all[i] = diagnosis{Anomaly: a, ruling: j.RulingOn(a), loss: j.LinkOf(i).Loss, name: NotKnown}
	}
	setClientViews(j, all)
	return all
}

// setClientViews sets diagnosis.seenAs from the judge's links.
func setClientViews(j *judge.Judgement, all []diagnosis) {
	violations := make(map[*checker.Anomaly][]*diagnosis)
	for i := range all {
		if seen := j.LinkOf(i).Follows; seen != nil && all[i].Class == checker.Invariant {
			violations[seen] = append(violations[seen], &all[i])
		}
	}
	for i := range all {
		for _, violation := range violations[all[i].Anomaly] {
			violation.seenAs = &all[i]
		}
	}
}

// foundBy returns the anomalies that one checker found.
func foundBy(report *checker.Report, name string) map[*checker.Anomaly]bool {
	found := make(map[*checker.Anomaly]bool)
	for i := range report.Results {
		if res := &report.Results[i]; res.Name == name {
			for n := range res.Result.Anomalies {
				found[&res.Result.Anomalies[n]] = true
			}
		}
	}
	return found
}

// diagnose completes the diagnoses, and reports whether there was enough time.
func (an *analyzer) diagnose(all []diagnosis) bool {
	an.toleratedLosses = toleratedLosses(all)
	var accounts accountTree
	for i := range all {
		if an.outOfTime() {
			return false
		}
		d := &all[i]
		if ex := an.explain(d); ex != nil {
			d.account, d.particulars, d.name = accounts.shared(ex), ex.particulars, ex.name
		} else {
			d.at = an.startOf(d.Anomaly)
		}
		if an.needsRollback(d) {
			d.event = an.rollbackEvent(d.Anomaly)
		}
	}
	an.shareCauseOfRollback(all)
	return true
}

// needsRollback reports whether to search the samples for the event of a loss. A rolled-back read of an
// acknowledged message shares the event of its lost write.
func (an *analyzer) needsRollback(d *diagnosis) bool {
	if !d.isLoss() || d.event.isKnown() || an.byRetention[d.Anomaly] || an.hasCompleteTrace() {
		return false
	}
	s := an.sendOf(d.Anomaly)
	return d.Class == checker.LostWrite || s != nil && s.Type == histories.Weak && slices.Contains(d.Offsets, s.Offset)
}

// toleratedLosses returns the value of analyzer.toleratedLosses.
func toleratedLosses(all []diagnosis) map[int64]bool {
	if !slices.ContainsFunc(all, func(d diagnosis) bool { return d.kind() == kind{checker.Invariant, judge.Forbidden} }) {
		return nil
	}
	values := make(map[int64]bool)
	for i := range all {
		if d := &all[i]; d.isLoss() && d.ruling != judge.Forbidden && len(d.Values) > 0 {
			values[d.Values[0]] = true
		}
	}
	return values
}

// explain returns the explanation of one anomaly, or nil if the evidence supports none.
func (an *analyzer) explain(d *diagnosis) (ex *explanation) {
	if isEarlyAck(d.Anomaly) {
		return an.explainEarlyAck(d)
	}
	if len(d.Txns) > 0 {
		return an.explainTransaction(d)
	}
	if ex = an.explainComparison(d.Anomaly); ex != nil {
		return ex
	}
	switch d.Class {
	case checker.LostWrite:
		if ex = an.explainFalseDeduplication(d.Anomaly); ex != nil {
			return ex
		}
	case checker.Duplicate:
		ex = an.explainDuplicate(d.Anomaly)
	case checker.StaleRead, checker.WrongListOffset:
		if ex = an.explainStaleResponse(d.Anomaly); ex == nil {
			ex = an.explainStaleRead(d)
		}
	}
	if ex == nil {
		ex = an.explainLoss(d)
	}
	if ex == nil && an.byRetention[d.Anomaly] {
		ex = an.explainRetention(d.Anomaly)
	}
	switch {
	case ex != nil:
		return ex
	case d.Class == checker.LostWrite:
		return an.explainTopicGone(d.Anomaly)
	case d.Class == checker.SkippedMessage, d.Class == checker.PollSkip:
		return an.explainSkip(d.Anomaly)
	}
	return nil
}

// explainLoss explains an anomaly by the loss of one of its messages, or returns nil. It prefers the
// event logs to the samples.
func (an *analyzer) explainLoss(d *diagnosis) (ex *explanation) {
	if an.trace != nil && an.mayResultFromLoss(d) {
		ex = an.explainLossFromTrace(d.Anomaly)
	}
	if an.hasCompleteTrace() || d.Class != checker.LostWrite || an.byRetention[d.Anomaly] {
		return ex
	}
	switch sampled := an.explainLossFromSamples(d.Anomaly); {
	case ex == nil:
		ex = sampled
	case sampled != nil && sampled.name == ex.name:
		ex.remedy, ex.logSpan = sampled.remedy, sampled.logSpan
	}
	if ex != nil && d.ruling == judge.Forbidden {
		ex.remedy = "" // the effective settings should have prevented the loss
	}
	return ex
}

// mayResultFromLoss reports whether an anomaly may have been caused by the loss of one of its
// messages. An allowed loss cannot explain an anomaly that the guarantee forbids.
func (an *analyzer) mayResultFromLoss(d *diagnosis) bool {
	switch {
	case d.isLoss(), an.byRetention[d.Anomaly]:
		return true
	case !followsLoss(d.Class) && d.Class != checker.Duplicate && d.Class != checker.SkippedMessage:
		return false
	case d.ruling != judge.Forbidden:
		return true
	}
	return an.toleratedLosses != nil && !slices.ContainsFunc(d.Values, func(v int64) bool { return an.toleratedLosses[v] })
}

// followsLoss reports whether a class is typically a mere consequence of lost writes.
func followsLoss(c checker.Class) bool {
	switch c {
	case checker.RolledBackRead, checker.InconsistentOffsets, checker.ReplicaDivergence, checker.StaleRead, checker.Nonlinearizable,
		checker.UncommittedRead, checker.PollSkip, checker.NonmonotonicPoll, checker.WrongListOffset, checker.WeakAckLie:
		return true
	}
	return false
}

// rollbackEvent returns the event of a lost write's rollback, which may be unknown.
func (an *analyzer) rollbackEvent(a *checker.Anomaly) event {
	if l := an.registerLossOf(a); l != nil {
		return event{rollback: l.rollback()}
	}
	s := an.sendOf(a)
	end := an.rollbackOf(s)
	if end == nil {
		return event{}
	}
	view := an.viewOf(s.Part)
	return event{rollback: end, inDoubt: view.isInDoubt(view.WithAckingNode(s), end, an.run.Timeline)}
}

// rollbackOf returns the most certain evidence of the first leader without a lost message, or nil.
func (an *analyzer) rollbackOf(s *recorded.Send) *evidence.LogEnd {
	if s == nil {
		return nil
	}
	view := an.viewOf(s.Part)
	if s = view.WithAckingNode(s); s.Offset == histories.Unset || s.Node == "" ||
		view.refutesAck(s, an.run.Timeline) {
		return nil
	}
	ends := view.rollbacks(s, an.run.Timeline)
	if len(ends) == 0 {
		return nil
	}
	return ends[len(ends)-1]
}

// shareCauseOfRollback gives all messages that one rollback discarded the same cause, even if the
// evidence proves it for only some of them. If the new leader had been seen with a message, its loss of
// that message is a separate, unknown event.
func (an *analyzer) shareCauseOfRollback(all []diagnosis) {
	type key struct {
		event
		ruling judge.Ruling
	}
	proven := make(map[key]string)
	for i := range all {
		if d := &all[i]; d.event.rollback != nil && d.name != NotKnown {
			k := key{d.event, d.ruling}
			proven[k] = cmp.Or(proven[k], d.name)
		}
	}
	for i := range all {
		d := &all[i]
		switch name := proven[key{d.event, d.ruling}]; {
		case name == "" || d.isExplained() || d.Class != checker.LostWrite || an.outOfTime():
		case an.leaderWasSampledWith(an.lostWriteOf(d.Anomaly), d.event.rollback):
			d.event = event{}
		default:
			d.name = name
		}
	}
}

func (an *analyzer) leaderWasSampledWith(s *recorded.Send, end *evidence.LogEnd) bool {
	for _, o := range an.viewOf(s.Part).SamplesFrom(s.Return) {
		if o.Answered >= end.From {
			break
		}
		if log := o.Log(end.Leader); log != nil && log.End > s.Offset {
			return true
		}
	}
	return false
}

// startOf returns when an anomaly without an explanation arose, in ns. For damaged data, that is when
// it was written, because the read that reveals the damage may come much later.
func (an *analyzer) startOf(a *checker.Anomaly) int64 {
	if len(a.Txns) > 0 && an.run.Txn(a.Txns[0]) != nil {
		return an.run.Txn(a.Txns[0]).First.Call
	}
	switch a.Class {
	case checker.Invariant:
		return an.violationTime(a)
	case checker.ReplicaDivergence:
		if o := an.onsetOf(a); o != nil {
			return o.lastGood.at
		}
	case checker.LostWrite, checker.RolledBackRead, checker.Unseen, checker.WeakAckLie, checker.Duplicate,
		checker.InconsistentOffsets, checker.SkippedMessage, checker.AbortedRead:
		if s := an.lostWriteOf(a); s != nil && s.Type == histories.OK {
			return s.Return
		} else if s != nil {
			return s.Call
		}
		return an.witnessSpan(a).at
	case checker.Stall, checker.StuckGroup:
		return an.witnessSpan(a).at
	}
	return an.witnessSpan(a).until
}
