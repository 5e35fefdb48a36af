package register

// This file reads each replica's own copy of the registers after the final reads, and compares the
// two. A replica that merely lacks the newest writes may lag, so it has not diverged.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// lagTimeout is how long a replica's reader waits for a final value while the replica makes no progress.
const lagTimeout = 10 * time.Second

// replicaReads returns a read of all registers for each replica, the newest first. isFinal tells
// whether a register has the value of its final read.
func (w *Workload) replicaReads(c harness.Cluster, isFinal func(key, value int64) bool) (all []harness.FinalRead) {
	for _, node := range harness.GroupsOf(c)[0] {
		read := func(key int64) histories.Op {
			op := w.newOp(histories.GetLocal, key)
			op.Node = string(node)
			return op
		}
		var waitingSince time.Time
		isWaiting := false
		next := func(req, resp histories.Op) (histories.Op, bool) {
			switch {
			case req.F == histories.Get:
			case isFinal(req.Key, resp.Value):
				if isWaiting {
					waitingSince = time.Now()
				}
			case waitingSince.IsZero() || time.Since(waitingSince) < lagTimeout:
				waitingSince, isWaiting = cmp.Or(waitingSince, time.Now()), true
				return req, false
			default: // an indeterminate write may have taken effect since the final read
				return w.newFinalGet(req.Key), false
			}
			isWaiting = false
			return read(req.Key - 1), req.Key == 1
		}
		all = append(all, harness.FinalRead{Op: read(w.keys), Next: next, ExtraTime: time.Minute})
	}
	return all
}

// replicaCheck has the ops with which replicas are compared. Its gets are the successful ones
// after the faults, in order.
type replicaCheck struct {
	writes   map[int64]*access    // by value
	storedBy map[int64]int64      // value -> history index of the first completion that shows it
	gets     map[int64][]*access  // by key
	local    map[string][]*access // by node; every node that was asked has an entry
}

// compareReplicas adds a replica-divergence for each replica that has diverged. In a cluster that has
// recovered, a replica that lags or was not read makes the result inconclusive.
func compareReplicas(run *recorded.Run, res *checker.Result) {
	if run.Invoked(histories.GetLocal) == 0 {
		return
	}
	c := newReplicaCheck(run)
	for _, node := range slices.Sorted(maps.Keys(c.local)) {
		diverged, undecided := c.compare(node)
		switch {
		case diverged != nil:
			res.Anomalies = append(res.Anomalies, *diverged)
		case undecided != "" && run.Recovered() && !run.Flipped(node): // a corrupt replica may reject reads
			res.Verdict, res.Reason = checker.Unknown, cmp.Or(res.Reason, undecided)
		}
	}
}

func newReplicaCheck(run *recorded.Run) *replicaCheck {
	c := &replicaCheck{
		writes: make(map[int64]*access), storedBy: map[int64]int64{histories.Unset: -1},
		gets: make(map[int64][]*access), local: make(map[string][]*access),
	}
	for inv, done := range run.Pairs() {
		a := &access{invoke: inv, done: done}
		switch inv.F {
		case histories.GetLocal:
			c.local[inv.Node] = append(c.local[inv.Node], a)
			continue
		case histories.Put, histories.CAS:
			c.writes[inv.Value] = a
		}
		if !a.completedAs(histories.OK) {
			continue
		}
		if _, isKnown := c.storedBy[done.Value]; !isKnown {
			c.storedBy[done.Value] = done.Index
		}
		if inv.F == histories.Get && inv.Index > run.FaultsOver {
			c.gets[inv.Key] = append(c.gets[inv.Key], a)
		}
	}
	return c
}

// compare returns the divergence of a replica, or else why it may have one.
func (c *replicaCheck) compare(node string) (diverged *checker.Anomaly, undecided string) {
	compared := make(map[int64]bool) // the keys that match, or have changed since their final read
	differing := make(map[int64]bool)
	newestWrite := int64(-1) // the history index at which the newest write in the replica was invoked
	for _, read := range c.local[node] {
		if !read.completedAs(histories.OK) {
			continue
		}
		key, value := read.invoke.Key, read.done.Value
		w := c.writes[value]
		isWritten := w != nil && w.invoke.Key == key && !w.completedAs(histories.Fail)
		if isWritten {
			newestWrite = max(newestWrite, w.invoke.Index)
		}
		before, after := c.getsAround(read)
		if before == nil {
			continue
		}
		final := before.done.Value
		switch hasChanged := after != nil && after.done.Value != final; {
		case value == final, hasChanged:
			compared[key] = true
			delete(differing, key)
		case after == nil:
		case !isWritten && value != histories.Unset, newestWrite > c.storedBy[final]:
			differing[key] = true
		}
	}
	if len(differing) > 0 {
		return c.newDivergence(node, slices.Sorted(maps.Keys(differing))), ""
	}
	if n := len(c.gets) - len(compared); n > 0 {
		undecided = fmt.Sprintf("%s did not show the final value of %s, and may only lag", node, text.Count(n, "register"))
	}
	return nil, undecided
}

// getsAround returns the gets that completed last before a replica's read and began first after it.
// Each may be nil.
func (c *replicaCheck) getsAround(read *access) (before, after *access) {
	for _, get := range c.gets[read.invoke.Key] {
		switch {
		case get.done.Index < read.invoke.Index:
			before = get
		case get.invoke.Index > read.done.Index && after == nil:
			after = get
		}
	}
	return before, after
}

// newDivergence describes the first of the registers that differ.
func (c *replicaCheck) newDivergence(node string, keys []int64) *checker.Anomaly {
	var read, before *access
	for _, a := range c.local[node] {
		if a.invoke.Key != keys[0] || !a.completedAs(histories.OK) {
			continue
		}
		if b, next := c.getsAround(a); b != nil && next != nil {
			read, before = a, b
		}
	}
	anomaly := &checker.Anomaly{
		Class: checker.ReplicaDivergence, Part: read.invoke.Part, Response: read.done.Index,
		Explanation: fmt.Sprintf("replica %s differs from the final reads in %s: at %s, it had %s in register %d, whose value was %s",
			node, text.Count(len(keys), "register"), histories.Seconds(read.done.Time),
			formatValue(read.done.Value), keys[0], formatValue(before.done.Value)),
	}
	for _, a := range []*access{c.writes[before.done.Value], before, read} {
		if a != nil && a.done != nil {
			anomaly.Witnesses = append(anomaly.Witnesses, a.invoke.Index, a.done.Index)
		}
	}
	slices.Sort(anomaly.Witnesses)
	return anomaly
}
