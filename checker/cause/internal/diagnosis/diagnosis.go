// Package diagnosis answers why one anomaly happened. Its result is an account made of typed facts, and the record of
// the event behind the anomaly. loss.go explains a loss from event logs, and observed.go without them.
package diagnosis

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/earlyack"
)

// Diagnosis is what is known about one anomaly.
type Diagnosis struct {
	*checker.Anomaly
	Ruling     judge.Ruling
	LinkedLoss *checker.Anomaly // see judge.Link
	// Account is shared by all anomalies with the same facts. It is nil if the evidence supports none.
	Account *Explanation
	Particulars
	// Cause is the name of the cause. A loss without an account may have that of its rollback.
	Cause string
	Early earlyack.Link
}

// IsExplained reports whether the evidence supports an account.
func (d *Diagnosis) IsExplained() bool { return d.Account != nil }

// diagnoser is the state of Of.
type diagnoser struct {
	*records.Index
	failovers       *failover.Finder
	onsets          *onset.Finder
	settings        *settings
	txnLifetimes    *txnlife.Index
	promotions      promotions
	attemptedFaults timeline.Timeline // all faults, including skipped ones
	costlyFaults    timeline.Timeline // see records.MayCostCopy
	// toleratedLosses has the messages whose loss is not forbidden. It is nil unless an invariant was
	// violated.
	toleratedLosses map[int64]bool

	// These are filled on demand.
	lastSurvivors            map[*recorded.Leadership]int64     // see lastSurvivorOf
	drained                  map[string]bool                    // see wasDrained
	caughtUp                 map[*histories.OfflinePeriod]int64 // see caughtUpAfter
	hasSpontaneousRedelivery *bool                              // see redeliversWithoutFault
	compacted                *recorded.Run                      // the run as if its topics were compacted; built on demand
}

// Category identifies the anomalies that one judge.AnomalySummary covers.
type Category struct {
	Class  checker.Class
	Ruling judge.Ruling
}

// Category returns the anomaly's class and ruling.
func (d *Diagnosis) Category() Category { return Category{d.Class, d.Ruling} }

// CategoryOf returns the category that a summary covers.
func CategoryOf(s *judge.AnomalySummary) Category {
	return Category{s.Class, judge.RulingOf(s.Permitted, s.Doubtful)}
}

// Origin identifies what happened by the record that proves it. At most one record is set, and none if
// the event is unknown.
type Origin struct {
	Term            *replay.Term     // began without the message, or deposed the node that responded
	Rollback        *evidence.LogEnd // a leader was observed to continue the log without the message
	replacement     *replay.Entry    // deleted the topic, or created it again
	fault           *histories.Strike
	TopicGone       *histories.Noted
	takeover        *epochs.Term       // deposed the node that served a stale read
	takeoverOfQueue *failover.Takeover // undid a removal
	splitBrain      *recorded.SplitBrain

	InDoubt bool // another failover than that of the rollback may have lost the message
}

// IsKnown reports whether a record is set.
func (e Origin) IsKnown() bool { return e != Origin{} }

// List returns a diagnosis for each anomaly, with only what the judge decided.
func List(j *judge.Judgement) []Diagnosis {
	anomalies := slices.Collect(j.Report.All())
	all := make([]Diagnosis, len(anomalies))
	for i, a := range anomalies {
		all[i] = Diagnosis{Anomaly: a, Ruling: j.RulingOn(a), LinkedLoss: j.LinkOf(i).Loss, Cause: NotKnown}
	}
	return all
}

// Of diagnoses the anomalies of the run of onsets. It returns nil if the time runs out.
func Of(onsets *onset.Finder, config Configuration) []Diagnosis {
	run, all := onsets.Run, List(onsets.Judgement)
	dg := &diagnoser{
		Index: onsets.Index, failovers: onsets.Failovers, onsets: onsets, toleratedLosses: toleratedLosses(all),
		settings: &settings{config, run, settingChanges(run.Events.Notes)}, promotions: promotionsOf(run.Events.Notes),
		txnLifetimes: txnlife.New(run), attemptedFaults: timeline.Attempts(run.Events), costlyFaults: run.Timeline.Where(records.MayCostCopy),
		lastSurvivors: make(map[*recorded.Leadership]int64), drained: make(map[string]bool), caughtUp: make(map[*histories.OfflinePeriod]int64),
	}
	var accounts AccountTree
	for i := range all {
		if dg.OutOfTime() {
			return nil
		}
		d := &all[i]
		if ex := dg.explain(d); ex != nil {
			d.Account, d.Particulars, d.Cause = accounts.Shared(ex), ex.Particulars, ex.Cause
		} else {
			d.From = dg.startOf(d.Anomaly)
		}
		if dg.needsRollback(d) {
			d.Origin = dg.rollbackEvent(d.Anomaly)
		}
	}
	dg.shareCauseOfRollback(all)
	dg.explainOfflineLosses(all, &accounts)
	return all
}

