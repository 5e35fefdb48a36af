// This file finds hanging transactions, whose commit or abort marker is never written. In a
// partition, one blocks the last stable offset. In the consumer group's offsets, it makes stable
// fetches (OffsetFetch with RequireStable) fail.

package txn

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ExpirySetting names the setting that replaces Config.ExpiryInterval if the history records it.
const ExpirySetting = "transaction.abort.timed.out.transaction.cleanup.interval.ms"

const (
	// markerTimeout is how long a healthy cluster may take to write the markers of an ended transaction.
	markerTimeout = int64(15 * time.Second)
	// markerDelay is the usual upper bound on the time to write the markers.
	markerDelay = int64(time.Second)
	// defaultExpiryInterval is how often Kafka looks for timed-out transactions by default.
	defaultExpiryInterval = 10 * time.Second
	// unboundedExpiryInterval is the largest that Kafka accepts, and stands for an unknown one.
	unboundedExpiryInterval = math.MaxInt32 * time.Millisecond
)

// checkHanging reports the hanging transactions. If the expiry interval is unbounded, one that would
// hang only with Kafka's default makes the check inconclusive.
func (k *checkState) checkHanging() {
	if ms, err := strconv.ParseInt(k.run.Events.Settings[ExpirySetting].Value, 10, 32); err == nil {
		k.ExpiryInterval = time.Duration(ms) * time.Millisecond
	}
	if k.ExpiryInterval >= unboundedExpiryInterval && k.countHanging(defaultExpiryInterval) > k.countHanging(k.ExpiryInterval) {
		k.set.AddInconclusive("a transaction outlived its timeout, and it is unknown how often the brokers look for such transactions")
	}
	k.findHanging()
}

func (k *checkState) countHanging(expiryInterval time.Duration) int {
	trial := *k
	trial.ExpiryInterval, trial.set = expiryInterval, finding.Set{}
	trial.findHanging()
	return len(trial.set.Result().Anomalies)
}

func (k *checkState) findHanging() {
	for _, p := range k.run.Parts {
		k.checkStableOffset(p)
	}
	for _, o := range k.offsets {
		k.checkPendingOffset(o)
	}
}

// isOverdue reports whether at least markerTimeout of the given period lies after the cluster's
// recovery.
func (k *checkState) isOverdue(from, to int64) bool {
	return k.run.Recovered() && to-max(from, k.run.Events.Recovery().Time) >= markerTimeout
}

// endedBy returns the time by which the coordinator must have ended a transaction that was open at
// the given time, or histories.Never. op is the index of the operation that ended it, if any.
func (k *checkState) endedBy(t *transaction, open int64) (at, op int64) {
	at, op = histories.Never, histories.Unset
	if t.End.Type == histories.OK {
		at, op = t.End.Return, t.End.Done
	} else if in := k.initAfter(t.By.ID, t.First.Invoke); in != nil {
		at, op = in.Return, in.Done
	}
	limit := time.Duration(t.By.Timeout)*time.Millisecond + max(k.ExpiryInterval, defaultExpiryInterval)
	if expiry := open + int64(limit); t.By.Timeout > 0 && expiry < at {
		return expiry, histories.Unset
	}
	return at, op
}

// quietSince returns the time at which the last fault before the given time was healed. ok is false
// if a fault was still active, or may have permanent effects on stored data or on a transaction's
// start time.
func (k *checkState) quietSince(at int64) (since int64, ok bool) {
	for i := range k.run.Events.Strikes {
		switch s := &k.run.Events.Strikes[i]; {
		case s.Missed, s.From > at:
		case s.To > at, s.Harm != histories.HarmNone, s.ClockOffset != 0:
			return 0, false
		default:
			since = max(since, s.To)
		}
	}
	return since, true
}

// healthySince returns a time from which the cluster could write markers until the given time.
// Brokers need a while to recover from a fault, so only a later commit that matches relevant proves
// that they have recovered.
func (k *checkState) healthySince(until int64, relevant func(*transaction) bool) (since int64, ok bool) {
	quiet, ok := k.quietSince(until)
	if !ok || quiet == 0 {
		return 0, ok
	}
	for _, t := range k.txns {
		if t.Outcome == histories.OK && t.First.Call >= quiet && relevant(t) {
			return t.End.Return, true
		}
	}
	return 0, false
}

// lsoStall is a series of read_committed reads with the same last stable offset (LSO), below the
// high watermark.
type lsoStall struct {
	first, last *recorded.Read
	final       bool // it lasts to the end of the history
}

// lsoStalls returns the final stall of p, and the earlier stalls that lasted for markerTimeout.
func (k *checkState) lsoStalls(p *recorded.Part) (all []lsoStall) {
	var stall lsoStall
	for _, i := range p.Reads {
		r := &k.run.Reads[i]
		if !r.ReadCommitted || r.LSO == histories.Unset {
			continue
		}
		// Retention pushes a blocked last stable offset along with the log start offset.
		if stall.last != nil && (r.LSO >= r.HW || r.LSO != stall.last.LSO && r.LSO > r.Start) {
			if stall.last.Call-stall.first.Return >= markerTimeout {
				all = append(all, stall)
			}
			stall = lsoStall{}
		}
		if r.LSO < r.HW {
			stall.first, stall.last = cmp.Or(stall.first, r), r
		}
	}
	if stall.last != nil {
		all = append(all, lsoStall{stall.first, stall.last, true})
	}
	return all
}

