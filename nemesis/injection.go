package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// injection is one fault injection in progress, from node selection to the heal.
type injection struct {
	nemesis *Nemesis
	stage   harness.Stage
	planned harness.Strike
	// number is the 1-based position in the plan. It links the injection to its heal in the
	// history, even if another injection of the same fault affects the same nodes meanwhile.
	number int
	builtFault
	step          *episodeStep   // nil unless the injection is part of an episode (an ordered group of faults)
	optional      bool           // a skip is not recorded in the history
	skipReason    error          // non-nil if the injection must be skipped
	onInjected    func()         // called once the fault is injected; may be nil
	triggerNode   harness.NodeID // the node whose event triggered the fault, if any
	nodes         []harness.NodeID
	links         *histories.Links // nil unless the fault is a partial network partition
	replicaStates []histories.Held // the replicas' offsets just before the injection
	isolation     *histories.Apart // when the nodes were certainly unreachable, or nil
	diskWatch
}

// run selects the nodes, injects the fault, waits, and heals it.
func (inj *injection) run(ctx context.Context) (err error) {
	defer harness.Guard("fault "+inj.planned.Fault, &err)
	defer func() { err = errors.Join(err, inj.resumeDisks(ctx)) }()
	if err := inj.selectNodes(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, harness.ErrNotNow) {
			return inj.recordSkipped(err)
		}
		return fmt.Errorf("fault %s: choosing nodes: %w", inj.planned.Fault, err)
	}
	if inj.kind.Downs && !inj.kind.Freezes && !hasCapability[harness.Simulator](inj.stage.Cluster) { // simulated pauses are instantaneous
		inj.nemesis.nodes.awaitPendingPauses(ctx, inj.nodes)
	}
	if inj.kind.Harm != histories.HarmNone && inj.triggerNode == "" { // the query would delay a triggered fault too long
		inj.replicaStates = inj.nemesis.nodes.queryReplicaStates(ctx, inj.stage.Cluster, inj.nodes)
	}
	// Start a request burst, so that the fault hits requests in flight.
	if inj.planned.Burst > 0 && inj.triggerNode == "" && inj.stage.Burst != nil {
		inj.stage.Burst(inj.planned.Pick + uint64(inj.planned.ID))
		harness.Sleep(ctx, inj.planned.Burst)
	}
	before := time.Now()
	recorded, err := inj.stage.Record(inj.injectOp())
	if err != nil {
		return err
	}
	began := time.Now()
	label := strings.TrimSpace(inj.planned.Fault + " " + joinNodes(inj.nodes))
	if inj.links != nil {
		label = inj.planned.Fault + " " + inj.links.String()
	}
	inj.nemesis.addActiveLabel(label)
	var undo harness.Undo
	// From here on, the fault must be healed on every return path.
	defer func() {
		if inj.isolation != nil {
			inj.isolation.To = recorded.Time + int64(time.Since(began))
		}
		if inj.kind.Freezes && !inj.nemesis.nodes.stillPausedBy(inj.number, inj.nodes) {
			inj.isolation = nil // a node that was killed while paused has returned early
		}
		err = errors.Join(err, inj.heal(ctx, undo))
		inj.nemesis.removeActiveLabel(label)
	}()
	disablesNodes := inj.kind.Downs || inj.kind.Freezes || inj.kind.Harm == histories.HarmWrites || inj.kind.Harm.DestroysFlushedData()
	if listener, ok := harness.Can[harness.CustomOperator](inj.stage.Cluster); ok && disablesNodes {
		defer listener.FaultBegins(inj.nodes, inj.kind.Harm)()
	}
	if inj.step != nil {
		undo, err = inj.step.apply(ctx)
	} else {
		undo, err = inj.Inject(ctx, inj.stage, inj.planned, inj.nodes)
	}
	err = errors.Join(err, inj.resumeDisks(ctx))
	if inj.kind.Freezes {
		inj.nemesis.nodes.update(inj.nodes, func(c *nodeStatus) { c.pendingPauses-- })
	}
	if inj.onInjected != nil {
		inj.onInjected()
	}
	if err != nil {
		if ctx.Err() != nil {
			return nil // interrupted; the deferred heal undoes the partial injection
		}
		return fmt.Errorf("fault %s on %s: %w", inj.planned.Fault, joinNodes(inj.nodes), err)
	}
	if sameSide, isolates := inj.isolatesNodes(); isolates {
		inj.isolation = &histories.Apart{From: recorded.Time + int64(time.Since(before)), Sides: sameSide}
	}
	return inj.awaitHealTime(ctx, inj.planned.For-time.Since(began))
}

