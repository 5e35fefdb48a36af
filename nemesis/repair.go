package nemesis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// repairFault applies the operator's procedure for a corrupt log: it wipes the node, which then
// replicates the log from another member. It does so whether or not the node has detected the
// corruption. The history records it as a separate injection, because it destroys more data than
// the corruption did.
type repairFault struct {
	wipeFault
	node  harness.NodeID
	final bool // the plan or episode has ended, so the current leader's log is authoritative
}

// repairKind defines the repair fault. It is in no Set, so users cannot request it.
func repairKind() *Kind {
	return &Kind{Info: Info{Name: "repair", Kind: Instant}, Harm: histories.HarmDisk, Traits: histories.Repairs, Downs: true}
}

// newRepair returns the fault that repairs a node.
func (n *Nemesis) newRepair(node harness.NodeID, final bool) builtFault {
	k := repairKind()
	spec := Spec{Name: k.Name, Text: k.Name, Role: RoleOne}
	return builtFault{&repairFault{wipeFault{Victims{spec, n.nodes}}, node, final}, k, spec}
}

// Draw implements harness.Fault by selecting the node once it is safe to wipe. It must not be a
// leader, each of its replication groups must have another intact replica, and no other member may
// still be catching up after a wipe. A final repair skips these checks if another node is the
// leader, or if a group that supports membership changes has neither a leader nor an intact
// replica.
func (f *repairFault) Draw(ctx context.Context, c harness.Cluster, _ harness.Strike) ([]harness.NodeID, error) {
	if f.Nodes.Down(f.node) {
		return nil, fmt.Errorf("%w: %s is down", harness.ErrNotNow, f.node)
	}
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		return nil, fmt.Errorf("%w: this cluster does not report whether another node has the log", harness.ErrNotNow)
	}
	for _, grp := range groupsWith(c, f.node) {
		states, err := f.Nodes.queryGroupStates(ctx, g, grp)
		if err != nil {
			return nil, err
		}
		leader, hasLeader := harness.LeaderOf(states)
		hasIntactReplica := f.Nodes.bestIntactReplica(states, []harness.NodeID{f.node}) != ""
		switch {
		case f.final && hasLeader && leader.Node != f.node:
		case f.final && !hasLeader && hasCapability[harness.Membership](c) && !hasIntactReplica: // a corrupt node cannot start; the wipe lets the group restart empty
		case slices.ContainsFunc(grp.members, func(n harness.NodeID) bool { return n != f.node && f.Nodes.Wiped(n) }):
			return nil, fmt.Errorf("%w: another node was wiped and has not caught up", harness.ErrNotNow)
		case !hasIntactReplica:
			return nil, fmt.Errorf("%w: no other node has an undamaged log", harness.ErrNotNow)
		case hasLeader && leader.Node == f.node:
			return nil, fmt.Errorf("%w: the node is a leader", harness.ErrNotNow)
		}
	}
	return []harness.NodeID{f.node}, nil
}

// repairCorruptedNodes repairs the nodes of a corruption one at a time. It does not wipe a node
// that may hold the only usable replica.
func (r *runner) repairCorruptedNodes(ctx context.Context, corruption *injection, duration time.Duration) {
	if !hasCapability[harness.Wiper](r.stage.Cluster) || !hasCapability[harness.Killer](r.stage.Cluster) {
		return
	}
	for _, node := range corruption.nodes {
		if !r.nemesis.nodes.isCorrupted(node) { // another fault has already wiped it
			continue
		}
		if r.repairNode(ctx, node, harness.Strike{For: duration, Pick: corruption.planned.Pick}, false) != nil {
			return
		}
	}
}

// repairNode repairs one node if that is currently safe.
func (r *runner) repairNode(ctx context.Context, node harness.NodeID, planned harness.Strike, final bool) error {
	planned.Fault, planned.At = repairKind().Name, time.Since(r.stage.Start)
	return r.runInjection(ctx, &injection{
		nemesis:    r.nemesis,
		stage:      r.stage,
		planned:    planned,
		number:     r.nextInjectionNumber(),
		builtFault: r.nemesis.newRepair(node, final),
		optional:   true,
	})
}

// runFinalRepairs repairs the nodes that, at the end of a plan or episode, still cannot start because
// of a corrupt log, or run on a backup without replicating. If a replication group has no leader, it
// promotes one first.
func (r *runner) runFinalRepairs(ctx context.Context) (err error) {
	defer harness.Guard("repairing damaged nodes", &err)
	g, hasGroups := harness.Can[harness.Groups](r.stage.Cluster)
	if !hasGroups || !hasCapability[harness.Wiper](r.stage.Cluster) || !canTransferLeadership(r.stage.Cluster) {
		return nil
	}
	for groupID, members := range g.Groups() {
		corrupted := slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool {
			return !r.nemesis.nodes.isCorrupted(n)
		})
		states, err := harness.States(ctx, g, groupID, corrupted)
		if err != nil {
			return err
		}
		for _, s := range states {
			isRejectedBackup := r.nemesis.nodes.status(s.Node).restored && s.Role != harness.RoleLeader && !s.CaughtUp && !s.Trails
			if s.Up && !isRejectedBackup || ctx.Err() != nil {
				continue
			}
			fo := failover{stage: r.stage, nodes: r.nemesis.nodes, waitCtx: ctx}
			if err := fo.promoteIfLeaderless(ctx, []int{groupID}); err != nil {
				return err
			}
			fo.recreateTopics(ctx, false)
			intact := slices.DeleteFunc(slices.Clone(members), r.nemesis.nodes.isCorrupted)
			if _, err := rejoinGroups(ctx, r.stage, r.nemesis.nodes, intact); err != nil {
				return err
			}
			if r.repairNode(ctx, s.Node, harness.Strike{}, true) != nil {
				return nil // runInjection has stored the error
			}
		}
	}
	return nil
}

// repairDuration returns the part of a corruption's planned duration that is reserved for the
// repair. It is 0 for other faults.
func repairDuration(k *Kind, planned *harness.Strike) time.Duration {
	if k.Harm != histories.HarmBits {
		return 0
	}
	return planned.For / 3
}
