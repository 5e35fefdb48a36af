// Executes the search runs with random settings and faults, and records the results of all search runs.
// Failing runs with the same symptom form a group. Runs that reach no verdict for the same reason
// form a problem.

package hunt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/experiment/summaries"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/serverlog"
)

const (
	maxGroups        = 100 // the search ends at this many new groups, which bounds the disk use
	maxProblems      = 50  // distinct reasons that are listed
	maxProblemRuns   = 10  // only this many problems keep a run directory
	maxListedSeeds   = 20  // per group
	maxInitialErrors = 5   // the hunt ends if the harness fails in this many runs, and completes none
)

func (h *hunter) search(ctx context.Context) {
	done := false
	pool := series.Pool[int, bool]{
		Jobs: h.maxJobs() + 1, // one extra run waits, so the scheduler can always pick a search run
		// Investigations outlive the search, so they must not inherit the pool's context.
		Run: func(context.Context, int) bool {
			release, ok := h.scheduler.acquire(ctx, nil)
			if !ok {
				return false
			}
			defer release()
			return h.searchOnce(ctx)
		},
		Finished: func(_ int, ran bool) { done = done || !ran },
	}
	pool.Collect(ctx, func(i int) (int, bool) { return i, !done })
}

// shardSeed returns the seed of a shard's run i. Each shard has its own remainder modulo the number
// of shards, so shards are disjoint even if their first seeds differ.
func shardSeed(first uint64, shard series.Shard, i int) uint64 {
	n := uint64(max(shard.Count, 1))
	return first + (uint64(shard.Index)+n-first%n)%n + uint64(i)*n
}

// nextSeed returns the seed of the next search run. The caller holds the lock.
func (h *hunter) nextSeed() uint64 { return shardSeed(h.Spec.Seed, h.Shard, h.startedRuns) }

// nextSearchRun returns the next search run. The configuration is nil if the search is over.
func (h *hunter) nextSearchRun() (*Configuration, experiment.Resolved) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.result
	usable := slices.DeleteFunc(slices.Clone(r.Configurations), func(c *Configuration) bool { return c.FailsWithoutFaults })
	if len(usable) == 0 {
		return nil, experiment.Resolved{}
	}
	c := usable[(h.startedRuns+max(h.Shard.Index-1, 0))%len(usable)]
	expected := h.randomTime / time.Duration(max(h.randomRuns, 1))
	if !h.virtual {
		expected = max(expected, c.spec.Time)
	}
	if h.Seeds > 0 && h.startedRuns >= h.Seeds || r.countNewGroups() >= maxGroups || !h.fitsInBudget(expected) {
		return nil, experiment.Resolved{}
	}
	spec := c.spec
	spec.Seed, spec.Reached = h.nextSeed(), r.reachedCombinations(c.Mode)
	if h.isShortRun(spec.Seed) {
		spec.Time, spec.Rate = shortRunTime, shortRunRate
	}
	h.startedRuns++
	return c, h.varyDurability(c, spec)
}

// searchOnce executes the next search run. It returns false if the search is over.
func (h *hunter) searchOnce(ctx context.Context) bool {
	c, spec := h.nextSearchRun()
	if c == nil {
		return false
	}
	run := h.runExperiment(ctx, kindSearch, spec, h.Hooks)
	run.config = c
	h.update(func() error {
		if !wasCanceled(ctx, &run.Summary) {
			h.randomRuns++
			h.randomTime += run.duration
		}
		if h.Hooks.Finished != nil {
			h.Hooks.Finished(run.Summary)
		}
		return errors.Join(h.recordRun(ctx, run), h.discard(run.Summary.Run))
	})
	return true
}

