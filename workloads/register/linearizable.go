package register

// This file checks each register in two passes. Values are unique, so the first pass can identify
// every op that observed an overwritten value, and distinguish a lost write from a stale read. Each
// such anomaly can be exempted individually, based on its time. The second pass searches for a
// linearization of the remaining ops, so that an allowed loss masks no other anomaly. It also
// finds the impossible mismatches (comparisons.go). Porcupine then checks the register again
// (porcupine.go).

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// linearizabilityChecker checks that each register is linearizable.
//
// Its metrics are "registers", the number of registers, and "stale_reads", the number of stale
// reads that the guarantees allow.
type linearizabilityChecker struct {
	// requiresLinearizable reports whether a read under load between two times (ns) must be
	// linearizable.
	requiresLinearizable func(part int32, call, done int64) bool
	mayLose              func(sent, seen int64) bool // contract.Terms.MayLose
	isSequential         bool                        // contract.Terms.SequentialReads
	// includesExempt requires exempt reads to be current too.
	includesExempt bool
}

var _ checker.Follower = linearizabilityChecker{}

// Name implements checker.Checker.
func (linearizabilityChecker) Name() string { return "register" }

// FollowsLoss returns the anomaly classes that can be mere consequences of data loss. It implements
// checker.Follower, which is unrelated to follower replicas.
func (linearizabilityChecker) FollowsLoss() []checker.Class {
	return []checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.ReplicaDivergence}
}

// ReportsLosses tells package judge to allow those anomalies only for a loss that Check reports.
func (linearizabilityChecker) ReportsLosses() {}

// access is one op on a register.
type access struct {
	invoke, done *histories.Op // done is nil if it never completed
	// mustBeCurrent means that the observed value must have been the register's value at some time
	// during the op.
	mustBeCurrent bool
	// exempt means that the guarantee allows this read to be stale, so it cannot prove a loss.
	exempt bool
	// anomalous means that the observed value was already reported, or counted as an allowed stale
	// read. It is not used as further evidence.
	anomalous bool
	// isMismatch means that the op is a compare-and-set that found another value than it expected.
	isMismatch bool
	// isSequential means that the op is a successful get which may be stale, but only as sessions.go
	// describes. wentBack means that it was reported for that.
	isSequential, wentBack bool
	session                int64 // see recorded.Run.Sessions
}

// isRead reports whether the op only observed the register.
func (a *access) isRead() bool { return a.invoke.F == histories.Get || a.isMismatch }

// hasResult reports whether the op succeeded or is a mismatch.
func (a *access) hasResult() bool { return a.completedAs(histories.OK) || a.isMismatch }

func (a *access) completedAs(t histories.Type) bool { return a.done != nil && a.done.Type == t }

// valueBefore returns the value that the register held before the op, if the op shows that.
func (a *access) valueBefore() (value int64, ok bool) {
	switch {
	case !a.completedAs(histories.OK) || a.invoke.F == histories.Put:
		return 0, false
	case a.invoke.F == histories.CAS:
		return a.invoke.From, true
	}
	return a.done.Value, true
}

// valueAfter returns the value that the register held after the op, if the op proves that.
func (a *access) valueAfter() (value int64, ok bool) {
	if !a.completedAs(histories.OK) || a.invoke.F == histories.Get && (a.anomalous || !a.mustBeCurrent) {
		return 0, false
	}
	return a.done.Value, true
}

// register is the history of one key.
type register struct {
	key      int64
	accesses []*access         // in the order of their completions
	writes   map[int64]*access // by value
	storedBy map[int64]int64   // value -> history index of the first completion that proves it was stored
	reported map[int64]bool    // the values already reported as missing
	faults   timeline.Timeline
	samples  []histories.Observation // of its partition
	disks    []*disktrace.Disk       // of all nodes; empty if they were not traced
	mayLose  func(sent, seen int64) bool
	res      *checker.Result
	// ignoresExpected means that the run has a proven false match, so a successful compare-and-set
	// proves no loss.
	ignoresExpected bool

	anomalies []checker.Anomaly
	undecided string // why the search found neither a linearization nor an anomaly
}

