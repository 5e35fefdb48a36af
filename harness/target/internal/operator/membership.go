package operator

// This file removes brokers from their replication group and adds them back, with a user's methods.

import (
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/harness"
)

// membership is what the operator knows about a broker's place in its group.
type membership struct {
	mayBeRemoved bool
	needsAdding  bool // its removal is over
	// hasUnclearRemoval means that a removal got no response, so it may yet take effect at any time.
	hasUnclearRemoval bool
}

// memberAdmin implements harness.Membership.
type memberAdmin struct{ o *Operator }

var _ harness.Membership = memberAdmin{}

// Leave implements harness.Membership.
func (a memberAdmin) Leave(ctx context.Context, _ int, n harness.NodeID) error {
	a.o.update(n, func(m *member) { m.needsAdding = false })
	err := a.o.callOnLeader(ctx, n, a.o.Calls.RemoveMember)
	if errors.Is(err, harness.ErrNotApplied) {
		return err
	}
	a.o.update(n, func(m *member) { m.mayBeRemoved, m.hasUnclearRemoval = true, m.hasUnclearRemoval || err != nil })
	if err != nil {
		return fmt.Errorf("%w: %w", harness.ErrUnclear, err)
	}
	return nil
}

// Join implements harness.Membership. After an error, the operator keeps trying.
func (a memberAdmin) Join(ctx context.Context, _ int, n harness.NodeID) error {
	var isNeeded bool
	a.o.update(n, func(m *member) { isNeeded, m.needsAdding = m.mayBeRemoved, true })
	if !isNeeded {
		return nil
	}
	return a.o.addBack(ctx, n)
}

// Recover implements harness.Membership. A user's client has no method for an unsafe recovery.
func (memberAdmin) Recover(context.Context, int, []harness.NodeID) (harness.Promotion, error) {
	return harness.Promotion{}, harness.ErrNotStranded
}

// retryAdding adds a broker again if that has failed, or if a late removal may be why it lags.
func (o *Operator) retryAdding(n harness.NodeID, m membership) {
	if !m.needsAdding {
		return
	}
	if m.mayBeRemoved || m.hasUnclearRemoval && o.isRunningBehind(n) {
		_ = o.addBack(o.ctx, n) // FailedStep reports it
	}
}

func (o *Operator) isRunningBehind(n harness.NodeID) bool {
	s := o.state(o.ctx, n)
	return s.Up && !s.Serving && !s.CaughtUp
}

func (o *Operator) addBack(ctx context.Context, n harness.NodeID) error {
	err := o.callOnLeader(ctx, n, o.Calls.AddMember)
	o.update(n, func(m *member) {
		if !m.mayBeRemoved || errors.Is(err, errNoLeader) {
			return
		}
		m.mayBeRemoved, m.failure = err != nil || !m.needsAdding, err
	})
	return err
}

var errNoLeader = fmt.Errorf("%.0wthere is no leader", harness.ErrNotApplied)

// callOnLeader asks the leader to change the membership of a broker.
func (o *Operator) callOnLeader(ctx context.Context, n harness.NodeID, method func(ctx context.Context, on, n string) error) error {
	release, err := o.takeTurn(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", harness.ErrNotApplied, err)
	}
	defer release()
	leader := o.runningLeader(ctx, o.Brokers)
	if leader == "" {
		return errNoLeader
	}
	return o.call(ctx, leader, func(ctx context.Context) error { return method(ctx, string(leader), string(n)) })
}
