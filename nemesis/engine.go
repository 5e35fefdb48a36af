package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// Intervals and timeouts of the engine.
const (
	pollInterval = 200 * time.Millisecond
	// preconditionTimeout is how long an injection waits until it is possible: for example, until
	// there is a leader, or no other group member is down or damaged.
	preconditionTimeout = 12 * time.Second
	// healTimeout bounds one heal. A heal has its own context, which interrupting the run does not
	// cancel.
	healTimeout = time.Minute
)

// Nemesis runs a plan (a schedule of fault injections) or a script once. Create it with Set.New
// or Set.NewScripted.
type Nemesis struct {
	plan   harness.Plan
	end    time.Duration // time of the last planned heal
	nodes  *Nodes
	faults map[string]builtFault // by spec text, such as "kill:leader"

	script Script // nil: the plan has all injections from the start
	set    *Set   // builds the faults of the script

	protection  protection
	servers     Servers
	keepLoad    bool
	allowWrites func() // nil unless BeforeLoad has suspended them
	// numberOffset keeps the numbers of its injections apart from those of an earlier nemesis.
	numberOffset int

	mu           sync.Mutex // guards activeLabels; held for slice operations only
	activeLabels []string
}

// builtFault is a fault with the kind and spec from which it was built.
type builtFault struct {
	harness.Fault
	kind *Kind
	spec Spec
}

var _ harness.Nemesis = (*Nemesis)(nil)

// Supports implements harness.Nemesis. It checks that the cluster has the capabilities and the
// nodes that the plan needs.
func (n *Nemesis) Supports(c harness.Cluster) error {
	for _, text := range FaultsOf(n.plan) {
		if err := n.faults[text].Supports(c); err != nil {
			return err
		}
	}
	for _, planned := range n.plan.Strikes {
		for _, w := range conditions(&planned) {
			if isClusterState(w) && !isObservable(c, w.Moment) {
				return fmt.Errorf("strike %d waits for %s, which this cluster does not report: %w",
					planned.ID, w.Moment, harness.ErrUnsupported)
			}
		}
		if planned.Episode == 0 && len(conditions(&planned)) > 0 && !hasCapability[harness.Observer](c) {
			return fmt.Errorf("strike %d has a trigger, but this environment does not report node events: %w",
				planned.ID, harness.ErrUnsupported)
		}
		if err := checkOtherEnds(c, planned.To); err != nil {
			return fmt.Errorf("%w: strike %d: %w", ErrPlan, planned.ID, err)
		}
		for _, node := range referencedNodes(&planned) {
			if !slices.Contains(c.Nodes(), node) {
				return fmt.Errorf("%w: strike %d: unknown node %q (want %s)", ErrPlan, planned.ID, node, joinNodes(c.Nodes()))
			}
		}
	}
	return nil
}

// Now implements harness.Nemesis. It lists the currently active faults.
func (n *Nemesis) Now() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.activeLabels)
}

// Run implements harness.Nemesis. Each injection runs in its own goroutine, so faults overlap as
// planned, and is healed even after a panic. The first error cancels the other injections. At the
// end, damaged nodes are repaired.
func (n *Nemesis) Run(ctx context.Context, s harness.Stage) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wctx, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	r := &runner{nemesis: n, stage: s, watchCtx: wctx, cancel: cancel, lastNumber: n.numberOffset + len(n.plan.Strikes)}
	if s.Restore != nil {
		r.stage.Restore = r.withBackgroundRetry(s.Restore)
	}
	releaseLoad := func() {}
	if s.HoldLoad != nil {
		releaseLoad = s.HoldLoad()
	}
	switch {
	case n.script != nil:
		r.fail(r.runScript(ctx))
	case n.plan.Episodic():
		r.fail(r.runEpisodes(ctx))
	default:
		r.runTimed(ctx, s)
	}
	r.scans.Wait()
	releaseLoad()
	r.fail(r.runFinalRepairs(ctx))
	r.fail(r.runFinalHeals(ctx, FaultsOf(n.plan)))
	r.awaitCatchUp(ctx)
	stopWatching()
	r.watchers.Wait()
	return errors.Join(r.errs...)
}

// runTimed runs a plan whose injections are scheduled by time, instead of being grouped into
// episodes that each wait for the cluster to recover.
func (r *runner) runTimed(ctx context.Context, s harness.Stage) {
	n := r.nemesis
	injected := make(map[int]*signal)
	for i := range n.plan.Strikes {
		injected[n.plan.Strikes[i].ID] = newSignal()
		if !n.plan.Sequential {
			r.scanBefore(ctx, n.faults[n.plan.Strikes[i].Fault].kind, earliestStart(n.plan.Strikes, i), true)
		}
	}
	order := sequencer{stage: s, protection: &n.protection}
	var injections sync.WaitGroup
	for _, i := range startOrder(n.plan.Strikes) {
		planned := n.plan.Strikes[i]
		var skipReason error
		var entry *sequenceEntry
		if planned.After == 0 && n.plan.Sequential {
			entry, skipReason = order.awaitTurn(ctx, &planned, n.faults[planned.Fault].kind)
			r.scanBefore(ctx, n.faults[planned.Fault].kind, planned.At-time.Since(s.Start), true)
		}
		if reason := n.protection.skipReason(planned.At); reason != nil { // waiting would only extend the load
			skipReason = cmp.Or(skipReason, reason)
		} else if planned.After == 0 {
			skipReason = cmp.Or(r.awaitInjectionTime(ctx, &planned), skipReason)
		}
		if ctx.Err() != nil {
			break
		}
		injections.Go(func() {
			defer injected[planned.ID].fire() // release dependent injections even after a skip or error
			if planned.After != 0 {
				if !injected[planned.After].await(ctx) {
					return
				}
				defer sampleBefore(s, planned.At)()
				if !harness.Sleep(ctx, planned.At) {
					return
				}
				planned.At = time.Since(s.Start)
			}
			inj := &injection{
				nemesis:    n,
				stage:      r.stage,
				planned:    planned,
				number:     i + 1,
				builtFault: n.faults[planned.Fault],
				onInjected: injected[planned.ID].fire,
				skipReason: skipReason,
			}
			defer entry.finish(inj)
			repairTime := repairDuration(inj.kind, &planned)
			inj.planned.For -= repairTime
			if r.runInjection(ctx, inj) == nil && inj.kind.Harm == histories.HarmBits {
				r.repairCorruptedNodes(ctx, inj, repairTime)
			}
		})
	}
	injections.Wait()
}