// Check implements checker.Checker. If the configuration exempts some reads, it checks the history
// again with all of them, for Result.Linearizability.
func (c linearizabilityChecker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return checker.Result{Reason: err.Error()}
	}
	res := c.checkRegisters(ctx, run)
	whole, exempt := res, res.Linearizability.Exempt
	if exempt > 0 {
		c.includesExempt = true
		whole = c.checkRegisters(ctx, run)
	}
	l := &res.Linearizability
	l.Porcupine = whole.Linearizability.Porcupine
	switch {
	case whole.Linearizability.Reason != "":
		l.Result, l.Reason = checker.Unchecked, whole.Linearizability.Reason
	case len(whole.Anomalies) > 0:
		first := slices.MinFunc(whole.Anomalies, func(a, b checker.Anomaly) int { return slices.Compare(a.Witnesses, b.Witnesses) })
		l.Result, l.Violations, l.Witness = checker.NotLinearizable, int64(len(whole.Anomalies)), &first
	case whole.Reason != "":
		l.Result, l.Reason = checker.Unchecked, whole.Reason
	case l.Operations == 0:
		l.Result, l.Reason = checker.Unchecked, "no operation succeeded"
	default:
		l.Result = checker.Linearizable
	}
	compareReplicas(run, c.mayLose, &res)
	return res
}

// checkRegisters finds the anomalies, and counts the operations in Result.Linearizability. It sets
// the reason there if Porcupine disagrees.
func (c linearizabilityChecker) checkRegisters(ctx context.Context, run *recorded.Run) checker.Result {
	var assumed comparisonBugs
	for {
		res, proven := c.checkAssuming(ctx, run, assumed)
		if proven == assumed {
			return res
		}
		assumed = proven
	}
}

// checkAssuming checks one register at a time, so that only its ops are in memory. It stops without a
// result at a register that proves a bug which was not assumed, because that applies to the earlier ones too.
func (c linearizabilityChecker) checkAssuming(ctx context.Context, run *recorded.Run, assumed comparisonBugs) (
	res checker.Result, proven comparisonBugs,
) {
	res = checker.Result{Verdict: checker.Valid, Figures: make(map[string]float64)}
	var secondCheck linear.RegisterSearch
	registers, unread := 0, 0
	for r, err := range c.registersOf(run) {
		if err != nil {
			return checker.Result{Reason: err.Error()}, assumed
		}
		registers++
		if ctx.Err() != nil {
			res.Reason = cmp.Or(res.Reason, "the check timed out")
			continue
		}
		if !assumed.falseMatch && r.provesFalseMatch() {
			return checker.Result{}, comparisonBugs{falseMatch: true} // a false mismatch must be proven again
		}
		r.res, r.ignoresExpected = &res, assumed.falseMatch
		if !r.markFinalRead(run.FinalPhase) {
			unread++
		}
		r.markFreshMismatches()
		for _, a := range r.accesses {
			r.checkAccess(a)
		}
		r.searchLinearization(ctx)
		if !assumed.falseMismatch && r.provesFalseMismatch() {
			return checker.Result{}, comparisonBugs{falseMatch: assumed.falseMatch, falseMismatch: true}
		}
		r.reportMismatches(assumed.falseMismatch)
		r.crossCheck(ctx, &secondCheck)
		res.Anomalies = append(res.Anomalies, r.anomalies...)
		res.Reason = cmp.Or(res.Linearizability.Reason, r.undecided, res.Reason)
	}
	res.Figures["registers"] = float64(registers)
	if unread > 0 {
		res.Reason = cmp.Or(res.Reason, fmt.Sprintf("no final read of %d of %d registers", unread, registers))
	}
	if res.Reason != "" {
		res.Verdict = checker.Unknown
	}
	return res, assumed
}

// registersOf iterates over the registers by key. Each is valid only until the next iteration.
func (c linearizabilityChecker) registersOf(run *recorded.Run) iter.Seq2[*register, error] {
	return func(yield func(*register, error) bool) {
		var sessions map[int64]int64
		if c.isSequential {
			sessions = run.Sessions()
		}
		disks := disktrace.Of(run.Whole()).Disks
		for key, pairs := range run.WalkByKey() {
			pairs = slices.DeleteFunc(pairs, func(p recorded.Pair) bool { return p.Invoke.F == histories.GetLocal })
			if len(pairs) == 0 {
				continue
			}
			r := &register{
				key:      key,
				writes:   make(map[int64]*access, len(pairs)),
				storedBy: map[int64]int64{histories.Unset: -1},
				reported: make(map[int64]bool),
				faults:   run.Timeline,
				samples:  run.Events.Observations[pairs[0].Invoke.Part],
				disks:    disks,
				mayLose:  c.mayLose,
			}
			if !yield(r, c.addAccesses(r, pairs, sessions)) {
				return
			}
		}
	}
}

