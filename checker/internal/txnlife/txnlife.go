// Package txnlife relates transactions to the events that can change their outcome: lost markers,
// lost coordinator state and late requests. It does not decide whether an anomaly is allowed.
package txnlife

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// Lifetime is the period, in ns, in which a transaction's state and markers were written.
type Lifetime struct {
	Began int64
	// Settled is when the coordinator was first seen to accept new work for the transactional ID,
	// which it does only after writing all markers. It is histories.Never if that was not seen.
	Settled int64
}

// Index looks up the lifetimes and producer epochs of a run's transactions.
type Index struct {
	run        *recorded.Run
	acked      map[string][]ackedWork     // by transactional ID, in order of call
	commits    map[string][]*recorded.Txn // by transactional ID: the transactions that may have committed, in order
	late       map[string][]Late          // by transactional ID: the delayed requests that were not rejected
	reused     func() reusedEpochs
	firstReads func() map[int64]int64
	wasKept    recorded.KeptRecord // nil without a complete event log
}

// ackedWork is a successful initialization, or a transaction whose end was acknowledged.
type ackedWork struct{ call, done int64 }

// New indexes a run.
func New(run *recorded.Run) *Index {
	x := &Index{run: run, acked: make(map[string][]ackedWork), commits: make(map[string][]*recorded.Txn)}
	x.reused = sync.OnceValue(func() reusedEpochs { return findReused(run.Whole()) })
	x.firstReads = sync.OnceValue(func() map[int64]int64 { return firstReads(run.Whole()) })
	x.wasKept = replay.KeptRecords(run)
	x.late = acceptedLateRequests(run.Events)
	for i := range run.Inits {
		if in := &run.Inits[i]; in.Type == histories.OK {
			x.acked[in.By.ID] = append(x.acked[in.By.ID], ackedWork{in.Call, in.Return})
		}
	}
	for i := range run.Txns {
		t := &run.Txns[i]
		if t.Commit.Is() {
			x.commits[t.By.ID] = append(x.commits[t.By.ID], t)
		}
		// A partition with an open transaction accepts a send without asking the coordinator, so only
		// an acknowledged end shows that the coordinator has moved on.
		if t.End.Type == histories.OK && len(t.Sends)+len(t.Offsets) > 0 {
			x.acked[t.By.ID] = append(x.acked[t.By.ID], ackedWork{t.First.Call, t.End.Return})
		}
	}
	for _, all := range x.acked {
		slices.SortFunc(all, func(a, b ackedWork) int { return cmp.Compare(a.call, b.call) })
	}
	for _, all := range x.commits {
		slices.SortFunc(all, func(a, b *recorded.Txn) int { return cmp.Compare(a.Commit.Invoke, b.Commit.Invoke) })
	}
	return x
}

// OtherCommits returns the other transactions with the ID of t that requested a commit by a given
// time, latest first. Their markers can replace a lost abort marker.
func (x *Index) OtherCommits(t *recorded.Txn, deadline int64) iter.Seq[*recorded.Txn] {
	return func(yield func(*recorded.Txn) bool) {
		requested := func(u *recorded.Txn) int64 { return u.Commit.Call }
		for _, u := range slices.Backward(intervals.Within(x.commits[t.By.ID], intervals.UpTo(deadline), requested)) {
			if u.Number != t.Number && !yield(u) {
				return
			}
		}
	}
}

// LifetimeOf returns the lifetime of a transaction.
func (x *Index) LifetimeOf(t *recorded.Txn) Lifetime {
	last := max(t.First.Call, t.End.Call)
	for _, s := range t.Sends {
		last = max(last, x.run.Sends[s].Call)
	}
	all := x.acked[t.By.ID]
	if i := sort.Search(len(all), func(i int) bool { return all[i].call > last }); i < len(all) {
		return Lifetime{t.First.Call, all[i].done}
	}
	return Lifetime{t.First.Call, histories.Never}
}

// AnomalyLifetime returns the period that spans the lifetimes of an anomaly's transactions, or the
// whole run if it names none. A fenced commit also depends on the initialization of the successor.
func (x *Index) AnomalyLifetime(a *checker.Anomaly) Lifetime {
	if len(a.Txns) == 0 {
		return Lifetime{0, histories.Never}
	}
	all := Lifetime{Began: histories.Never}
	for _, number := range a.Txns {
		if t := x.run.Txn(number); t != nil {
			lifetime := x.LifetimeOf(t)
			all = Lifetime{min(all.Began, lifetime.Began), max(all.Settled, lifetime.Settled)}
		}
	}
	for _, w := range a.Witnesses {
		if op := x.run.Op(w); a.Class == checker.FencedCommit && op != nil && op.Type == histories.Invoke {
			all.Began = min(all.Began, op.Time)
		}
	}
	return all
}

// Overlaps reports whether some of the lost entries were stored during the lifetime.
func (lt Lifetime) Overlaps(l *checker.Loss) bool { return l.From <= lt.Settled && l.Until >= lt.Began }

// LostState reports whether a loss included the coordinator's state of the unfinished transaction.
// Once all markers are written, that state no longer matters.
func (lt Lifetime) LostState(l *checker.Loss) bool {
	return l.Transactions && lt.Overlaps(l) && l.At <= lt.Settled
}

// LostMarker reports whether a loss can include the marker for a record of the transaction.
func (lt Lifetime) LostMarker(l *checker.Loss, part int32, offset int64) bool {
	return !l.Transactions && !l.Offsets && (l.Parts == nil || slices.Contains(l.Parts, part)) &&
		lt.Overlaps(l) && l.Last >= offset
}

// Late is a request that a fault delayed, and that a broker then accepted.
type Late struct {
	*histories.LateRequest
	Fault *histories.Strike
}

// Late returns a delayed request that took effect in the wrong transaction, or nil. It is either an
// earlier transaction's EndTxn that arrived during t, or a write of t that arrived after t had
// ended. Protocol v2 has an epoch per transaction, and must reject such requests.
func (x *Index) Late(t *recorded.Txn) *Late {
	if t == nil || t.By.Protocol == histories.TxnProtocolV2 || len(x.late[t.By.ID]) == 0 {
		return nil
	}
	ended := x.LifetimeOf(t).Settled
	if t.End.Type == histories.OK {
		ended = t.End.Return
	}
	for _, r := range x.late[t.By.ID] {
		held, delivered := r.Fault.From+r.Held, r.Fault.From+r.Delivered
		endsTxn := r.API == "EndTxn" && held <= t.First.Call && t.First.Call <= delivered && delivered <= ended
		writes := r.API == "Produce" || r.API == "TxnOffsetCommit"
		if endsTxn || writes && t.First.Call <= held && held <= ended && ended <= delivered {
			return new(r)
		}
	}
	return nil
}

func acceptedLateRequests(events *histories.Events) map[string][]Late {
	byID := make(map[string][]Late)
	for i := range events.Strikes {
		s := &events.Strikes[i]
		for n := range s.Late {
			if r := &s.Late[n]; r.Response == "NONE" || r.Response == "" {
				byID[r.TransactionalID] = append(byID[r.TransactionalID], Late{r, s})
			}
		}
	}
	return byID
}
