package models

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories/jepsen"
)

// element is a value that some op tried to add to the set.
type element struct {
	value jepsen.Value
	add   *op // the first attempt that did not fail, if there is one
	acked *op // the first add that returned ok
	// known is the earliest-returning op that proves that the element was added. present and absent
	// are the last-called reads that did and did not contain it.
	known, present, absent *op
	firstRead              *op // the earliest-returning read in which markElements found it
	markedBy               *op // the last read in which markElements found it
	rank                   int
}

// setCheck is the state of a check of a grow-only set.
type setCheck struct {
	*checkState
	elements []*element
	byValue  map[jepsen.Value]*element
	reads    []*op // the successful reads
}

// ofSet returns a model's check, which indexes the ops of a set and then runs check.
func ofSet(check func(*setCheck)) func(*checkState, []*op) error {
	return func(cs *checkState, ops []*op) error {
		sc := &setCheck{checkState: cs, byValue: make(map[jepsen.Value]*element)}
		for _, o := range ops {
			if o.F == "read" && isOK(o) {
				if !o.Out.IsList() && o.Out != jepsen.Nil {
					return opErrorf(o, "a read of a set that returned %s (want a list or a set)", o.Out.Short())
				}
				sc.reads = append(sc.reads, o)
			}
			if o.F != "add" {
				continue
			}
			e := sc.byValue[o.In]
			if e == nil {
				e = &element{value: o.In}
				sc.byValue[o.In], sc.elements = e, append(sc.elements, e)
			}
			e.add = firstSource(e.add, o)
			if isOK(o) && (e.acked == nil || o.Return < e.acked.Return) {
				e.acked, e.known = o, o
			}
		}
		check(sc)
		return nil
	}
}

// markElements marks and returns the elements of a read. It reports each phantom value once. If
// strict is set, it also reports an element that the read contains twice.
func (sc *setCheck) markElements(read *op, strict bool) (members []*element) {
	var duplicate *element
	for v := range read.Out.Items() {
		e := sc.byValue[v]
		if e == nil {
			e = &element{value: v}
			sc.byValue[v] = e
			sc.reportIfUnwritten(v, read, nil)
		}
		if e.markedBy == read {
			duplicate = e
			continue
		}
		e.markedBy = read
		if e.firstRead == nil || read.Return < e.firstRead.Return {
			e.firstRead = read
		}
		if e.add != nil {
			members = append(members, e)
		}
	}
	if strict && duplicate != nil {
		sc.report(checker.Duplicate, duplicate.value, []*op{duplicate.add, read}, "%s returned %s twice", read, duplicate.value)
	}
	return members
}

// reportEarlyReads reports the marked elements that were read although their add failed, or before it
// began.
func (sc *setCheck) reportEarlyReads() {
	for _, e := range sc.elements {
		if e.firstRead != nil {
			sc.reportIfUnwritten(e.value, e.firstRead, e.add)
		}
	}
}

// checkSet implements Jepsen's set checker: the last read has every acknowledged element. Unlike
// Jepsen, it requires that no read has an element whose add failed or was never attempted.
func (sc *setCheck) checkSet() {
	if len(sc.reads) == 0 {
		sc.addInconclusive("the set was never read")
		return
	}
	final := slices.MaxFunc(sc.reads, func(a, b *op) int { return cmp.Compare(a.Return, b.Return) })
	for _, read := range sc.reads {
		if read != final {
			sc.markElements(read, false)
		}
	}
	sc.markElements(final, false)
	sc.reportEarlyReads()
	late := 0
	for _, e := range sc.elements {
		switch {
		case e.markedBy == final || e.acked == nil:
		case e.acked.Return < final.Call:
			sc.report(checker.LostWrite, e.value, []*op{e.acked, final},
				"%s was added (%s), but is missing from the last read (%s)", e.value, e.acked, final)
		default:
			late++
		}
	}
	if late > 0 && !sc.opts.AllowUnread {
		sc.addInconclusive("the last read (%s) began before %d of the adds were acknowledged", final, late)
	}
}