// addAccesses gives a register its ops, and fails if the workload cannot have produced them.
func (c linearizabilityChecker) addAccesses(r *register, pairs []recorded.Pair, sessions map[int64]int64) error {
	accesses := make([]access, len(pairs))
	r.accesses = make([]*access, len(pairs))
	for i, p := range pairs {
		a, inv, done, completed := &accesses[i], p.Invoke, p.Done, p.Done != nil
		if inv.Key < 1 || !slices.Contains([]string{histories.Get, histories.Put, histories.CAS}, inv.F) {
			return fmt.Errorf("op %d is a %s of key %d, which the register workload does not support",
				inv.Index, inv.F, inv.Key)
		}
		*a = access{invoke: inv, done: done, isMismatch: completed && done.IsMismatch(), session: sessions[inv.Index]}
		guaranteed := !a.isRead() || completed && c.requiresLinearizable(inv.Part, inv.Time, done.Time)
		a.mustBeCurrent, a.exempt = guaranteed || completed && c.includesExempt, !guaranteed
		a.isSequential = c.isSequential && !a.mustBeCurrent && inv.F == histories.Get && a.completedAs(histories.OK)
		r.accesses[i] = a
		if inv.F == histories.Get {
			continue
		}
		if first := r.writes[inv.Value]; first != nil {
			return fmt.Errorf("value %d was written twice, by op %d and op %d: values must be unique",
				inv.Value, first.invoke.Index, inv.Index)
		}
		r.writes[inv.Value] = a
	}
	return nil
}

// markFinalRead requires the register's last read to be current if it began after finalPhase, the
// history index at which the load and the faults ended. It returns false if the register has an
// acknowledged write but no such read.
func (r *register) markFinalRead(finalPhase int64) bool {
	for _, a := range slices.Backward(r.accesses) {
		if a.completedAs(histories.OK) {
			isFinal := a.invoke.F == histories.Get && a.invoke.Index > finalPhase
			if isFinal {
				a.mustBeCurrent, a.exempt, a.isSequential = true, false, false
			}
			return isFinal || !slices.ContainsFunc(r.accesses, func(w *access) bool {
				return w.invoke.F != histories.Get && w.completedAs(histories.OK)
			})
		}
	}
	return true
}

// checkAccess checks the value that an op observed. It must be called in completion order.
func (r *register) checkAccess(a *access) {
	if !a.hasResult() {
		return
	}
	r.res.Linearizability.Operations++
	if !a.mustBeCurrent {
		r.res.Linearizability.Exempt++
	}
	if !a.isRead() {
		r.markStored(a.invoke.Value, a)
	}
	value, ok := a.valueBefore()
	if !ok {
		return
	}
	isUncompared := a.invoke.F == histories.CAS && r.ignoresExpected
	switch w := r.writes[value]; {
	case value == histories.Unset:
	case w == nil && isUncompared:
		a.anomalous = true
		r.reportFalseMatch(a, nil)
		return
	case w == nil || w.invoke.Index > a.done.Index:
		a.anomalous = true
		r.report(checker.Phantom, value, a.describe()+", but that value was never written to it", a)
		return
	case w.completedAs(histories.Fail):
		a.anomalous = true
		r.report(checker.AbortedRead, value, fmt.Sprintf("%s, although its %s was rejected: %s",
			a.describe(), w.invoke.F, w.done.Err), a, w)
		return
	}
	if a.mustBeCurrent || a.isSequential {
		r.markStored(value, a)
	}
	stored, ok := r.storedBy[value]
	if !ok || a.isSequential && r.checkSession(a, stored) {
		return
	}
	// The value was overwritten if an op began after it was stored and ended with a different value
	// in the register.
	var newer []*access
	for _, b := range r.accesses {
		after, ok := b.valueAfter()
		replacesValue := ok && after != value && b.invoke.Index > stored || r.showsNewerWrite(b, stored)
		if replacesValue && b.done.Index < a.invoke.Index {
			newer = append(newer, b)
		}
	}
	a.anomalous = len(newer) > 0
	switch {
	case a.anomalous && isUncompared:
		r.reportFalseMatch(a, newer[len(newer)-1])
	case a.anomalous:
		r.reportStale(a, newer)
	}
}

