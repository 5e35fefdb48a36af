package judge

// This file decides about the anomalies of a group coordinator. See contract.Offsets.

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ofGroup applies the exemptions that need no loss.
func (a anomaly) ofGroup(c contract.Case) ruling {
	class, policy := a.Class, &a.losses.Messages
	r := policy.Decide(class, c, nil)
	// The group's state need not be in the partition's replication group.
	anywhere := contract.Case{Group: contract.AnyGroup, Began: a.began, Seen: a.seen}
	switch class {
	case checker.StuckGroup:
		for _, k := range []*losses.Policy{policy, &a.losses.OffsetsTopic} {
			r = losses.Any(r, k.Decide(checker.Stall, anywhere, nil), k.Decide(checker.Unseen, anywhere, nil))
		}
		return r
	case checker.Reprocessed:
		class, c.Began = checker.OffsetRegress, a.began
		r = losses.Any(r, policy.Decide(class, c, nil))
	}
	if a.promise.Offsets.Beside {
		r = losses.Any(r, a.sideOffsets(class, anywhere))
	}
	return r
}

// sideOffsets decides about offsets that are stored outside the log.
func (f *facts) sideOffsets(class checker.Class, c contract.Case) ruling {
	r := f.losses.Messages.Decide(class, c, nil)
	if r.Status == losses.Allowed || !f.promise.Offsets.Moves {
		return r
	}
	var before string
	for _, done := range f.run.Walk() {
		if done == nil || done.Type != histories.OK || done.Time < c.Began || done.Time > c.Seen ||
			!slices.Contains([]string{histories.Join, histories.Heartbeat, histories.Commit, histories.Committed}, done.F) {
			continue
		}
		if before != "" && done.Node != before {
			scope := fmt.Sprintf("%s took the group over from %s", done.Node, before)
			return ruling{Status: losses.Allowed, Exemption: coordinatorChange.Exemption(scope)}
		}
		before = done.Node
	}
	return r
}

// lostGroupState looks for a loss of the offsets or members that the anomaly is about.
func (a anomaly) lostGroupState() ruling {
	if !a.promise.Offsets.InLog || a.promise.Offsets.Beside {
		return ruling{}
	}
	r := a.losses.Explain(losses.Offsets, losses.AnyPartition, func(l *losses.Loss) bool {
		// A group without members and offsets is removed, and its generations start again.
		removed := a.Class == checker.TwoOwners && l.Full && l.First == 0 && !a.committedBetween(l.At, a.began)
		return l.At <= a.seen && (a.began <= l.Until || removed)
	})
	if a.Class != checker.OffsetRegress || !slices.Contains(a.Offsets, 0) {
		return r
	}
	// A partition that lost its whole log may have been recreated, without a committed offset.
	return losses.Any(r, a.losses.Explain(losses.Partition, a.Part, func(l *losses.Loss) bool {
		return l.Evidence == losses.Logged && l.Parts != nil && l.First == 0 && l.At <= a.seen
	}))
}

func (f *facts) committedBetween(from, to int64) bool {
	return slices.ContainsFunc(f.run.GroupOffsets, func(o recorded.GroupOffset) bool {
		return o.F == histories.Commit && o.Type == histories.OK && from <= o.Return && o.Return <= to
	})
}
