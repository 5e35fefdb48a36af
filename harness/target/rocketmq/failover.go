package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
)

// This file implements manual failover in master-slave mode. RocketMQ has no command for it: an
// operator fences the master, edits the brokers' configuration files, and restarts them.

const (
	// keyAcceptSendsFrom is the property with the time before which a broker rejects sends. It can
	// be changed at run time, so it serves to fence a master.
	keyAcceptSendsFrom = "startAcceptSendRequestTimeStamp"
	// maxDrainPolls is how many times a failover checks whether the candidate has the fenced
	// master's entire log.
	maxDrainPolls = 8
)

// promoter is the admin client for master-slave mode.
type promoter struct {
	*system
	failoverLock chan struct{} // semaphore held during a promotion
}

var _ harness.Promoter = promoter{}

// Promote makes n the master, for harness.Promoter. A promotion is safe only if the old master is
// fenced and the new master has its entire log; an unsafe one needs force. It is rejected while
// another broker is paused or starting, because that broker would resume in its old role.
func (p promoter) Promote(ctx context.Context, _ int, n harness.NodeID, force bool) (harness.Promotion, error) {
	select {
	case p.failoverLock <- struct{}{}:
		defer func() { <-p.failoverLock }()
	case <-ctx.Done():
		return harness.Promotion{}, ctx.Err()
	}
	f, err := p.planFailover(ctx, n)
	if err != nil {
		return harness.Promotion{}, err
	}
	promotion := harness.Promotion{Leader: f.candidate.node, Named: n != ""}
	shouldFence := f.oldMaster.err == nil && (force || f.candidate.err == nil)
	if shouldFence {
		err = p.fenceAndDrain(ctx, &f)
	}
	if promotion.Safe = f.isSafe(); err == nil && !promotion.Safe && !force {
		err = fmt.Errorf("%w: %s may lack messages that another broker has", harness.ErrUnsafePromote, f.candidate.node)
	}
	if err == nil && !force && f.divergence != nil {
		promotion.Safe, err = false, fmt.Errorf("%w: %w", harness.ErrUnsafePromote, f.divergence)
	}
	if err != nil {
		if shouldFence {
			err = errors.Join(err, p.setAcceptSendsFrom(context.WithoutCancel(ctx), f.oldMaster.node, 0))
		}
		return promotion, err
	}
	promotion.Forced = !promotion.Safe
	promotion.Epoch, err = p.switchRoles(ctx, &f, force)
	return promotion, err
}

// failoverState is the latest known state of the brokers during a failover.
type failoverState struct {
	oldMaster, candidate brokerState
	brokers              []brokerState
	// divergence is set if a slave's log is as long as the fenced master's, but has other messages.
	// A slave that was once ahead of its master resumes at its own log end. Only a forced promotion
	// replaces its store.
	divergence error
}

// isSafe reports whether the candidate's log is as long as the old master's, and no other broker's
// log is longer.
func (f *failoverState) isSafe() bool {
	longer := func(b brokerState) bool { return b.logEnd > f.candidate.logEnd }
	return f.oldMaster.err == nil && f.candidate.err == nil && f.oldMaster.logEnd == f.candidate.logEnd &&
		!slices.ContainsFunc(f.brokers, longer)
}

// fetchFailoverState queries all brokers.
func (p promoter) fetchFailoverState(ctx context.Context, oldMaster, candidate harness.NodeID) failoverState {
	f := failoverState{brokers: p.queryGroup(ctx, 0, false)}
	for _, b := range f.brokers {
		if b.node == oldMaster {
			f.oldMaster = b
		}
		if b.node == candidate {
			f.candidate = b
		}
	}
	return f
}

// planFailover chooses the candidate for master: n or, if n is empty, the slave with the longest
// log.
func (p promoter) planFailover(ctx context.Context, n harness.NodeID) (failoverState, error) {
	if n != "" && !slices.Contains(p.groups[0], n) {
		return failoverState{}, fmt.Errorf("%s is not a broker (want one of %v)", n, p.groups[0])
	}
	f := p.fetchFailoverState(ctx, p.currentAssignment().master, n)
	for _, b := range f.brokers {
		if b.node != n && b.err != nil && !p.isStopped(b) {
			return f, fmt.Errorf("%s may restart in its old role: %w", b.node, b.err)
		}
		if n == "" && b.err == nil && b.node != f.oldMaster.node && (f.candidate.node == "" || b.logEnd > f.candidate.logEnd) {
			f.candidate = b
		}
	}
	switch {
	case f.candidate.node == "":
		return f, errors.New("no slave responds")
	case p.isStopped(f.candidate):
		return f, fmt.Errorf("%s is down", n)
	}
	return f, nil
}

