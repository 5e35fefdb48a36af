package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// This file runs one episode: an ordered sequence of injections and heals, called steps, that may
// wait for cluster states. A single goroutine starts all of them in the planned order, so a step
// that waits delays everything after it, and planned overlaps are preserved.

// healGrace is how long a heal waits for earlier heals to finish. The wait is bounded, because a
// node may be unable to start until the next one is back.
const healGrace = 2 * time.Second

// episode is an episode in progress.
type episode struct {
	*runner
	number      int
	steps       []*episodeStep // in order of injection
	logs        *logWatcher
	initialView clusterView // before the first injection; nil if no step needs it
	lateErr     error       // set if a step started without a state that the episode needs
	faultsOver  bool        // all steps before the wait for harness.StateRecovered took place
	unhealthy   error       // why that wait failed
	running     sync.WaitGroup
}

// episodeStep connects the goroutine of an injection with that of its episode.
type episodeStep struct {
	*injection
	startOffset time.Duration // from the start of the episode, excluding waits
	started     bool
	viewBefore  clusterView // just before the injection; nil if no step needs it
	// resumeWrites is nil unless the step has suspended the clients' writes. It may be called again.
	resumeWrites func()

	injected, swapDue, healDue, healed *signal
	drainingNode                       atomic.Pointer[harness.NodeID] // the node from which an accepted reassignment removes replicas
}

// action is an injection, a heal, or the second reassignment of a reassign/swap fault, which drains
// two nodes in turn. at is the offset from the start of the episode.
type action struct {
	at   time.Duration
	kind actionKind
	step *episodeStep
	when *harness.When
}

// actionKind is the type of an action. Simultaneous actions run in the order of their kinds.
type actionKind int

const (
	actHeal actionKind = iota
	actInject
	actSwap
)

func (a action) String() string {
	prefix := map[actionKind]string{actHeal: "the heal of ", actSwap: "the second move of "}[a.kind]
	return fmt.Sprintf("%sstep %d (%s)", prefix, a.step.planned.ID, a.step.planned.Fault)
}

// newStep returns a step that has no number yet.
func (r *runner) newStep(planned harness.Strike) *episodeStep {
	s := &episodeStep{injected: newSignal(), swapDue: newSignal(), healDue: newSignal(), healed: newSignal()}
	s.injection = &injection{
		nemesis:    r.nemesis,
		stage:      r.stage,
		planned:    planned,
		builtFault: r.nemesis.faults[planned.Fault],
		onInjected: s.injected.fire,
		step:       s,
	}
	return s
}

func (r *runner) newEpisodes(logs *logWatcher) (all []*episode) {
	var steps []*episodeStep
	for i, planned := range r.nemesis.plan.Strikes {
		s := r.newStep(planned)
		s.number, s.startOffset = r.nemesis.numberOffset+i+1, earliestStart(r.nemesis.plan.Strikes, i)
		steps = append(steps, s)
	}
	slices.SortStableFunc(steps, func(a, b *episodeStep) int {
		return cmp.Or(cmp.Compare(a.planned.Episode, b.planned.Episode), cmp.Compare(a.startOffset, b.startOffset))
	})
	for i, s := range steps {
		if i == 0 || s.planned.Episode != steps[i-1].planned.Episode {
			all = append(all, &episode{runner: r, number: s.planned.Episode, logs: logs})
		}
		e := all[len(all)-1]
		e.steps = append(e.steps, s)
	}
	return all
}

func (e *episode) actions() (all []action) {
	for _, s := range e.steps {
		all = append(all, action{s.startOffset, actInject, s, s.planned.When},
			action{s.startOffset + s.planned.For, actHeal, s, s.planned.HealWhen})
		if s.kind.reassigns() {
			all = append(all, action{s.startOffset + s.planned.For/2, actSwap, s, s.planned.SwapWhen})
		}
	}
	slices.SortStableFunc(all, func(a, b action) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.kind, b.kind)) })
	return all
}

