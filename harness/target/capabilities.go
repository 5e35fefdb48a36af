package target

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Parts returns the values that provide a cluster's capabilities, for harness.Composed. A
// capability is an optional interface, such as harness.Wiper. It comes from the environment env,
// which runs the nodes, or from the system's admin client.
//
// down returns the state of a node that the environment knows to be down, so that it is not
// queried. For other nodes, ok is false.
func Parts(env any, s *System, down func(n harness.NodeID) (state harness.NodeState, ok bool)) []any {
	parts := []any{env}
	if w, ok := env.(harness.Wiper); ok && s.Wiped != nil {
		parts = []any{notifyingWiper{w, s.Wiped}, env}
	}
	parts = append(parts, deployment{s})
	if g, ok := s.Operator.(harness.Groups); ok {
		parts = append(parts, downAwareGroups{g, s.Nodes, s.auxiliaryNodes(), down})
	}
	if s.rollout != nil && s.Upgrades != nil {
		parts = append(parts, upgrader{s.rollout, s.Upgrades})
	}
	if s.Requests != nil {
		parts = append(parts, s.Requests)
	}
	if s.Operator != nil {
		parts = append(parts, s.Operator)
	}
	if composed, ok := s.Operator.(harness.Composed); ok {
		parts = append(parts, composed.Parts()...)
	}
	return parts
}

// notifyingWiper notifies the system after each successful disk wipe.
type notifyingWiper struct {
	env    harness.Wiper
	onWipe func(harness.NodeID)
}

// Wipe erases a node's disk, and then calls onWipe.
func (w notifyingWiper) Wipe(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	effect, err := w.env.Wipe(ctx, n)
	if err == nil {
		w.onWipe(n)
	}
	return effect, err
}

// auxiliaryNodes returns the nodes that store no messages, such as name servers.
func (s *System) auxiliaryNodes() (all []harness.NodeID) {
	for _, h := range s.Helpers {
		all = append(all, h.Node)
	}
	return all
}

// deployment implements harness.Deployment.
type deployment struct{ s *System }

func (d deployment) Helpers() []harness.NodeID   { return d.s.auxiliaryNodes() }
func (d deployment) NonVoters() []harness.NodeID { return slices.Clone(d.s.Observers) }
func (d deployment) StartTime() time.Duration    { return d.s.StartTime }

// downAwareGroups wraps the admin client's harness.Groups, and does not query nodes that are known
// to be down.
type downAwareGroups struct {
	admin     harness.Groups
	nodes     []harness.NodeID
	auxiliary []harness.NodeID
	down      func(n harness.NodeID) (harness.NodeState, bool)
}

var _ harness.Groups = downAwareGroups{}

// Groups returns the members of each replication group. It omits auxiliary nodes, so they do not
// count toward any quorum.
func (g downAwareGroups) Groups() [][]harness.NodeID {
	all := g.admin.Groups()
	if len(g.auxiliary) == 0 {
		return all
	}
	all = slices.Clone(all)
	for i, members := range all {
		all[i] = slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool { return slices.Contains(g.auxiliary, n) })
	}
	return all
}

// State returns a node's role and replication progress, or reports that it is down.
func (g downAwareGroups) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	if !slices.Contains(g.nodes, n) {
		return harness.NodeState{}, fmt.Errorf("unknown node %q (want one of %v)", n, g.nodes)
	}
	if s, ok := g.stateIfDown(group, n); ok {
		return s, nil
	}
	s, err := g.admin.State(ctx, group, n)
	if err == nil && s.Up {
		return s, nil
	}
	if s, ok := g.stateIfDown(group, n); ok { // the node exited during the query
		return s, nil
	}
	return s, err
}

// stateIfDown returns the state of a node that is known to be down.
func (g downAwareGroups) stateIfDown(group int, n harness.NodeID) (harness.NodeState, bool) {
	s, ok := g.down(n)
	s.Node, s.Group = n, group
	return s, ok
}
