package diagnosis

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/internal/nodelogs"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file has the causes of transaction anomalies.

// explainTransaction explains an anomaly that involves transactions, or returns nil. Records that
// are missing from the log are explained as lost writes instead.
func (dg *diagnoser) explainTransaction(d *Diagnosis) (ex *Explanation) {
	a := d.Anomaly
	txn, record := dg.Run.Txn(a.Txns[0]), dg.survivingRecord(a)
	missing := a.Class == checker.LostTransaction || a.Class == checker.TornTransaction
	if txn == nil || missing && len(a.Values) > 0 && record == nil {
		return nil
	}
	for _, number := range a.Txns {
		if late := dg.txnLifetimes.Late(dg.Run.Txn(number)); late != nil && ex == nil {
			ex = dg.explainLateRequest(number, late)
		}
	}
	if ex == nil && d.Ruling != judge.Forbidden && a.Class != checker.SkippedMessage { // the event logs list only allowed losses
		ex = dg.explainLostTxnEntries(a, record)
	}
	if ex == nil && !dg.HasCompleteTrace() && record != nil {
		ex = dg.explainLostMarker(txn, record)
	}
	if ex != nil {
		ex.Transaction = true
	}
	return ex
}

// explainFalseDeduplication explains a write that was dropped because two producers had the same
// epoch, or returns nil.
func (dg *diagnoser) explainFalseDeduplication(a *checker.Anomaly) *Explanation {
	s := dg.SendOf(a)
	if s == nil {
		return nil
	}
	if r, ok := dg.txnLifetimes.Deduplicated(s.Value); !ok || !r.Survived {
		return nil
	}
	ex := LossOf(LostCoordinatorState, acknowledgedBy(s.Node), s.Return)
	ex.Outcome = []fact.Fact{{Kind: fact.TookForRetry}}
	return ex
}

// survivingRecord returns a record of the anomaly that its transaction sent and the log still has,
// or nil.
func (dg *diagnoser) survivingRecord(a *checker.Anomaly) *recorded.Send {
	for _, value := range a.Values {
		if i := dg.Run.SendOf(value); i >= 0 && dg.Run.Sends[i].Txn == a.Txns[0] && dg.Run.Visibility(i) != recorded.Gone {
			return &dg.Run.Sends[i]
		}
	}
	return nil
}

func (dg *diagnoser) explainLateRequest(txn int64, late *txnlife.Late) *Explanation {
	ex := explained(LateRequest, fact.Fact{Kind: fact.RequestDelayed, API: late.API, Txn: txn}, late.Fault.From+late.Held)
	ex.Until, ex.Remedy = late.Fault.From+late.Delivered, dg.settings.txnRemedy()
	arrival := fact.Fact{Kind: fact.ArrivedLate, At: ex.Until, Txn: txn}
	if late.API == "EndTxn" {
		ex.Opening, arrival.Kind = fact.Fact{Kind: fact.EndTxnDelayed}, fact.AbortedLate
		if late.Commit {
			arrival.Kind = fact.CommittedLate
		}
	}
	ex.Outcome, ex.Origin.fault = []fact.Fact{arrival}, ex.Cite(dg.Run, fact.Injected, late.Fault).Fault
	return ex
}

// explainLostTxnEntries explains an anomaly by a marker or coordinator state that the event logs
// show to be lost, or returns nil.
func (dg *diagnoser) explainLostTxnEntries(a *checker.Anomaly, record *recorded.Send) *Explanation {
	var losses []checker.Loss
	for i := range dg.Judgement.Report.Results {
		losses = append(losses, dg.Judgement.Report.Results[i].Result.Losses...)
	}
	lifetime, txn := dg.txnLifetimes.AnomalyLifetime(a), a.Txns[len(a.Txns)-1]
	onlyStateLossApplies := a.Class == checker.FencedCommit || a.Class == checker.PrecommittedRead
	var stateLoss *Explanation
	for i := range losses {
		switch l := &losses[i]; {
		case lifetime.LostState(l):
			stateLoss = dg.explainLostTail(LostCoordinatorState, l,
				fact.Fact{Kind: fact.StateLogLostTail}, fact.Fact{Kind: fact.TxnStateOutdated, Txn: txn})
		case onlyStateLossApplies:
		case record != nil && lifetime.LostMarker(l, record.Part, record.Offset) && dg.includesMarker(l, lifetime, record):
			return dg.explainLostTail(LostMarker, l,
				fact.Fact{Kind: fact.PartitionLostTail, Part: record.Part}, fact.Fact{Kind: fact.MarkerMissing, Txn: txn})
		case record == nil && l.Offsets && lifetime.Overlaps(l):
			return dg.explainLostTail(LostCoordinatorState, l,
				fact.Fact{Kind: fact.OffsetsLostTail}, fact.Fact{Kind: fact.GroupOutdated, Txn: txn})
		}
	}
	return stateLoss
}

