package losses

// This file lists the losses of logs that clients cannot read by offset: consumer offsets,
// transaction state, queues and registers. Such a loss counts as possible whenever an exemption
// would allow it. It counts as proven once a response contradicts acknowledged state, as when a
// fetched offset is below a committed one.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func (ls *List) addUnobserved() {
	if len(ls.run.Sends) == 0 { // queues, registers, and the operations of extensions
		ls.addStateLosses(Partition, &ls.Messages, contract.AckNone, nil)
	}
	if len(ls.run.Txns) > 0 {
		ls.addStateLosses(TxnState, &ls.txnState, contract.AckAlone, ls.lifetimes.ForgottenEpochs())
	}
	if ls.guarantee.Offsets.InLog {
		ls.addStateLosses(Offsets, &ls.OffsetsTopic, contract.AckAlone, ls.lostOffsetCommits())
	}
}

// addStateLosses lists the proven and the possible losses of one log. lost holds the state that
// responses showed to be missing, and ack is the weakest acknowledgement level of the log's
// entries.
func (ls *List) addStateLosses(log Log, policy *Policy, ack contract.Ack, lost []txnlife.Forgotten) {
	applies := func(p *contract.Permit) bool {
		return ls.isEffective(p) && !p.NeedsRead() && !ls.unflushedDataSurvived(p, droppedNothing)
	}
	for _, f := range lost {
		c := contract.Case{
			Group: contract.AnyGroup,
			Began: f.Stored.Settled,
			Acked: f.Stored.Settled,
			Seen:  SaturatingAdd(f.By, ls.detectionLag),
			Ack:   ack,
		}
		r, p := policy.find(checker.LostWrite, c, applies)
		if p == nil {
			continue
		}
		// The harness does not observe the replicas of internal topics. If the fault affected no
		// observed partition, it may not have affected those topics either.
		if len(ls.run.Parts) > 0 && !slices.ContainsFunc(ls.run.Parts,
			func(part *recorded.Part) bool { return !p.Spares(part.ID) }) {
			r = r.Unproven()
		}
		at := max(f.Stored.Settled, p.From) // the loss of later entries is only possible
		ls.add(Loss{
			Log: log, Group: contract.AnyGroup, TxnID: f.ID, Last: Unbounded, StoredFrom: f.Stored.Began, StoredUntil: at,
			Earliest: min(at+1, f.By), Latest: at + 1, Evidence: Missing, Ruling: r,
		})
	}
	for p, r := range ls.lossPermits(policy) {
		if (p.Class == checker.LostWrite || ack == contract.AckNone) && (p.UpTo == 0 || ack <= p.UpTo) && applies(p) {
			ls.add(Loss{
				Log: log, Group: p.Group, Last: Unbounded, StoredFrom: p.Since,
				StoredUntil: p.Until, Earliest: p.From - ls.detectionLag, Latest: p.Until,
				Evidence: Possible, Ruling: r,
			})
		}
	}
}

// ExplainByTxnState returns the ruling on a consequence of lost entries of the transaction state
// log.
func (ls *List) ExplainByTxnState(f txnlife.Forgotten) Ruling {
	return ls.ExplainStored(TxnState, AnyPartition, f.Stored, func(l *Loss) bool {
		hasState := l.TxnID == "" || l.TxnID == f.ID
		if logs := ls.NodeLogs(); logs != nil && f.ID != "" {
			hasState = logs.MayIncludeTxnState(l.EntriesDuring(f.Stored), f.ID)
		}
		return hasState && l.Earliest <= f.By
	})
}

// RulingOnUndone rules on a consequence of the loss of a write that is no message, such as a removal
// from a queue. The times (ns) are those of its request, its acknowledgement and the proof of its loss.
func (ls *List) RulingOnUndone(sent, acked, seen int64) Ruling {
	return asConsequence(ls.decide(&lostWrite{
		record: record{offset: histories.Unset, value: histories.Unset},
		Case:   contract.Case{Group: ls.Group(0), Began: sent, Acked: acked, Seen: seen, Ack: contract.AckFull},
		send:   noSend, sent: sent, presentAt: acked, acked: true, reported: true,
	}).Ruling)
}

// lostOffsetCommits finds the committed offsets that a fetch lacked after the coordinator had
// changed or lost data.
func (ls *List) lostOffsetCommits() (all []txnlife.Forgotten) {
	ops := slices.Clone(ls.run.GroupOffsets)
	for i := range ls.run.Txns {
		t := &ls.run.Txns[i]
		for _, o := range t.Offsets {
			if t.Outcome == histories.OK {
				o.Done, o.Return = t.End.Done, t.End.Return
				ops = append(ops, o)
			}
		}
	}
	ops = slices.DeleteFunc(ops, func(o recorded.GroupOffset) bool {
		return o.Type != histories.OK || o.F == histories.Committed && !o.Stable && len(ls.run.Txns) > 0
	})
	slices.SortStableFunc(ops, func(a, b recorded.GroupOffset) int { return cmp.Compare(a.Done, b.Done) })

	seen := make(map[int32][]recorded.GroupOffset) // by partition, in ascending order of offset
	for _, o := range ops {
		earlier := seen[o.Part]
		n := len(earlier)
		for n > 0 && earlier[n-1].Offset > max(o.Offset, 0) {
			n--
		}
		if lost := earlier[n:]; len(lost) > 0 && o.F == histories.Committed {
			last := &lost[len(lost)-1]
			if lost[0].Done > o.Invoke {
				continue // the fetch may have come first
			}
			if last.Node != o.Node || o.Node == "" || ls.DamagedBetween(o.Node, last.Call, o.Return) {
				all = append(all, txnlife.Forgotten{
					Stored: txnlife.Lifetime{Began: lost[0].Call, Settled: last.Return}, By: o.Return,
				})
			}
		}
		seen[o.Part] = append(earlier[:n], o)
	}
	return all
}
