package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Timeouts of a manual failover (a promotion). A safe promotion loses no acknowledged message,
// whereas a forced one may.
const (
	// safePromotionTimeout is how long a safe promotion is retried after a wipe before one is
	// forced.
	safePromotionTimeout = 2500 * time.Millisecond
	// forcedPromotionTimeout is how long a forced promotion is retried.
	forcedPromotionTimeout = 10 * time.Second
	// leaderlessGracePeriod is how long a group whose members are all up may lack a leader before
	// the operator steps in. A restarted leader resumes leadership by itself.
	leaderlessGracePeriod = 2 * time.Second
)

// groupsLosingLeader returns, in order, the replication groups that have no leader without these
// nodes. uncertain holds the groups in which no member reports leadership, but an unresponsive
// member may be the leader and return by itself. Both are empty if the cluster does not support
// promotions.
func (ns *Nodes) groupsLosingLeader(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (lost, uncertain []int, err error) {
	g, ok := harness.Can[harness.Groups](c)
	if !ok || !hasCapability[harness.Promoter](c) {
		return nil, nil, nil
	}
	isAffected := func(n harness.NodeID) bool { return slices.Contains(nodes, n) }
	for groupID, members := range g.Groups() {
		if !slices.ContainsFunc(members, isAffected) {
			continue
		}
		states, err := ns.queryGroupStates(ns.skipUnresponsive(ctx, c, nodes...), g, group{groupID, members}, nodes...)
		if err != nil {
			return nil, nil, err
		}
		leader, hasLeader := ns.leaderOf(states)
		switch {
		case hasLeader && !isAffected(leader):
		case !hasLeader && slices.ContainsFunc(states, func(s harness.NodeState) bool { return !s.Up && !isAffected(s.Node) }):
			uncertain = append(uncertain, groupID)
		default:
			lost = append(lost, groupID)
		}
	}
	return lost, uncertain, nil
}

// failover acts as an operator who promotes a new leader in replication groups whose leader was
// wiped, or that a rejected promotion left without one.
type failover struct {
	stage   harness.Stage
	nodes   *Nodes
	waitCtx context.Context // canceled when the run must stop waiting
	// afterRejection means that the failover follows a rejected promotion. No data was destroyed
	// and all members will return, so no promotion is forced.
	afterRejection bool

	summary     string
	promoted    int  // number of groups that got a new leader
	allDataLost bool // some group lost all its data, so its new leader has an empty disk
	forced      bool // some promotion was forced, and may have lost topics
}

// promotionCheck reports whether a group needs a promotion, and whether it may be forced.
type promotionCheck func(ctx context.Context, g harness.Groups, groupID int) (needed, force bool, err error)

// replaceWipedLeaders promotes new leaders while the wiped ones are still down. It returns the
// groups that have no candidate because all their members were wiped.
func (f *failover) replaceWipedLeaders(ctx context.Context, groups []int) (fullyWiped []int, err error) {
	err = f.promoteWhereNeeded(ctx, groups, func(ctx context.Context, g harness.Groups, groupID int) (needed, force bool, err error) {
		if !slices.ContainsFunc(g.Groups()[groupID], func(m harness.NodeID) bool { return !f.nodes.Wiped(m) }) {
			fullyWiped = append(fullyWiped, groupID) // the members restart empty, in their configured roles
			return false, false, nil
		}
		needed, err = f.awaitCandidate(ctx, g, groupID)
		return needed, true, err
	})
	return fullyWiped, err
}

// promoteIfLeaderless promotes a leader in each group that has none although its members are back.
func (f *failover) promoteIfLeaderless(ctx context.Context, groups []int) error {
	return f.promoteWhereNeeded(ctx, groups, f.staysLeaderless)
}

// promoteWhereNeeded promotes a leader in each group for which check asks for one. It tries a safe
// promotion first, and then a forced one if that is allowed. A rejected promotion is not an error.
func (f *failover) promoteWhereNeeded(ctx context.Context, groups []int, check promotionCheck) error {
	g, ok := harness.Can[harness.Groups](f.stage.Cluster)
	if !ok || !hasCapability[harness.Promoter](f.stage.Cluster) {
		return nil
	}
	for _, groupID := range groups {
		needed, force, err := check(ctx, g, groupID)
		if err == nil && needed {
			err = f.promoteInGroup(ctx, groupID, force && !f.afterRejection)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitCandidate waits until a group has a running member that can lead, and reports whether there
// is such a member but no leader. It waits for stopped and paused members, because the wiped node
// would otherwise return with no leader to follow. If no member with data appears in time, any
// running member qualifies.
func (f *failover) awaitCandidate(ctx context.Context, g harness.Groups, groupID int) (bool, error) {
	for start := time.Now(); ; {
		states, err := harness.States(ctx, g, groupID, g.Groups()[groupID])
		if err != nil {
			return false, err
		}
		if _, hasLeader := harness.LeaderOf(states); hasLeader {
			return false, nil
		}
		if slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Up && s.Role != harness.RoleJoining }) {
			return true, nil
		}
		if !harness.Sleep(f.waitCtx, pollInterval) {
			return false, nil
		}
		if time.Since(start) >= preconditionTimeout+harness.StartTimeOf(f.stage.Cluster) {
			up := slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Up })
			f.allDataLost = f.allDataLost || up
			return up, nil
		}
	}
}

