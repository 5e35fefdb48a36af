package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// maxRejoins is how often the rejoin command may fail while the leader runs.
const maxRejoins = 3

// settleTimeout is how long followers may take to process the last writes of a stopped leader.
const settleTimeout = 5 * time.Second

// promoter performs manual failovers with the user's Promote.
type promoter struct{ o *Operator }

// Promote implements harness.Promoter. It stops the old leader, whether or not a fault has isolated it,
// and promotes a follower. The other brokers then restart in the background, to follow the new leader.
func (p promoter) Promote(ctx context.Context, _ int, n harness.NodeID, force bool) (harness.Promotion, error) {
	o := p.o
	release, err := o.takeTurn(ctx)
	if err != nil {
		return harness.Promotion{}, err
	}
	defer release()
	o.mu.Lock()
	old, promotion := o.leader, harness.Promotion{Leader: n, Epoch: o.epoch, Named: n != ""}
	o.mu.Unlock()
	if n == old {
		if promotion.Safe = o.state(ctx, n).Role == harness.RoleLeader; !promotion.Safe {
			return promotion, fmt.Errorf("%s does not respond as the leader", n)
		}
		return promotion, nil
	}
	followers := slices.DeleteFunc(o.others(old), func(f harness.NodeID) bool {
		return slices.Contains(harness.Unreachable(ctx), f) || slices.Contains(o.Observers, f)
	})
	mayProceed := func(err error) bool { return err == nil || force && errors.Is(err, harness.ErrUnsafePromote) }
	// Do not stop a leader for a promotion that is bound to be rejected.
	if _, err := o.chooseLeader(o.states(ctx, followers), n); !mayProceed(err) {
		return promotion, err
	}

	o.setFenced(true)
	defer o.setFenced(false)
	if err := o.stop(old); err != nil {
		return promotion, fmt.Errorf("stop the old leader %s: %w", old, err)
	}
	promotion.Leader, err = o.chooseLeader(o.settledStates(followers), n)
	if !mayProceed(err) {
		return promotion, err
	}
	promotion.Safe, promotion.Forced, promotion.Epoch = err == nil, err != nil, o.appoint(promotion.Leader)
	o.callPromote(promotion.Leader) // after an error it may lead all the same, so completePromotion retries
	return promotion, nil
}

func (o *Operator) setFenced(isFenced bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isFenced = isFenced
}

// stop shuts a broker down, and has it started again unless a fault keeps it down.
func (o *Operator) stop(n harness.NodeID) error {
	wasRunning, err := o.Place.Stop(o.ctx, n)
	o.update(n, func(m *member) { m.needsStart = m.needsStart || wasRunning })
	return err
}

// settledStates returns the followers' states once their positions have stopped changing.
func (o *Operator) settledStates(followers []harness.NodeID) []harness.NodeState {
	deadline := time.Now().Add(settleTimeout)
	before := o.states(o.ctx, followers)
	for harness.Sleep(o.ctx, retryInterval) {
		now := o.states(o.ctx, followers)
		isSettled := slices.EqualFunc(before, now, func(a, b harness.NodeState) bool { return a.Up == b.Up && a.End == b.End })
		if isSettled || time.Now().After(deadline) {
			return now
		}
		before = now
	}
	return nil
}

// chooseLeader returns the named follower, or else the most advanced one. The error wraps
// harness.ErrUnsafePromote if that follower may lack an acknowledged write.
//
// Such a write is on the leader and on Copies-1 followers. So if more complete followers respond than
// can have missed it, one of them has it, and so has every follower that is at least as advanced.
func (o *Operator) chooseLeader(followers []harness.NodeState, named harness.NodeID) (harness.NodeID, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	followers = slices.DeleteFunc(slices.Clone(followers), func(s harness.NodeState) bool { return !s.Up })
	slices.SortStableFunc(followers, func(a, b harness.NodeState) int {
		return cmp.Or(cmp.Compare(o.members[b.Node].epoch, o.members[a.Node].epoch), cmp.Compare(b.End, a.End))
	})
	i := slices.IndexFunc(followers, func(s harness.NodeState) bool { return named == "" || s.Node == named })
	if i < 0 {
		return "", fmt.Errorf("%s cannot be promoted: it does not respond, or is an observer", cmp.Or(named, "a follower"))
	}
	chosen, best := followers[i], followers[0]
	complete := 0
	for _, s := range followers {
		if o.members[s.Node].isComplete {
			complete++
		}
	}
	mayMiss := len(o.Brokers) - len(o.Observers) - o.Copies
	// While the leader runs, one of the followers is always a little ahead.
	isBehind := o.members[chosen.Node].epoch < o.epoch || chosen.End < best.End && !chosen.CaughtUp
	var err error
	switch {
	case o.Copies < 2:
		err = fmt.Errorf("%w: %w: only the leader needs to have a write (promote:follower forces one)", harness.ErrUnsafePromote, harness.ErrNeverSafe)
	case complete <= mayMiss:
		err = fmt.Errorf("%w: %d followers with a complete log respond (want %d)", harness.ErrUnsafePromote, complete, mayMiss+1)
	case isBehind:
		err = fmt.Errorf("%w: %s is behind %s", harness.ErrUnsafePromote, chosen.Node, best.Node)
	}
	return chosen.Node, err
}

