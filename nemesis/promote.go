package nemesis

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
)

// promoteFault performs a manual failover, like `assay admin promote`. Only promote:follower forces
// a promotion that could lose acknowledged messages.
type promoteFault struct {
	Victims
	mayForce   bool
	capability string
	supported  func(c harness.Cluster) bool
}

var _ harness.Fault = (*promoteFault)(nil)

func newPromote(s Spec, n *Nodes) harness.Fault {
	return &promoteFault{Victims{s, n}, s.Role == RoleFollower, "promote a node (where nodes elect their leader, use transfer)", hasCapability[harness.Promoter]}
}

// newTransfer returns the fault that transfers leadership to a follower, as operators do before
// they stop a leader. The follower catches up first, so no data is lost.
func newTransfer(s Spec, n *Nodes) harness.Fault {
	return &promoteFault{Victims{s, n}, false, "transfer leadership", canTransferLeadership}
}

// newElect returns the fault that requests a preferred leader election. A rejection also counts as
// an effect, because it is the correct response while the preferred replica lags.
func newElect(s Spec, n *Nodes) harness.Fault {
	return newSimpleFault(Victims{s, n}, "elect preferred leaders", func(ctx context.Context, b harness.Reassigner, _ harness.Stage, _ harness.Strike, _ []harness.NodeID) (harness.Undo, error) {
		elected, rejected, err := b.Balance(ctx)
		effect := harness.Effect{
			Count: int64(elected + rejected),
			Text:  fmt.Sprintf("%d elected, %d rejected", elected, rejected),
		}
		if err != nil {
			effect = harness.Effect{Text: "no response: " + err.Error()}
		}
		return func(context.Context) (harness.Effect, error) { return effect, nil }, nil
	})
}

// canTransferLeadership reports whether the cluster lets an operator change a leader without data
// loss.
func canTransferLeadership(c harness.Cluster) bool {
	return hasCapability[harness.Transferrer](c) || hasCapability[harness.Promoter](c)
}

// Supports implements harness.Fault.
func (f *promoteFault) Supports(c harness.Cluster) error {
	if !f.supported(c) {
		return Unsupported(f.Spec, f.capability)
	}
	if f.Spec.Role == roleMostUpToDate {
		return nil
	}
	return checkRoleSupported(c, f.Spec)
}

// Draw implements harness.Fault by selecting the node to promote. Without a role (":leader" or
// ":follower"), the promote fault selects none, and the system chooses the most up-to-date node.
func (f *promoteFault) Draw(ctx context.Context, c harness.Cluster, planned harness.Strike) ([]harness.NodeID, error) {
	if len(harness.GroupsOf(c)) == 0 {
		return nil, fmt.Errorf("%w: there is no replication group in which to promote a node", harness.ErrNotNow)
	}
	if f.Spec.Role == roleMostUpToDate {
		return nil, nil
	}
	usable := func(n harness.NodeID) bool { return !f.Nodes.Frozen(n) }
	if hasCapability[harness.Transferrer](c) && f.Nodes.wipesWait { // the leader must be able to reach the candidate
		usable = func(n harness.NodeID) bool { return !f.Nodes.isUnavailable(n) }
	}
	voters := slices.Concat(votersOf(c)...)
	return f.Nodes.selectNodes(ctx, c, planned, f.Spec.Role, func(n harness.NodeID) bool { return usable(n) && slices.Contains(voters, n) })
}

