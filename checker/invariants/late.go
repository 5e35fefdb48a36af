package invariants

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/assay-project/assay/histories"
)

// reunion is how long a leader may take, after the last strike and beyond the time for which it
// waits for copies, to notice that its followers are back.
const reunion = int64(10 * time.Second)

// Waits is the rule that a leader gives up waiting for its followers only when they have not
// confirmed an entry for as long as it has to wait.
func Waits(timeout time.Duration) Rule {
	return Rule{
		Number: numberWaits, Name: "a leader gives up waiting for copies only after its time",
		on: []histories.NodeEventKind{histories.NodeOutOfStep},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			x := n.at(e.End)
			if x == nil {
				return fmt.Sprintf("%s gave up waiting for copies of what ends at position %d, and its log has no entry that ends there", n.name, e.End)
			}
			if waited := time.Duration(e.Time - x.Time); waited < timeout {
				return fmt.Sprintf("%s gave up waiting for copies of the entry at position %d after %v; it has to wait %v", n.name, x.From, waited.Round(time.Millisecond), timeout)
			}
			return ""
		},
	}
}

// stalls is how long a leader's own disk may keep it from anything, without a fault.
const stalls = 2500 * time.Millisecond

// Acts is the rule that a leader does not wait for a follower for longer than its time: then it
// gives up waiting, or asks to have the follower out of sync.
func Acts(after time.Duration) Rule {
	acted := make(map[*node]int64) // ns, when it asked last
	return Rule{
		Number: numberActs, Name: "a leader waits for a follower only for its time",
		on: []histories.NodeEventKind{histories.NodeCommitted, histories.NodeAsked},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			if e.Kind == histories.NodeAsked {
				acted[n] = e.Time
				return ""
			}
			if n.advanced <= 0 || n.asked != nil {
				return ""
			}
			since := max(n.since, n.lately, acted[n])
			if n.assigned != nil {
				since = max(since, n.assigned.heard)
			}
			// Of what is committed now, its first own batch since then has waited longest.
			rest := n.log[index(n.log, e.End-n.advanced):]
			i := slices.IndexFunc(rest, func(x *entry) bool { return x.End > e.End || x.isBatch() && x.writer == n && x.Time > since })
			if i < 0 || rest[i].End > e.End {
				return ""
			}
			x := rest[i]
			waited := time.Duration(e.Time - x.Time)
			if waited <= after+stalls {
				return ""
			}
			if slices.ContainsFunc(s.strikes, func(k histories.Strike) bool {
				elects := k.Harm == histories.HarmLeadership && n.assigned != nil // unlike a promote, that stops no writes
				holds := k.Name == "pause" || k.Name == "slowdisk" || k.Harm != histories.HarmNone && !elects
				// A follower that loses an entry after it has confirmed it gets its time anew.
				forgets := (k.Harm == histories.HarmUnsynced || k.Harm == histories.HarmDisk || k.Harm == histories.HarmBits) && k.From >= x.Time
				return k.From <= e.Time && k.To >= x.Time-returns && (forgets || k.Name == "configure" || holds && slices.Contains(k.Nodes, n.name))
			}) {
				return ""
			}
			return fmt.Sprintf("%s waited %v for copies of the entry at position %d, and had to act after %v", n.name, waited.Round(time.Millisecond), x.From, after)
		},
	}
}

// Back is the rule that a leader which has given up waiting for its followers waits for them again
// when they are back: not before they have everything, and soon after they keep up with it.
func Back(copies Copies, timeout time.Duration) Rule {
	return Rule{
		Number: numberBack, Name: "a leader waits for its followers again when they are back",
		on: []histories.NodeEventKind{histories.NodeInStep, histories.NodeAppended, histories.NodeCommitted},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			if e.Kind == histories.NodeInStep {
				x := n.at(e.End)
				if x == nil || e.End < n.committed {
					return fmt.Sprintf("%s waits for copies again from position %d on, and had committed position %d", n.name, e.End, n.committed)
				}
				if why := copies.lacks(n, x, e.Epoch); why != "" {
					return fmt.Sprintf("%s waits for copies again from position %d on, %s", n.name, e.End, why)
				}
				return ""
			}
			if !n.late || !n.followed(copies, e.Time-int64(timeout)) {
				n.back = 0
				return ""
			}
			if n.back == 0 {
				n.back = e.Time
			}
			quiet := e.Time - int64(timeout) - reunion
			if n.back > quiet || slices.ContainsFunc(s.strikes, func(k histories.Strike) bool { return k.From <= e.Time && (!k.Healed() || k.To >= quiet) }) {
				return ""
			}
			since := n.back
			n.back = e.Time // one explanation for each time
			return fmt.Sprintf("%s still does without its followers, which have had everything in time since %s", n.name, histories.Seconds(since))
		},
	}
}

// followed reports whether enough others follow a leader and have what its log had at a time.
func (n *node) followed(copies Copies, at int64) bool {
	i := sort.Search(len(n.log), func(i int) bool { return n.log[i].Time > at })
	if i == 0 {
		return false
	}
	x, have := n.log[i-1], 1
	for _, o := range n.group.nodes {
		end := last(o.log)
		if o != n && o.epoch == n.epoch && !o.joining && !o.failed && end != nil && has(n.log, end) && has(o.log, x) && (!copies.Durable || o.durable >= x.End) {
			have++
		}
	}
	return have >= copies.Nodes
}
