// Runs the list of decisive episodes, and derives each entry's status from its run.

package hunt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/internal/steplearn"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/nemesis"
)

// maxAttempts is how often an episode is started if it gets no verdict.
const maxAttempts = 2

// listRun is a search run with some entries of a task.
type listRun struct {
	task    *listTask
	entries []*ListEntry
	spec    experiment.Resolved
}

// isListed reports whether the run belongs to the list.
func (r *completedRun) isListed() bool {
	return r.kind == kindSearch && !slices.Contains(r.spec.Nemesis, nemesis.Swarm)
}

// isControl reports whether the run was planned without faults: a control run, or its rerun.
func (r *completedRun) isControl() bool {
	plan := r.spec.Plan.Plan
	return slices.Contains(r.spec.Nemesis, nemesis.SwarmControl) || plan != nil && len(plan.Strikes) == 0 && !r.isShrunk
}

// runList returns when no further entry fits into the budget, and all runs and their first reruns are over.
func (h *hunter) runList(ctx context.Context) {
	if len(h.list.tasks) == 0 {
		return
	}
	ended, running := make(chan struct{}), 0
	for {
		release, ok := h.scheduler.acquire(ctx, nil)
		var next *listRun
		if ok {
			h.update(func() error { next = h.nextListRun(); return nil })
		}
		if next != nil {
			running++
			go func() {
				h.executeListRun(ctx, next, release)
				ended <- struct{}{}
			}()
			continue
		}
		if ok {
			release()
		}
		if running == 0 {
			break
		}
		<-ended
		running--
	}
	h.update(func() error {
		h.updateList()
		h.warnOfNoCompaction()
		h.logf("decisive episodes: %s", h.result.List)
		return nil
	})
}

// nextListRun returns nil if no task can start a run now. The caller holds the lock.
func (h *hunter) nextListRun() *listRun {
	if h.result.countNewGroups() >= maxGroups {
		return nil
	}
	for _, turn := range h.list.nextTurns() {
		t, seed := turn.task, h.nextSeed()
		proposed := h.trimToBudget(turn)
		entries := h.applicable(t, seed, proposed)
		if len(entries) == 0 && len(proposed) > 0 { // the task may have others
			return h.nextListRun()
		}
		if len(entries) == 0 {
			continue
		}
		if !entries[0].isControl() {
			t.runs++
		}
		for _, e := range entries {
			e.isRunning = true
		}
		t.isBusy, h.list.lastHadCrashes = true, t.crash != nil
		h.startedRuns++
		return &listRun{task: t, entries: entries, spec: t.spec(seed, entries)}
	}
	return nil
}

// applicable finishes the entries that the settings of a seed rule out, and returns the others.
func (su *setup) applicable(t *listTask, seed uint64, entries []*ListEntry) []*ListEntry {
	if len(entries) == 0 || entries[0].isControl() {
		return entries
	}
	episodes, _ := t.spec(seed, entries).DecisiveEpisodes() // the run reports an error
	return slices.DeleteFunc(entries, func(entry *ListEntry) bool {
		if i := slices.IndexFunc(episodes, func(e nemesis.DecisiveEpisode) bool { return e.Name == entry.Episode }); i >= 0 {
			entry.planned = episodes[i]
		}
		if entry.planned.Omitted != "" {
			entry.finish(statusNotApplicable, entry.planned.Omitted)
		}
		return entry.isDone
	})
}

// executeListRun calls release when the run is over, and then waits for the first rerun of its new failures.
func (h *hunter) executeListRun(ctx context.Context, lr *listRun, release func()) {
	run := h.runExperiment(ctx, kindSearch, lr.spec, h.Hooks)
	run.config = lr.task.config
	h.update(func() (err error) {
		s := &run.Summary
		hasFailed := s.Exit == judge.ExitInvalid || s.Exit == judge.ExitError
		switch {
		case lr.needsMoreNodes(ctx, run):
			lr.entries[0].finish(statusNotApplicable, "a single node did not work: "+text.Shorten(s.Error, 300))
			h.learnCrashes(lr, run)
			return h.discard(s.Run)
		case hasFailed, !run.isControl() && !lr.missedItsSteps(run):
			err = h.recordRun(ctx, run)
		default: // without faults, or without the intended ones, it says too little to count as a run
			err = h.addInconclusive(ctx, run)
		}
		if run.isControl() && s.Exit == judge.ExitInvalid && !mayHideViolations(run.Result) {
			h.result.failedControls++
		}
		h.list.longest = max(h.list.longest, run.duration)
		if run.isControl() && !hasFailed {
			h.list.overhead = run.duration
		}
		if lr.task.crash != nil && hasPassed(s) {
			lr.task.episodesRun += len(lr.entries)
			lr.task.spent += run.duration
		}
		hasCulprit := slices.ContainsFunc(lr.entries, func(e *ListEntry) bool { return len(e.groupsIn(run)) > 0 })
		for _, e := range lr.entries {
			e.Seed, e.isRunning = s.Seed, false
			e.record(run, wasCanceled(ctx, s), hasCulprit)
		}
		h.result.markTested(run, lr.entries...)
		for _, e := range lr.entries {
			h.result.repeatIfUncounted(e)
		}
		if lr.task.crash != nil {
			h.learnCrashes(lr, run)
		}
		if !run.isControl() {
			h.logf("seed %d, %s mode, %s workload: %s", s.Seed, s.Mode, run.config.Workload, (&List{Entries: lr.entries}).describeCounts())
		}
		return errors.Join(err, h.discard(s.Run))
	})
	release()
	if run.firstRerun != nil {
		<-run.firstRerun
	}
	h.update(func() error {
		lr.task.isBusy = false
		if run.isControl() {
			h.applyControl(ctx, run)
		}
		if run.isControl() && lr.task.hasWholeList && !run.config.FailsWithoutFaults && run.Summary.Exit != judge.ExitError {
			h.addSurveys(run.config)
		}
		return nil
	})
}

