package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// leaderTransferTimeout bounds the attempt to move leadership away from a node with a corrupt log.
const leaderTransferTimeout = 3 * time.Second

// corruptFault corrupts a node's log. Half of the injections flip a bit while the node is running,
// and restart it after a third of the fault's duration so that it reads the log. The others kill
// the node first, and may then also truncate the log. The heal moves leadership away from the
// affected nodes, and a repairFault follows.
//
// The "state" variant instead deletes a metadata file while the node is down. For the "backup"
// variant, see restoreOldBackup.
type corruptFault struct {
	Victims
}

func newCorrupt(s Spec, n *Nodes) harness.Fault {
	f := &corruptFault{Victims{s, n}}
	if s.Shape == variantState {
		return newSimpleFault(f.Victims, "delete a node's files", func(ctx context.Context, d harness.StateLoser, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
			return f.inject(ctx, d.LoseState, s, planned, nodes)
		})
	}
	if s.Shape == variantBackup {
		return newSimpleFault(f.Victims, "restore a disk from a backup", f.restoreOldBackup)
	}
	return newSimpleFault(f.Victims, diskCapability, func(ctx context.Context, d harness.Disks, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		return f.inject(ctx, d.Corrupt, s, planned, nodes)
	})
}

// restoreOldBackup backs up the nodes' disks while they are down, runs the nodes for half of the
// fault's duration, and then restores the backups.
func (f *corruptFault) restoreOldBackup(ctx context.Context, r harness.SimulatedDisks, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	backups := make(map[harness.NodeID]harness.Undo)
	summary, err := f.killAndRestart(ctx, s.Cluster, nodes, func() (err error) {
		for _, n := range nodes {
			if backups[n], err = r.Backup(ctx, n); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || len(backups) == 0 || !harness.Sleep(ctx, planned.For/2) {
		return func(context.Context) (harness.Effect, error) { return harness.Effect{Text: summary}, nil }, err
	}
	restore := func(ctx context.Context, n harness.NodeID, _ uint64) (harness.Effect, error) {
		f.Nodes.update([]harness.NodeID{n}, func(st *nodeStatus) { st.restored = true })
		return backups[n](ctx)
	}
	return f.inject(ctx, restore, s, planned, nodes)
}

// corruptFunc corrupts the disk of a node.
type corruptFunc func(ctx context.Context, n harness.NodeID, seed uint64) (harness.Effect, error)

func (f *corruptFault) inject(ctx context.Context, corrupt corruptFunc, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	seeds := make(map[harness.NodeID]uint64)
	rng := Random(planned, streamCorruption)
	for _, n := range nodes {
		seeds[n] = rng.Uint64()
	}
	var effect harness.Effect
	damage := func() (err error) {
		effect, err = Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return corrupt(ctx, n, seeds[n]) })
		return err
	}
	undo := func(ctx context.Context) (harness.Effect, error) {
		transferSummary, err := f.moveLeadershipAway(ctx, s, nodes)
		if err != nil {
			return appendEffectText(effect, transferSummary), err
		}
		summary, err := f.rejoinPending(ctx, s, slices.DeleteFunc(slices.Clone(nodes), f.Nodes.Down)) // the injection may have restarted them
		return appendEffectText(effect, transferSummary, summary), err
	}
	if hasCapability[harness.Killer](s.Cluster) &&
		(rng.IntN(2) == 0 || f.Spec.Shape == variantState || f.Spec.Shape == variantBackup) {
		summary, err := f.killAndRestart(ctx, s.Cluster, nodes, damage)
		effect.Text = joinText(effect.Text, summary)
		return undo, err
	}
	if err := damage(); err != nil || effect.Count == 0 || !harness.Sleep(ctx, planned.For/3) {
		return undo, err
	}
	summary, err := f.killAndRestart(ctx, s.Cluster, nodes, func() error { return nil })
	effect.Text = joinText(effect.Text, summary)
	return undo, err
}

// killAndRestart kills nodes, calls whileDown, and restarts them. The summary lists the nodes that
// failed to start. It skips nodes that another fault keeps down.
func (f *corruptFault) killAndRestart(ctx context.Context, c harness.Cluster, nodes []harness.NodeID, whileDown func() error) (summary string, err error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok {
		return "", nil
	}
	err = f.Nodes.whileMarkedDown(context.WithoutCancel(ctx), nodes, func(running []harness.NodeID) error {
		_, injectErr := Each(running, func(n harness.NodeID) (harness.Effect, error) { return k.Kill(ctx, n) })
		if injectErr == nil {
			injectErr = whileDown()
		}
		startFailures, err := Boot(context.WithoutCancel(ctx), c, running) // even if a kill failed or ctx is canceled
		summary = startFailures
		return errors.Join(injectErr, err)
	})
	return summary, err
}

// moveLeadershipAway transfers leadership from the given nodes to members with an intact log, as an
// operator would before wiping a running leader. It never forces a transfer that could lose data.
func (f *corruptFault) moveLeadershipAway(ctx context.Context, s harness.Stage, nodes []harness.NodeID) (summary string, err error) {
	g, ok := harness.Can[harness.Groups](s.Cluster)
	if !ok || !canTransferLeadership(s.Cluster) {
		return "", nil
	}
	for groupID, members := range g.Groups() {
		states, err := f.Nodes.queryGroupStates(ctx, g, group{groupID, members})
		if err != nil {
			return summary, err
		}
		leader, hasLeader := harness.LeaderOf(states)
		best := f.Nodes.bestIntactReplica(states, nodes)
		if !hasLeader || best == "" || !slices.Contains(nodes, leader.Node) {
			continue
		}
		result, err := transferLeadership(ctx, s, groupID, best, leaderTransferTimeout)
		if err != nil {
			summary = joinText(summary, fmt.Sprintf("leadership of group %d could not be transferred to %s: %v", groupID, best, err))
			continue
		}
		summary = joinText(summary, fmt.Sprintf("leadership of group %d transferred: %s", groupID, result))
	}
	return summary, nil
}

// bestIntactReplica returns the healthy member with the longest intact log, ignoring the excluded
// nodes. It returns "" if there is none.
func (ns *Nodes) bestIntactReplica(states []harness.NodeState, exclude []harness.NodeID) (best harness.NodeID) {
	longest := int64(-1)
	for _, s := range states {
		eligible := s.Up && s.Refused == "" && (s.Role == harness.RoleLeader || s.Role == harness.RoleFollower)
		if eligible && s.End > longest && !slices.Contains(exclude, s.Node) && !ns.isCorrupted(s.Node) && !ns.Wiped(s.Node) {
			best, longest = s.Node, s.End
		}
	}
	return best
}
