// Transactions that never end: in a partition, in the consumer group's offsets, or at the coordinator.

package txn

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

const (
	// markerTimeout is how long a healthy cluster may take to write the markers of an ended transaction.
	markerTimeout = int64(15 * time.Second)
	// expiryInterval is how often Kafka looks for timed-out transactions by default.
	expiryInterval = int64(10 * time.Second)
	// concurrentTransactions means that the coordinator is still ending the previous transaction.
	concurrentTransactions histories.Code = "CONCURRENT_TRANSACTIONS"
)

func (k *check) checkHanging() {
	for _, p := range k.run.Parts {
		k.checkStableOffset(p)
	}
	for _, o := range k.offsets {
		k.checkPendingOffset(o)
	}
	k.checkCoordinator()
}

// overdue reports whether the period between two times includes markerTimeout after the recovery.
func (k *check) overdue(from, to int64) bool {
	return k.run.Recovered() && to-max(from, k.run.Events.Recovery().Time) >= markerTimeout
}

// endedBy returns the time by which the coordinator must have ended a transaction that was open at
// the given time, or histories.Never. op is the index of the operation that ended it, if any.
func (k *check) endedBy(t *transaction, open int64) (at, op int64) {
	if t.End.Type == histories.OK {
		return t.End.Return, t.End.Done
	}
	at, op = histories.Never, histories.Unset
	if in := k.initAfter(t.By.ID, t.First.Invoke); in != nil {
		at, op = in.Return, in.Done
	}
	if t.By.Timeout > 0 {
		at = min(at, open+t.By.Timeout*int64(time.Millisecond)+expiryInterval)
	}
	return at, op
}

// checkStableOffset reports a last stable offset that stays below the high watermark to the end.
func (k *check) checkStableOffset(p *recorded.Part) {
	var first, last *recorded.Read
	for _, i := range slices.Backward(p.Reads) {
		r := &k.run.Reads[i]
		if !r.ReadCommitted || r.LSO == histories.Unset {
			continue
		}
		// Retention pushes a blocked last stable offset along with the log start offset.
		if r.LSO >= r.HW || last != nil && r.LSO != last.LSO && last.LSO > last.Start {
			break
		}
		if first = r; last == nil {
			last = r
		}
	}
	if last != nil && k.reportBlocked(p, first, last) {
		return
	}
	unstable := func(s int32) bool { return k.run.Sends[s].Txn != 0 && k.run.Visibility(s) == recorded.Unstable }
	if last != nil && !k.NoFinalReads || slices.ContainsFunc(p.Sends, unstable) {
		k.set.Undecided(fmt.Sprintf("partition %d still had an open transaction at the final read", p.ID))
	}
}

// reportBlocked reports a hanging transaction if the reads from first to last prove one.
func (k *check) reportBlocked(p *recorded.Part, first, last *recorded.Read) bool {
	a, ended, cause := checker.Anomaly{Class: checker.HangingTransaction, Part: p.ID}, int64(0), ""
	switch s := k.sendAt(p, last.LSO); {
	case s != nil && s.Txn != 0:
		t := &k.txns[k.run.TxnIndex(s.Txn)]
		at, op := k.endedBy(t, min(first.Return, storedBy(s)))
		a, ended = t.anomaly(a.Class, p.ID, s.Invoke, s.Done, op), at
		a.Values = []int64{s.Value}
		cause = fmt.Sprintf("%s %s, but is still open in partition %d", t, t.ending(), p.ID)
	case s != nil || last.Start > 0 && last.LSO <= last.Start:
		for i := range k.txns {
			if t := &k.txns[i]; len(t.Sends) > 0 {
				at, _ := k.endedBy(t, first.Return)
				ended = max(ended, at)
			}
		}
		cause = fmt.Sprintf("every transaction has ended, but partition %d still has an open one", p.ID)
	default:
		return false // it may belong to another application
	}
	if !k.overdue(max(first.Return, ended), last.Call) {
		return false
	}
	a.Offsets, a.Witnesses = []int64{last.LSO}, append(a.Witnesses, first.Done, last.Invoke, last.Done)
	k.report(a, "%s: read_committed consumers were blocked from %s to %s, with the last stable offset at %d "+
		"and the high watermark at %d", cause, histories.Seconds(first.Return), histories.Seconds(last.Return), last.LSO, last.HW)
	return true
}