// awaitHealTime waits until the heal is due.
func (inj *injection) awaitHealTime(ctx context.Context, remaining time.Duration) error {
	if inj.step != nil {
		inj.step.healDue.await(ctx)
		return nil
	}
	if inj.planned.Until == nil {
		harness.Sleep(ctx, remaining)
		inj.delayHealWhileStalled(ctx)
		return nil
	}
	return inj.awaitTrigger(ctx, inj.planned.Until, remaining, false)
}

// isolatingFault is a fault that can isolate its nodes from the rest of the cluster.
type isolatingFault interface {
	// isolates reports in ok whether the affected nodes are isolated until the heal. sameSide is
	// true if they can still reach each other.
	isolates(nodes []harness.NodeID) (sameSide, ok bool)
}

// isolatesNodes reports in ok whether the affected nodes are unreachable from the others until the
// heal starts. sameSide is true if they form one side of a network partition.
func (inj *injection) isolatesNodes() (sameSide, ok bool) {
	if f, ok := inj.Fault.(isolatingFault); ok && inj.links == nil {
		return f.isolates(inj.nodes)
	}
	return false, inj.kind.Freezes || inj.kind.Downs && !inj.kind.Restarts
}

// selectNodes selects the affected nodes. If no node qualifies yet, it retries until a deadline,
// which for a fixed schedule is no later than the end of the plan.
func (inj *injection) selectNodes(ctx context.Context) error {
	if inj.skipReason != nil || inj.step != nil { // an episode selects the nodes of its steps
		return inj.skipReason
	}
	deadline := min(inj.planned.At+preconditionTimeout+harness.StartTimeOf(inj.stage.Cluster), inj.nemesis.end)
	if inj.nemesis.plan.Sequential || inj.nemesis.plan.Episodic() { // stopped nodes have restarted, and the end of the plan may have moved
		deadline = inj.planned.At + preconditionTimeout
	}
	if inj.planned.When != nil {
		if err := inj.awaitTrigger(ctx, inj.planned.When, preconditionTimeout, true); err != nil {
			return err
		}
	}
	if inj.planned.When != nil || inj.planned.After != 0 { // the start time depends on earlier events
		deadline = time.Since(inj.stage.Start) + preconditionTimeout + harness.StartTimeOf(inj.stage.Cluster)
	}
	if inj.spec.Moment != "" {
		return inj.selectTriggeredNode(ctx, deadline)
	}
	if err := inj.watchDisks(ctx); err != nil {
		return err
	}
	for {
		if err := inj.nemesis.protection.skipReason(time.Since(inj.stage.Start)); err != nil {
			return err
		}
		err := inj.trySelectNodes(ctx)
		if errors.Is(err, errRestarting) {
			deadline = max(deadline, time.Since(inj.stage.Start)+preconditionTimeout)
		}
		if !errors.Is(err, harness.ErrNotNow) || time.Since(inj.stage.Start) >= deadline || !harness.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

// trySelectNodes makes one attempt to select the nodes, and marks them as affected.
func (inj *injection) trySelectNodes(ctx context.Context) error {
	return inj.nemesis.nodes.withSelectionLock(ctx, func() error {
		nodes, err := inj.affectedNodes(ctx)
		if err != nil {
			return err
		}
		to, err := inj.selectOtherEnds(ctx, nodes)
		if err != nil {
			return err
		}
		inj.nodes, inj.planned.To = nodes, to
		if inj.kind.cutsLinks {
			inj.links = partialLinks(inj.stage.Cluster, nodes, to)
		}
		inj.nemesis.nodes.markInjected(inj.kind, inj.number, nodes)
		return nil
	})
}

// affectedNodes returns the nodes that a disk step, the plan or the fault's role selects.
func (inj *injection) affectedNodes(ctx context.Context) ([]harness.NodeID, error) {
	switch {
	case inj.spec.diskStep != "":
		return inj.nodesAtDiskStep(ctx)
	case len(inj.planned.Nodes) > 0:
		return inj.explicitNodes()
	}
	return inj.Draw(inj.nemesis.nodes.skipUnresponsive(ctx, inj.stage.Cluster), inj.stage.Cluster, inj.planned)
}

// selectOtherEnds returns the nodes at the other end of the affected links, or nil for all other nodes. A role
// in Strike.To selects among the running nodes that the fault has not selected already.
func (inj *injection) selectOtherEnds(ctx context.Context, nodes []harness.NodeID) (ends []harness.NodeID, err error) {
	c, ns := inj.stage.Cluster, inj.nemesis.nodes
	ctx = ns.skipUnresponsive(ctx, c)
	if f, ok := inj.Fault.(*partitionFault); ok && f.Spec.Shape == variantBridge {
		return f.beyondBridge(ctx, c, inj.planned, nodes)
	}
	usable := func(n harness.NodeID) bool { return !ns.Down(n) && !slices.Contains(nodes, n) }
	for _, end := range inj.planned.To {
		selected := []harness.NodeID{end}
		if isRole(c, end) {
			if selected, err = ns.selectNodes(ctx, c, inj.planned, string(end), usable); err != nil {
				return nil, fmt.Errorf("%w (for \"to: %s\", which excludes %s)", err, end, joinNodes(nodes))
			}
		} else if inj.kind.cutsLinks && slices.Contains(nodes, end) { // only with nodes_of
			return nil, fmt.Errorf("%w: %s is on both sides", harness.ErrNotNow, end)
		}
		ends = append(ends, selected...)
	}
	return distinct(ends), nil
}

// recordedNodes returns the nodes that the history lists. A partial network partition may disturb either end of a link.
func (inj *injection) recordedNodes() []string {
	if inj.links != nil {
		return slices.Concat(inj.links.From, inj.links.To)
	}
	return toStrings(inj.nodes)
}

// explicitNodes returns the nodes that the plan names, if any. Like randomly selected nodes, they
// must not be down because of another fault.
func (inj *injection) explicitNodes() ([]harness.NodeID, error) {
	for _, n := range inj.planned.Nodes {
		if inj.nemesis.nodes.Down(n) || inj.kind.Restarts && inj.nemesis.nodes.Frozen(n) {
			return nil, fmt.Errorf("%w: %s is down", harness.ErrNotNow, n)
		}
	}
	return slices.Clone(inj.planned.Nodes), nil
}

// injectOp returns the history operation that records the start of the injection.
func (inj *injection) injectOp() histories.Op {
	event := histories.Event{
		Strike: inj.number, Harm: inj.kind.Harm, Traits: inj.kind.traits(inj.spec), Instant: inj.kind.endsImmediately(),
		Scenario: inj.planned.Scenario, Episode: inj.planned.Episode, Held: inj.replicaStates, Links: inj.links,
		DiskStop: inj.diskStop,
	}
	if inj.kind.cutsLinks && isSingleNode(inj.stage.Cluster) {
		event.Traits = event.Traits&^histories.CutsNetwork | histories.CutsClients
	}
	return histories.NewInject(inj.planned.Fault, event, inj.recordedNodes()...)
}

// recordSkipped records an injection that did not take place.
func (inj *injection) recordSkipped(reason error) error {
	inj.stage.Logger.Info("fault injection skipped", "fault", inj.planned.Fault, "err", reason)
	if inj.optional {
		return nil
	}
	for _, op := range []histories.Op{inj.injectOp(), histories.NewHeal(inj.planned.Fault, inj.number)} {
		op.Err, op.Event.Outcome = reason.Error(), histories.OutcomeSkipped
		if _, err := inj.stage.Record(op); err != nil {
			return err
		}
	}
	return nil
}

// describeHealWait returns the progress message that is shown during the heal.
func (inj *injection) describeHealWait() string {
	if inj.kind.Downs {
		return joinNodes(inj.nodes) + " to start after the " + inj.planned.Fault + " fault"
	}
	return "the " + inj.planned.Fault + " fault to be healed"
}

// heal undoes the fault, and records its effect.
func (inj *injection) heal(ctx context.Context, undo harness.Undo) error {
	ctx, end := waits.Begin(ctx, inj.describeHealWait())
	defer end()
	hctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), healTimeout+harness.StartTimeOf(inj.stage.Cluster))
	defer cancel()
	op := histories.NewHeal(inj.planned.Fault, inj.number, inj.recordedNodes()...)
	op.Event.Apart = inj.isolation
	var effect harness.Effect
	var herr error
	if inj.stage.Observe != nil && inj.kind.Downs {
		inj.stage.Observe(inj.nodes...)
	}
	if undo != nil {
		effect, herr = undo(hctx)
	}
	if herr == nil && inj.kind.Downs {
		inj.awaitStart(ctx)
	}
	if herr != nil {
		op.Err = herr.Error()
		herr = fmt.Errorf("fault %s on %s was not healed: %w", inj.planned.Fault, joinNodes(inj.nodes), herr)
	}
	describeEffect(&op, effect)
	_, err := inj.stage.Record(op)
	// An injection that waits for these nodes may begin at once, and must follow the heal in the history.
	inj.nemesis.nodes.markHealed(inj.kind, inj.number, inj.nodes)
	return errors.Join(herr, err)
}

// awaitStart waits until the restarted nodes of a cluster with a start time respond, or their
// startup timeout expires. Until then they count as down, so no other fault selects them and the
// history covers the whole outage.
func (inj *injection) awaitStart(ctx context.Context) {
	limit := harness.StartTimeOf(inj.stage.Cluster)
	if limit == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, n := range inj.nodes {
		for !inj.nemesis.nodes.hasStoppedDisk(ctx, inj.stage.Cluster) && isStarting(ctx, inj.stage.Cluster, n) {
			if !harness.Sleep(ctx, pollInterval) {
				return
			}
		}
	}
}