// length returns the duration without any waits.
func (e *episode) length() time.Duration {
	all := e.actions()
	return all[len(all)-1].at
}

func (e *episode) faults() (all []string) {
	for _, s := range e.steps {
		all = append(all, s.planned.Fault)
	}
	return distinct(all)
}

// stepByID returns nil for ID 0, which refers to no step.
func (e *episode) stepByID(id int) *episodeStep {
	if i := slices.IndexFunc(e.steps, func(s *episodeStep) bool { return s.planned.ID == id }); i >= 0 && id != 0 {
		return e.steps[i]
	}
	return nil
}

// run runs the episode until it is over, a step cannot take place, or deadlineCtx is done. It then
// heals all faults and records the outcome.
func (e *episode) run(ctx, deadlineCtx context.Context) error {
	err := e.runActions(ctx, deadlineCtx)
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil && !errors.Is(err, harness.ErrNotNow):
		return err
	case err != nil && e.faultsOver:
		return cmp.Or(e.skipRemaining(errors.New(reasonOf(err))), e.recordEnd(e.lateErr))
	}
	return e.recordOutcome(cmp.Or(err, e.lateErr))
}

// healAll heals the steps that are still active, and waits for all steps to end.
func (e *episode) healAll() {
	for _, s := range e.steps {
		s.healDue.fire()
	}
	e.running.Wait()
	for _, s := range e.steps {
		if s.resumeWrites != nil {
			s.resumeWrites()
		}
	}
}

func (e *episode) runActions(ctx, deadlineCtx context.Context) error {
	defer e.nemesis.endFirstSuspension()
	defer e.healAll()
	defer e.endDiskWatches(ctx)
	var clock time.Duration
	for _, a := range e.actions() {
		if err := e.prepare(ctx, deadlineCtx, a, a.at-clock); err != nil {
			return fmt.Errorf("%v: %w", a, cmp.Or(context.Cause(deadlineCtx), err))
		}
		clock = a.at
		e.logs.skipToEnd()
		switch a.kind {
		case actInject:
			e.holdDelivery(ctx, a.step)
			e.inject(ctx, a.step)
			e.nemesis.allowWritesAfter(a.step.planned)
			e.suspendWrites(a.step)
		case actSwap:
			if len(a.step.nodes) > 1 {
				a.step.drainingNode.Store(nil)
			}
			a.step.swapDue.fire()
		case actHeal:
			err := e.watchDisksAt(ctx, a.at)
			if err == nil {
				err = e.heal(ctx, a.step)
			}
			if err != nil {
				return fmt.Errorf("%v: %w", a, err)
			}
		}
	}
	return nil
}

// prepare waits until an action is due and its state is observed. For an injection, it also selects
// the nodes, after which the injection must follow.
func (e *episode) prepare(runCtx, ctx context.Context, a action, gap time.Duration) error {
	ctx, end := waits.Begin(ctx, fmt.Sprintf("%v of episode %d", a, e.number))
	defer end()
	if awaitsRecovery(a.when) {
		if err := e.awaitRecoveredState(runCtx, ctx); err != nil {
			return err
		}
	}
	awaitsClusterState := a.when != nil && a.when.Moment != harness.StateRestarted // that wait has its own limit
	if a.kind == actInject || awaitsClusterState {
		if err := e.awaitHeals(ctx, e.nemesis.servers.stateTimeout()+harness.StartTimeOf(e.stage.Cluster)); err != nil {
			return err
		}
	} else if gap > 0 {
		_ = e.awaitHeals(ctx, healGrace) // the heals have started, so the order holds even on timeout
	}
	if a.kind == actInject {
		defer sampleBefore(e.stage, gap)()
		scanCtx, cancel := context.WithCancel(ctx)
		defer cancel()
		e.scanBefore(scanCtx, a.step.kind, gap, false)
	}
	if !harness.Sleep(ctx, gap) {
		return ctx.Err()
	}
	if a.kind == actInject {
		e.disconnectConsumers(runCtx, ctx, a.step)
	}
	if a.kind == actInject && a.step.spec.diskStep != "" {
		if err := e.watchDisksAt(ctx, a.at); err != nil {
			return err
		}
	}
	err := e.awaitReady(ctx, a)
	if isOptional := a.when != nil && a.when.Optional; isOptional && errors.Is(err, harness.ErrNotNow) && ctx.Err() == nil {
		return e.continueWithoutState(ctx, a, err)
	}
	return err
}

