// Investigates a new failure group, which is a set of failing runs with the same symptom. The
// investigation reruns the group's first run, and shrinks its fault plan.

package hunt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/experiment/shrink"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// The rerun counts are fixed. Stopping based on the results would bias the measured recurrence
// rate.
const (
	initialReruns = 2  // before shrinking removes individual faults
	urgentReruns  = 3  // for a shrunk plan, scheduled ahead of all other runs
	totalReruns   = 10 // for the final plan in the report
)

// The time limit for shrinking is shrinkTimeFactor times the duration of the failing run, but at
// least minShrinkTime.
const shrinkTimeFactor, minShrinkTime = 20, 2 * time.Minute

// shrinkDepth selects how far a plan is shrunk: to the episodes that lead up to the failure, or to
// as few faults as possible. An episode is a short series of faults, followed by a recovery.
type shrinkDepth int

const (
	toLocatedEpisodes shrinkDepth = iota
	toFewestFaults
)

// startInvestigations investigates the groups that one run opened. They have the same plan, so they
// share their first rerun, after which run.firstRerun is closed. Until the list of decisive episodes is done,
// only its own failures get that rerun, unless an earlier night has reported them, and nothing more.
func (h *hunter) startInvestigations(ctx context.Context, run *completedRun, groups []*Group) {
	a, done := h.scheduler.announceFirstRerun()
	rerunDone, shorter := make(chan struct{}), h.onlyFailedEpisodes(run, groups)
	hasNewFailure := slices.ContainsFunc(groups, func(g *Group) bool { return !h.result.isOngoing(g) })
	precedesList := run.kind == kindSearch && (hasNewFailure || run.isControl())
	if precedesList {
		run.firstRerun = rerunDone
	}
	h.investigations.Go(func() {
		if !precedesList {
			<-h.listDone
		}
		if shorter != nil {
			h.rerunShorter(ctx, a, shorter, groups)
		} else {
			h.rerun(ctx, a, 1, groups...)
		}
		done()
		close(rerunDone)
		<-h.listDone
		for _, g := range groups {
			h.investigations.Go(func() { h.investigate(ctx, g) })
		}
	})
}

// onlyFailedEpisodes returns the plan of a long run of the list, without the episodes that had no part in the
// groups' failures. It returns nil for any other run, and if that would remove all or none.
func (su *setup) onlyFailedEpisodes(run *completedRun, groups []*Group) *harness.Plan {
	if su.virtual || !run.isListed() {
		return nil
	}
	var failed []string
	for _, g := range groups {
		failed = append(failed, precedingEpisodes(run.Result, &g.Reproducer.failure)...)
	}
	plan, others := groups[0].Reproducer.spec.Plan.Plan, []int(nil)
	for _, s := range plan.Strikes {
		if !slices.Contains(failed, s.Scenario) {
			others = append(others, s.ID)
		}
	}
	if len(others) == 0 || len(others) == len(plan.Strikes) {
		return nil
	}
	return new(plan.Without(others...))
}

// rerunShorter runs part of the groups' plan once. It becomes the plan of each group whose failure recurs.
func (h *hunter) rerunShorter(ctx context.Context, a *timeAccount, plan *harness.Plan, groups []*Group) {
	release, ok := h.scheduler.acquire(ctx, a)
	if !ok {
		return
	}
	defer release()
	first := groups[0].Reproducer
	if !h.fitsInBudget(first.duration * time.Duration(len(plan.Strikes)) / time.Duration(first.Faults)) {
		return
	}
	spec := first.spec
	spec.Plan = experiment.PlanFile{Plan: plan}
	run := h.runExperiment(ctx, kindRerun, spec, h.Hooks)
	h.update(func() error {
		err := h.addFailures(ctx, run)
		for _, g := range groups {
			if f := h.known.recurrenceOf(g, run.Result); err != nil || f == nil || g.isFarLarger(f) {
				h.logf("%s: its episodes alone did not repeat it", g.ID)
				continue
			}
			if err = h.replaceReproducer(g, run.Result); err == nil {
				err = h.writeReport(g) // this run selected the plan, so it is not counted as a rerun
				h.logf("%s: recurred with only %s", g.ID, text.Count(g.Reproducer.Faults, "fault"))
			}
		}
		return errors.Join(err, h.discard(run.Summary.Run))
	})
}