// isStopped reports whether a broker is not running, so that it will pick up its new role when it
// next starts.
func (p promoter) isStopped(b brokerState) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return errors.Is(b.err, errUnreachable) && !errors.Is(b.err, context.DeadlineExceeded) && !p.starting[b.node]
}

// setAcceptSendsFrom makes a master reject sends until the given time, in Unix milliseconds.
func (p promoter) setAcceptSendsFrom(ctx context.Context, n harness.NodeID, ms int64) error {
	return p.updateBrokerConfig(ctx, n, keyAcceptSendsFrom, strconv.FormatInt(ms, 10))
}

// fenceAndDrain fences the old master, and waits a limited time for the candidate to replicate the
// rest of its log.
func (p promoter) fenceAndDrain(ctx context.Context, f *failoverState) error {
	if err := p.setAcceptSendsFrom(ctx, f.oldMaster.node, time.Now().UnixMilli()+math.MaxInt32); err != nil {
		return fmt.Errorf("disabling writes on %s: %w", f.oldMaster.node, err)
	}
	for i := 0; i < maxDrainPolls && f.candidate.err == nil; i++ {
		if !harness.Sleep(ctx, rediscoveryInterval) {
			return ctx.Err()
		}
		previousEnd, current := f.oldMaster.logEnd, p.fetchFailoverState(ctx, f.oldMaster.node, f.candidate.node)
		if current.oldMaster.err != nil {
			return fmt.Errorf("%s: %w", f.oldMaster.node, current.oldMaster.err)
		}
		// In-flight sends may still extend the log.
		*f = current
		if !f.isSafe() {
			continue
		}
		f.divergence = p.findDivergedSlave(ctx, f) // it may only have yet to index its last messages
		if f.divergence == nil && f.oldMaster.logEnd == previousEnd {
			break
		}
	}
	return nil
}

// findDivergedSlave returns an error for a slave with the old master's log end, but other queues.
func (p promoter) findDivergedSlave(ctx context.Context, f *failoverState) error {
	for _, b := range f.brokers {
		if b.err != nil || b.node == f.oldMaster.node || b.logEnd != f.oldMaster.logEnd {
			continue
		}
		if err := p.compareQueueEnds(ctx, 0, b.node, f.oldMaster.node); errors.Is(err, errDiverged) {
			return fmt.Errorf("%s: %w", b.node, err)
		}
	}
	return nil
}

// switchRoles restarts the brokers in their new roles, and returns the new epoch.
//
// A slave never truncates its log. If its log is longer than its master's, it acknowledges messages
// that it never receives. Every broker that may be ahead of the new master therefore restarts with
// an empty store.
func (p promoter) switchRoles(ctx context.Context, f *failoverState, force bool) (epoch int64, err error) {
	var emptied []harness.NodeID
	for _, b := range f.brokers {
		if b.node == f.candidate.node {
			continue
		}
		keepsLog := f.isSafe() || f.oldMaster.err != nil && f.candidate.err == nil && b.err == nil &&
			b.logEnd <= f.candidate.logEnd
		if keepsLog && force && b.err == nil && b.logEnd == f.candidate.logEnd {
			keepsLog = !errors.Is(p.compareQueueEnds(ctx, 0, b.node, f.candidate.node), errDiverged)
		}
		if !keepsLog {
			emptied = append(emptied, b.node)
		}
	}
	epoch = p.assignRoles(f.candidate.node, emptied)
	restart := []harness.NodeID{f.candidate.node}
	for _, b := range f.brokers {
		if b.node != f.candidate.node && !p.isStopped(b) && (b.node == f.oldMaster.node || slices.Contains(emptied, b.node)) {
			restart = append(restart, b.node)
		}
	}
	// A partial failover would leave two masters or none, so the restarts ignore the cancellation
	// of ctx.
	restartCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	errs := make([]error, len(restart))
	var wg sync.WaitGroup
	for i, n := range restart {
		wg.Go(func() { errs[i] = p.place.Restart(restartCtx, n) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return epoch, err
	}
	for !p.queryBroker(restartCtx, f.candidate.node).isMaster() && restartCtx.Err() == nil {
		if !harness.Sleep(ctx, rediscoveryInterval) {
			return epoch, nil
		}
	}
	for _, t := range p.knownTopics() { // the new master's store may have been emptied earlier
		_ = p.createTopicOnBroker(ctx, f.candidate.node, t) // the workload creates its topics again after the faults
	}
	return epoch, nil
}
