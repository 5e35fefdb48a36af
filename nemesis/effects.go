package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Each calls do for all nodes at once, and combines their effects. An error names its node. A panic
// becomes an error.
func Each(nodes []harness.NodeID, do func(harness.NodeID) (harness.Effect, error)) (harness.Effect, error) {
	return each(nodes, func(i int) (harness.Effect, error) { return do(nodes[i]) })
}

// each is Each with the indexes of the nodes.
func each(nodes []harness.NodeID, do func(i int) (harness.Effect, error)) (harness.Effect, error) {
	effects := make([]harness.Effect, len(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			defer harness.Guard(string(n), &errs[i])
			if effects[i], errs[i] = do(i); errs[i] != nil {
				errs[i] = fmt.Errorf("%s: %w", n, errs[i])
			}
		})
	}
	wg.Wait()
	return combine(nodes, effects), errors.Join(errs...)
}

// combine adds effects up. Of several nodes, each text says whose it is.
func combine(nodes []harness.NodeID, effects []harness.Effect) harness.Effect {
	if len(effects) == 1 {
		return effects[0]
	}
	var sum harness.Effect
	for i, e := range effects {
		sum.Count += e.Count
		sum.ClockOffset = cmp.Or(sum.ClockOffset, e.ClockOffset)
		if e.Dropped != nil {
			sum.Dropped = cmp.Or(sum.Dropped, &histories.Dropped{})
			sum.Dropped.Nodes = append(sum.Dropped.Nodes, e.Dropped.Nodes...)
			sum.Dropped.Files = append(sum.Dropped.Files, e.Dropped.Files...)
		}
		if i == 0 || e.Outcome == histories.OutcomeIndeterminate {
			sum.Outcome = e.Outcome
		} else if sum.Outcome != e.Outcome && sum.Outcome != histories.OutcomeIndeterminate {
			sum.Outcome = "" // the nodes differ, so Count decides
		}
		if e.Text != "" {
			sum.Text = and(sum.Text, fmt.Sprintf("%s: %s", nodes[i], e.Text))
		}
	}
	return sum
}

// and joins what was said to what is said now; either may be nothing.
func and(said, more string) string {
	if said == "" || more == "" {
		return said + more
	}
	return said + "; " + more
}

// without returns a copy of all that lacks some.
func without[T comparable](all []T, some ...T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return slices.Contains(some, x) })
}

// retry calls try until it succeeds or ctx ends, and returns its last error.
func retry(ctx context.Context, try func() error) error {
	for {
		if err := try(); err == nil || !harness.Sleep(ctx, drawRetry) {
			return err
		}
	}
}

// InjectEach injects a sustained fault into all nodes concurrently and returns a combined Undo. The
// Undo is never nil: if one injection fails, the others must still be healed.
func InjectEach(ctx context.Context, nodes []harness.NodeID, inject func(context.Context, harness.NodeID) (harness.Undo, error)) (harness.Undo, error) {
	undos := make([]harness.Undo, len(nodes))
	_, err := each(nodes, func(i int) (none harness.Effect, err error) {
		undos[i], err = inject(ctx, nodes[i])
		return none, err
	})
	return func(ctx context.Context) (harness.Effect, error) {
		return each(nodes, func(i int) (harness.Effect, error) {
			if undos[i] == nil {
				return harness.Effect{}, nil
			}
			return undos[i](ctx)
		})
	}, err
}

// Boot starts stopped nodes concurrently. A node that exits after starting is not a harness error:
// it is described in refused, for inclusion in the fault's effect.
func Boot(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (refused string, err error) {
	_, refused, err = boot(ctx, c, nodes)
	return refused, err
}

// boot does what Boot does, and returns those of the nodes that run.
func boot(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (up []harness.NodeID, refused string, err error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok {
		return nil, "", fmt.Errorf("restart nodes: %w", harness.ErrUnsupported)
	}
	up = make([]harness.NodeID, len(nodes))
	e, err := each(nodes, func(i int) (harness.Effect, error) {
		err := k.Boot(ctx, nodes[i])
		if errors.Is(err, harness.ErrNodeExited) {
			return harness.Effect{Text: fmt.Sprintf("%s failed to restart: %v", nodes[i], err)}, nil
		}
		if err == nil {
			up[i] = nodes[i]
		}
		return harness.Effect{}, err
	})
	return without(up, ""), e.Text, err
}

// Unsupported returns an error, wrapping harness.ErrUnsupported, for a capability that the cluster
// lacks. ability is a verb phrase, such as "kill a process".
func Unsupported(s Spec, ability string) error {
	return fmt.Errorf("fault %s: this combination of environment and mode cannot %s: %w", s, ability, harness.ErrUnsupported)
}

// lacks returns the error of Unsupported if a cluster does not have the ability T, and else nil.
func lacks[T any](c harness.Cluster, s Spec, ability string) error {
	if !has[T](c) {
		return Unsupported(s, ability)
	}
	return nil
}

// has reports whether a cluster has the ability T.
func has[T any](c harness.Cluster) bool {
	_, ok := harness.Can[T](c)
	return ok
}

// saying adds to the text of an effect what a part of a heal has said.
func saying(effect harness.Effect, said ...string) harness.Effect {
	for _, more := range said {
		effect.Text = and(effect.Text, more)
	}
	return effect
}

// describeEffect puts the text and the outcome of an effect into the op of its heal.
func describeEffect(heal *histories.Op, effect harness.Effect) {
	if effect.Count > 0 {
		heal.Effect = cmp.Or(effect.Text, fmt.Sprint(effect.Count))
	} else {
		heal.Err = cmp.Or(heal.Err, effect.Text)
	}
	if effect.Outcome == "" {
		// A fault may use the phrases histories.NoChange and MayBeOut, which the history reader knows.
		injection := histories.NewInject(heal.Fault, histories.Event{Strike: heal.Event.Strike})
		effect.Outcome = histories.EventsOf(histories.History{injection, *heal}).Strikes[0].Outcome
		if effect.Outcome == histories.OutcomeNoEffect && effect.Count > 0 {
			effect.Outcome = histories.OutcomeEffective
		}
	}
	heal.Event.Outcome, heal.Event.Dropped = effect.Outcome, effect.Dropped
	heal.Event.ClockOffset, heal.Event.Late = int64(effect.ClockOffset), effect.Late
}
