package harness

// This file tells a target whose Groups.State omits a field from a cluster that fails to recover. The
// first is a mistake in the target, and must not become an anomaly of the system.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// firstLeaderTimeout is how long a cluster that has started may take to have a serving leader.
const firstLeaderTimeout = 15 * time.Second

var (
	errNoRoles = errors.New("the target's Groups.State sets Up and Role for no node, " +
		"so a run cannot tell when the cluster has recovered: set both, or omit System.Operator")
	errNeverServing = errors.New("the target's Groups.State sets neither Serving for the leader nor CaughtUp for a follower, " +
		"so a run cannot tell when the cluster has recovered: set both, or omit System.Operator")
	errNeverCaughtUp = errors.New("the target's Groups.State has never set CaughtUp, even for a follower at its leader's End, " +
		"so a run cannot tell when the cluster has recovered: set it, or omit System.Operator")
)

// awaitFirstLeader returns the states of a group before the load. It waits for a leader that is serving or
// says why it is not, so that a target needs no readiness check of its own for that.
func (r *run) awaitFirstLeader(ctx context.Context, g Groups, group int, members []NodeID) ([]NodeState, error) {
	ctx, end := waits.Begin(ctx, "a serving leader")
	defer end()
	_, isExternal := Can[External](r.test.Cluster)
	_, needsPromotion := Can[Promoter](r.test.Cluster)
	deadline := time.Now().Add(firstLeaderTimeout + StartTimeOf(r.test.Cluster))
	for {
		states, err := States(ctx, g, group, members)
		if err != nil {
			return nil, fmt.Errorf("asking for the leader of group %d: %w", group, err)
		}
		r.noteCatchUps(states)
		leader, hasLeader := LeaderOf(states)
		isExplained := leader.Trails || leader.Detail != "" || len(excludedNodes(states)) > 0
		isSilent := hasLeader && !leader.Serving && !isExplained
		switch timedOut := time.Now().After(deadline); {
		case isExternal || hasLeader && !isSilent || !hasLeader && needsPromotion:
			return states, nil
		case timedOut && !slices.ContainsFunc(states, saysAnything):
			return nil, errNoRoles
		case timedOut && isSilent && !r.sawCatchUp:
			return nil, errNeverServing
		case timedOut && isSilent:
			return nil, fmt.Errorf("the target's Groups.State does not set Serving for the leader %s, and gives no Detail", leader.Node)
		case timedOut || !Sleep(ctx, recoveryPollInterval):
			return states, nil
		}
	}
}

func saysAnything(s NodeState) bool { return s.Up && s.Role != "" || !s.Up && s.Detail != "" }

func (r *run) noteCatchUps(states []NodeState) {
	r.sawCatchUp = r.sawCatchUp || slices.ContainsFunc(states, func(s NodeState) bool { return s.CaughtUp && s.Role != RoleLeader })
}

// checkCatchUpIsReported returns an error if a failed recovery shows only that CaughtUp is never set. A
// target may leave it false until the first write, so this cannot be known before the load.
func (r *run) checkCatchUpIsReported(m *healthMonitor) error {
	for i := range m.groups {
		r.noteCatchUps(m.groups[i].states)
	}
	isRealProblem := func(p healthProblem) bool {
		states := m.groups[p.group].states
		leader, _ := LeaderOf(states)
		isExplained := p.noteKind != histories.NoteLags || p.detail != "" || p.permanent
		return isExplained || slices.ContainsFunc(states, func(s NodeState) bool {
			return s.Node == p.node && (s.End != leader.End || s.Cause != "" || s.Role != RoleFollower && s.Role != "")
		})
	}
	if r.sawCatchUp || len(m.problems) == 0 || slices.ContainsFunc(m.problems, isRealProblem) {
		return nil
	}
	return errNeverCaughtUp
}
