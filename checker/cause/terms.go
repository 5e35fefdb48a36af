package cause

import (
	"slices"

	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// This file finds the leader terms that a cause names.

// firstTermWithout returns the term since which the leaders have lacked an entry, or nil if the last
// leader has it. The term begins before the entry if a deposed leader wrote the entry.
func (q *inquiry) firstTermWithout(x *replay.Entry) (first *replay.Term) {
	for _, t := range x.Writer.Group.Terms {
		switch {
		case t.From <= x.Time && t.Leader == x.Writer && t.Epoch == x.Epoch && !t.Log.Has(x):
			if first != nil && len(first.Log.CommonPrefix(t.Log)) == 0 {
				first = nil // the group started from empty disks, and reuses its epochs
			}
		case t.From <= x.Time:
			if t.Epoch >= x.Epoch && t.Leader != x.Writer {
				first = t
			}
		case t.Log.Has(x):
			if first != nil && t.Epoch >= first.Epoch {
				first = nil
			}
		case first == nil && (t.Epoch >= x.Epoch || len(t.Log) == 0 || !q.existed(x, t.From)):
			first = t
		}
	}
	return first
}

// existed reports whether any replica had an entry at a time.
func (q *inquiry) existed(x *replay.Entry, at int64) bool {
	return slices.ContainsFunc(q.trace.Copies(x), func(c *replay.Copy) bool { return c.During(at, at) })
}

// deposedBy returns a replica's last term before a response, and the first term that superseded it
// before the request. Either may be nil. It uses no log contents.
func deposedBy(r *replay.Replica, request, response int64) (own, successor *replay.Term) {
	for _, t := range r.Group.Terms {
		if t.From <= response && t.Leader == r {
			own, successor = t, nil
		} else if own != nil && successor == nil && t.From <= request && t.Epoch > own.Epoch {
			successor = t
		}
	}
	return own, successor
}

// fetchedAfter reports whether the leader of a term had, by a time, an entry of a later epoch. It
// then knew of its successor, and responded as a follower.
func (q *inquiry) fetchedAfter(t *replay.Term, by int64) bool {
	log := t.Leader.Log
	i, _ := slices.BinarySearchFunc(log, t.Epoch+1, func(x *replay.Entry, epoch int64) int { return int(x.Epoch - epoch) })
	if i == len(log) {
		return false
	}
	c := q.trace.CopyOn(t.Leader.Node, log[i], histories.Never)
	return c == nil || c.From <= by // a log reset leaves no copy, so the time is unknown
}