// staysLeaderless waits until it is clear whether a group will stay without a leader. A promotion
// may be forced only if every member is up, except those that cannot start because of a corrupt
// log.
//
// A visible leader may not last. After a rejected promotion, an unavailable member may have
// recorded the new epoch, and the leader steps down when that member returns. It also steps down if
// a running member has a newer epoch that it has not seen yet.
func (f *failover) staysLeaderless(ctx context.Context, g harness.Groups, groupID int) (needed, force bool, err error) {
	start := time.Now()
	allUpSince := start
	sawMemberDown := false
	for {
		states, err := harness.States(ctx, g, groupID, g.Groups()[groupID])
		if err != nil {
			return false, false, err
		}
		if slices.ContainsFunc(states, func(s harness.NodeState) bool { return !s.Up && !f.nodes.isCorrupted(s.Node) }) {
			allUpSince, sawMemberDown = time.Now(), true
		}
		leader, hasLeader := harness.LeaderOf(states)
		if hasLeader && !slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Up && s.Epoch > leader.Epoch }) {
			settled := !sawMemberDown || time.Since(allUpSince) >= leaderlessGracePeriod ||
				time.Since(start) >= preconditionTimeout
			if !f.afterRejection || settled || !harness.Sleep(f.waitCtx, pollInterval) {
				return false, false, nil
			}
			continue
		}
		if time.Since(allUpSince) >= leaderlessGracePeriod || time.Since(start) >= preconditionTimeout {
			f.allDataLost = f.allDataLost ||
				!slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Role != harness.RoleJoining })
			return true, time.Since(allUpSince) >= leaderlessGracePeriod, nil
		}
		if !harness.Sleep(f.waitCtx, pollInterval) {
			return false, false, nil
		}
	}
}

// promoteInGroup promotes a leader in one group. A rejection is recorded in the history.
func (f *failover) promoteInGroup(ctx context.Context, groupID int, force bool) error {
	req := harness.Order{Group: groupID, Safe: preconditionTimeout}
	if force {
		req = harness.Order{Group: groupID, Safe: safePromotionTimeout, Force: forcedPromotionTimeout}
	}
	members := harness.GroupsOf(f.stage.Cluster)[groupID]
	req.Away = func() []harness.NodeID { return f.nodes.unreachableByOperator(members) }
	promotion, err := f.stage.Promote(ctx, req)
	if err != nil {
		f.summary = joinText(f.summary, fmt.Sprintf("promotion in group %d failed: %v", groupID, err))
		_, err = f.stage.Record(harness.RefusalNote(groupID, err))
		return err
	}
	f.promoted++
	f.forced = f.forced || promotion.Forced
	f.summary = joinText(f.summary, fmt.Sprintf("then promotion in group %d: %s", groupID, promotion))
	return nil
}

// recreateTopicsTimeout bounds one attempt to recreate lost topics.
const recreateTopicsTimeout = 5 * time.Second

// recreateTopics recreates the topics, as an operator would, if the failover may have lost them or
// always is set. A failure is only added to the summary.
func (f *failover) recreateTopics(ctx context.Context, always bool) {
	if f.stage.Restore == nil || !always && !f.allDataLost && !f.forced {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recreateTopicsTimeout)
	defer cancel()
	result := "topics recreated"
	switch err := f.stage.Restore(ctx); {
	case err != nil && errors.Is(ctx.Err(), context.Canceled):
		result = "the topics are recreated later"
	case err != nil:
		result = fmt.Sprintf("the topics could not be recreated: %v", err)
	}
	f.summary = joinText(f.summary, result)
}

// withBackgroundRetry wraps recreate so that it is retried in the background after a failure. Other
// faults may keep a group unavailable for longer than an injection waits. If the topics were never
// recreated, clients would stall through no fault of the system.
func (r *runner) withBackgroundRetry(recreate func(context.Context) error) func(context.Context) error {
	retryLoop := func() (err error) {
		defer harness.Guard("recreating the topics", &err)
		for failed := true; failed && harness.Sleep(r.watchCtx, pollInterval); {
			ctx, cancel := context.WithTimeout(r.watchCtx, recreateTopicsTimeout)
			attemptErr := recreate(ctx)
			cancel()
			failed = attemptErr != nil
			r.stage.Logger.Info("retrying topic creation", "err", attemptErr)
		}
		return nil
	}
	return func(ctx context.Context) error {
		err := recreate(ctx)
		if err != nil {
			r.watchers.Go(func() { r.fail(retryLoop()) })
		}
		return err
	}
}