// continueWithoutState prepares an action whose optional wait has expired, and records that.
func (e *episode) continueWithoutState(ctx context.Context, a action, expired error) error {
	note := histories.NewNote(histories.NoteWaitExpired)
	note.Event, note.Err = &histories.Event{Episode: e.number}, fmt.Sprintf("%v: %s", a, reasonOf(expired))
	if _, err := e.stage.Record(note); err != nil {
		return err
	}
	if !e.faultsOver && needsState(a.step.planned.Scenario, a.when.Moment) {
		e.lateErr = cmp.Or(e.lateErr, errors.New(note.Err))
	}
	a.when = nil
	return e.awaitReady(ctx, a)
}

// awaitReady repeats tryPrepare until it succeeds or the action's time limit is reached.
func (e *episode) awaitReady(ctx context.Context, a action) error {
	limit := e.nemesis.servers.stateTimeout()
	if a.when != nil {
		limit = cmp.Or(a.when.Within, limit)
	} else if a.step.spec.diskStep != "" {
		limit = max(limit, preconditionTimeout)
	}
	for began := time.Now(); ; {
		err := e.tryPrepare(ctx, a)
		if !errors.Is(err, harness.ErrNotNow) {
			return err
		}
		if exit := e.exitError(e.neededNodes(a.when)); exit != nil {
			return fmt.Errorf("%w (%v)", err, exit)
		}
		waits.Explain(ctx, reasonOf(err))
		if time.Since(began) >= limit || !harness.Sleep(ctx, statePollInterval) {
			return fmt.Errorf("%w (waited %v)", err, limit)
		}
	}
}

func awaitsRecovery(w *harness.When) bool { return w != nil && w.Moment == harness.StateRecovered }

// awaitRecoveredState does what otherwise follows the episode, so that the remaining steps cannot
// mask a failed recovery. Every step so far has been told to heal: see checkRecoveryWait.
func (e *episode) awaitRecoveredState(ctx, deadlineCtx context.Context) error {
	e.faultsOver = e.steps[0].started
	e.running.Wait()
	if err := e.finishHeals(ctx); err != nil {
		return err
	}
	if e.unhealthy = e.awaitRecovery(deadlineCtx); e.unhealthy != nil {
		return fmt.Errorf("%w: %w", harness.ErrNotNow, e.unhealthy)
	}
	return nil
}

// finishHeals repairs the damaged nodes, and repeats the heals that other faults may have hindered.
func (e *episode) finishHeals(ctx context.Context) error {
	return errors.Join(e.runFinalRepairs(ctx), e.runFinalHeals(ctx, e.faults()))
}

// awaitHeals waits for the heals that have begun.
func (e *episode) awaitHeals(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, s := range e.steps {
		if s.healDue.hasFired() && !s.healed.await(ctx) {
			return fmt.Errorf("%w: step %d was not healed within %v", harness.ErrNotNow, s.planned.ID, limit)
		}
	}
	return nil
}