// storedBy returns the time by which a record was in the log, or histories.Never.
func storedBy(s *recorded.Send) int64 {
	if s.Type == histories.OK {
		return s.Return
	}
	return histories.Never
}

// sendAt returns the send whose record is at an offset of the final log, or nil.
func (k *check) sendAt(p *recorded.Part, offset int64) (send *recorded.Send) {
	for _, c := range p.Truth.Chains {
		k.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			if s := k.run.SendOf(m.Value); s >= 0 && m.Offset == offset {
				send = &k.run.Sends[s]
			}
		})
	}
	return send
}

// rejections are the first and the last operation that failed with one code since the last success.
type rejections struct{ first, last *recorded.Step }

func (r *rejections) add(s *recorded.Step, code histories.Code) {
	switch {
	case s.Type == histories.OK:
		*r = rejections{}
	case s.Code != code:
	case r.first == nil:
		*r = rejections{s, s}
	default:
		r.last = s
	}
}

// checkPendingOffset reports a consumer offset that stays pending to the end.
func (k *check) checkPendingOffset(o *offsetHistory) {
	var r rejections
	for _, f := range o.fetches {
		if f.Stable {
			r.add(&f.Step, histories.CodeUnstableOffsetCommit)
		}
	}
	if r.first == nil {
		return
	}
	a, since := checker.Anomaly{Class: checker.HangingTransaction, Part: o.part}, r.first.Return
	var suspect *offsetCommit
	for _, c := range o.commits {
		if c.txn == nil {
			continue
		}
		at, _ := k.endedBy(c.txn, min(c.Return, r.last.Return))
		since = max(since, at)
		if c.Invoke < r.first.Done {
			suspect = c
		}
	}
	if o.hanging = k.overdue(since, r.last.Call); !o.hanging {
		k.set.Undecided(fmt.Sprintf("the consumer group's offset for partition %d was still pending at the end", o.part))
		return
	}
	if suspect != nil {
		a = suspect.txn.anomaly(a.Class, a.Part, suspect.Invoke, suspect.Done)
	}
	a.Witnesses = append(a.Witnesses, r.first.Done, r.last.Invoke, r.last.Done)
	k.report(a, "every transaction has ended, but the consumer group's offset for partition %d is still pending: "+
		"fetches failed with %s from %s to %s", o.part, r.last.Code, histories.Seconds(r.first.Return), histories.Seconds(r.last.Return))
}

// checkCoordinator reports transactional IDs that cannot be initialized after the recovery.
func (k *check) checkCoordinator() {
	busy, last := make(map[string]rejections), make(map[string]*recorded.Init)
	for i := range k.run.Inits {
		in := &k.run.Inits[i]
		r := busy[in.By.ID]
		r.add(&in.Step, concurrentTransactions)
		busy[in.By.ID], last[in.By.ID] = r, in
	}
	recovered := k.recoveredAt()
	for _, id := range slices.Sorted(maps.Keys(last)) {
		if r := busy[id]; r.first != nil && k.overdue(r.first.Call, r.last.Call) {
			k.reportBusy(id, r)
		} else if in := last[id]; in.Type != histories.OK && in.Invoke > recovered {
			k.set.Undecided(fmt.Sprintf("transactional ID %s could not be initialized after the recovery", id))
		}
	}
}

func (k *check) reportBusy(id string, r rejections) {
	a := checker.Anomaly{Class: checker.HangingTransaction, Part: noPart}
	for i := range slices.Backward(k.txns) {
		t := &k.txns[i]
		if t.By.ID == id && slices.ContainsFunc(t.Sends, func(s int32) bool { return k.run.Sends[s].Type == histories.OK }) {
			a = t.anomaly(a.Class, noPart, t.First.Invoke)
			break
		}
	}
	a.Witnesses = append(a.Witnesses, r.first.Done, r.last.Invoke, r.last.Done)
	k.report(a, "the coordinator never finished the last transaction of transactional ID %s: "+
		"InitProducerId failed with %s from %s to %s", id, r.last.Code, histories.Seconds(r.first.Call), histories.Seconds(r.last.Return))
}
