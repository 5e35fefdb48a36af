package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/waits"
)

// reassignFault moves all topic partitions off a node, which deletes its replicas. In the "swap"
// variant, a second reassignment at half time moves them back and drains another node instead. The
// heal gives every node a replica of every partition again.
type reassignFault struct {
	Victims
}

var (
	_ harness.Fault = (*reassignFault)(nil)
	_ finalHealer   = (*reassignFault)(nil)
)

func newReassign(s Spec, n *Nodes) harness.Fault { return &reassignFault{Victims{s, n}} }

// Supports implements harness.Fault.
func (f *reassignFault) Supports(c harness.Cluster) error {
	r, ok := harness.Can[harness.Reassigner](c)
	if !ok || !hasCapability[harness.Partitioned](c) {
		return Unsupported(f.Spec, "reassign partitions")
	}
	if minReplicas := max(r.FewestReplicas(), 1); len(dataNodes(c)) <= minReplicas {
		return fmt.Errorf("fault %s: a partition needs %d replicas, so none can be moved off a node (add nodes)", f.Spec, minReplicas)
	}
	return f.Victims.Supports(c)
}

// Draw implements harness.Fault by selecting the nodes to drain, in order.
func (f *reassignFault) Draw(ctx context.Context, c harness.Cluster, planned harness.Strike) ([]harness.NodeID, error) {
	if slices.ContainsFunc(f.Nodes.activeFaults(), (*Kind).reassigns) {
		return nil, fmt.Errorf("%w: a partition reassignment is already in progress", harness.ErrNotNow)
	}
	nodes, err := f.Victims.Draw(ctx, c, planned)
	if err != nil || f.Spec.Shape != variantSwap {
		return nodes, err
	}
	others := without(dataNodes(c), nodes...)
	return append(nodes, others[Random(planned, streamSides).IntN(len(others))]), nil
}

// Inject implements harness.Fault. The effect counts the replicas that were moved off the nodes.
func (f *reassignFault) Inject(ctx context.Context, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	var effect harness.Effect
	for _, n := range nodes {
		moveCtx, cancel := context.WithTimeout(ctx, planned.For/time.Duration(len(nodes)))
		moved := f.drainNode(moveCtx, s.Cluster, n, func() {})
		<-moveCtx.Done()
		cancel()
		effect.Count += moved.Count
		effect.Text = joinText(effect.Text, moved.Text)
	}
	return f.undo(s, effect), nil
}

// injectStep is like Inject, for a step of an episode (an ordered group of faults). The episode
// signals when each reassignment ends.
func (f *reassignFault) injectStep(ctx context.Context, s *episodeStep) harness.Undo {
	var effect harness.Effect
	for i, n := range s.nodes {
		moveEnd := s.swapDue
		if i == len(s.nodes)-1 {
			moveEnd = s.healDue
		}
		moveCtx, cancel := context.WithCancel(ctx)
		go func() {
			defer cancel()
			select {
			case <-moveEnd.done:
			case <-s.healDue.done:
			case <-ctx.Done():
			}
		}()
		moved := f.drainNode(moveCtx, s.stage.Cluster, n, func() { s.drainingNode.Store(&n) })
		<-moveCtx.Done()
		effect.Count += moved.Count
		effect.Text = joinText(effect.Text, moved.Text)
		if s.healDue.hasFired() {
			break
		}
	}
	return f.undo(s.stage, effect)
}

func (f *reassignFault) undo(s harness.Stage, effect harness.Effect) harness.Undo {
	return func(ctx context.Context) (harness.Effect, error) {
		if err := f.finalHeal(ctx, s); err != nil {
			effect.Text = joinText(effect.Text, "the reassignment could not be reverted: "+err.Error())
		}
		return effect, nil
	}
}

// drainNode reassigns the partitions to all nodes except n, and waits for them to move.
func (f *reassignFault) drainNode(ctx context.Context, c harness.Cluster, n harness.NodeID, onAccepted func()) harness.Effect {
	r, _ := harness.Can[harness.Reassigner](c) // Supports has checked both
	p, _ := harness.Can[harness.Partitioned](c)
	err := harness.Retry(ctx, pollInterval, func() error {
		err := r.Reassign(ctx, without(dataNodes(c), n))
		if err != nil && !errors.Is(err, harness.ErrNotApplied) {
			f.Nodes.mayUndoHeal.Store(true)
		}
		return err
	})
	if err != nil {
		return harness.Effect{Text: fmt.Sprintf("no reassignment away from %s was accepted: %v", n, err)}
	}
	onAccepted()
	moved := make(map[int32]bool)
	_ = harness.Retry(ctx, pollInterval, func() error { // partitions that do not move in time are not counted
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		all, err := p.Partitions(ctx)
		for part, replicas := range all {
			if slices.Contains(replicas.InSync, n) || slices.Contains(replicas.Behind, n) {
				err = harness.ErrNotNow
			} else {
				moved[part] = true
			}
		}
		return err
	})
	return harness.Effect{Count: int64(len(moved)), Text: fmt.Sprintf("%d partitions moved off %s", len(moved), n)}
}

// finalHeal implements finalHealer. It assigns every partition to every data node.
func (f *reassignFault) finalHeal(ctx context.Context, s harness.Stage) error {
	r, _ := harness.Can[harness.Reassigner](s.Cluster)
	ctx, cancel := context.WithTimeout(ctx, adminRetryTimeout)
	defer cancel()
	return harness.Retry(ctx, pollInterval, func() error {
		err := r.Reassign(ctx, dataNodes(s.Cluster))
		if err != nil {
			waits.Explain(ctx, "reverting the reassignment: "+err.Error())
		}
		return err
	})
}
