package models

import (
	"cmp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

// dequeued is a value that a dequeue or a drain returned. Nil means that the queue was empty.
type dequeued struct {
	op    *op
	value jepsen.Value
}

// dequeuedValues returns the dequeued values in call order. A drain counts as a series of dequeues,
// the last of which finds the queue empty. A dequeue may return a batch.
func dequeuedValues(ops []*op) (all []dequeued, err error) {
	batches := !slices.ContainsFunc(ops, func(o *op) bool { return o.F == "enqueue" && o.In.IsList() })
	emptyIsValue := slices.ContainsFunc(ops, func(o *op) bool { return o.F == "enqueue" && o.In.Text() == "empty" })
	for _, o := range ops {
		switch {
		case o.F == "dequeue" && isOK(o) && o.Out.Text() == "empty" && !emptyIsValue:
			all = append(all, dequeued{o, jepsen.Nil})
		case o.F == "dequeue" && isOK(o) && batches && o.Out.IsList():
			for v := range o.Out.Items() {
				all = append(all, dequeued{o, v})
			}
		case o.F == "dequeue" && isOK(o):
			all = append(all, dequeued{o, o.Out})
		case o.F != "drain" || !isOK(o):
		case !o.Out.IsList() && o.Out != jepsen.Nil:
			return nil, opErrorf(o, "a drain that returned %s (want a list)", o.Out.Short())
		default:
			for v := range o.Out.Items() {
				all = append(all, dequeued{o, v})
			}
			all = append(all, dequeued{o, jepsen.Nil})
		}
	}
	return all, nil
}

// queueCheck is the state of a check against the FIFO queue model.
type queueCheck struct {
	*checkState
	enqueues      []*op // the enqueues that did not fail
	sources       map[jepsen.Value]*op
	dequeues      []dequeued
	dequeuedBy    map[jepsen.Value]*op
	indeterminate []*op // one entry per value that indeterminate dequeues may have removed
}

// checkQueue checks a linearizable FIFO queue.
func (cs *checkState) checkQueue(ops []*op) (err error) {
	q := &queueCheck{checkState: cs, sources: make(map[jepsen.Value]*op), dequeuedBy: make(map[jepsen.Value]*op)}
	if q.dequeues, err = dequeuedValues(ops); err != nil {
		return err
	}
	unique, drained := true, false
	for _, o := range ops {
		switch {
		case o.F == "enqueue":
			first := q.sources[o.In]
			q.sources[o.In] = firstSource(first, o)
			if o.Type != histories.Fail {
				q.enqueues, unique = append(q.enqueues, o), unique && q.sources[o.In] == o
			}
		case o.Type != histories.Info || drained:
		case o.F == "drain":
			q.indeterminate, drained = append(q.indeterminate, slices.Repeat([]*op{o}, len(ops))...), true
		default:
			q.indeterminate = append(q.indeterminate, o)
		}
	}
	valid := true
	for _, t := range q.dequeues {
		switch first := q.dequeuedBy[t.value]; {
		case t.value == jepsen.Nil:
		case cs.reportIfUnwritten(t.value, t.op, q.sources[t.value]):
			valid = false
		case first != nil && unique:
			cs.report(checker.Duplicate, t.value, []*op{q.sources[t.value], first, t.op},
				"%s was enqueued once, but both %s and %s returned it", t.value, first, t.op)
			valid = false
		default:
			q.dequeuedBy[t.value] = t.op
		}
	}
	if valid && !unique {
		cs.linearize(q.buildMachine())
	} else if valid && q.checkFIFOOrder() && q.checkNoneSkipped() {
		q.checkEmptyDequeues()
	}
	return nil
}

// The next three functions are exact for unique values, in O(n log n): Gibbons, Bruno and Phillips,
// "Black-box correctness tests for basic parallel data structures", 2002.

// checkFIFOOrder checks that values left the queue in the order in which they certainly entered it.
func (q *queueCheck) checkFIFOOrder() bool {
	var spans []rankedOp
	var first, second, latest *op // latest is the last-called enqueue among the current drain's values
	for i, t := range q.dequeues {
		if t.value == jepsen.Nil {
			continue
		}
		e := q.sources[t.value]
		spans = append(spans, rankedOp{e.Call, e.Return, t.op.Call, t.op.Return, e})
		if i == 0 || q.dequeues[i-1].op != t.op || e.Call > latest.Call {
			latest = e
		} else if e.Return < latest.Call {
			first, second = e, latest
		}
	}
	if first == nil {
		first, second = findInversion(spans)
	}
	if first != nil {
		a, b := q.dequeuedBy[first.In], q.dequeuedBy[second.In]
		q.report(checker.Nonlinearizable, first.In, []*op{first, second, a, b},
			"%s was enqueued before %s (%s, %s), but dequeued after it (%s, %s)",
			first.In, second.In, first, second, a, b)
	}
	return first == nil
}

// checkNoneSkipped checks the values that no dequeue returned. Once a later value is dequeued, an
// indeterminate dequeue must have removed them.
func (q *queueCheck) checkNoneSkipped() bool {
	// earliest[i] is the enqueue in q.enqueues[i:] whose value was dequeued first.
	earliest := make([]*op, len(q.enqueues)+1)
	deadline := func(e *op) int { return q.dequeuedBy[e.In].Return }
	for i, e := range slices.Backward(q.enqueues) {
		if earliest[i] = earliest[i+1]; q.dequeuedBy[e.In] != nil && (earliest[i] == nil || deadline(e) < deadline(earliest[i])) {
			earliest[i] = e
		}
	}
	type skip struct{ skipped, later *op }
	var skips []skip
	for _, e := range q.enqueues {
		later := earliest[sort.Search(len(q.enqueues), func(i int) bool { return q.enqueues[i].Call > e.Return })]
		if q.dequeuedBy[e.In] == nil && later != nil {
			skips = append(skips, skip{e, later})
		}
	}
	slices.SortStableFunc(skips, func(a, b skip) int { return cmp.Compare(deadline(a.later), deadline(b.later)) })
	open, valid := q.indeterminate, true
	for _, s := range skips {
		if len(open) > 0 && open[0].Call < deadline(s.later) {
			open = open[1:]
			continue
		}
		by := q.dequeuedBy[s.later.In]
		q.report(checker.LostWrite, s.skipped.In, []*op{s.skipped, s.later, by},
			"%s was enqueued before %s (%s, %s), which %s dequeued; no dequeue returned it, and no indeterminate dequeue can account for it",
			s.skipped.In, s.later.In, s.skipped, s.later, by)
		valid = false
	}
	return valid
}

// checkEmptyDequeues checks that the queue can have been empty at some instant during each empty
// dequeue.
func (q *queueCheck) checkEmptyDequeues() {
	type change struct{ at, dequeuedLater, neverDequeued int } // a change in the counts of queued values
	var changes []change
	for _, e := range q.enqueues {
		if by := q.dequeuedBy[e.In]; by == nil {
			changes = append(changes, change{e.Return, 0, 1})
		} else if e.Return < by.Call {
			changes = append(changes, change{e.Return, 1, 0}, change{by.Call, -1, 0})
		}
	}
	for _, o := range q.indeterminate {
		changes = append(changes, change{o.Call, 0, -1})
	}
	slices.SortFunc(changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	var nonEmpty [][2]int // intervals in which the queue is certainly not empty
	dequeuedLater, neverDequeued, wasNonEmpty := 0, 0, false
	for _, c := range changes {
		dequeuedLater, neverDequeued = dequeuedLater+c.dequeuedLater, neverDequeued+c.neverDequeued
		isNonEmpty := dequeuedLater > 0 || neverDequeued > 0
		if isNonEmpty && !wasNonEmpty {
			nonEmpty = append(nonEmpty, [2]int{c.at, jepsen.Never})
		} else if wasNonEmpty && !isNonEmpty {
			nonEmpty[len(nonEmpty)-1][1] = c.at
		}
		wasNonEmpty = isNonEmpty
	}
	for _, t := range q.dequeues {
		i := sort.Search(len(nonEmpty), func(i int) bool { return nonEmpty[i][0] > t.op.Call }) - 1
		if t.value != jepsen.Nil || i < 0 || nonEmpty[i][1] < t.op.Return {
			continue
		}
		held := q.enqueues[slices.IndexFunc(q.enqueues, func(e *op) bool {
			return e.Return < t.op.Call && (q.dequeuedBy[e.In] == nil || q.dequeuedBy[e.In].Call > t.op.Call)
		})]
		q.report(checker.Nonlinearizable, held.In, []*op{held, t.op, q.dequeuedBy[held.In]},
			"%s found the queue empty, but it was never empty during that operation; for example, it held %s (%s)", t.op, held.In, held)
		return
	}
}

// buildMachine returns the state machine for a queue with repeated values. A state has a mark for
// each drain in progress, a tab, and one line per value, oldest first.
func (q *queueCheck) buildMachine() *machine {
	m := &machine{initialStates: []string{"\t"}, format: func(state string) string {
		_, held, _ := strings.Cut(state, "\t")
		return "[" + strings.Join(strings.Fields(held), " ") + "]"
	}}
	for _, e := range q.enqueues {
		line := string(e.In) + "\n"
		m.steps = append(m.steps, step{
			op:     e,
			effect: "+" + line,
			apply:  func(state string) (string, bool) { return state + line, true },
		})
	}
	// The steps of a drain are all concurrent. To order them, each leaves a mark that only the next
	// one consumes.
	mark := func(i int) string {
		if i == 0 || i == len(q.dequeues) || q.dequeues[i-1].op != q.dequeues[i].op {
			return ""
		}
		return "<" + strconv.Itoa(i) + ">"
	}
	for i, t := range q.dequeues {
		line, prevMark, nextMark := string(t.value)+"\n", mark(i), mark(i+1)
		m.steps = append(m.steps, step{op: t.op, effect: "-" + line + prevMark + nextMark, readOnly: t.value == jepsen.Nil &&
			prevMark+nextMark == "",
			apply: func(state string) (string, bool) {
				marks, held, _ := strings.Cut(state, "\t")
				rest, ok := strings.CutPrefix(held, line)
				if t.value == jepsen.Nil {
					ok = held == ""
				}
				return strings.Replace(marks, prevMark, nextMark, 1) + "\t" + rest, ok && strings.Contains(marks, prevMark)
			}})
	}
	for _, o := range q.indeterminate {
		m.steps = append(m.steps, step{op: o, effect: "?", apply: func(state string) (string, bool) {
			marks, held, _ := strings.Cut(state, "\t")
			_, rest, ok := strings.Cut(held, "\n")
			return marks + "\t" + rest, ok
		}})
	}
	slices.SortStableFunc(m.steps, func(a, b step) int { return cmp.Compare(a.op.Call, b.op.Call) })
	return m
}

// checkUnorderedQueue implements Jepsen's queue checker: each dequeue needs its own enqueue.
func (cs *checkState) checkUnorderedQueue(ops []*op) error {
	all, err := dequeuedValues(ops)
	slices.SortStableFunc(all, func(a, b dequeued) int { return cmp.Compare(a.op.Return, b.op.Return) })
	sources, unused, taken := make(map[jepsen.Value]*op), make(map[jepsen.Value][]*op), make(map[jepsen.Value]*op)
	for _, o := range ops {
		if o.F == "enqueue" {
			sources[o.In] = firstSource(sources[o.In], o)
			if o.Type != histories.Fail {
				unused[o.In] = append(unused[o.In], o)
			}
		}
	}
	for _, t := range all {
		switch left := unused[t.value]; {
		case t.value == jepsen.Nil || cs.reportIfUnwritten(t.value, t.op, sources[t.value]):
		case len(left) == 0 || t.op.Return < left[0].Call:
			cs.report(checker.Duplicate, t.value, []*op{sources[t.value], taken[t.value], t.op},
				"%s returned %s once more than it had been enqueued", t.op, t.value)
		default:
			unused[t.value], taken[t.value] = left[1:], t.op
		}
	}
	return err
}

// checkTotalQueue implements Jepsen's total-queue checker: every enqueued value is dequeued at
// least once, in any order. Unlike Jepsen, it reports a value whose enqueue failed.
func (cs *checkState) checkTotalQueue(ops []*op) error {
	all, err := dequeuedValues(ops)
	attempts, failed, taken := make(map[jepsen.Value]int), make(map[jepsen.Value]int), make(map[jepsen.Value]int)
	enqueues := make(map[jepsen.Value]*op)
	var crashed, last *op // an indeterminate drain, and the last successful drain or dequeue
	for _, o := range ops {
		switch {
		case o.F == "enqueue":
			attempts[o.In]++
			enqueues[o.In] = o
			if o.Type == histories.Fail {
				failed[o.In]++
			}
		case o.F == "drain" && o.Type == histories.Info:
			crashed = o
			for v := range o.Out.Items() {
				all = append(all, dequeued{o, v})
			}
		case o.Type == histories.Info:
			cs.countNote("indeterminate dequeues, which do not explain a loss, as in Jepsen: %d")
		case isOK(o):
			last = o
		}
	}
	for _, t := range all {
		switch taken[t.value]++; {
		case t.value == jepsen.Nil:
		case failed[t.value] == attempts[t.value]: // both are 0 if it was never enqueued
			cs.reportIfUnwritten(t.value, t.op, enqueues[t.value])
		case taken[t.value] > attempts[t.value]:
			cs.countNote("duplicate deliveries, which total-queue allows and unordered-queue does not: %d")
		}
	}
	for _, o := range ops {
		if o.F != "enqueue" || !isOK(o) {
			continue
		}
		if taken[o.In]--; taken[o.In] < 0 && crashed != nil {
			cs.addInconclusive("no operation returned %s (%s), but an indeterminate drain may have taken it (%s)", o.In, o, crashed)
			break
		} else if taken[o.In] < 0 {
			cs.report(checker.LostWrite, o.In, []*op{o, last},
				"%s was enqueued (%s), but no dequeue or drain returned it", o.In, o)
		}
	}
	return err
}
