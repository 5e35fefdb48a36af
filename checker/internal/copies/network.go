package copies

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// disproveByIsolation returns a proof if the responding node could reach too few members from the
// request until the response. No third node can relay between two that a fault separates, because it
// is on one of their sides.
func (s *check) disproveByIsolation(c *claim) *shortfall {
	faults, during := s.run.Timeline, timeline.Between(c.sent, c.at)
	if c.need.Copies < 2 || len(c.members) < c.need.Copies || !faults.Any(during) {
		return nil
	}
	responders := c.members
	if s.namesResponder(c) {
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

// namesResponder reports whether the node of a claim is certainly the one that responded.
func (s *check) namesResponder(c *claim) bool {
	const stops = histories.Crashes | histories.Freezes
	wasStopped := s.run.Timeline.Any(timeline.Between(c.sent, c.at), timeline.On(c.node), timeline.With(stops))
	if wasStopped || !slices.Contains(c.members, c.node) {
		return false
	}
	if !s.MayRedirect {
		return true
	}
	// The client had no other leader to turn to, if the node still led afterwards.
	samples := s.run.Events.Observations[c.part]
	next := sort.Search(len(samples), func(i int) bool { return samples[i].Asked >= c.at })
	return next < len(samples) && samples[next].Leader == c.node
}
