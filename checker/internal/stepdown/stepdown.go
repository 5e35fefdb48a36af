// Package stepdown checks that a leader steps down after it loses contact with a majority
// (CheckQuorum), as in chapter 6 of Ongaro's Raft dissertation. It uses the periodic samples of
// partition state, so it relies only on the role that each node reported for itself.
package stepdown

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// New returns the checker of a system whose isolated leaders step down within a time limit.
func New(limit time.Duration) checker.Checker { return stepdown{limit} }

type stepdown struct{ limit time.Duration }

// Name implements checker.Checker.
func (stepdown) Name() string { return "stepdown" }

// Check implements checker.Checker. It reports each node once per partition.
func (c stepdown) Check(_ context.Context, h histories.Reader) checker.Result {
	var set finding.Set
	run := recorded.Of(h)
	groups := run.Events.Groups()
	for _, part := range slices.Sorted(maps.Keys(run.Events.Observations)) {
		reported := make(map[string]bool)
		for _, o := range run.Events.Observations[part] {
			if o.Replicas == nil { // every member of the replication group has the partition
				o.Replicas = groups[histories.GroupOf(part, len(groups))]
			}
			for _, l := range o.Logs {
				if !l.Leads || reported[l.Node] || !c.shouldHaveSteppedDown(run.Timeline, &o, l.Node) {
					continue
				}
				reported[l.Node] = true
				set.Add(finding.Violation(checker.Anomaly{
					Rule: "isolated-leader-steps-down", Statement: "a leader that cannot reach a majority steps down",
					At: o.Asked, Node: l.Node, Part: part, Witnesses: []int64{},
					Detail: fmt.Sprintf("%s still claimed to lead partition %d after more than %v without a majority",
						l.Node, part, c.limit),
				}))
			}
		}
	}
	return set.Result()
}

// shouldHaveSteppedDown reports whether a node had no majority for the whole limit before a sample,
// and no other fault kept it from noticing.
func (c stepdown) shouldHaveSteppedDown(faults timeline.Timeline, o *histories.Observation, node string) bool {
	during := timeline.Between(o.Asked-int64(c.limit), o.Answered)
	if !slices.Contains(o.Replicas, node) ||
		faults.Any(during, timeline.On(node), timeline.Not(timeline.With(histories.CutsNetwork))) {
		return false
	}
	reachable := 0
	for _, other := range o.Replicas {
		if other == node || !faults.Separated(node, other, during) {
			reachable++
		}
	}
	return 2*reachable <= len(o.Replicas)
}