// applyControl stops the faults for a configuration that cannot start, or whose failure without faults keeps its
// data from being checked. Any other failure stops nothing, and neither does one that its rerun lacks.
func (h *hunter) applyControl(ctx context.Context, run *completedRun) {
	c, why := run.config, ""
	isConfirmed := func(a *assignment) bool {
		p := a.group.Reproducer
		isViolation := a.group.FailOn == "" // a stricter --fail-on must not end the search
		return isViolation && !a.group.Accepted && (p.Recurred > 0 || p.Reruns == 0)
	}
	switch {
	case slices.ContainsFunc(run.assignments, isConfirmed):
		for _, other := range h.result.Configurations {
			isRelated := other.Mode == c.Mode || other.Workload == c.Workload
			if isRelated && !h.hasTask(func(listed *Configuration) bool { return listed == other }) {
				h.addControl(other)
			}
		}
		if run.wasCheckedInFull() {
			return
		}
		c.FailsWithoutFaults, why = true, "the control run failed, and its data could not be checked"
	case run.Summary.Exit == judge.ExitError && !wasCanceled(ctx, &run.Summary):
		why = "the control run had an error"
	default:
		return
	}
	for _, t := range h.list.tasks {
		for _, e := range t.pending() {
			if t.config == c {
				e.finish(statusNotRun, why)
			}
		}
	}
}

// record sets the status of an entry from its run. It stays pending if another attempt may decide it. hasCulprit
// means that an entry of the run has failed.
func (e *ListEntry) record(run *completedRun, isCanceled, hasCulprit bool) {
	s := &run.Summary
	e.Groups = e.groupsIn(run)
	took, hasStarted := e.episodeIn(run)
	othersFailed := s.Exit == judge.ExitInvalid && !run.isStarved && run.wasCheckedInFull()
	unprotected := describeUnprotected(s, took)
	if e.isCrash() && took.TookPlace && steplearn.SkippedCrash(run.Recorded(), e.Episode) {
		unprotected = "the cluster did not recover in time for the second crash"
	}
	missedStep := e.isCrash() && took.Episode > 0 && !took.TookPlace
	wasPrevented := len(run.assignments) > 0 && (!hasStarted && !missedStep || took.TookPlace && !run.wasCheckedInFull())
	switch {
	case len(e.Groups) > 0:
		e.finish(statusFailed, "")
	case isCanceled:
		e.Status, e.Why = statusNotRun, "the hunt ended during its run"
	case took.TookPlace && unprotected == "" && (hasPassed(s) || othersFailed):
		e.finish(statusPassed, e.describeLimits(run, took))
	case wasPrevented:
		e.postpone(run, hasStarted, hasCulprit)
	case !hasStarted && !missedStep && len(run.Recorded().Events.Struck()) > 0: // an earlier episode has ended the run
		e.Status, e.Why = statusNotRun, took.Reason
	default:
		e.attempts++
		e.Status, e.Why = statusNoVerdict, cmp.Or(took.Reason, unprotected, text.Shorten(series.Reason(s), 300))
		e.missedState = missedStep || !took.TookPlace && took.Expired != "" // the same cluster would miss it again
		e.isDone = e.attempts >= maxAttempts || e.isControl() || e.missedState
	}
}

