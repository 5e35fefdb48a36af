package harness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/histories"
)

// This file does what an operator does to a group that nobody leads, or that cannot go on as it is.

// promoteRetry is how long an operator waits between two tries of a promote.
const promoteRetry = 300 * time.Millisecond

// Order says how an operator promotes.
type Order struct {
	Group int
	Node  NodeID // empty: the system picks one
	// Safe is how long to try a safe promote before a forced one. It is tried at least once. If it
	// can never be safe, it is forced at once.
	Safe time.Duration
	// Force is how long to try a forced promote after that. 0: never.
	Force time.Duration
	// Away returns the nodes that the operator currently cannot reach because they are paused or
	// partitioned. nil: none. A forced promotion queries them anyway, to minimise data loss.
	Away func() []NodeID
}

// Promote promotes a node as an operator would, and notes it. It forces the promote only if the
// system calls it unsafe and the order allows force. The error is that of the last try, that of a
// note that could not be written, or ErrUnsupported.
func (s Stage) Promote(ctx context.Context, o Order) (Promotion, error) {
	p, ok := Can[Promoter](s.Cluster)
	if !ok {
		return Promotion{}, fmt.Errorf("promoting a node: %w", ErrUnsupported)
	}
	start := time.Now()
	for {
		done, err := o.reach(s.Cluster, p).Promote(ctx, o.Group, o.Node, false)
		if err := s.refused(ctx, o.Group, err); err != nil {
			return done, err
		}
		late := time.Since(start)+promoteRetry > o.Safe
		if errors.Is(err, ErrUnsafePromote) && o.Force > 0 && (late || errors.Is(err, ErrNeverSafe)) {
			s.Logger.Info("no safe promotion is possible, forcing one", "group", o.Group, "err", err)
			done, err = p.Promote(ctx, o.Group, o.Node, true)
			if err != nil && done.Forced { // whoever was told to lead did not answer, and may lead
				if _, err := s.Record(done.note()); err != nil {
					return done, err
				}
			}
		}
		if err == nil {
			_, err = s.Record(done.note())
			return done, err
		}
		if time.Since(start)+promoteRetry > o.Safe+o.Force || !Sleep(ctx, promoteRetry) {
			return done, err
		}
	}
}

// refused notes that a promote was refused; nil is none. One that was broken off says nothing.
func (s Stage) refused(ctx context.Context, group int, why error) error {
	if why == nil || ctx.Err() != nil {
		return nil
	}
	op := RefusalNote(group, why)
	op.Fault = histories.NoteRefused
	_, err := s.Record(op)
	return err
}

// reach returns p as the operator has it who cannot reach every node.
func (o *Order) reach(c Cluster, p Promoter) Promoter {
	sided, ok := Can[SidedPromoter](c)
	if !ok || o.Away == nil {
		return p
	}
	if away := o.Away(); len(away) > 0 {
		return sided.Without(away)
	}
	return p
}

// note is what the history says of a promote.
func (p *Promotion) note() histories.Op {
	what := histories.Promote{Epoch: p.Epoch, Safe: p.Safe, Forced: p.Forced, Named: p.Named}
	return histories.NewPromoteNote(p.Group, string(p.Leader), what, p.Held...)
}

// String returns the result of the promote, as written in the history.
func (p Promotion) String() string { return p.note().Effect }

// Waits of the operator after the load, when every node is there.
const (
	orderSafe  = 5 * time.Second
	orderForce = 10 * time.Second
)

// operate helps groups that have been stuck for a while, each once: nobody leads, or the
// configuration permits that a member stays refused and one does. An operator promotes then, safely
// or, only where divergence is permitted or no promote may be safe any more, by force. That this is
// refused is the system's doing. Where leaders are elected, nodes that do not take part join their
// group again.
func (r *run) operate(ctx context.Context, w *watch) error {
	for i := range w.groups {
		g := &w.groups[i]
		if g.operated || g.stuck.IsZero() || time.Since(g.stuck) < settle {
			continue
		}
		g.operated, g.stuck = true, time.Time{}
		stage := r.stage()
		if g.joins {
			said, err := stage.Admit(ctx, Admission{Group: i, Nodes: w.g.Groups()[i], Within: orderForce})
			if err != nil {
				return err
			}
			r.t.Logger.Info("asked nodes to rejoin their replication group", "group", i, "result", said)
			// Controllers that have begun anew know no topic, so there is nothing to lead.
			if _, led := LeaderOf(g.states); !led && said == "" && len(outsiders(g.states)) == 0 {
				r.setUpAgain(ctx)
			}
			continue
		}
		done, err := stage.Promote(ctx, Order{Group: i, Safe: w.safe})
		if errors.Is(err, ErrUnsafePromote) && (g.diverge || g.unsafe) {
			if err := r.note(RefusalNote(i, err)); err != nil {
				return err
			}
			order := Order{Group: i, Force: orderForce}
			if g.diverge {
				order.Node = g.best(done.Leader)
			}
			_, err = stage.Promote(ctx, order)
		}
		if err == nil || errors.Is(err, ErrUnsupported) || r.interrupted(ctx) {
			continue
		}
		if err := r.note(RefusalNote(i, err)); err != nil {
			return err
		}
	}
	return nil
}

// RefusalNote returns a note that records why the operator abandoned a promotion in a group.
func RefusalNote(group int, why error) histories.Op {
	op := histories.NewNote(histories.NotePromote)
	op.Part, op.Err, op.Event = int32(group), why.Error(), &histories.Event{Cause: histories.CauseOther}
	if errors.Is(why, ErrUnsafePromote) {
		op.Event.Cause = histories.CauseUnsafe
	}
	return op
}

// best is the member of a diverged group that an operator keeps: a leader that serves, because it
// may have acknowledged messages since; else the longest log that it refuses, because a leader that
// cannot confirm its log has acknowledged nothing that counts; else what the system proposes.
func (w *watched) best(proposed NodeID) NodeID {
	if lead, ok := LeaderOf(w.states); ok && lead.Serving {
		return lead.Node
	}
	longest := int64(-1)
	for _, s := range w.states {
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
		return true
	}
}
