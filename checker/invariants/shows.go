package invariants

import (
	"fmt"

	"github.com/assay-project/assay/histories"
)

// A node that has just started, or changed its role, may state a wrong end for a few milliseconds.
// Hardly any consumer asks just then, so these rules judge what it would have answered.

// Shows is the rule that a leader states an end only once that includes every message with which it
// began. An earlier leader may have committed any of them.
func Shows() Rule {
	began := make(map[*node]int64) // by its disk, whatever it believes
	return Rule{
		Number: numberShows, Name: "a leader's end includes what may have been committed before",
		on: []histories.NodeEventKind{histories.NodeLed, histories.NodeShows},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			if e.Kind == histories.NodeLed {
				began[n] = n.end()
				return ""
			}
			for _, x := range n.log[index(n.log, max(e.End, n.start)):] {
				if e.Leading && x.End <= began[n] && x.isBatch() {
					return fmt.Sprintf("%s shows consumers its log up to position %d, and began to lead epoch %d with a batch at position %d", n.name, e.End, e.Epoch, x.From)
				}
			}
			return ""
		},
	}
}

// StillShows is the rule that a follower hides nothing that it has committed or served before, in
// whatever process. It shows nothing while its epoch names it as the leader, because consumers then
// expect everything. names is as for OneLeader.
func StillShows(names func(epoch int64, node string) bool) Rule {
	shown := make(map[*node]*entry)
	note := func(n *node, x *entry) {
		if was := shown[n]; x != nil && (was == nil || x.End > was.End) && has(n.log, x) {
			shown[n] = x
		}
	}
	return Rule{
		Number: numberShows, Name: "a follower hides nothing that consumers expect",
		on: []histories.NodeEventKind{histories.NodeCommitted, histories.NodeServed, histories.NodeShows, histories.NodeOpened, histories.NodeCut, histories.NodeBegun},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			switch x := shown[n]; {
			case e.Kind == histories.NodeCommitted:
				note(n, n.at(e.End))
			case e.Kind == histories.NodeServed:
				for _, x := range n.group.batchesAt(e) {
					note(n, x)
				}
			case e.Kind != histories.NodeShows:
				if x != nil && !has(n.log, x) {
					delete(shown, n)
				}
			case e.Leading:
			case names(e.Epoch, n.name):
				return fmt.Sprintf("%s answers consumers, and does not lead epoch %d, which names it", n.name, e.Epoch)
			case x != nil && x.End > max(e.End, n.start):
				return fmt.Sprintf("%s shows consumers its log up to position %d, and had shown it up to %d", n.name, e.End, x.End)
			}
			return ""
		},
	}
}