// postpone leaves an entry untested, because a failure kept it from starting or from getting a verdict. If another
// entry had that failure, the next run is without it, so this one was no attempt.
func (e *ListEntry) postpone(run *completedRun, hasStarted, hasCulprit bool) {
	e.Status, e.Why = statusNotRun, "the failure "+run.assignments[0].group.ID+" ended its run before it started"
	if e.precededFailure = hasStarted; hasStarted {
		e.Status, e.Why = statusNoVerdict, "the failure "+run.assignments[0].group.ID+" kept its data from being checked"
	}
	if !hasCulprit {
		e.attempts++
	}
	e.isDone = e.attempts >= maxAttempts || e.isControl()
	if e.stage == stageStandard { // the failure may recur, so the rest of the list does not wait
		e.stage, e.LastTried = stageRest, time.Time{}
	}
}

// describeUnprotected says why a loss in an episode need not have been a violation, or returns "".
func describeUnprotected(s *judge.Summary, took judge.EpisodeRecord) string {
	wasReadBack := s.Strength.Unread < s.Strength.Acknowledged
	switch w := took.Writes; {
	case w.Exempt > 0:
		return fmt.Sprintf("an exemption covered %d of its %d acknowledged writes", w.Exempt, w.Exempt+w.Protected)
	case w.Protected == 0 && took.Episode > 0 && wasReadBack:
		return "none of its writes was acknowledged, read back and protected by the guarantee"
	}
	return ""
}

// describeLimits says in which ways a pass means less than the episode's purpose suggests.
func (e *ListEntry) describeLimits(run *completedRun, took judge.EpisodeRecord) string {
	var limits []string
	switch {
	case e.planned.OnlyPauses:
		limits = append(limits, "its nodes were only paused, because with crashes "+e.planned.Weakened)
	case e.planned.StopsCleanly:
		limits = append(limits, "its nodes were shut down cleanly, because with crashes "+e.planned.Weakened)
	case e.planned.Weakened != "" && e.isCrash():
		limits = append(limits, "at most one node lost power, because with more "+e.planned.Weakened)
	case e.planned.Weakened != "":
		limits = append(limits, "its crashes were kills, because with power losses "+e.planned.Weakened)
	}
	if took.Expired != "" {
		limits = append(limits, "it continued after a wait for "+took.Expired)
	}
	if run.Summary.Exit == judge.ExitPermitted {
		limits = append(limits, "its run had anomalies that the configuration allows")
	}
	if a := find(run.assignments, func(a *assignment) bool { return len(a.group.controlSymptoms) > 0 }); a != nil {
		limits = append(limits, "its run repeated the control run's failure "+a.group.ID)
	}
	return strings.Join(limits, "; ")
}

// wasCheckedInFull reports whether a failing run would have had a verdict without its failures.
func (r *completedRun) wasCheckedInFull() bool {
	return !mayHideViolations(r.Result) && !testedTooLittle(r.Result)
}

// testedTooLittle reports whether a run would be inconclusive without its failures. After a stall, for example, it
// may not have been read back, and a loss in an earlier episode would be unnoticed.
func testedTooLittle(res *experiment.Result) bool {
	return slices.ContainsFunc(res.Gaps, func(gap judge.Reason) bool {
		return gap == judge.ReasonMissingEvidence || gap == judge.ReasonTooLittleLoad || gap == judge.ReasonNoFaultEffect
	})
}

// episodeIn returns the record of an entry's episode, and whether any of its faults was injected.
func (e *ListEntry) episodeIn(run *completedRun) (took judge.EpisodeRecord, hasStarted bool) {
	if e.isControl() || run.Recorded() == nil {
		return judge.EpisodeRecord{TookPlace: e.isControl()}, true
	}
	for _, record := range run.Summary.Episodes {
		if record.Scenario == e.Episode {
			took = record
		}
	}
	return took, slices.ContainsFunc(run.Recorded().Events.Struck(), func(s histories.Strike) bool { return s.Scenario == e.Episode })
}

// groupsIn returns the groups of the failures that an entry may have caused. A failure that precedes all faults
// counts for every entry that started. A control run's symptom counts only if an episode's own loss, stale read or
// outage could look the same.
func (e *ListEntry) groupsIn(run *completedRun) (ids []string) {
	if _, hasStarted := e.episodeIn(run); !hasStarted {
		return nil
	}
	for _, a := range run.assignments {
		if slices.ContainsFunc(a.members, func(f *failure) bool {
			mayMaskDamage := f.damagesLog() || f.Class.BreaksLinearizability() || f.Class.IsLiveness()
			if !e.isControl() && a.group.hadWithoutFaults(f) && !mayMaskDamage {
				return false
			}
			episodes := precedingEpisodes(run.Result, f)
			return len(episodes) == 0 || slices.Contains(episodes, e.Episode)
		}) {
			ids = append(ids, a.group.ID)
		}
	}
	return ids
}