// Inject implements harness.Fault. It retries a rejected promotion for the fault's duration, after
// which the injection counts as having had no effect.
func (f *promoteFault) Inject(ctx context.Context, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	if !f.supported(s.Cluster) {
		return nil, Unsupported(f.Spec, f.capability)
	}
	candidate, groupID, err := f.chooseCandidate(ctx, s.Cluster, planned, nodes)
	if err != nil {
		return nil, err
	}
	if hasCapability[harness.Transferrer](s.Cluster) {
		summary, err := transferLeadership(ctx, s, groupID, candidate, planned.For)
		if err != nil {
			return f.healAfterRejection(ctx, s, groupID, err), nil
		}
		return func(context.Context) (harness.Effect, error) { return harness.Effect{Count: 1, Text: summary}, nil }, nil
	}
	members := harness.GroupsOf(s.Cluster)[groupID]
	req := harness.Order{
		Group: groupID,
		Node:  candidate,
		Safe:  planned.For,
		Away:  func() []harness.NodeID { return f.Nodes.unreachableByOperator(members) },
	}
	if f.Spec.Role == RoleLeader { // contact the leader even if it is isolated
		req.Away = nil
	}
	if f.mayForce {
		req.Safe, req.Force = 0, planned.For
	}
	promotion, err := s.Promote(ctx, req)
	if err != nil {
		return f.healAfterRejection(ctx, s, groupID, err), nil
	}
	fo := failover{stage: s, summary: promotion.String(), forced: promotion.Forced}
	effect := harness.Effect{Count: 1}
	if !f.confirmLeader(ctx, s.Cluster, groupID, promotion.Leader) {
		effect.Count, fo.summary = 0, fmt.Sprintf("no new leader: the promotion was accepted, but %s is not the leader", promotion.Leader)
	}
	fo.recreateTopics(ctx, false)
	effect.Text = fo.summary
	return func(context.Context) (harness.Effect, error) { return effect, nil }, nil
}

// confirmLeader waits until a promoted node reports that it is the leader, because a real system
// may accept a promotion and do nothing. If another fault interferes, the outcome cannot be
// verified and success is assumed.
func (f *promoteFault) confirmLeader(ctx context.Context, c harness.Cluster, groupID int, n harness.NodeID) bool {
	g, ok := harness.Can[harness.Groups](c)
	if !ok || hasCapability[harness.Simulator](c) { // the query would change a simulation's schedule
		return true
	}
	impactSeq := f.Nodes.currentImpactSeq()
	waitCtx, cancel := context.WithTimeout(ctx, preconditionTimeout+harness.StartTimeOf(c))
	defer cancel()
	for !f.Nodes.isUnavailable(n) && f.Nodes.currentImpactSeq() == impactSeq {
		states, err := harness.States(waitCtx, g, groupID, []harness.NodeID{n})
		if _, isLeader := harness.LeaderOf(states); err == nil && isLeader {
			return true
		}
		if !harness.Sleep(waitCtx, pollInterval) {
			return ctx.Err() != nil
		}
	}
	return true
}

// healAfterRejection returns the heal for a promotion whose attempts were all rejected. An attempt
// may have failed after fencing the old leader. The group then has no leader, so the heal promotes
// again.
func (f *promoteFault) healAfterRejection(injectCtx context.Context, s harness.Stage, groupID int, reason error) harness.Undo {
	reportRejection(injectCtx, reason)
	return func(ctx context.Context) (harness.Effect, error) {
		fo := failover{stage: s, nodes: f.Nodes, waitCtx: injectCtx, afterRejection: true}
		err := fo.promoteIfLeaderless(ctx, []int{groupID})
		return harness.Effect{Count: int64(fo.promoted), Text: joinText("no new leader: "+reason.Error(), fo.summary)}, err
	}
}

// chooseCandidate returns the node to promote and its replication group. If no node was selected,
// it picks a random group. Otherwise it picks the first group, in the order used for node
// selection, in which the node still has the role.
func (f *promoteFault) chooseCandidate(ctx context.Context, c harness.Cluster, planned harness.Strike, nodes []harness.NodeID) (candidate harness.NodeID, groupID int, err error) {
	rng := Random(planned, streamNodes)
	if len(nodes) == 0 {
		return "", rng.IntN(len(harness.GroupsOf(c))), nil
	}
	candidate = nodes[0]
	groups := slices.DeleteFunc(shuffledGroups(c, rng), func(g group) bool { return !slices.Contains(g.members, candidate) })
	if len(groups) == 0 {
		return "", 0, fmt.Errorf("%s is no longer in a replication group", candidate)
	}
	g, ok := harness.Can[harness.Groups](c)
	if len(groups) == 1 || !ok {
		return candidate, groups[0].id, nil
	}
	for _, grp := range groups {
		states, err := f.Nodes.queryGroupStates(ctx, g, grp)
		if err != nil {
			return "", 0, err
		}
		if slices.Contains(f.Nodes.nodesWithRole(states, f.Spec.Role), candidate) {
			return candidate, grp.id, nil
		}
	}
	return candidate, groups[0].id, nil // the node has since lost the role, but the promotion may still be useful
}
