// Reruns the plans of the failure history.

package hunt

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/trends/memory"
)

// pastShare is the fraction of the budget in which saved plans are started before the search.
const pastShare = 0.25

// failuresBeforeList limits the reruns of a plan that still fails. The first is no part of its trial.
const failuresBeforeList = 2

// planRunner executes a retest, one run at a time.
type planRunner struct {
	*retest
	problem  *memory.Problem
	spec     experiment.Resolved
	index    int           // in Observation.Reruns
	duration time.Duration // expected for the next run
}

// newPlanRunner returns nil if the hunt cannot run the problem's plan. The caller holds the lock.
func (h *hunter) newPlanRunner(p *memory.Problem) *planRunner {
	if p.Plan == nil {
		return nil
	}
	o := &h.result.Observation
	spec, err := h.specOf(p.Plan)
	if err != nil {
		o.Reruns = append(o.Reruns, memory.Rerun{Problem: p.ID, Skipped: judge.OneLine(err)})
		return nil
	}
	r := &planRunner{retest: newRetest(p), problem: p, spec: spec, index: len(o.Reruns)}
	o.Reruns = append(o.Reruns, memory.Rerun{Problem: p.ID, Skipped: "the hunt did not get to its plan"})
	if !h.virtual {
		r.duration = spec.Time
	}
	return r
}

// rerunPast lets the saved plans take turns, until none needs another run or their time is up.
func (h *hunter) rerunPast(ctx context.Context) {
	var runners []*planRunner
	h.update(func() error {
		for _, p := range h.past.Filter(h.isOwnProblem).Due() {
			if r := h.newPlanRunner(p); r != nil {
				runners = append(runners, r)
			}
		}
		if h.past.warning != "" {
			h.logf("%s", h.past.warning)
		} else if len(runners) > 0 {
			h.logf("rerunning %s", text.Count(len(runners), "saved plan"))
		}
		return nil
	})
	end := h.deadline
	if !h.Past.RerunsOnly {
		end = time.Now().Add(time.Duration(pastShare * float64(time.Until(h.deadline))))
	}
	hasSlowList := len(h.list.tasks) > 0 && !h.virtual
	a, done := h.scheduler.announceFirstRerun()
	defer done()
	for len(runners) > 0 && ctx.Err() == nil {
		// A rerun may start investigations, which must not inherit the pool's context.
		pool := series.Pool[int, struct{}]{Jobs: h.maxJobs(), Run: func(_ context.Context, i int) (_ struct{}) {
			// The next nights go on measuring how often it fails.
			delaysList := runners[i].Failed >= failuresBeforeList && hasSlowList
			if delaysList || !h.rerunSavedPlan(ctx, a, runners[i], end) {
				runners[i] = nil
			}
			return
		}}
		pool.Collect(ctx, series.Range(len(runners)))
		runners = slices.DeleteFunc(runners, func(r *planRunner) bool { return r == nil })
	}
}

// measureRates measures how often the plans of a group's problems fail, if that is unknown. It cannot
// wait for the next hunt, because the bug may be fixed by then.
func (h *hunter) measureRates(ctx context.Context, a *timeAccount, g *Group) {
	var runners []*planRunner
	h.update(func() error {
		history := h.past.Filter(h.isOwnProblem)
		h.addTo(history)
		for _, p := range history.Problems {
			hasRunner := slices.ContainsFunc(h.result.Observation.Reruns, func(r memory.Rerun) bool { return r.Plan == p.Plan })
			isFirstGroup := slices.Index(p.Last().Groups, g.ID) == 0
			if !isFirstGroup || hasRunner || p.Trial.Needed > 0 {
				continue
			}
			if r := h.newPlanRunner(p); r != nil {
				runners = append(runners, r)
			}
		}
		return nil
	})
	for _, r := range runners {
		for h.rerunSavedPlan(ctx, a, r, h.deadline) {
		}
	}
}

// rerunSavedPlan makes the next run of a retest. It returns false if none is needed, or none fits
// before end.
func (h *hunter) rerunSavedPlan(ctx context.Context, a *timeAccount, r *planRunner, end time.Time) bool {
	seed, ok := r.nextSeed()
	if !ok {
		return false
	}
	release, ok := h.scheduler.acquire(ctx, a)
	if !ok {
		return false
	}
	defer release()
	if time.Until(end) <= r.duration {
		return false
	}
	// A stopped run proves little and can show another symptom, so it may overrun by another share.
	runCtx, cancel := context.WithDeadline(ctx, end.Add(time.Duration(pastShare*float64(h.Budget))))
	defer cancel()
	r.spec.Seed = seed
	run := h.runExperiment(runCtx, kindRerun, r.spec, h.Hooks)
	run.problem, r.duration = r.problem, run.duration
	outcome := outcomeOf(run.Result, r.Plan.Symptom)
	counts := outcome == series.Fail || !wasCanceled(runCtx, &run.Summary)
	h.update(func() error {
		err := h.addFailures(ctx, run)
		if outcome == series.Fail && len(run.assignments) > 0 {
			r.Report = run.assignments[0].group.Report
		}
		if counts {
			r.add(outcome)
			h.result.Observation.Reruns[r.index] = r.Rerun
		}
		if counts && run.Summary.Exit == judge.ExitError {
			err = errors.Join(err, h.addProblem(run, &run.Summary))
		}
		return errors.Join(err, h.discard(run.Summary.Run))
	})
	return counts
}

// outcomeOf says whether a run had the symptom with an ID. Another violation may have masked it.
func outcomeOf(res *experiment.Result, id string) series.Outcome {
	switch {
	case slices.ContainsFunc(allFailures(res), func(f failure) bool { return f.isRecurrenceOf(id) }):
		return series.Fail
	case hasPassed(&res.Summary) && res.Summary.Ops.OK > 0:
		return series.Pass
	}
	return series.Inconclusive
}
