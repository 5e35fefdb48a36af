package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/waits"
)

// This file decides when a cluster has recovered from an episode (a short sequence of faults).
// Clients keep writing meanwhile.

// allowedLag is how far a healthy follower may be behind. Under load, it may never reach the
// leader's current log end offset.
const allowedLag = time.Second

// recoveryCheck holds the state of one call to awaitRecovery.
type recoveryCheck struct {
	*runner
	writes  int64                     // number of writes acknowledged before the wait
	leaders map[int]harness.NodeState // each group's leader state, up to allowedLag old
}

// awaitRecovery returns nil as soon as the cluster has recovered. On timeout, the error describes
// the remaining problem. It does not wait for a node that has exited, and then wraps harness.ErrNodeExited.
func (r *runner) awaitRecovery(ctx context.Context) error {
	ctx, end := waits.Begin(ctx, "the cluster to recover from an episode")
	defer end()
	check := recoveryCheck{runner: r, leaders: make(map[int]harness.NodeState)}
	if r.stage.Writes != nil {
		check.writes = r.stage.Writes()
	}
	for began, refreshed := time.Now(), time.Now(); ; {
		refresh := time.Since(refreshed) > allowedLag
		if refresh {
			refreshed = time.Now()
		}
		err := cmp.Or(check.checkGroups(ctx, refresh), check.checkWrites())
		if err == nil || time.Since(began) >= r.nemesis.servers.recoveryTimeout() || !harness.Sleep(ctx, pollInterval) {
			return err
		}
		// Without the nodes' states, one node that acknowledges a write is enough.
		needsAll := hasCapability[harness.Groups](r.stage.Cluster)
		if exit := r.exitError(slices.Concat(harness.GroupsOf(r.stage.Cluster)...), needsAll); exit != nil {
			return exit
		}
		waits.Explain(ctx, err.Error())
	}
}

// exitError returns an error if a wait that needs all of the nodes, or else any of them, cannot succeed because
// they have exited. Unless the target is a harness.FailStop, only a heal restarts a node during the load, and an
// episode starts none while it waits.
func (r *runner) exitError(nodes []harness.NodeID, needsAll bool) error {
	s, ok := harness.Can[harness.Supervisor](r.stage.Cluster)
	if !ok || hasCapability[harness.FailStop](r.stage.Cluster) {
		return nil
	}
	exited := slices.DeleteFunc(slices.Clone(nodes), func(n harness.NodeID) bool { return !s.HasExited(n) })
	if len(exited) == 0 || !needsAll && len(exited) < len(nodes) {
		return nil
	}
	return fmt.Errorf("%s: %w", joinNodes(exited), harness.ErrNodeExited)
}

func (r *recoveryCheck) checkWrites() error {
	if r.writes > 0 && r.stage.Writes() == r.writes {
		return errors.New("no write was acknowledged")
	}
	return nil
}

func (r *recoveryCheck) checkGroups(ctx context.Context, refresh bool) (unhealthy error) {
	g, ok := harness.Can[harness.Groups](r.stage.Cluster)
	if !ok {
		return nil
	}
	for groupID, members := range g.Groups() {
		states, err := harness.States(ctx, g, groupID, members)
		if err != nil {
			return err
		}
		leaderState, hasLeader := harness.LeaderOf(states)
		if !hasLeader {
			return fmt.Errorf("replication group %d has no leader", groupID)
		}
		earlier := r.leaders[groupID]
		if refresh || earlier.End == 0 {
			r.leaders[groupID] = leaderState
		}
		for _, s := range states {
			unhealthy = cmp.Or(unhealthy, r.checkNode(s, leaderState.Node, earlier))
		}
	}
	return unhealthy
}

// checkNode compares a node with an earlier state of its leader.
func (r *recoveryCheck) checkNode(s harness.NodeState, leader harness.NodeID, earlier harness.NodeState) error {
	keepsUp := earlier.End > 0 && s.End >= earlier.End && s.Epoch == earlier.Epoch
	healthy := s.Role == harness.RoleFollower && s.Refused == "" && !s.Voteless && (s.CaughtUp || keepsUp)
	if s.Node == leader {
		healthy = s.Serving || s.Trails && keepsUp
	}
	// Until the history records a damaged node's catch-up, checkers could exempt data loss under
	// the next fault.
	status := r.nemesis.nodes.status(s.Node)
	switch {
	case !s.Up:
		return fmt.Errorf("%s does not respond", s.Node)
	case !healthy || status.damageCount > status.caughtUpAt:
		return fmt.Errorf("%s has not caught up (%s)", s.Node, cmp.Or(s.Refused, s.Detail, s.Role))
	}
	return nil
}
