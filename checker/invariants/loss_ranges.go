package invariants

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
)

// This file turns allowed losses into the offset ranges and times of checker.Result.Losses.

// allowedLosses collects the lost messages that the configuration allows, as one offset range for
// each partition, epoch and reason.
type allowedLosses map[lossKey]checker.Loss

type lossKey struct {
	partition replay.LogID
	epoch     int64
	reason    lossReason
}

// add extends a range by the lost entry x. at is the earliest time, in ns, at which a client can
// notice the loss. full means that the loss is allowed even for fully acknowledged messages.
func (a allowedLosses) add(g *group, x *replay.Entry, reason *lossReason, at int64, full bool) {
	if !x.IsBatch() {
		return
	}
	key := lossKey{replay.LogID{Topic: x.Topic, Part: x.Part}, x.Epoch, *reason}
	l, ok := a[key]
	if !ok {
		l = checker.Loss{Group: int(g.id), First: x.Offset, From: x.Time, At: at}
		l.Reason, l.Scope = reason.text, reason.details
		exemption := reason.kind.definition()
		l.Name, l.Source = exemption.Name, exemption.Source
	}
	l.First, l.Last, l.Full = min(l.First, x.Offset), max(l.Last, x.Last), l.Full || full
	l.From, l.Until, l.At = min(l.From, x.Time), max(l.Until, x.Time), min(l.At, at)
	a[key] = l
}

// list returns the losses in order of time, with the history's partition numbers. It is never nil.
func (a allowedLosses) list(run *recorded.Run, topics replay.Topics) []checker.Loss {
	partitions := replay.PartitionsOf(run, topics)
	losses := []checker.Loss{}
	for key, l := range a {
		l.Parts, l.Offsets = partitions.Numbers(key.partition), topics.ByID(key.partition.Topic).HoldsOffsets()
		l.Transactions = topics.ByID(key.partition.Topic).HoldsTransactions()
		losses = append(losses, l)
	}
	slices.SortFunc(losses, func(a, b checker.Loss) int {
		return cmp.Or(
			cmp.Compare(a.From, b.From), cmp.Compare(a.First, b.First),
			cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Scope, b.Scope), slices.Compare(a.Parts, b.Parts))
	})
	return losses
}

// visibleFrom returns the earliest time at which a client can notice that an entry of a term is
// lost: when the next term began or, if earlier, when a surviving batch got the same offset.
func (g *group) visibleFrom(x *replay.Entry, t *term) int64 {
	if t.stale {
		return 0
	}
	at := t.supersededAt
	for rival := range g.BatchesWith(x.Topic, x.Part, x.Offset) {
		if both := max(x.Time, rival.Time); rival != x && both < at && g.laterLeaderHad(rival, x.Time) {
			at = both
		}
	}
	return at
}

// laterLeaderHad reports whether the active leader, or one that began after a time, had an entry.
func (g *group) laterLeaderHad(x *replay.Entry, after int64) bool {
	return g.active.leader.Covers(x) ||
		slices.ContainsFunc(g.terms, func(t *term) bool { return t.began > after && t.log.Has(x) })
}