func (k *checkState) checkStableOffset(p *recorded.Part) {
	open := slices.ContainsFunc(p.Sends, func(s int32) bool {
		return k.run.Sends[s].Txn != 0 && k.run.Visibility(s) == recorded.Unstable
	})
	stalls := k.lsoStalls(p)
	blockers := k.blockingSends(p, stalls)
	for _, stall := range stalls {
		hanging := k.reportLSOStall(stall, blockers[stall.last.LSO])
		if stall.final {
			open = !hanging
		}
	}
	if open {
		k.set.AddInconclusive(fmt.Sprintf("partition %d still had an open transaction at the final read", p.ID))
	}
}

// blockingSends returns the sends that the final log has at the last stable offsets of the stalls.
func (k *checkState) blockingSends(p *recorded.Part, stalls []lsoStall) map[int64]*recorded.Send {
	sends := make(map[int64]*recorded.Send)
	for _, stall := range stalls {
		sends[stall.last.LSO] = nil
	}
	for _, c := range p.FinalLog.Chains {
		k.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			if _, wanted := sends[m.Offset]; wanted && k.run.SendOf(m.Value) >= 0 {
				sends[m.Offset] = &k.run.Sends[k.run.SendOf(m.Value)]
			}
		})
	}
	return sends
}

// reportLSOStall reports a hanging transaction if the stall proves one. s is the send at the last
// stable offset, or nil.
func (k *checkState) reportLSOStall(stall lsoStall, s *recorded.Send) bool {
	part, since := stall.last.Part, stall.first.Return
	a, hanging, cause := checker.Anomaly{Class: checker.HangingTransaction, Part: part}, false, ""
	// Retention may have pushed the last stable offset to a record of an unrelated transaction.
	pushed := stall.last.LSO > 0 && stall.last.LSO <= k.run.StartOf(k.run.Part(part))
	switch {
	case s != nil && s.Txn != 0 && !pushed:
		t := k.txns[k.run.TxnIndex(s.Txn)]
		ended, op := k.endedBy(t, since)
		hanging = stall.final && k.isOverdue(max(since, ended), stall.last.Call) || k.isStuck(stall, func(open int64) int64 {
			at, _ := k.endedBy(t, open)
			return at
		})
		a = t.anomaly(a.Class, part, s.Invoke, s.Done, op)
		a.Values = []int64{s.Value}
		reason := t.describeOutcome()
		if op == histories.Unset {
			reason = fmt.Sprintf("exceeded its timeout of %d ms", t.By.Timeout)
		}
		cause = fmt.Sprintf("%s %s, but stayed open in partition %d", t, reason, part)
	case s != nil && (stall.final || pushed), stall.final && atLogStart(stall.last),
		pushed && k.beganAtOwnRecord(stall) && !k.laterTxnMayBlock(stall): // otherwise the open transaction may belong to another application
		hanging = stall.final && k.isOverdue(k.allEndedBy(since), stall.last.Call) || k.isStuck(stall, k.allEndedBy)
		cause = fmt.Sprintf("every transaction has ended, but partition %d still has an open one", part)
	}
	if hanging {
		a.Offsets, a.Witnesses = []int64{stall.last.LSO}, append(a.Witnesses,
			stall.first.Done, stall.last.Invoke, stall.last.Done)
		k.set.Addf(a, "%s: read_committed consumers were blocked from %s to %s, with the last stable offset at %d "+
			"and the high watermark at %d", cause, histories.Seconds(since),
			histories.Seconds(stall.last.Return), stall.last.LSO, stall.last.HW)
	}
	return hanging
}

// atLogStart reports whether a read shows that retention has reached its last stable offset.
func atLogStart(r *recorded.Read) bool { return r.Start > 0 && r.LSO <= r.Start }

// beganAtOwnRecord reports whether the stall began at an offset that was acknowledged to one of the
// run's transactions. Unlike the final log, that evidence outlasts retention.
func (k *checkState) beganAtOwnRecord(stall lsoStall) bool {
	return !atLogStart(stall.first) && slices.ContainsFunc(k.run.Part(stall.first.Part).Sends, func(i int32) bool {
		s := &k.run.Sends[i]
		return s.Txn != 0 && s.Offset == stall.first.LSO && s.Call <= stall.first.Return
	})
}

// laterTxnMayBlock reports whether a transaction that began during the stall may explain its last
// read. With short retention, overlapping transactions keep the last stable offset at the log start
// offset.
func (k *checkState) laterTxnMayBlock(stall lsoStall) bool {
	return stall.last.LSO != stall.first.LSO && slices.ContainsFunc(k.run.Part(stall.last.Part).Sends, func(i int32) bool {
		s := &k.run.Sends[i]
		if s.Txn == 0 || s.Type == histories.Fail || s.Offset > stall.last.LSO || s.Call > stall.last.Return {
			return false
		}
		t := k.txns[k.run.TxnIndex(s.Txn)]
		ended, _ := k.endedBy(t, min(s.Return, stall.last.Return))
		return t.First.Call > stall.first.Return && ended > stall.last.Call-markerDelay
	})
}