func (r *register) markStored(value int64, a *access) {
	if _, ok := r.storedBy[value]; !ok {
		r.storedBy[value] = a.done.Index
	}
}

// reportStale classifies and reports an op that observed an overwritten value. newer holds the ops
// that established later values before it began.
func (r *register) reportStale(a *access, newer []*access) {
	if !a.mustBeCurrent {
		r.res.Figures["stale_reads"]++
		return
	}
	newest := newer[len(newer)-1]
	if leader := r.leaderBesideReader(a, newer[0]); leader != "" {
		r.report(checker.StaleRead, histories.Unset, fmt.Sprintf("%s, though %s had the newer value %d at %s, and %s led throughout",
			a.describe(), recorded.OrSystem(newest.done.Node), newest.done.Value, histories.Seconds(newest.done.Time), leader), a, newest)
		return
	}
	if b, later := r.survivor(a, newer); later != nil {
		afterwards := "again"
		if seen, ok := later.valueBefore(); !ok || seen != b.done.Value {
			afterwards = "its successor " + formatValue(later.done.Value)
		}
		r.report(checker.StaleRead, histories.Unset, fmt.Sprintf("%s, though the register held the newer value %d at %s, and %s at %s",
			a.describe(), b.done.Value, histories.Seconds(b.done.Time), afterwards, histories.Seconds(later.done.Time)), a, b, later)
		return
	}
	if holders := r.syncedMajority(a, newest.done.Value); holders != nil {
		r.report(checker.StaleRead, histories.Unset, fmt.Sprintf("%s, though %s had synced the newer value %d, and stayed up",
			a.describe(), text.And(holders), newest.done.Value), a, newest)
		return
	}
	for _, b := range newer {
		value := b.done.Value
		switch w := r.writes[value]; {
		case r.reported[value]:
		case w == nil || r.laterObserver(a, value) != nil:
			r.report(checker.Nonlinearizable, histories.Unset, fmt.Sprintf("%s, though it held %s at %s",
				a.describe(), formatValue(value), histories.Seconds(b.done.Time)), a, b)
		case r.mayHaveLagged(b, a):
			b.anomalous = true
			r.report(checker.StaleRead, histories.Unset, fmt.Sprintf("%s, though a concurrent write had replaced that value: %s",
				b.describe(), a.describe()), b, a, w)
			continue // another op may yet prove a loss
		case w.completedAs(histories.OK) && w.done.Index > a.invoke.Index && a.isRead():
			r.report(checker.StaleRead, histories.Unset, fmt.Sprintf("%s, though %s had served the newer value %d at %s, before its acknowledgement",
				a.describe(), recorded.OrSystem(b.done.Node), value, histories.Seconds(b.done.Time)), a, b, w)
			return // only an op after that acknowledgement can prove a loss
		case a.exempt:
			r.report(checker.StaleRead, histories.Unset, fmt.Sprintf("%s, though the register held the newer value %d at %s",
				a.describe(), value, histories.Seconds(b.done.Time)), a, b)
			return
		case w.completedAs(histories.OK):
			r.report(checker.LostWrite, value, fmt.Sprintf("value %d was acknowledged at %s by %s to process %d, but was lost: %s, which is older",
				value, histories.Seconds(w.done.Time), recorded.OrSystem(w.done.Node), w.done.Process, a.describe()), a, b, w)
		default:
			r.report(checker.RolledBackRead, value, fmt.Sprintf("value %d was not acknowledged, but was read at %s and later rolled back: %s, which is older",
				value, histories.Seconds(b.done.Time), a.describe()), a, b, w)
		}
		r.reported[value] = true
	}
}

// describe returns a description of the op and the value that it observed.
func (a *access) describe() string {
	value, _ := a.valueBefore()
	found := formatValue(value)
	if histories.IsCorrupt(value) {
		found = a.done.DescribeCorrupt(histories.Unset)
	}
	if a.isMismatch {
		found = "a value other than " + formatValue(a.invoke.From)
	}
	return fmt.Sprintf("a %s by process %d at %s found %s in register %d of %s",
		a.invoke.F, a.invoke.Process, histories.Seconds(a.done.Time),
		found, a.invoke.Key, recorded.OrSystem(a.done.Node))
}

func formatValue(value int64) string {
	if value == histories.Unset {
		return "nothing"
	}
	return strconv.FormatInt(value, 10)
}