func (h *hunter) investigate(ctx context.Context, g *Group) {
	// Only this goroutine and its runs change g.Reproducer, so it reads that without the lock.
	a := &timeAccount{firstRunTime: g.Reproducer.duration}
	// First drop the episodes after the one in which the failure appeared. The shorter plan is
	// quicker to rerun, and no later failure can mask this one.
	if g.Reproducer.spec.Plan.Plan.Episodic() && h.shrink(ctx, g, a, toLocatedEpisodes) {
		h.scheduler.setPriority(a, priorityUrgent)
	}
	h.rerun(ctx, a, initialReruns-g.Reproducer.Reruns, g)
	h.scheduler.setPriority(a, priorityNormal)
	if g.Reproducer.Recurred > 0 {
		h.scheduler.setPriority(a, priorityPromising)
	}
	if h.shrink(ctx, g, a, toFewestFaults) {
		h.scheduler.setPriority(a, priorityUrgent)
		h.rerun(ctx, a, urgentReruns, g)
	}
	h.scheduler.setPriority(a, priorityNormal)
	if h.past != nil {
		h.measureRates(ctx, a, g)
	}
	if !g.WithoutFaults { // otherwise every search run is a rerun too
		h.rerun(ctx, a, totalReruns-g.Reproducer.Reruns, g)
	}
}

// rerun runs the plan that some groups share up to n times, and counts how often their failures recur.
func (h *hunter) rerun(ctx context.Context, a *timeAccount, n int, groups ...*Group) {
	p := groups[0].Reproducer
	before := p.Reruns
	// A rerun may start investigations, which must not inherit the pool's context.
	pool := series.Pool[int, struct{}]{Jobs: urgentReruns, Run: func(context.Context, int) (_ struct{}) {
		release, ok := h.scheduler.acquire(ctx, a)
		if !ok {
			return
		}
		defer release()
		// If the final check does not confirm an early stop, the rerun is repeated in full.
		for _, hooks := range []experiment.Hooks{h.stoppingAt(groups...), h.Hooks} {
			hooks = h.abandoningStuckRuns(hooks, p.duration)
			if ctx.Err() != nil || !h.fitsInBudget(p.duration) {
				return
			}
			run := h.runExperiment(ctx, kindRerun, p.spec, hooks)
			run.isShrunk = groups[0].Original != nil
			counts := !wasCanceled(ctx, &run.Summary) || h.known.haveRecurred(groups, run.Result)
			h.update(func() error {
				err := h.addFailures(ctx, run)
				if counts {
					err = errors.Join(err, h.countRerun(run, groups))
				}
				return errors.Join(err, h.discard(run.Summary.Run))
			})
			if counts {
				return
			}
		}
		return
	}}
	pool.Collect(ctx, series.Range(n))
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, g := range groups {
		if g.Reproducer.Reruns > before {
			h.logf("%s: %s", g.ID, g.Reproducer.describeRecurrence())
		}
	}
}

// stoppingAt returns hooks that end a run once its history proves the symptoms of some groups. A run that
// has recovered or begun its final reads continues, because only those reads show the size of a loss.
func (su *setup) stoppingAt(groups ...*Group) experiment.Hooks {
	hooks := su.Hooks
	if slices.ContainsFunc(groups, func(g *Group) bool { return g.needsFullRuns }) {
		return hooks
	}
	hooks.StopWhen = func(soFar *experiment.Result) bool {
		run := soFar.Recorded()
		isReading := slices.ContainsFunc(run.Parts, func(p *recorded.Part) bool { return len(p.Finals) > 0 && !p.Brief })
		isMissing := func(g *Group) bool { return g.Symptom.findIn(soFar) == nil } // the final check compares the findings
		return !run.Recovered() && !isReading && !slices.ContainsFunc(groups, isMissing)
	}
	return hooks
}

// abandoningStuckRuns returns hooks that also end a run which has waited for a node for longer than the whole run
// that it repeats. They do so only once a complete run has reported a failed recovery, so the wait would prove nothing new.
func (h *hunter) abandoningStuckRuns(hooks experiment.Hooks, original time.Duration) experiment.Hooks {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.ContainsFunc(h.result.Groups, func(g *Group) bool { return g.Symptom.Detail == detailNoRecovery }) {
		return hooks
	}
	hasSymptoms := hooks.StopWhen
	hooks.StopWhen = func(soFar *experiment.Result) bool {
		return hasSymptoms != nil && hasSymptoms(soFar) || stuckFor(soFar.Recorded()) > original
	}
	return hooks
}