// isStuck reports whether the stall blocked a growing partition of a healthy cluster for too long.
// The transaction may end later, for example when its producer is replaced.
func (k *checkState) isStuck(stall lsoStall, endedBy func(open int64) int64) bool {
	healthy, ok := k.healthySince(stall.last.Return, func(u *transaction) bool {
		return slices.ContainsFunc(u.Sends, func(s int32) bool { return k.run.Sends[s].Part == stall.last.Part })
	})
	since := max(healthy, stall.first.Return)
	return ok && stall.last.HW > stall.first.HW && stall.last.Call-max(since, endedBy(since)) >= markerTimeout
}

// allEndedBy returns the time by which all transactions that may have been open at the given time
// must have ended.
func (k *checkState) allEndedBy(open int64) int64 {
	latest := open
	for _, t := range k.txns {
		if len(t.Sends) > 0 && t.First.Call <= open {
			ended, _ := k.endedBy(t, open)
			latest = max(latest, ended)
		}
	}
	return latest
}

// failureStreak holds the first and the last operation that failed with one error code since the
// last success.
type failureStreak struct{ first, last *recorded.Step }

func (r *failureStreak) add(s *recorded.Step, code histories.Code) {
	if s.Type == histories.OK {
		*r = failureStreak{}
	} else if s.Code == code {
		r.extend(s)
	}
}

func (r *failureStreak) extend(s *recorded.Step) { r.first, r.last = cmp.Or(r.first, s), s }

// checkPendingOffset reports each series of stable fetches that failed for too long.
func (k *checkState) checkPendingOffset(o *offsetHistory) {
	var r failureStreak
	for _, f := range o.fetches {
		if !f.Stable {
			continue
		}
		if f.Type == histories.OK && r.first != nil && r.last.Call-r.first.Return >= markerTimeout {
			k.reportPending(o, r, false)
		}
		r.add(&f.Step, histories.CodeUnstableOffsetCommit)
	}
	if r.first == nil {
		return
	}
	if o.hanging = k.reportPending(o, r, true); !o.hanging {
		k.set.AddInconclusive(fmt.Sprintf("the consumer group's offset for partition %d was still pending at the end", o.part))
	}
}

// reportPending reports a hanging transaction if r proves one. final means that r lasts to the end.
func (k *checkState) reportPending(o *offsetHistory, r failureStreak, final bool) bool {
	healthy, ok := k.healthySince(r.last.Return, func(t *transaction) bool { return len(t.Sends)+len(t.Offsets) > 0 })
	ended, endedIfHealthy := r.first.Return, max(healthy, r.first.Return)
	for _, c := range o.commits {
		if c.txn == nil || c.Invoke > r.last.Done {
			continue
		}
		open := min(c.Return, r.last.Return)
		at, _ := k.endedBy(c.txn, open)
		ended = max(ended, at)
		at, _ = k.endedBy(c.txn, max(open, healthy))
		endedIfHealthy = max(endedIfHealthy, at)
	}
	if (!final || !k.isOverdue(ended, r.last.Call)) && (!ok || r.last.Call-endedIfHealthy < markerTimeout) {
		return false
	}
	a := checker.Anomaly{Class: checker.HangingTransaction, Part: o.part}
	for _, c := range o.possiblyPendingCommits(r.first.Done) {
		one := c.txn.anomaly(a.Class, a.Part, c.Invoke, c.Done)
		a.Txns, a.Witnesses = append(a.Txns, one.Txns...), append(a.Witnesses, one.Witnesses...)
	}
	a.Witnesses = append(a.Witnesses, r.first.Done, r.last.Invoke, r.last.Done)
	k.set.Addf(a, "every transaction had ended, but the consumer group's offset for partition %d was still pending: "+
		"fetches failed with %s from %s to %s",
		o.part, r.last.Code, histories.Seconds(r.first.Return), histories.Seconds(r.last.Return))
	return true
}

// possiblyPendingCommits returns the commits that may be pending at an op index, latest first. An
// earlier commit is ruled out by a successful stable fetch, or by the end of its producer's next
// transaction.
func (o *offsetHistory) possiblyPendingCommits(at int64) (all []*offsetCommit) {
	stable := int64(histories.Unset)
	for _, f := range o.fetches {
		if f.Stable && f.Type == histories.OK && f.Done < at {
			stable = max(stable, f.Invoke)
		}
	}
	ended := make(map[int64]bool) // by producer ID
	for _, c := range slices.Backward(o.commits) {
		if c.txn == nil || c.Invoke > at || ended[c.txn.By.ProducerID] {
			continue
		}
		if len(all) == 0 || c.Invoke > stable && c.txn != all[len(all)-1].txn {
			all = append(all, c)
		}
		ended[c.txn.By.ProducerID] = c.txn.End.Type == histories.OK
	}
	return all
}
