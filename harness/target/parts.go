package target

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Parts combines the capabilities of the environment env and of the system's admin client, for
// harness.Composed. down returns the state of a node that the environment knows to be down, so that
// it is not queried. For other nodes, ok is false.
func Parts(env any, s *System, down func(n harness.NodeID) (state harness.NodeState, ok bool)) []any {
	parts := []any{env}
	if w, ok := env.(harness.Wiper); ok && s.Wiped != nil {
		parts = []any{wiper{w, s.Wiped}, env}
	}
	if g, ok := s.Operator.(harness.Groups); ok {
		parts = append(parts, groups{g, s.Nodes, s.helpers(), down})
	}
	if len(s.Helpers) > 0 {
		parts = append(parts, s.helpers())
	}
	if s.rollout != nil && s.Upgrades != nil {
		parts = append(parts, upgrader{s.rollout, s.Upgrades})
	}
	if s.StartTime > 0 {
		parts = append(parts, startTime(s.StartTime))
	}
	if s.Requests != nil {
		parts = append(parts, s.Requests)
	}
	if s.Operator != nil {
		parts = append(parts, s.Operator)
	}
	return parts
}

// wiper tells the system of each wipe.
type wiper struct {
	env  harness.Wiper
	tell func(harness.NodeID)
}

// Wipe implements harness.Wiper.
func (w wiper) Wipe(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	effect, err := w.env.Wipe(ctx, n)
	if err == nil {
		w.tell(n)
	}
	return effect, err
}

// helpers implements harness.Helped.
type helpers []harness.NodeID

func (h helpers) Helpers() []harness.NodeID { return slices.Clone(h) }

func (s *System) helpers() (all helpers) {
	for _, h := range s.Helpers {
		all = append(all, h.Node)
	}
	return all
}

// startTime implements harness.SlowStarter.
type startTime time.Duration

func (t startTime) StartTime() time.Duration { return time.Duration(t) }

// groups is an operator's view of the groups that does not ask nodes that are down.
type groups struct {
	operator harness.Groups
	nodes    []harness.NodeID
	helpers  helpers
	down     func(n harness.NodeID) (harness.NodeState, bool)
}

var _ harness.Groups = groups{}

// Groups implements harness.Groups. Helpers are in none, so they count in no quorum.
func (g groups) Groups() [][]harness.NodeID {
	all := g.operator.Groups()
	if len(g.helpers) == 0 {
		return all
	}
	all = slices.Clone(all)
	for i, members := range all {
		all[i] = slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool { return slices.Contains(g.helpers, n) })
	}
	return all
}

// State implements harness.Groups.
func (g groups) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	if !slices.Contains(g.nodes, n) {
		return harness.NodeState{}, fmt.Errorf("unknown node %q (want one of %v)", n, g.nodes)
	}
	if s, ok := g.known(group, n); ok {
		return s, nil
	}
	s, err := g.operator.State(ctx, group, n)
	if err == nil && s.Up {
		return s, nil
	}
	if s, ok := g.known(group, n); ok { // it ended while it was asked
		return s, nil
	}
	return s, err
}

// known returns the state of a node that is known to be down.
func (g groups) known(group int, n harness.NodeID) (harness.NodeState, bool) {
	s, ok := g.down(n)
	s.Node, s.Group = n, group
	return s, ok
}