func (h *hunter) recordRun(ctx context.Context, run *completedRun) error {
	r, s := h.result, &run.Summary
	err := h.addFailures(ctx, run)
	isGrouped := len(run.assignments) > 0
	if !isGrouped && wasCanceled(ctx, s) {
		r.Runs.Cancelled++
		run.config.Runs.Cancelled++
		return nil
	}
	r.Runs.add(s)
	r.markTested(run)
	r.Guarantee = r.Guarantee.Meet(s.Guarantee)
	r.Messages.Add(s.Messages)
	run.config.Runs.add(s)
	run.config.Coverage.add(s, h.virtual)
	r.Rules, r.Exemptions = series.AddRules(r.Rules, s.Rules), judge.AddExemptions(r.Exemptions, s.Exemptions)
	hasError := s.Exit == judge.ExitError && !wasCanceled(ctx, s) // an accepted failure does not excuse it
	if hasError || !isGrouped && !hasPassed(s) {
		err = errors.Join(err, h.addProblem(run, s))
	}
	if isGrouped && run.isUndecided() {
		r.Runs.Undecided++
		run.config.Runs.Undecided++
		rest := *s
		rest.Verdict, rest.Unknown, rest.Reasons = judge.VerdictName(judge.ExitUnknown), s.Incomplete, run.Gaps
		err = errors.Join(err, h.addProblem(run, &rest))
	}
	if r.Runs.Error == r.Runs.Total && r.Runs.Total >= max(maxInitialErrors, len(r.Configurations)) {
		err = fmt.Errorf("the first %d runs all failed: %s", r.Runs.Total, s.Error)
	}
	return errors.Join(err, h.addExemptionRuns(run), h.appendRecord(run))
}

// mayHideViolations reports whether a failing run has an undecided check that its failures do not
// account for. A stall, like the end of the hunt, accounts for missing final reads.
func mayHideViolations(res *experiment.Result) bool {
	s := &res.Summary
	if s.Interrupted {
		return false
	}
	hasOwnDoubt := slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool { return a.Doubtful && a.Follows == "" })
	if slices.Contains(res.Gaps, judge.ReasonMissingEvidence) {
		return hasOwnDoubt || countViolations(s, checker.Stall) == 0
	}
	return hasOwnDoubt || slices.Contains(res.Gaps, judge.ReasonUndecided)
}

func hasPassed(s *judge.Summary) bool {
	return s.Exit == judge.ExitValid || s.Exit == judge.ExitPermitted
}

// wasCanceled reports whether the end of the hunt cut a run short.
func wasCanceled(ctx context.Context, s *judge.Summary) bool {
	return s.Interrupted || ctx.Err() != nil && s.Exit == judge.ExitError
}

func (su *setup) appendRecord(run *completedRun) error {
	s, groups := &run.Summary, run.groupIDs()
	record := Record{Mode: run.config.Mode, Workload: run.config.Workload, Groups: groups, WallMS: run.duration.Milliseconds()}
	record.Nemesis, record.LoadMS = run.spec.Nemesis, run.spec.Time.Milliseconds()
	if len(groups) > 0 {
		record.Group = groups[0]
	}
	record.SeedSummary = summaries.OfSeed(s)
	record.Run = "" // the directory is about to be deleted
	if s.Covered != nil {
		record.Covered = new(*s.Covered)
		record.Covered.Reachable = nil // long, and nearly the same in every run
	}
	f, err := os.OpenFile(su.path(runsFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(record), f.Close())
}

// addExemptionRuns keeps a search run if it is the first to use an exemption.
func (h *hunter) addExemptionRuns(run *completedRun) (err error) {
	var example ExemptionRun
	for _, use := range run.Summary.Exemptions {
		if _, ok := h.result.ExemptionRuns[use.Name]; ok {
			continue
		}
		if example.Run == "" {
			example.Run = fmt.Sprint("exemption-seed-", run.spec.Seed)
			if example.Reproduce, err = h.keepRun(run, example.Run); err != nil {
				return err
			}
		}
		h.result.ExemptionRuns[use.Name] = example
	}
	return nil
}

// addProblem counts a run without a verdict, and keeps the first one for each reason. s has the reason.
func (h *hunter) addProblem(run *completedRun, s *judge.Summary) (err error) {
	r := h.result
	p := &Problem{
		Verdict: s.Verdict, Count: 1, Why: series.Reason(s), Reproduce: h.catalog.Command(run.spec.Spec),
		key: fmt.Sprint(s.Verdict, s.Reasons, serverlog.Template(s.Error)),
	}
	if len(r.Problems) >= maxProblems {
		p.key, p.Why = s.Verdict, "other reasons (see "+runsFile+"), such as: "+p.Why
	}
	if i := slices.IndexFunc(r.Problems, func(old *Problem) bool { return old.key == p.key }); i >= 0 {
		r.Problems[i].Count++
		return nil
	}
	r.Problems = append(r.Problems, p)
	h.logf("seed %d: %s: %s", s.Seed, s.Verdict, text.Shorten(p.Why, 200))
	if s.Run == "" || len(r.Problems) > maxProblemRuns {
		return nil
	}
	p.Run = fmt.Sprintf("%s-%d", s.Verdict, len(r.Problems))
	p.Reproduce, err = h.keepRun(run, p.Run)
	return err
}
