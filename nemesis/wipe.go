package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
)

// wipeFault erases a node's disk, so the node restarts empty. An empty leader must never remain
// leader, so the heal promotes another member of its replication group before restarting it. In a
// plan without WipesWait, half of the injections restart the node first, and promote only once the
// group is seen to have no leader. Groups that elect their leaders need no promotion: the node
// rejoins as a new member.
//
// With WipesWait, a wipe waits until previously wiped peers have caught up, because replication
// protects against the loss of one disk at a time. The roles "majority", "all" and "everything" do
// not wait. A wipe never waits for nodes that are paused, slow, partitioned or down.
type wipeFault struct {
	Victims
}

var _ harness.Fault = (*wipeFault)(nil)

func newWipe(s Spec, n *Nodes) harness.Fault { return &wipeFault{Victims{s, n}} }

const wipeCapability = "erase a node's disk"

// Supports implements harness.Fault.
func (f *wipeFault) Supports(c harness.Cluster) error {
	return cmp.Or(requireCapability[harness.Wiper](c, f.Spec, wipeCapability),
		requireCapability[harness.Killer](c, f.Spec, startCapability), f.Victims.Supports(c))
}

// Draw implements harness.Fault by selecting the nodes to wipe.
func (f *wipeFault) Draw(ctx context.Context, c harness.Cluster, planned harness.Strike) ([]harness.NodeID, error) {
	nodes, err := f.Victims.Draw(ctx, c, planned)
	if err != nil || !f.Nodes.wipesWait || f.Spec.Role == RoleMajority || isAllNodesRole(f.Spec.Role) {
		return nodes, err
	}
	for _, n := range nodes {
		for _, m := range peers(c, n) {
			if !slices.Contains(nodes, m) && f.Nodes.Wiped(m) {
				return nil, fmt.Errorf("%w: %s in the same replication group was wiped and has not caught up", harness.ErrNotNow, m)
			}
		}
	}
	return nodes, nil
}

// Inject implements harness.Fault.
func (f *wipeFault) Inject(ctx context.Context, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	w, ok := harness.Can[harness.Wiper](s.Cluster)
	if !ok {
		return nil, Unsupported(f.Spec, wipeCapability)
	}
	promoteBefore, promoteAfter, err := f.Nodes.groupsLosingLeader(ctx, s.Cluster, nodes)
	if err != nil {
		return nil, err
	}
	if !f.Nodes.wipesWait && Random(planned, streamRestartOrder).IntN(2) == 0 {
		promoteBefore, promoteAfter = nil, append(promoteAfter, promoteBefore...)
	}
	effect, err := Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return w.Wipe(ctx, n) })
	fo := failover{stage: s, nodes: f.Nodes, waitCtx: ctx}
	return func(ctx context.Context) (harness.Effect, error) {
		summary, err := f.restartWiped(ctx, &fo, nodes, promoteBefore, promoteAfter)
		return appendEffectText(effect, summary), err
	}, err
}

// restartWiped restarts wiped nodes and gives their groups leaders. The groups in promoteBefore get
// one before the restart. Those in promoteAfter get one afterwards if they still have none.
func (f *wipeFault) restartWiped(ctx context.Context, fo *failover, nodes []harness.NodeID, promoteBefore, promoteAfter []int) (summary string, err error) {
	if fo.waitCtx.Err() != nil { // the run was interrupted, so skip the failover
		return Boot(ctx, fo.stage.Cluster, nodes)
	}
	fullyWiped, err := fo.replaceWipedLeaders(ctx, promoteBefore)
	startFailures, startErr := Boot(ctx, fo.stage.Cluster, nodes)
	fo.summary = joinText(fo.summary, startFailures)
	if err = errors.Join(err, startErr); err != nil {
		return fo.summary, err
	}
	if startFailures != "" {
		f.Nodes.setNeedsRejoin(nodes, true)
		if hasCapability[harness.CustomOperator](fo.stage.Cluster) { // an empty node may be waiting for a leader to copy
			_, err = fo.replaceWipedLeaders(ctx, promoteAfter)
		}
		return fo.summary, err
	}
	topicsCtx := ctx
	if slices.ContainsFunc(nodes, func(n harness.NodeID) bool { return f.Nodes.status(n).diskWatched }) {
		// A node whose disk has stopped serves nothing until its crash, which waits for this heal. The topics
		// are then recreated in the background.
		untilStop, cancel := f.Nodes.untilDiskStops(fo.waitCtx, fo.stage.Cluster)
		defer cancel()
		fo.waitCtx, topicsCtx = untilStop, untilStop
	}
	err = fo.promoteIfLeaderless(ctx, append(promoteAfter, fullyWiped...))
	if err == nil {
		summary, err = rejoinGroups(ctx, fo.stage, f.Nodes, nodes)
		fo.summary = joinText(fo.summary, summary)
	}
	fo.recreateTopics(topicsCtx, f.anyGroupFullyWiped(fo.stage.Cluster))
	return fo.summary, err
}

// anyGroupFullyWiped reports whether all members of some group were wiped, so that its topics are
// lost.
func (f *wipeFault) anyGroupFullyWiped(c harness.Cluster) bool {
	return slices.ContainsFunc(harness.GroupsOf(c), func(members []harness.NodeID) bool {
		return len(members) > 0 && !slices.ContainsFunc(members, func(n harness.NodeID) bool { return !f.Nodes.Wiped(n) })
	})
}