// includesMarker reports whether a loss has an entry that decides the outcome of a record, as far as
// the event logs tell.
func (dg *diagnoser) includesMarker(l *checker.Loss, lifetime txnlife.Lifetime, record *recorded.Send) bool {
	logs := nodelogs.Of(dg.Run)
	lost := nodelogs.Entries{First: l.First, Last: l.Last, From: max(l.From, lifetime.Began), Until: min(l.Until, lifetime.Settled)}
	isRefuted := logs != nil && !logs.IncludeMarker(lost, &dg.Run.Txn(record.Txn).By, record.Part, record.Offset)
	return !isRefuted || !dg.MayUseProof() // released group IDs have the cause
}

func (dg *diagnoser) explainLostTail(name string, l *checker.Loss, opening, effect fact.Fact) *Explanation {
	ex := explained(name, opening, l.From)
	ex.Until = max(l.At, l.Until)
	harmful := timeline.Not(timeline.Harming(histories.HarmNone))
	if fault := dg.Run.Timeline.Last(timeline.Between(l.From, ex.Until), harmful); fault != nil {
		damage := ex.Cite(dg.Run, fact.TailLostIn, fault)
		ex.Outcome, ex.Origin.fault = []fact.Fact{damage}, damage.Fault
	}
	ex.Outcome = append(ex.Outcome, effect)
	return ex
}

// explainLostMarker finds a lost marker without event logs: a consumer saw the right outcome of a
// record, and the log was then truncated between that record and the transaction's end.
func (dg *diagnoser) explainLostMarker(txn *recorded.Txn, record *recorded.Send) *Explanation {
	p, lifetime := dg.Run.Part(record.Part), dg.txnLifetimes.LifetimeOf(txn)
	lost := slices.DeleteFunc(slices.Clone(p.Sends), func(i int32) bool {
		s := &dg.Run.Sends[i]
		followsRecord := s.Type == histories.OK && s.Offset > record.Offset && s.Call <= lifetime.Settled
		return !followsRecord || !dg.Run.Lost(i)
	})
	if len(lost) == 0 {
		return nil
	}
	for _, i := range p.Reads {
		r := &dg.Run.Reads[i]
		if !r.ReadCommitted || max(r.From, r.Start) > record.Offset || r.Next() <= record.Offset {
			continue
		}
		returned := slices.ContainsFunc(r.Msgs, func(m histories.Message) bool { return m.Value == record.Value })
		if returned == (txn.Outcome == histories.Fail) || r.Done < txn.End.Invoke {
			return nil
		}
		isProven := slices.ContainsFunc(lost, func(send int32) bool { return dg.showsTruncationAfter(r, send) })
		if !isProven && dg.MayUseProof() { // released group IDs have the cause
			return nil
		}
		ex := explained(LostMarker, fact.Fact{Kind: fact.SawTxnEnd, Txn: txn.Number, Part: p.ID}, r.Return)
		ex.AddNodes(r.Node)
		return ex
	}
	return nil
}

// showsTruncationAfter reports whether a lost send shows a truncation after a read, which can have
// removed a marker that the read saw. Compaction also removes aborted records, but keeps later entries.
func (dg *diagnoser) showsTruncationAfter(r *recorded.Read, send int32) bool {
	if dg.compacted == nil {
		dg.compacted = dg.Run.Compacted()
	}
	if !dg.compacted.Lost(send) {
		return false
	}
	lost := &dg.Run.Sends[send]
	return !slices.ContainsFunc(dg.Run.Part(lost.Part).Sends, func(i int32) bool {
		s := &dg.Run.Sends[i]
		isKept := s.Type == histories.OK && dg.Run.InFinalLog(i) && !dg.Run.Moved(i)
		wasInTail := s.Offset >= lost.Offset && s.Return <= r.Return
		followsMarker := s.Offset >= r.HW && s.Return <= lost.Call
		return isKept && (wasInTail || followsMarker)
	})
}
