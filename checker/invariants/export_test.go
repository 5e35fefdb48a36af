package invariants

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
)

// AllChecks returns every check, with zero arguments.
func AllChecks() []Rule { return allChecks() }

// Unwrap returns the arguments of New.
func Unwrap(c checker.Checker) (Config, []Rule) {
	i, _ := c.(*invariants)
	return i.config, i.rules
}

// FinalState replays a run with some rules, and returns the state that they share.
func FinalState(t *testing.T, run *recorded.Run, config Config, rules ...Rule) []any {
	config.Timing = DefaultTiming()
	facts, logs := newRunFacts(run, config, ^Evidence(0)), []replay.Events{replay.EventsOf(run.NodeLog())}
	if config.PerPartition {
		logs, facts.topics = replay.ByPartition(run.NodeLog())
	}
	s := newState(facts, make(allowedLosses), logs[0])
	require.NoError(t, newPass(s, newTally(rules)).run(t.Context(), logs[0]))
	shared := []any{s.nodes, s.allowed}
	// reflect.DeepEqual cannot compare functions, or maps with pointers as keys.
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		g := s.groups[id]
		for x := range g.Entries {
			shared = append(shared, x, g.lostBy[x])
		}
		for _, u := range g.terms {
			if u.election != nil {
				u.election.offered = nil
			}
		}
		g.lostBy, *g.Group = nil, replay.Group{Terms: g.Terms, Assignments: g.Assignments}
	}
	return shared
}