// needsRollback reports whether to search the samples for the event of a loss. A rolled-back read of an
// acknowledged message shares the event of its lost write.
func (dg *diagnoser) needsRollback(d *Diagnosis) bool {
	if !d.Class.IsLoss() || d.Origin.IsKnown() || dg.ByRetention[d.Anomaly] || dg.HasCompleteTrace() {
		return false
	}
	s := dg.SendOf(d.Anomaly)
	return d.Class == checker.LostWrite || s != nil && s.Type == histories.Weak && slices.Contains(d.Offsets, s.Offset)
}

// toleratedLosses returns the value of diagnoser.toleratedLosses.
func toleratedLosses(all []Diagnosis) map[int64]bool {
	if !slices.ContainsFunc(all, func(d Diagnosis) bool { return d.Category() == Category{checker.Invariant, judge.Forbidden} }) {
		return nil
	}
	values := make(map[int64]bool)
	for i := range all {
		if d := &all[i]; d.Class.IsLoss() && d.Ruling != judge.Forbidden && len(d.Values) > 0 {
			values[d.Values[0]] = true
		}
	}
	return values
}

// explain returns the explanation of one anomaly, or nil if the evidence supports none.
func (dg *diagnoser) explain(d *Diagnosis) (ex *Explanation) {
	if records.IsEarlyAck(d.Anomaly) {
		return dg.explainEarlyAck(d)
	}
	if len(d.Txns) > 0 {
		return dg.explainTransaction(d)
	}
	if ex = dg.explainComparison(d.Anomaly); ex != nil {
		return ex
	}
	switch d.Class {
	case checker.LostWrite:
		ex = dg.explainFalseDeduplication(d.Anomaly)
	case checker.Duplicate:
		ex = dg.explainDuplicate(d.Anomaly)
	case checker.StaleRead, checker.WrongListOffset:
		if ex = dg.explainStaleResponse(d.Anomaly); ex == nil {
			ex = dg.explainStaleRead(d)
		}
	}
	if ex == nil {
		ex = dg.explainLoss(d)
	}
	if ex == nil && dg.ByRetention[d.Anomaly] {
		ex = dg.explainRetention(d.Anomaly)
	}
	switch {
	case ex != nil:
		return ex
	case d.Class == checker.LostWrite:
		return dg.explainTopicGone(d.Anomaly)
	case d.Class == checker.SkippedMessage, d.Class == checker.PollSkip:
		return dg.explainSkip(d.Anomaly)
	}
	return nil
}

// explainLoss explains an anomaly by the loss of one of its messages, or returns nil. It prefers the
// event logs to the samples.
func (dg *diagnoser) explainLoss(d *Diagnosis) (ex *Explanation) {
	if dg.Trace != nil && dg.mayResultFromLoss(d) {
		ex = dg.explainLossFromTrace(d.Anomaly)
	}
	if dg.Trace == nil && d.Class == checker.RolledBackRead {
		return dg.explainReadAfterRestart(d.Anomaly)
	}
	if dg.HasCompleteTrace() || d.Class != checker.LostWrite || dg.ByRetention[d.Anomaly] {
		return ex
	}
	switch sampled := dg.explainLossFromSamples(d.Anomaly); {
	case ex == nil:
		ex = sampled
	case sampled != nil && sampled.Cause == ex.Cause:
		ex.Remedy, ex.LogSpan = sampled.Remedy, sampled.LogSpan
	}
	if ex == nil || ex.Cause == CutOff {
		ex = cmp.Or(dg.explainSplitBrainLoss(d.Anomaly), ex)
	}
	if ex == nil || ex.Cause == CutOff && dg.wasRemovedEverywhere(d.Anomaly, ex.Origin.Rollback) {
		ex = cmp.Or(dg.explainLossInRecovery(d.Anomaly), ex)
	}
	if s := dg.EnqueueOf(d.Anomaly); ex != nil && s != nil {
		ex.Opening.Offline = dg.WasSentOffline(s)
	} else if s != nil {
		ex = dg.explainMissingRedelivery(d.Anomaly)
	}
	if ex != nil && d.Ruling == judge.Forbidden {
		ex.Remedy = "" // the effective settings should have prevented the loss
	}
	return ex
}