// appoint makes a broker the leader of a new epoch, and returns that.
func (o *Operator) appoint(leader harness.NodeID) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range o.members {
		m.isComplete = false
	}
	old, promoted := o.members[o.leader], o.members[leader]
	old.rejoinsNext, old.failure = o.HasRejoin, nil
	o.leader, o.epoch, o.isFenced = leader, o.epoch+1, false
	promoted.epoch, promoted.rejoinsNext = o.epoch, false
	return o.epoch
}

func (o *Operator) callPromote(n harness.NodeID) {
	err := o.call(o.ctx, n, func(ctx context.Context) error { return o.Calls.Promote(ctx, string(n)) })
	o.update(n, func(m *member) { m.failure = err })
}

// completePromotion calls Promote again if the promoted broker is a follower, because the call has
// failed or a crash has undone it.
func (o *Operator) completePromotion(n harness.NodeID) {
	release, err := o.takeTurn(o.ctx)
	if err != nil {
		return
	}
	defer release()
	if o.Leader() != n {
		return
	}
	switch o.state(o.ctx, n).Role {
	case harness.RoleFollower:
		o.callPromote(n)
	case harness.RoleLeader:
		o.update(n, func(m *member) { m.failure = nil })
	}
}

// stopForNewLeader shuts down a running follower of an earlier leader, once the new one runs.
func (o *Operator) stopForNewLeader(n harness.NodeID) {
	if !o.state(o.ctx, n).Up || o.runningLeader(o.ctx, o.Brokers) == "" {
		return
	}
	wasRunning, _ := o.Place.Stop(o.ctx, n) // after an error, the next step tries again
	if wasRunning {
		o.update(n, func(m *member) { m.needsStart, m.rejoinsNext = true, o.HasRejoin && m.epoch < o.epoch })
	}
}

// needsNewDisk reports whether to give up a broker's data, so that it joins again. A fault that interrupts
// a rejoin can leave that data unusable. The other brokers must have as many copies as a write needs.
func (o *Operator) needsNewDisk(n harness.NodeID, startErr error) bool {
	if !errors.Is(startErr, target.ErrNotPrepared) || errors.Is(startErr, errWaiting) {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	copies := 1 // the leader's
	for _, other := range o.others(n) {
		if other != o.leader && o.members[other].isComplete && !slices.Contains(o.Observers, other) {
			copies++
		}
	}
	m := o.members[n]
	isBeyondRepair := o.hasRejoined && m.planned.Rejoin && m.failedRejoins >= maxRejoins
	return isBeyondRepair && copies >= o.Copies
}

// ReportedGroups wraps the brokers' states. A follower has not caught up while it still has to restart for a
// new leader, so that a run waits for that.
func (o *Operator) ReportedGroups() harness.Groups { return reportedGroups{o.Groups, o} }

type reportedGroups struct {
	admin harness.Groups
	o     *Operator
}

func (g reportedGroups) Groups() [][]harness.NodeID { return g.admin.Groups() }

func (g reportedGroups) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	s, err := g.admin.State(ctx, group, n)
	g.o.mu.Lock()
	defer g.o.mu.Unlock()
	if m, isBroker := g.o.members[n]; isBroker && s.CaughtUp && m.epoch < g.o.epoch {
		s.CaughtUp, s.Detail = false, "it has not restarted since the promotion"
	}
	if m, isBroker := g.o.members[n]; isBroker && s.CaughtUp && m.mayBeRemoved {
		s.CaughtUp, s.Detail = false, "it has not been added since its removal"
	}
	s.Superseded = s.Superseded && (g.o.epoch == 0 || n != g.o.leader) // it need not have acknowledged anything
	return s, err
}