// stuckFor returns how long a run in progress has had a node down, or has waited since a failed recovery from an episode.
func stuckFor(run *recorded.Run) time.Duration {
	if run.Events.Recovery() != nil { // the wait is over
		return 0
	}
	since := run.End()
	for _, s := range run.Events.Struck() {
		if s.Stops() && !s.Healed() {
			since = min(since, s.From)
		}
	}
	for _, n := range run.Events.Notes {
		if n.Note == histories.NoteFaultsHalted {
			since = min(since, n.Time)
		}
	}
	return time.Duration(run.End() - since)
}

func (h *hunter) countRerun(run *completedRun, groups []*Group) (err error) {
	if run.Summary.Exit == judge.ExitError && !h.known.haveRecurred(groups, run.Result) {
		return h.addProblem(run, &run.Summary)
	}
	for _, g := range groups {
		p := g.Reproducer
		p.Reruns++
		if f := h.known.recurrenceOf(g, run.Result); f != nil {
			p.Recurred++
			if g.isFarLarger(f) {
				p.FarLarger++
			}
		} else if run.Summary.Exit == judge.ExitInvalid {
			p.FailedOtherwise++
		}
		err = errors.Join(err, h.writeReport(g))
	}
	return err
}

// addShrinkAttempt records the failures of an attempt, and reports whether it reproduces g. A far larger
// failure does not, because the report might then describe another bug.
func (h *hunter) addShrinkAttempt(ctx context.Context, g *Group, run *completedRun) (reproduces bool) {
	if run.Summary.Exit != judge.ExitInvalid {
		return false
	}
	f := h.known.recurrenceOf(g, run.Result)
	h.update(func() error {
		reproduces = f != nil && !g.isFarLarger(f)
		return h.addFailures(ctx, run)
	})
	return reproduces
}

// shrink replaces a group's reproducer with a smaller one, and reports whether it found one.
func (h *hunter) shrink(ctx context.Context, g *Group, a *timeAccount, depth shrinkDepth) (shrunk bool) {
	first, spentBefore := g.Reproducer, h.scheduler.spent(a)
	timeout := time.Until(h.deadline) - max(first.duration*3/2, h.Budget/20) // the rest is for the reruns
	if timeout <= 0 || g.WithoutFaults || ctx.Err() != nil {
		return false
	}
	shrinkCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	overloaded := h.watchLoad()
	opts := shrink.Options{
		Within: h.Budget, Store: h.path(workDir), Hooks: h.abandoningStuckRuns(h.stoppingAt(g), first.duration),
		Jobs: 2, // more would waste run time on variants that may not be needed
		Goal: &shrink.Goal{
			Failure: first.failure.identity(), Location: first.failure.location(),
			Matches: func(res *experiment.Result) bool {
				return h.addShrinkAttempt(ctx, g, &completedRun{Result: res, kind: kindShrink, overloaded: overloaded()})
			},
		},
		Admit: func(ctx context.Context) (func(), bool) {
			if h.scheduler.spent(a)-spentBefore > max(shrinkTimeFactor*first.duration, minShrinkTime) {
				cancel()
			}
			return h.scheduler.acquire(ctx, a)
		},
	}
	if depth == toLocatedEpisodes { // each variant includes the previous one, and so also retries it
		opts.Goal.LocatedOnly, opts.Runs, opts.Jobs = true, 1, 1
	}
	if first.Recurred == 0 { // a rare failure would never recur in a majority of runs
		opts.Need = 1
	}
	smallest, err := shrink.Run(shrinkCtx, h.catalog, h.path(first.Run), opts)
	h.update(func() error {
		switch {
		case smallest != nil && err == nil:
			if err := cmp.Or(h.replaceReproducer(g, smallest.Result), h.discard(smallest.Summary.Run)); err != nil {
				return err
			}
			shrunk = true
			h.logf("%s: shrunk from %s to %d", g.ID, text.Count(first.Faults, "fault"), g.Reproducer.Faults)
		case smallest != nil:
			return err
		case g.Original != nil || depth == toLocatedEpisodes:
		case shrinkCtx.Err() != nil:
			g.NotShrunk = "no smaller plan failed in the time available"
		default:
			g.NotShrunk = judge.OneLine(err)
		}
		return h.writeReport(g)
	})
	return shrunk
}
