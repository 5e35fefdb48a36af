package copies

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// disproveByIsolation returns a proof if the responding node could reach too few members from the
// request until the response. No third node can relay between two that a fault separates, because it
// is on one of their sides.
func disproveByIsolation(faults timeline.Timeline, c *claim) *shortfall {
	during := timeline.Between(c.sent, c.at)
	if c.need.Copies < 2 || len(c.members) < c.need.Copies || !faults.Any(during) {
		return nil
	}
	// A stopped node does not respond, so its client must have tried another.
	wasStopped := faults.Any(during, timeline.On(c.node), timeline.With(histories.Crashes|histories.Freezes))
	responders := c.members
	if slices.Contains(c.members, c.node) && !wasStopped {
		responders = []string{c.node}
	}
	var most []string
	for _, responder := range responders {
		reachable := slices.DeleteFunc(slices.Clone(c.members), func(node string) bool {
			return node != responder && faults.Separated(responder, node, during)
		})
		if len(reachable) > len(most) {
			most = reachable
		}
	}
	if len(most) >= c.need.Copies {
		return nil
	}
	return &shortfall{kind: checker.NotReplicated, required: c.need.Copies, nodes: most}
}