// report adds an anomaly, and returns it. value is histories.Unset if the anomaly concerns no particular
// value. The first witness is the op that observed the wrong value, except in the class Nonlinearizable.
func (r *register) report(class checker.Class, value int64, explanation string, witnesses ...*access) *checker.Anomaly {
	anomaly := checker.Anomaly{Class: class, Part: r.accesses[0].invoke.Part, Explanation: explanation}
	if value != histories.Unset {
		anomaly.Values = []int64{value}
	}
	if class != checker.Nonlinearizable {
		anomaly.Response = witnesses[0].done.Index
	}
	for _, a := range witnesses {
		anomaly.Witnesses = append(anomaly.Witnesses, a.invoke.Index)
		if a.done != nil {
			anomaly.Witnesses = append(anomaly.Witnesses, a.done.Index)
		}
	}
	slices.Sort(anomaly.Witnesses)
	anomaly.Witnesses = slices.Compact(anomaly.Witnesses)
	r.anomalies = append(r.anomalies, anomaly)
	return &r.anomalies[len(r.anomalies)-1]
}

// searchLinearization searches for a valid order of the ops, ignoring the observations that the
// first pass found anomalous.
func (r *register) searchLinearization(ctx context.Context) {
	var ops, mismatches []*access
	for _, a := range r.accesses {
		_, provesValue := a.valueAfter()
		mayHaveWritten := a.invoke.F != histories.Get && !a.completedAs(histories.Fail)
		switch {
		case provesValue || mayHaveWritten:
			ops = append(ops, a)
		case a.isMismatch && a.mustBeCurrent:
			mismatches = append(mismatches, a)
		}
	}
	anomalies := r.search(ctx, slices.Concat(ops, mismatches))
	if len(anomalies) > 0 && len(mismatches) > 0 {
		if anomalies = r.search(ctx, ops); len(anomalies) == 0 {
			r.markImpossibleMismatches(ctx, ops, mismatches)
		}
	}
	for _, anomaly := range anomalies {
		var witnesses []*access
		for _, op := range anomaly.Witnesses {
			i := slices.IndexFunc(ops, func(a *access) bool { return int(a.invoke.Index) == op.Call })
			witnesses = append(witnesses, ops[i])
		}
		r.report(checker.Nonlinearizable, histories.Unset,
			fmt.Sprintf("register %d: %s", r.key, anomaly.Explanation), witnesses...)
	}
}

// search returns the anomalies that rule out a linearization of some ops. It sets r.undecided if it
// reaches a limit.
func (r *register) search(ctx context.Context, ops []*access) []models.Anomaly {
	if len(ops) == 0 {
		return nil
	}
	h := jepsen.History{Ops: make([]jepsen.Op, 0, len(ops))}
	for _, a := range ops {
		h.Ops = append(h.Ops, a.toModelOp())
	}
	slices.SortFunc(h.Ops, func(a, b jepsen.Op) int { return a.Call - b.Call })
	res, err := models.Check(ctx, &h, models.Options{Model: "cas-register", Initial: jepsen.Nil, Partial: true})
	if err != nil {
		res = &models.Result{Undecided: []string{err.Error()}}
	}
	if len(res.Undecided) > 0 {
		r.undecided = fmt.Sprintf("register %d: %s", r.key, res.Undecided[0])
	}
	return res.Anomalies
}

// toModelOp converts the op for package models. A weakly acknowledged write may be lost, so it is
// treated as indeterminate.
func (a *access) toModelOp() jepsen.Op {
	value := func(v int64) jepsen.Value {
		if v == histories.Unset {
			return jepsen.Nil
		}
		return jepsen.Value(strconv.FormatInt(v, 10))
	}
	place := func(op *histories.Op) jepsen.Place { return jepsen.Place{Index: op.Index, Line: int(op.Index) + 1} }
	op := jepsen.Op{
		F:      "write",
		Type:   histories.Info,
		In:     value(a.invoke.Value),
		Call:   int(a.invoke.Index),
		Return: jepsen.Never,
		Invoke: place(a.invoke),

		Mismatch: a.isMismatch,
	}
	if a.invoke.F == histories.CAS && !a.anomalous {
		op.F, op.In = "cas", "["+value(a.invoke.From)+" "+op.In+"]"
	}
	op.Out = op.In
	if a.invoke.F == histories.Get {
		op.F, op.Out = "read", value(a.done.Value)
	}
	if a.hasResult() {
		op.Type, op.Return, op.Done = histories.OK, int(a.done.Index), place(a.done)
	}
	return op
}
