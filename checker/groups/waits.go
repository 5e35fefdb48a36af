package groups

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

const (
	// patience is how long a member may wait beside one failover and the sessions of others: requests
	// time out, and clients look for the coordinator.
	patience = 10 * time.Second
	// sessions is how many sessions a rebalance may take: one for members to join, one for the
	// assignment, and one for a member that dies meanwhile.
	sessions = 3
	// pause is the longest time between two tries that belong to one wait, ns.
	pause = int64(2 * time.Second)
	// leastTries is how often a member must have tried before its wait counts.
	leastTries = 3
)

// wait is a row of tries of one function, of which none was answered with ok.
type wait struct {
	first, last *act
	tries       int
}

// vain returns the waits of each member, and those of all members together: few live as long as a
// wait must last to count.
func (k *check) vain() (all []*wait) {
	type trier struct{ name, f string }
	open := make(map[trier]*wait)
	for _, a := range k.acts {
		if a.inv.Member == nil {
			continue
		}
		for _, who := range []trier{{"", a.inv.F}, {a.who(), a.inv.F}} {
			switch w := open[who]; {
			case a.ok() || a.inv.Index > k.run.LoadOver && k.run.Unwell():
				delete(open, who)
			case w == nil || a.inv.Time-w.last.done.Time > pause:
				open[who] = &wait{a, a, 1}
				all = append(all, open[who])
			default:
				w.last, w.tries = a, w.tries+1
			}
		}
	}
	return all
}

// waits judges how long members tried in vain.
func (k *check) waits() {
	excused := slices.SortedFunc(slices.Values(k.terms.Unserved), func(a, b contract.Span) int { return cmp.Compare(a.From, b.From) })
	until := int64(-1) // of the last one that was reported: members wait together
	for _, w := range k.vain() {
		from, to := w.first.inv.Time, w.last.done.Time
		k.figures["longest_wait_ms"] = max(k.figures["longest_wait_ms"], float64(to-from)/1e6)
		budget := k.terms.Replaces + patience + sessions*time.Duration(w.first.inv.Member.Session)*time.Millisecond
		left := owed(from, to, excused)
		if w.tries < leastTries || left <= int64(budget) || from <= until {
			continue
		}
		until = to
		k.set.Add(checker.Anomaly{
			Class: checker.StuckGroup, Part: -1, Witnesses: witnesses(w.first, w.last),
			Explanation: fmt.Sprintf("the consumer group was unavailable from %s to %s, and faults explain only %s of the outage: %d attempts to %s failed, the last by %s with %q",
				histories.Seconds(from), histories.Seconds(to), histories.Seconds(to-from-left), w.tries, verb(w.first.inv.F), w.last.who(), w.last.done.Err),
		})
	}
}

func verb(f string) string {
	return cmp.Or(map[string]string{histories.Committed: "fetch the committed offset", histories.Heartbeat: "send a heartbeat"}[f], f)
}

// owed returns how much of a time is in none of the spans, which are in the order of their starts.
func owed(from, to int64, excused []contract.Span) (left int64) {
	for _, s := range excused {
		if s.From > to {
			break
		}
		left += max(0, s.From-from)
		from = max(from, s.Until)
	}
	return left + max(0, to-from)
}