// finalHealer is a fault that is healed by a request to the system under test. Other faults may
// make that request fail, and a delayed request may undo the heal. The heal is therefore repeated
// after all injections have ended.
type finalHealer interface {
	// finalHeal repeats the heal, and returns an error if the system does not accept it.
	finalHeal(ctx context.Context, s harness.Stage) error
}

// lateRequestTimeout is how long a request may still arrive after the network has healed. It is twice
// the longest retransmission timeout of the simulation, because a broker may forward the request.
const lateRequestTimeout = 10 * time.Second

// runFinalHeals calls finalHeal on the faults that implement it, and again after any request with an
// unknown outcome has had time to arrive. A rejected heal is only logged, because its consequences
// show up during recovery.
func (r *runner) runFinalHeals(ctx context.Context, faults []string) (err error) {
	defer harness.Guard("retrying a heal", &err)
	ctx, end := waits.Begin(ctx, "the remaining faults to be healed")
	defer end()
	for {
		for _, text := range faults {
			if f, ok := r.nemesis.faults[text].Fault.(finalHealer); ok && ctx.Err() == nil {
				if err := f.finalHeal(ctx, r.stage); err != nil {
					r.stage.Logger.Warn("a fault could not be healed", "fault", text, "err", err)
				}
			}
		}
		if !r.nemesis.nodes.mayUndoHeal.Swap(false) || !harness.Sleep(ctx, lateRequestTimeout) {
			return nil
		}
	}
}

// signal is a one-shot event that wakes all its waiters.
type signal struct {
	once sync.Once
	done chan struct{}
}

func newSignal() *signal { return &signal{done: make(chan struct{})} }

func (s *signal) hasFired() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

func (s *signal) fire() { s.once.Do(func() { close(s.done) }) }

// await reports whether the signal fired before ctx was done.
func (s *signal) await(ctx context.Context) bool {
	select {
	case <-s.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// startOrder returns the indexes of the injections in start order, with those that depend on
// another injection first. An independent injection gets its goroutine only when it is due, so
// adding or removing later injections does not change a simulation before that time.
func startOrder(injections []harness.Strike) []int {
	order := make([]int, len(injections))
	for i := range order {
		order[i] = i
	}
	startTime := func(i int) time.Duration {
		if injections[i].After != 0 {
			return -1
		}
		return injections[i].At
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(startTime(a), startTime(b)) })
	return order
}

// finalCatchUpTimeout is how long damaged nodes get to catch up after the plan has ended. Until a
// catch-up is recorded, checkers assume that the node's data is lost.
const finalCatchUpTimeout = 5 * time.Second

// awaitCatchUp waits up to finalCatchUpTimeout for the damaged nodes to catch up.
func (r *runner) awaitCatchUp(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		r.watchers.Wait()
		close(done)
	}()
	timer := time.NewTimer(finalCatchUpTimeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// runner executes the injections of one call to Nemesis.Run.
type runner struct {
	nemesis    *Nemesis
	stage      harness.Stage
	watchCtx   context.Context // context of the background watchers
	cancel     func()          // ends all injections early
	watchers   sync.WaitGroup
	scans      sync.WaitGroup
	recovering bool // result of the last health check; only Run's goroutine uses it

	mu         sync.Mutex // guards the fields below; never held while waiting
	lastNumber int        // highest injection number assigned so far
	errs       []error
}

// nextInjectionNumber allocates a number for an injection that is not in the plan.
func (r *runner) nextInjectionNumber() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastNumber++
	return r.lastNumber
}

// fail stores err and cancels all injections. It does nothing if err is nil.
func (r *runner) fail(err error) {
	if err == nil {
		return
	}
	r.cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errs = append(r.errs, err)
}

// runInjection runs one injection, and then watches in the background for its damaged nodes to
// catch up. It both stores and returns any error.
func (r *runner) runInjection(ctx context.Context, inj *injection) error {
	err := inj.run(ctx)
	r.fail(err)
	if err == nil && inj.kind.requiresCatchUp() {
		r.watchers.Go(func() { r.fail(r.nemesis.watchCatchUp(r.watchCtx, r.stage, inj.nodes)) })
	}
	return err
}

func (n *Nemesis) addActiveLabel(label string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.activeLabels = append(n.activeLabels, label)
}

func (n *Nemesis) removeActiveLabel(label string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if i := slices.Index(n.activeLabels, label); i >= 0 {
		n.activeLabels = slices.Delete(n.activeLabels, i, i+1)
	}
}

func toStrings[T ~string](values []T) []string {
	texts := make([]string, len(values))
	for i, n := range values {
		texts[i] = string(n)
	}
	return texts
}

// joinNodes formats nodes as a comma-separated list, as in a history.
func joinNodes(nodes []harness.NodeID) string { return strings.Join(toStrings(nodes), ",") }