// tryPrepare checks once for the state that an action awaits, and selects the nodes of an
// injection.
func (e *episode) tryPrepare(ctx context.Context, a action) (err error) {
	var constraints selectionConstraints
	if a.when != nil {
		constraints, err = e.observe(ctx, a.when)
		if errors.Is(err, errStatePassed) { // the remaining steps are still worth running
			e.lateErr = cmp.Or(e.lateErr, fmt.Errorf("%v came late: %w", a, err))
		} else if err != nil {
			return err
		}
		if !harness.Sleep(ctx, a.when.Later) {
			return ctx.Err()
		}
	}
	if a.kind != actInject {
		return nil
	}
	s := a.step
	// The state check, the node selection and later comparisons share one view, so they cannot
	// disagree.
	if a.when != nil && a.when.Later > 0 {
		constraints.view = nil
	}
	byPartition := hasCapability[harness.Partitioned](e.stage.Cluster) &&
		(s.spec.Role == RoleLeader || s.spec.Role == RoleFollower)
	if constraints.view == nil && (byPartition || e.needsLeadersBefore(s)) {
		if constraints.view, err = e.fetchView(ctx); err != nil {
			return err
		}
	}
	s.viewBefore = constraints.view
	for _, id := range s.planned.Except {
		constraints.except = append(constraints.except, e.stepByID(id).nodes...)
	}
	if _, serves := s.Fault.(*serveFault); serves && constraints.node == "" {
		constraints.node = e.mostAffectedNode(constraints.except)
	}
	e.reuseNodes(s)
	return s.trySelectNodes(context.WithValue(ctx, selectionKey{}, constraints))
}

// reuseNodes resolves harness.Strike.NodesOf.
func (e *episode) reuseNodes(s *episodeStep) {
	if source := e.stepByID(s.planned.NodesOf); source != nil {
		s.planned.Nodes = source.nodes
	}
}

// needsLeadersBefore reports whether a later action needs the leaders from before a step.
func (e *episode) needsLeadersBefore(s *episodeStep) bool {
	return slices.ContainsFunc(e.actions(), func(a action) bool {
		w := a.when
		return w != nil && (w.Moment == harness.StateNewLeader || w.Moment == harness.StateNoLeader) &&
			(w.Of == s.planned.ID || w.Of == 0 && s == e.steps[0])
	})
}

// inject starts a step whose nodes are selected, and returns when the fault is active.
func (e *episode) inject(ctx context.Context, s *episodeStep) {
	s.started = true
	e.running.Go(func() {
		defer s.healed.fire()
		defer s.injected.fire()
		if e.runInjection(ctx, s.injection) == nil && s.kind.Harm == histories.HarmBits {
			e.repairCorruptedNodes(ctx, s.injection, repairDuration(s.kind, &s.planned))
		}
	})
	s.injected.await(ctx)
}

// apply calls the fault's Inject. The episode continues during an operator's request, because later
// steps are meant to interrupt it. A script waits for the request, unless it lasts until the heal.
func (s *episodeStep) apply(ctx context.Context) (harness.Undo, error) {
	if s.kind.reassigns() || s.kind.isAdminRequest() && s.nemesis.script == nil {
		s.injected.fire()
	}
	if f, ok := s.Fault.(*reassignFault); ok {
		return f.injectStep(ctx, s), nil
	}
	return s.Inject(ctx, s.stage, s.planned, s.nodes)
}

// recordOutcome records the end of the episode. failure is why it did not take place, or nil.
func (e *episode) recordOutcome(failure error) error {
	return cmp.Or(e.skipRemaining(fmt.Errorf("episode %d did not take place", e.number)), e.recordEnd(failure))
}

func (e *episode) skipRemaining(reason error) error {
	for _, s := range e.steps {
		if s.started {
			continue
		}
		if err := s.recordSkipped(reason); err != nil {
			return err
		}
	}
	return nil
}

func (e *episode) recordEnd(failure error) error {
	note := histories.NewNote(histories.NoteEpisode)
	note.Event = &histories.Event{Episode: e.number}
	if failure != nil {
		note.Err = reasonOf(failure)
	}
	_, err := e.stage.Record(note)
	return err
}

// reasonOf returns an error's message without the harness.ErrNotNow prefix.
func reasonOf(err error) string {
	return strings.Replace(err.Error(), harness.ErrNotNow.Error()+": ", "", 1)
}