// checkSetFull implements Jepsen's set-full checker: the last-called read has every element that is
// known to have been added. Unlike Jepsen, it also reports phantoms, aborted reads, and duplicates
// within a read.
func (sc *setCheck) checkSetFull() {
	neverMissed := slices.Clone(sc.elements) // the elements that every later read has
	for _, read := range slices.Backward(sc.reads) {
		members := sc.markElements(read, true)
		for _, e := range members {
			e.present = cmp.Or(e.present, read)
			if e.known == nil || read.Return < e.known.Return {
				e.known = read
			}
		}
		neverMissed = slices.DeleteFunc(neverMissed, func(e *element) bool {
			if e.markedBy != read {
				e.absent = read
			}
			return e.markedBy != read
		})
	}
	sc.reportEarlyReads()
	stable, unread := 0, 0
	for _, e := range sc.elements {
		missed := e.known != nil && e.absent != nil && e.known.Return < e.absent.Call
		switch {
		case e.present != nil && (e.absent == nil || e.absent.Call < e.present.Call):
			stable++
			if missed {
				sc.countNote("stale elements, which a read missed for a while and only linearizable-set forbids: %d")
			}
		case missed:
			sc.report(checker.LostWrite, e.value, []*op{e.add, e.known, e.present, e.absent},
				"%s was in the set by the end of %s, but is missing from the last read (%s)", e.value, e.known, e.absent)
		case e.acked != nil:
			unread++
		}
	}
	if stable == 0 && len(sc.res.Anomalies) == 0 {
		sc.addInconclusive("no element was read and remained in the set")
	} else {
		sc.reportUnread(unread)
	}
}

// reportUnread makes the result inconclusive if there are acknowledged adds that no read had to return.
func (sc *setCheck) reportUnread(adds int) {
	if adds > 0 && !sc.opts.AllowUnread && !sc.opts.Partial {
		sc.addInconclusive("no read began after %d of the adds were acknowledged. To check only the others, use --allow not_read_yet", adds)
	}
}

// checkLinearizableSet is an exact check in O(n log n). When the reads are sorted by size, each
// must be a superset of the previous one. That gives every op a rank, and real-time order must
// agree with the ranks.
func (sc *setCheck) checkLinearizableSet() {
	var spans []rankedOp
	for _, read := range sc.reads {
		members := sc.markElements(read, true)
		for _, e := range members {
			if e.present == nil || 2*len(members) < e.rank {
				e.present, e.rank = read, 2*len(members)
			}
		}
		spans = append(spans, rankedOp{read.Call, read.Return, 2*len(members) + 1, 2*len(members) + 1, read})
	}
	if !sc.checkSubsetChain(spans) {
		return
	}
	unread := 0
	for _, e := range sc.elements {
		if e.present == nil && e.acked != nil {
			unread++
		}
		if e.present == nil {
			e.rank = jepsen.Never
		} else if sc.reportIfUnwritten(e.value, e.present, e.add) {
			return
		}
		if e.present != nil || e.acked != nil {
			spans = append(spans, rankedOp{e.add.Call, cmp.Or(e.acked, e.add).Return, e.rank, e.rank, cmp.Or(e.acked, e.add)})
		}
	}
	if first, second := findInversion(spans); first != nil {
		sc.reportInversion(first, second)
	} else {
		sc.reportUnread(unread)
	}
}

// checkSubsetChain checks that each read is a superset of every read that is not larger.
func (sc *setCheck) checkSubsetChain(reads []rankedOp) bool {
	slices.SortFunc(reads, func(a, b rankedOp) int { return a.lo - b.lo })
	seen := slices.DeleteFunc(slices.Clone(sc.elements), func(e *element) bool { return e.present == nil })
	slices.SortStableFunc(seen, func(a, b *element) int { return a.rank - b.rank })
	for _, r := range reads {
		if size := r.lo / 2; size == len(seen) || seen[size].rank > r.lo {
			continue
		}
		for _, e := range seen {
			e.markedBy = nil
		}
		sc.markElements(r.op, false)
		e := seen[slices.IndexFunc(seen, func(e *element) bool { return e.markedBy != r.op })]
		sc.report(checker.Nonlinearizable, e.value, []*op{e.present, r.op}, "%s has %s and %s lacks it, but has something that the other lacks",
			e.present, e.value, r.op)
		return false
	}
	return true
}

// reportInversion reports that first ended before second began, though the reads put it after.
func (sc *setCheck) reportInversion(first, second *op) {
	switch {
	case second.F == "read" && first.F == "add":
		sc.report(checker.StaleRead, first.In, []*op{first, second}, "%s was added (%s) before %s began, which lacks it",
			first.In, first, second)
	case second.F == "read":
		sc.report(checker.StaleRead, "", []*op{first, second},
			"%s lacks elements that %s had returned before it began", second, first)
	case first.F == "read":
		sc.reportIfUnwritten(second.In, first, sc.byValue[second.In].add)
	default:
		reader := sc.byValue[second.In].present
		sc.report(checker.Nonlinearizable, first.In, []*op{first, second, reader}, "%s was added before %s (%s, %s), but %s has only the second",
			first.In, second.In, first, second, reader)
	}
}
