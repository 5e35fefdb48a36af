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

// replicaReads returns a read of all registers for each replica, from the last key to the first.
func (w *Workload) replicaReads(c harness.Cluster, keys []int64, finals map[int64]*finalRegister) (all []harness.FinalRead) {
	for _, node := range harness.GroupsOf(c)[0] {
		read := func(key int64) histories.Op {
			op := w.newOp(histories.GetLocal, key)
			op.Node = string(node)
			return op
		}
		var waitingSince time.Time
		isWaiting := false
		next := func(req, resp histories.Op) (histories.Op, bool) {
			final := finals[req.Key]
			switch {
			case req.F == histories.Get:
			case final.value == nil || *final.value == resp.Value:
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
			return read(keys[max(0, final.index-1)]), final.index == 0
		}
		all = append(all, harness.FinalRead{Op: read(keys[len(keys)-1]), Next: next, ExtraTime: time.Minute})
	}
	return all
}

// replicaCheck has the ops with which replicas are compared. Its gets are the successful ones
// after the faults, in order. It has only the values that those gets or a replica returned.
type replicaCheck struct {
	writes   map[int64]*access    // by value
	storedBy map[int64]int64      // value -> history index of the first completion that shows it
	gets     map[int64][]*access  // by key
	local    map[string][]*access // by node; every node that was asked has an entry
	lost     map[int64][]int64    // by key: the values that are reported as lost
	mayLose  func(sent, seen int64) bool
}

// difference is a replica's read of a register, and the final read that it contradicts.
type difference struct{ read, final *access }

// compareReplicas adds the divergences to a result that has the losses. In a cluster that has recovered, a
// replica that lags or was not read makes the result inconclusive. mayLose is contract.Terms.MayLose.
func compareReplicas(run *recorded.Run, mayLose func(sent, seen int64) bool, res *checker.Result) {
	if run.Invoked(histories.GetLocal) == 0 {
		return
	}
	c := newReplicaCheck(run, mayLose)
	for _, a := range res.Anomalies {
		if a.Class.IsLoss() {
			key := run.Invocation(a.Response).Key
			c.lost[key] = append(c.lost[key], a.Values...)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(c.local)) {
		diverged, undecided := c.compare(node)
		switch {
		case diverged != nil:
			res.Anomalies = append(res.Anomalies, diverged...)
		case undecided != "" && run.Recovered() && !run.Flipped(node): // a corrupt replica may reject reads
			res.Verdict, res.Reason = checker.Unknown, cmp.Or(res.Reason, undecided)
		}
	}
}

func newReplicaCheck(run *recorded.Run, mayLose func(sent, seen int64) bool) *replicaCheck {
	c := &replicaCheck{
		writes: make(map[int64]*access), storedBy: map[int64]int64{histories.Unset: -1},
		gets: make(map[int64][]*access), local: make(map[string][]*access), lost: make(map[int64][]int64), mayLose: mayLose,
	}
	isCompared := make(map[int64]bool) // by value
	for inv, done := range run.Walk() {
		isOK := done != nil && done.Type == histories.OK
		switch {
		case inv.F == histories.GetLocal:
			c.local[inv.Node] = append(c.local[inv.Node], copyAccess(inv, done))
		case inv.F == histories.Get && inv.Index > run.FinalPhase && isOK:
			c.gets[inv.Key] = append(c.gets[inv.Key], copyAccess(inv, done))
		default:
			continue
		}
		if isOK {
			isCompared[done.Value] = true
		}
	}
	for inv, done := range run.Walk() {
		if isWrite := inv.F == histories.Put || inv.F == histories.CAS; isWrite && isCompared[inv.Value] {
			c.writes[inv.Value] = copyAccess(inv, done)
		}
		showsValue := inv.F != histories.GetLocal && done != nil && done.Type == histories.OK
		if !showsValue || !isCompared[done.Value] {
			continue
		}
		if _, isKnown := c.storedBy[done.Value]; !isKnown {
			c.storedBy[done.Value] = done.Index
		}
	}
	return c
}

// copyAccess retains an operation of recorded.Run.Walk.
func copyAccess(inv, done *histories.Op) *access {
	a := &access{invoke: new(*inv)}
	if done != nil {
		a.done = new(*done)
	}
	return a
}

// compare returns the divergences of a replica, or else why it may have one.
func (c *replicaCheck) compare(node string) (diverged []checker.Anomaly, undecided string) {
	compared := make(map[int64]bool) // the keys that match, or have changed since their final read
	differing := make(map[int64]difference)
	progress := int64(-1) // the history index at which the replica's newest surviving write was invoked
	for _, read := range c.local[node] {
		if !read.completedAs(histories.OK) {
			continue
		}
		key, value := read.invoke.Key, read.done.Value
		w := c.writeOf(key, value)
		before, after := c.getsAround(read)
		newestWrite := progress
		if w != nil {
			newestWrite = max(progress, w.invoke.Index)
			isFinal := before != nil && before.done.Value == value
			mayBeLost := c.mayLose != nil && c.mayLose(w.invoke.Time, read.done.Time)
			if isFinal || !mayBeLost { // a former leader's lost write says nothing about its other registers
				progress = newestWrite
			}
		}
		if before == nil {
			continue
		}
		final := before.done.Value
		switch hasChanged := after != nil && after.done.Value != final; {
		case value == final, hasChanged:
			compared[key] = true
			delete(differing, key)
		case after == nil:
		case w == nil && value != histories.Unset, newestWrite > c.storedBy[final]:
			differing[key] = difference{read, before}
		}
	}
	if len(differing) > 0 {
		return c.divergences(node, differing), ""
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

// divergences returns an anomaly for each register whose difference a loss may explain, and one for all others.
func (c *replicaCheck) divergences(node string, differing map[int64]difference) (all []checker.Anomaly) {
	var others []difference
	for _, key := range slices.Sorted(maps.Keys(differing)) {
		if d := differing[key]; len(c.lostValues(d)) > 0 {
			all = append(all, c.newDivergence(node, d))
		} else {
			others = append(others, d)
		}
	}
	if len(others) > 0 {
		all = slices.Insert(all, 0, c.newDivergence(node, others...))
	}
	return all
}

// lostValues returns the values whose loss may explain a difference. That is the replica's own value if it was
// lost. Otherwise they are the register's lost values, and the replica's if no client saw that it was stored.
func (c *replicaCheck) lostValues(d difference) []int64 {
	key, value := d.read.invoke.Key, d.read.done.Value
	_, wasSeen := c.storedBy[value]
	switch {
	case slices.Contains(c.lost[key], value):
		return []int64{value}
	case c.writeOf(key, value) != nil && !wasSeen:
		return append([]int64{value}, c.lost[key]...)
	}
	return c.lost[key]
}

// writeOf returns the op that may have written a value to a register, or nil.
func (c *replicaCheck) writeOf(key, value int64) *access {
	if w := c.writes[value]; w != nil && w.invoke.Key == key && !w.completedAs(histories.Fail) {
		return w
	}
	return nil
}

// newDivergence describes the first of some differences.
func (c *replicaCheck) newDivergence(node string, all ...difference) checker.Anomaly {
	read, final := all[0].read, all[0].final
	anomaly := checker.Anomaly{
		Class: checker.ReplicaDivergence, Part: read.invoke.Part, Values: c.lostValues(all[0]), Response: read.done.Index,
		Explanation: fmt.Sprintf("replica %s differs from the final reads in %s: at %s, it had %s in register %d, whose value was %s",
			node, text.Count(len(all), "register"), histories.Seconds(read.done.Time),
			formatValue(read.done.Value), read.invoke.Key, formatValue(final.done.Value)),
	}
	witnesses := []*access{c.writes[final.done.Value], final, read}
	if slices.Contains(anomaly.Values, read.done.Value) {
		witnesses = append(witnesses, c.writes[read.done.Value])
	}
	for _, a := range witnesses {
		if a != nil && a.done != nil {
			anomaly.Witnesses = append(anomaly.Witnesses, a.invoke.Index, a.done.Index)
		}
	}
	slices.Sort(anomaly.Witnesses)
	return anomaly
}
