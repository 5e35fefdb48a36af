package invariants

import (
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

// proofAge is how old the record of a killed node may be that says how far its log was durable.
const proofAge = int64(100 * time.Millisecond)

// flushed is up to where a node's log was durable at a time.
type flushed struct{ at, end int64 }

// durably notes that the log is durable up to its present position, at a time.
func (n *node) durably(at int64) {
	if k := len(n.flushes); k > 0 && n.flushes[k-1].end >= n.durable {
		return
	}
	n.flushes = append(n.flushes, flushed{at, n.durable})
}

// provable returns the position up to which the node must know, after it was killed, that its log
// was durable. The last flush may not have come to the end of its work, and the one before it may
// have left the record as it was.
func (n *node) provable() int64 {
	if len(n.flushes) < 2 {
		return 0
	}
	latest := n.flushes[len(n.flushes)-2].at
	for _, f := range slices.Backward(n.flushes) {
		if f.at <= latest-proofAge {
			return f.end
		}
	}
	return 0
}

// provable returns the position up to which a node that starts now must know that its log was
// durable. It may have ended again before it recorded a loss. More damage can take that proof.
func (s *state) provable(n *node, now int64) int64 {
	if n.unsure && !slices.ContainsFunc(s.strikes, func(k histories.Strike) bool {
		return k.Harm == histories.HarmBits && k.From >= n.opened && k.From <= now && slices.Contains(k.Nodes, n.name)
	}) {
		return n.reopened.lost
	}
	return n.provable()
}

// Lost is the rule that a node whose log has lost what was durable takes no part in its group
// before it has recorded that it is joining: it would count as one that has what it confirmed.
func Lost() Rule {
	return Rule{
		Number: numberLost, Name: "a node that has lost a part of its log joins anew",
		on: []histories.NodeEventKind{histories.NodeRecorded, histories.NodeAppended, histories.NodeLed},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			unsure := n.unsure
			n.unsure = false // one explanation for each start
			if !unsure || e.Kind == histories.NodeRecorded && e.Joining {
				return ""
			}
			did := map[histories.NodeEventKind]string{
				histories.NodeRecorded: "recorded its role", histories.NodeAppended: "wrote to its log", histories.NodeLed: "began to lead",
			}[e.Kind]
			return fmt.Sprintf("%s %s in epoch %d as if it had everything; it was started with its log up to position %d, and had flushed everything before %d",
				n.name, did, n.epoch, n.reopened.kept, n.reopened.lost)
		},
	}
}

// hearing is how long a leader may take to hear what another node has, and to stop leading.
const hearing = int64(5 * time.Second)

// Stops is the rule that a leader stops when another node has entries of its own epoch that it has
// lost: what it writes in their place is a second history of that epoch. It is for leaders that
// others copy only flushed entries from.
func Stops() Rule {
	return Rule{
		Number: numberStops, Name: "a leader stops when another node has what it has lost",
		on: []histories.NodeEventKind{histories.NodeAppended},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			if e.Epoch != n.epoch || n.group.leaders[e.Epoch] != n || n.since > e.Time-hearing || !n.wrote(e) {
				return ""
			}
			for _, o := range n.group.nodes {
				x := last(o.log)
				if o == n || x == nil || x.Epoch != e.Epoch || !n.lacks(x) || o.epoch != e.Epoch || o.since > e.Time-hearing {
					continue
				}
				if s.struck([]string{n.name, o.name}, e.Time-hearing, e.Time, histories.HarmNone, histories.HarmUnsynced, histories.HarmDisk,
					histories.HarmWrites, histories.HarmLeadership) || s.struck([]string{o.name}, o.opened, e.Time, histories.HarmBits) {
					continue
				}
				return fmt.Sprintf("%s still wrote in epoch %d, at position %d, and %s has an entry of that epoch at position %d that %s has lost",
					n.name, e.Epoch, e.From, o.name, x.From, n.name)
			}
			return ""
		},
	}
}