// mayResultFromLoss reports whether an anomaly may have been caused by the loss of one of its
// messages. An allowed loss cannot explain an anomaly that the guarantee forbids.
func (dg *diagnoser) mayResultFromLoss(d *Diagnosis) bool {
	switch {
	case d.Class.IsLoss(), dg.ByRetention[d.Anomaly]:
		return true
	case !FollowsLoss(d.Class) && d.Class != checker.Duplicate && d.Class != checker.SkippedMessage:
		return false
	case d.Ruling != judge.Forbidden:
		return true
	}
	return dg.toleratedLosses != nil && !slices.ContainsFunc(d.Values, func(v int64) bool { return dg.toleratedLosses[v] })
}

// FollowsLoss reports whether a class is typically a mere consequence of lost writes.
func FollowsLoss(c checker.Class) bool {
	switch c {
	case checker.RolledBackRead, checker.InconsistentOffsets, checker.ReplicaDivergence, checker.StaleRead, checker.Nonlinearizable,
		checker.UncommittedRead, checker.PollSkip, checker.NonmonotonicPoll, checker.WrongListOffset, checker.WeakAckLie:
		return true
	}
	return false
}

// rollbackEvent returns the event of a lost write's rollback, which may be unknown.
func (dg *diagnoser) rollbackEvent(a *checker.Anomaly) Origin {
	if l := dg.failovers.RegisterLossOf(a); l != nil {
		return Origin{Rollback: l.Rollback()}
	}
	if l := dg.failovers.QueueLossOf(a); l != nil && l.Rollback != nil {
		return Origin{Rollback: &l.Rollback.LogEnd}
	}
	s := dg.SendOf(a)
	end := dg.failovers.RollbackOf(s)
	if end == nil {
		return Origin{}
	}
	view := dg.failovers.ViewOf(s.Part)
	return Origin{Rollback: end, InDoubt: view.IsInDoubt(view.WithAckingNode(s), end)}
}

// shareCauseOfRollback gives all messages that one rollback discarded the same cause, even if the
// evidence proves it for only some of them. If the new leader had been seen with a message, its loss of
// that message is a separate, unknown event. LostInRecovery needs the fate of each copy.
func (dg *diagnoser) shareCauseOfRollback(all []Diagnosis) {
	type key struct {
		Origin
		ruling judge.Ruling
	}
	proven := make(map[key]string)
	for i := range all {
		if d := &all[i]; d.Origin.Rollback != nil && d.Cause != NotKnown && d.Cause != LostInRecovery {
			k := key{d.Origin, d.Ruling}
			proven[k] = cmp.Or(proven[k], d.Cause)
		}
	}
	for i := range all {
		d := &all[i]
		switch name := proven[key{d.Origin, d.Ruling}]; {
		case name == "" || d.IsExplained() || d.Class != checker.LostWrite || dg.OutOfTime():
		case dg.failovers.LeaderWasSampledWith(dg.LostWriteOf(d.Anomaly), d.Origin.Rollback):
			d.Origin = Origin{}
		default:
			d.Cause = name
		}
	}
}

// startOf returns when an anomaly without an explanation arose, in ns. For damaged data, that is when
// it was written, because the read that reveals the damage may come much later.
func (dg *diagnoser) startOf(a *checker.Anomaly) int64 {
	if len(a.Txns) > 0 && dg.Run.Txn(a.Txns[0]) != nil {
		return dg.Run.Txn(a.Txns[0]).First.Call
	}
	switch a.Class {
	case checker.Invariant:
		// The explanation has whole milliseconds, and the cause must show the same time.
		return cmp.Or(int64(time.Duration(a.At).Round(time.Millisecond)), dg.WitnessSpan(a).To)
	case checker.ReplicaDivergence:
		if o := dg.onsets.Of(a); o != nil {
			return o.LastGood.At
		}
	case checker.LostWrite, checker.RolledBackRead, checker.Unseen, checker.WeakAckLie, checker.Duplicate,
		checker.InconsistentOffsets, checker.SkippedMessage, checker.AbortedRead:
		if s := dg.LostWriteOf(a); s != nil && s.Type == histories.OK {
			return s.Return
		} else if s != nil {
			return s.Call
		}
		return dg.WitnessSpan(a).From
	case checker.Stall, checker.StuckGroup:
		return dg.WitnessSpan(a).From
	}
	return dg.WitnessSpan(a).To
}
