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

// Each calls fn for all nodes concurrently, and combines their effects. Each error names its node.
// A panic becomes an error.
func Each(nodes []harness.NodeID, fn func(harness.NodeID) (harness.Effect, error)) (harness.Effect, error) {
	return forEachIndex(nodes, func(i int) (harness.Effect, error) { return fn(nodes[i]) })
}

// forEachIndex is like Each, but passes the node's index to fn.
func forEachIndex(nodes []harness.NodeID, fn func(i int) (harness.Effect, error)) (harness.Effect, error) {
	effects := make([]harness.Effect, len(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			defer harness.Guard(string(n), &errs[i])
			if effects[i], errs[i] = fn(i); errs[i] != nil {
				errs[i] = fmt.Errorf("%s: %w", n, errs[i])
			}
		})
	}
	wg.Wait()
	return combineEffects(nodes, effects), errors.Join(errs...)
}

// combineEffects sums the effects on several nodes, and prefixes each text with its node.
func combineEffects(nodes []harness.NodeID, effects []harness.Effect) harness.Effect {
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
			sum.Outcome = "" // the outcomes differ, so derive it from Count
		}
		if e.Text != "" {
			sum.Text = joinText(sum.Text, fmt.Sprintf("%s: %s", nodes[i], e.Text))
		}
	}
	return sum
}

// joinText joins two descriptions with a semicolon. Either may be empty.
func joinText(text, more string) string {
	if text == "" || more == "" {
		return text + more
	}
	return text + "; " + more
}

// without returns a copy of all with the excluded elements removed.
func without[T comparable](all []T, exclude ...T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return slices.Contains(exclude, x) })
}

// InjectEach injects a sustained fault into all nodes concurrently and returns a combined Undo. The
// Undo is never nil: if one injection fails, the others must still be healed.
func InjectEach(ctx context.Context, nodes []harness.NodeID, inject func(context.Context, harness.NodeID) (harness.Undo, error)) (harness.Undo, error) {
	undos := make([]harness.Undo, len(nodes))
	_, err := forEachIndex(nodes, func(i int) (none harness.Effect, err error) {
		undos[i], err = inject(ctx, nodes[i])
		return none, err
	})
	return func(ctx context.Context) (harness.Effect, error) {
		return forEachIndex(nodes, func(i int) (harness.Effect, error) {
			if undos[i] == nil {
				return harness.Effect{}, nil
			}
			return undos[i](ctx)
		})
	}, err
}

// Boot starts stopped nodes concurrently. A node that exits after starting is not a harness error:
// it is described in startFailures, for inclusion in the fault's effect.
func Boot(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (startFailures string, err error) {
	_, startFailures, err = startNodes(ctx, c, nodes)
	return startFailures, err
}

// startNodes is like Boot, but also returns the nodes that started successfully.
func startNodes(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (up []harness.NodeID, startFailures string, err error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok {
		return nil, "", fmt.Errorf("restart nodes: %w", harness.ErrUnsupported)
	}
	up = make([]harness.NodeID, len(nodes))
	e, err := forEachIndex(nodes, func(i int) (harness.Effect, error) {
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
// lacks. capability is a verb phrase, such as "kill a process".
func Unsupported(s Spec, capability string) error {
	return fmt.Errorf("fault %s: this combination of environment and mode cannot %s: %w", s, capability, harness.ErrUnsupported)
}

// requireCapability returns an Unsupported error if the cluster lacks the capability T.
func requireCapability[T any](c harness.Cluster, s Spec, capability string) error {
	if !hasCapability[T](c) {
		return Unsupported(s, capability)
	}
	return nil
}

// hasCapability reports whether the cluster implements the capability interface T.
func hasCapability[T any](c harness.Cluster) bool {
	_, ok := harness.Can[T](c)
	return ok
}

// appendEffectText returns the effect with the texts appended to its description.
func appendEffectText(effect harness.Effect, texts ...string) harness.Effect {
	for _, more := range texts {
		effect.Text = joinText(effect.Text, more)
	}
	return effect
}

// describeEffect copies an effect's text and outcome into the history operation of the heal.
func describeEffect(heal *histories.Op, effect harness.Effect) {
	if effect.Count > 0 {
		heal.Effect = cmp.Or(effect.Text, fmt.Sprint(effect.Count))
	} else {
		heal.Err = cmp.Or(heal.Err, effect.Text)
	}
	if effect.Outcome == "" {
		// A fault may use the phrases histories.NoChange and MayBeOut, which the history reader knows.
		injectOp := histories.NewInject(heal.Fault, histories.Event{Strike: heal.Event.Strike})
		effect.Outcome = histories.EventsOf(histories.History{injectOp, *heal}).Strikes[0].Outcome
		if effect.Outcome == histories.OutcomeNoEffect && effect.Count > 0 {
			effect.Outcome = histories.OutcomeEffective
		}
	}
	heal.Event.Outcome, heal.Event.Dropped = effect.Outcome, effect.Dropped
	heal.Event.ClockOffset, heal.Event.Late = int64(effect.ClockOffset), effect.Late
}
