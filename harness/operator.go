package harness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/histories"
)

// This file simulates a human operator, who repairs replication groups that are leaderless or
// cannot recover on their own.

// operatorRetryDelay is the delay between attempts to promote or add a node.
const operatorRetryDelay = 300 * time.Millisecond

// CustomOperator is a cluster that runs a user's own commands and methods as an operator's steps,
// such as letting a wiped node join. It starts and promotes nodes, and so must know the faults.
type CustomOperator interface {
	// FaultBegins is called before a fault stops, pauses or damages nodes, and ends before its heal.
	FaultBegins(nodes []NodeID, harm histories.Harm) (ends func())
	// FailedStep returns the error of a node's latest step, or nil.
	FailedStep(n NodeID) error
}

// Order is an operator's request for a promotion (a manual failover).
type Order struct {
	Group int
	Node  NodeID // empty: the system picks one
	// Safe is how long to retry a safe promotion, which loses no acknowledged message, before
	// forcing one. There is at least one attempt. If the promotion can never be safe, it is forced
	// immediately.
	Safe time.Duration
	// Force is how long to retry a forced promotion after that. 0 disables forcing.
	Force time.Duration
	// Away returns the nodes that the operator currently cannot reach because they are paused or
	// partitioned. nil: none. A forced promotion queries them anyway, to minimise data loss.
	Away func() []NodeID
}

// Promote promotes a node as an operator would, and records the promotion in the history. It forces
// the promotion only if the system rejects it as unsafe and o.Force allows it. It returns the error
// of the last attempt, a failure to write to the history, or ErrUnsupported.
func (s Stage) Promote(ctx context.Context, o Order) (Promotion, error) {
	p, ok := Can[Promoter](s.Cluster)
	if !ok {
		return Promotion{}, fmt.Errorf("promoting a node: %w", ErrUnsupported)
	}
	start := time.Now()
	for {
		var unreachable []NodeID
		if o.Away != nil {
			unreachable = o.Away()
		}
		promotion, err := p.Promote(WithUnreachable(ctx, unreachable), o.Group, o.Node, false)
		if err := s.recordRejection(ctx, o.Group, err); err != nil {
			return promotion, err
		}
		safeTimedOut := time.Since(start)+operatorRetryDelay > o.Safe
		if errors.Is(err, ErrUnsafePromote) && o.Force > 0 && (safeTimedOut || errors.Is(err, ErrNeverSafe)) {
			s.Logger.Info("no safe promotion is possible, forcing one", "group", o.Group, "err", err)
			promotion, err = p.Promote(ctx, o.Group, o.Node, true)
			if err != nil && promotion.Forced { // the chosen node did not respond, but may have become leader
				if _, err := s.Record(promotion.toNote()); err != nil {
					return promotion, err
				}
			}
		}
		if err == nil {
			_, err = s.Record(promotion.toNote())
			return promotion, err
		}
		if time.Since(start)+operatorRetryDelay > o.Safe+o.Force || !Sleep(ctx, operatorRetryDelay) {
			return promotion, err
		}
	}
}

// recordRejection records a rejected promotion. It does nothing if cause is nil or the attempt was
// canceled.
func (s Stage) recordRejection(ctx context.Context, group int, cause error) error {
	if cause == nil || ctx.Err() != nil {
		return nil
	}
	op := RefusalNote(group, cause)
	op.Fault = histories.NoteRefused
	_, err := s.Record(op)
	return err
}

// toNote returns the history note that describes the promotion.
func (p *Promotion) toNote() histories.Op {
	details := histories.Promote{Epoch: p.Epoch, Safe: p.Safe, Forced: p.Forced, Named: p.Named}
	return histories.NewPromoteNote(p.Group, string(p.Leader), details, p.Held...)
}

// String returns the result of the promotion, as written in the history.
func (p Promotion) String() string { return p.toNote().Effect }

// The operator's timeouts after the load, when all nodes have been restarted.
const (
	safePromotionTimeout   = 5 * time.Second
	forcedPromotionTimeout = 10 * time.Second
)

// repairStuckGroups intervenes once in each group that has been stuck for stuckGracePeriod. A group
// is stuck if it has no leader, or if its leader rejects a member and the configuration allows
// divergence.
//
// In a group that elects its leaders, it makes excluded nodes rejoin. Otherwise it attempts a safe
// promotion, and forces one only if divergence is allowed or a safe promotion may no longer be
// possible. A rejected promotion is attributed to the system under test, and is not an error.
func (r *run) repairStuckGroups(ctx context.Context, m *healthMonitor) error {
	for i := range m.groups {
		g := &m.groups[i]
		if g.repairAttempted || g.stuckSince.IsZero() || time.Since(g.stuckSince) < stuckGracePeriod {
			continue
		}
		g.repairAttempted, g.stuckSince = true, time.Time{}
		stage := r.newStage()
		if g.canRejoin {
			result, err := stage.Admit(ctx, Admission{Group: i, Nodes: m.cluster.Groups()[i], Within: forcedPromotionTimeout})
			if err != nil {
				return err
			}
			r.test.Logger.Info("asked nodes to rejoin their replication group", "group", i, "result", result)
			// Controllers that restarted with empty state know no topics, so there are no
			// partitions to lead.
			if _, hasLeader := LeaderOf(g.states); !hasLeader && result == "" && len(excludedNodes(g.states)) == 0 {
				r.repeatSetup(ctx)
			}
			continue
		}
		promotion, err := stage.Promote(ctx, Order{Group: i, Safe: m.safeTimeout})
		if errors.Is(err, ErrUnsafePromote) && (g.mayDiverge || g.mayNeedForce) {
			if err := r.recordNote(RefusalNote(i, err)); err != nil {
				return err
			}
			order := Order{Group: i, Force: forcedPromotionTimeout}
			if g.mayDiverge {
				order.Node = g.chooseLeader(promotion.Leader)
			}
			_, err = stage.Promote(ctx, order)
		}
		if err == nil || errors.Is(err, ErrUnsupported) || ctx.Err() != nil {
			continue
		}
		if err := r.recordNote(RefusalNote(i, err)); err != nil {
			return err
		}
	}
	return nil
}

// RefusalNote returns a note that records why the operator abandoned a promotion in a group.
func RefusalNote(group int, cause error) histories.Op {
	op := histories.NewNote(histories.NotePromote)
	op.Part, op.Err, op.Event = int32(group), cause.Error(), &histories.Event{Cause: histories.CauseOther}
	if errors.Is(cause, ErrUnsafePromote) {
		op.Event.Cause = histories.CauseUnsafe
	}
	return op
}

// chooseLeader returns the member of a diverged group whose log the operator keeps. It prefers a
// serving leader, which may have acknowledged messages since the divergence. Next is the rejected
// member with the longest log, because a leader that cannot confirm its log has given no binding
// acknowledgements. The fallback is the node that the system proposed.
func (g *groupHealth) chooseLeader(proposed NodeID) NodeID {
	if leader, ok := LeaderOf(g.states); ok && leader.Serving {
		return leader.Node
	}
	longest := int64(-1)
	for _, s := range g.states {
		if s.Up && s.Refused != "" && s.End > longest {
			proposed, longest = s.Node, s.End
		}
	}
	return proposed
}

// Sleep waits for d or the end of ctx. It reports whether ctx is still valid.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return ctx.Err() == nil
	}
}

// Retry calls attempt until it succeeds or ctx is done, and returns its last error. It waits for
// interval between attempts.
func Retry(ctx context.Context, interval time.Duration, attempt func() error) error {
	for {
		if err := attempt(); err == nil || !Sleep(ctx, interval) {
			return err
		}
	}
}
