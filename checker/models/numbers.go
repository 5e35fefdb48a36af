package models

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

// Anomaly classes that occur only in imported histories.
const (
	OutOfBounds     checker.Class = "out-of-bounds"    // a counter was read too low or too high
	WrongTotal      checker.Class = "wrong-total"      // the accounts of a bank do not add up
	NegativeBalance checker.Class = "negative-balance" // an account is overdrawn
)

// eventualCounter is the model of Maelstrom's g-counter and pn-counter: only final reads count.
const eventualCounter = "eventual-counter"

// checkUniqueIDs implements Jepsen's unique-ids checker: no two ops return the same value.
func (cs *checkState) checkUniqueIDs(ops []*op) error {
	first := make(map[jepsen.Value]*op, len(ops))
	for _, o := range ops {
		switch before, seen := first[o.Out]; {
		case !isOK(o):
		case !seen:
			first[o.Out] = o
		case before != nil:
			cs.report(checker.Duplicate, o.Out, []*op{before, o}, "both %s and %s returned %s", before, o, o.Out)
			first[o.Out] = nil // an id counts once
		}
	}
	return nil
}

// initialNumber returns the initial value as a number; 0 without one.
func (cs *checkState) initialNumber() (int64, error) {
	n, ok := cmp.Or(cs.opts.Initial, "0").Int()
	if !ok {
		return 0, fmt.Errorf("--initial %s (want an integer)", cs.opts.Initial.Short())
	}
	return n, nil
}

// counterBounds has the sums of the adds up to a position in the history. certain sums the adds
// that have returned, and possible sums those that have been called. A read's lower bound is the
// increments that were certain at its call plus the decrements that were possible at its return.
// Its upper bound is the reverse.
type counterBounds struct {
	at                int
	certain, possible [2]int64 // index 0 contributes to the lower bound, and 1 to the upper
	op                *op      // the last add that returned
}

// checkCounter implements Jepsen's counter checker: a read lies between the sum of the completed
// adds and the sum of the invoked adds. Adds may be negative too. If some reads are marked as
// final, as in Maelstrom, the counter only has to converge, so other reads cannot fail.
func (cs *checkState) checkCounter(ops []*op) error {
	start, err := cs.initialNumber()
	if err != nil {
		return err
	}
	bounds, err := boundsOf(ops, start)
	if err != nil {
		return err
	}
	before := func(at int) *counterBounds {
		return &bounds[sort.Search(len(bounds)-1, func(i int) bool { return bounds[i+1].at > at })]
	}
	eventual := cs.res.Model == eventualCounter
	final := finalReads(ops, eventual || cs.lenient)
	switch first := slices.IndexFunc(ops, func(o *op) bool { return o.F == "read" && isOK(o) }); {
	case eventual && len(final) == 0:
		cs.addInconclusive("the counter has no final read: no process ends with a successful read after the last add")
		return nil
	case first < 0 && slices.ContainsFunc(ops, isOK):
		cs.addInconclusive("the counter was never read")
	case first < 0:
	case ops[first].Out != "0":
		cs.initialNote = "this verdict assumes that counters start at 0. State the initial value with --initial"
	}
	for _, o := range ops {
		if o.F != "read" || !isOK(o) {
			continue
		}
		n, ok := o.Out.Int()
		if !ok && o.Out != jepsen.Nil { // nil means that the row does not exist yet
			return opErrorf(o, "a read of a counter that returned %s (want an integer)", o.Out.Short())
		}
		call, ret := before(o.Call), before(o.Return)
		switch lower, upper := call.certain[0]+ret.possible[0], call.certain[1]+ret.possible[1]; {
		case lower <= n && n <= upper:
		case len(final) > 0 && !final[o]:
			cs.countNote("reads out of bounds that pass, because they are not final reads: %d")
		default:
			cs.report(OutOfBounds, o.Out, []*op{call.op, o}, "%s read %s, but the earlier and concurrent adds allow only %d to %d",
				o, o.Out, lower, upper)
		}
	}
	return nil
}

// finalReads returns the successful reads that are marked as final. If there are none and infer is
// set, it returns each process's last op that is a successful read after all adds.
func finalReads(ops []*op, infer bool) map[*op]bool {
	final, last, lastAdd := make(map[*op]bool), make(map[jepsen.Value]*op), 0
	for _, o := range ops {
		switch last[o.Process] = o; {
		case o.F == "add" && isOK(o):
			lastAdd = max(lastAdd, o.Return)
		case o.F == "add":
			lastAdd = max(lastAdd, o.Call)
		case isOK(o) && o.More.Get("final?") == "true":
			final[o] = true
		}
	}
	if len(final) > 0 || !infer {
		return final
	}
	for _, o := range last {
		if o.F == "read" && isOK(o) && o.Call > lastAdd {
			final[o] = true
		}
	}
	return final
}

// boundsOf returns the bounds at the start, and after each call and return of an add.
func boundsOf(ops []*op, start int64) ([]counterBounds, error) {
	bounds := []counterBounds{{certain: [2]int64{start, start}}}
	for _, o := range ops {
		if o.F != "add" || o.Type == histories.Fail {
			continue
		}
		n, ok := o.In.Int()
		if !ok {
			return nil, opErrorf(o, "an add of %s to a counter (want an integer)", o.In.Short())
		}
		up, down := max(n, 0), min(n, 0)
		bounds = append(bounds, counterBounds{at: o.Call, possible: [2]int64{down, up}},
			counterBounds{at: o.Return, certain: [2]int64{up, down}, op: o})
	}
	slices.SortFunc(bounds[1:], func(a, b counterBounds) int { return cmp.Compare(a.at, b.at) })
	for i := 1; i < len(bounds); i++ {
		b, last := &bounds[i], &bounds[i-1]
		for k := range b.certain {
			b.certain[k] += last.certain[k]
			b.possible[k] += last.possible[k]
		}
		b.op = cmp.Or(b.op, last.op)
	}
	return bounds, nil
}

// checkBank implements Jepsen's bank checker: every read of all accounts has the same total, and no
// negative balance.
func (cs *checkState) checkBank(ops []*op) error {
	want, err := cs.initialNumber()
	var first *op // the read that defines the expected total
	reads := 0
	for _, o := range ops {
		if o.F != "read" || !isOK(o) {
			continue
		}
		if !o.Out.IsMap() {
			return opErrorf(o, "a read of a bank that returned %s (want a map of balances)", o.Out.Short())
		}
		reads++
		total := int64(0)
		for account, balance := range o.Out.Entries() {
			n, ok := balance.Int()
			total += n
			if !ok {
				cs.report(WrongTotal, "", []*op{o}, "%s read %s as the balance of account %s", o, balance, account)
			} else if n < 0 {
				cs.report(NegativeBalance, "", []*op{o}, "%s read %d as the balance of account %s", o, n, account)
			}
		}
		if cs.opts.Initial == "" && first == nil {
			first, want = o, total
			cs.initialNote = "this verdict assumes that the first read has the correct total. State the total with --initial"
		}
		if total != want {
			cs.report(WrongTotal, "", []*op{first, o}, "%s read a total of %d instead of %d", o, total, want)
		}
	}
	if first != nil && reads == 1 {
		cs.addInconclusive("only %s read the total, so there is nothing to compare it with. State the total with --initial", first)
	}
	return err
}
