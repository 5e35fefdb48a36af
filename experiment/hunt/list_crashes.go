// The part of the list that crashes nodes at disk steps. It grows as its runs show new kinds of step.

package hunt

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/internal/steplearn"
	"github.com/assay-project/assay/internal/records/crashsteps"
)

// crashShare is the part of the budget in which runs with crash episodes may start. A server can have hundreds of
// kinds of step, and shrinking and the random search wait for the list.
const crashShare = 0.9

// crashTask is what a listTask with crash episodes has in addition.
type crashTask struct {
	learner *steplearn.Learner // shared by the tasks of a configuration
	options map[string]string
	// then is a survey that follows this one, so that the cheaper cluster learns a step first.
	then func()
}

// addSurveys starts the learning for a configuration. If the user has not stated a size, it begins with a single
// node, whose damage no replica can repair. The whole cluster gets only the steps that this one lacks.
func (h *hunter) addSurveys(c *Configuration) {
	if h.virtual { // its random search aims at rare steps
		return
	}
	base := crashTask{learner: new(steplearn.Learner), options: c.listSpec.Options}
	c.learner = base.learner
	surveyCluster := func() { h.addCrashes(c, c.listSpec.Nodes, base, crashsteps.Surveys()) }
	single := base
	single.then = surveyCluster
	if h.isSizeStated() || c.listSpec.Nodes == 1 || !h.addCrashes(c, 1, single, crashsteps.Surveys()[:1]) {
		surveyCluster()
	}
}

func (su *setup) isSizeStated() bool {
	return slices.Contains(su.Spec.Pinned, "nodes") || su.Spec.Nodes != su.catalog.Default().Nodes
}

// addCrashes adds the named episodes that the list lacks, and reports whether any applies. A survey that must
// precede another is added only if it applies.
func (h *hunter) addCrashes(c *Configuration, nodes int, crash crashTask, names []string) (anyApplies bool) {
	var needReplicas []string
	for _, name := range names {
		isSurvey := slices.Contains(crashsteps.Surveys(), name)
		if listed := h.result.List.entryOf(c, name); listed != nil && !isSurvey {
			listed.isOnlyRemembered = false
			continue
		}
		t := find(h.list.tasks, func(t *listTask) bool { return t.takes(c, nodes, &crash, isSurvey) })
		isNewTask := t == nil
		if isNewTask {
			t = &listTask{config: c, nodes: nodes, crash: &crash}
		}
		episodes, err := t.spec(h.nextSeed(), []*ListEntry{{Episode: name}}).DecisiveEpisodes()
		if err != nil { // the configuration may need more nodes
			continue
		}
		e := episodes[0]
		if e.Omitted != "" && nodes != c.listSpec.Nodes { // with replicas, the guarantee may cover it
			if !isSurvey {
				needReplicas = append(needReplicas, name)
			}
			continue
		}
		if isNewTask {
			h.list.tasks = append(h.list.tasks, t)
		}
		h.addEntry(t, e)
		anyApplies = anyApplies || e.Omitted == ""
	}
	if len(needReplicas) > 0 {
		h.addCrashes(c, c.listSpec.Nodes, crash, needReplicas)
	}
	return anyApplies
}

// entryOf returns a configuration's first entry with an episode, or nil.
func (l *List) entryOf(c *Configuration, episode string) *ListEntry {
	return find(l.Entries, func(e *ListEntry) bool { return e.task.config == c && e.Episode == episode })
}

// takes reports whether a crash episode belongs to the task. Surveys have tasks of their own.
func (t *listTask) takes(c *Configuration, nodes int, crash *crashTask, isSurvey bool) bool {
	hasSameCluster := t.crash != nil && t.config == c && t.nodes == nodes && maps.Equal(t.crash.options, crash.options)
	return hasSameCluster && t.isSurvey() == isSurvey
}

func (t *listTask) isSurvey() bool {
	return slices.Contains(crashsteps.Surveys(), t.entries[0].Episode)
}

// needsMoreNodes reports whether the survey of a single node, which the user did not ask for, had an error before
// its first fault. A target file or a client may assume a cluster.
func (lr *listRun) needsMoreNodes(ctx context.Context, run *completedRun) bool {
	isTrial := lr.task.crash != nil && lr.task.crash.then != nil
	hasError := run.Summary.Exit == judge.ExitError && !wasCanceled(ctx, &run.Summary)
	return isTrial && hasError && len(run.Summary.Faults) == 0
}

// missedItsSteps reports whether no crash episode of a run took place.
func (lr *listRun) missedItsSteps(run *completedRun) bool {
	return lr.task.crash != nil && steplearn.OnlyMissedSteps(&run.Summary, run.Gaps)
}

// learnCrashes adds the episodes that a run of a task suggests.
func (h *hunter) learnCrashes(lr *listRun, run *completedRun) {
	t := lr.task
	if then := t.crash.then; then != nil {
		t.crash.then = nil
		then()
	}
	if run.Summary.Run == "" {
		return
	}
	next := crashTask{learner: t.crash.learner, options: steplearn.SameOptions(t.crash.options, &run.Summary, experiment.Drawable())}
	var learned []string
	for _, e := range next.learner.Learn(run.Recorded()) {
		learned = append(learned, e.Name())
	}
	h.addCrashes(t.config, t.nodes, next, learned)
	if t.isSurvey() {
		h.addPastCrashes(t, next)
	}
}

// hasTimeForCrashes reports whether another run with crash episodes may start.
func (h *hunter) hasTimeForCrashes() bool {
	return time.Since(h.start) < time.Duration(crashShare*float64(h.Budget))
}

// warnOfNoCompaction notes a pass in which no server renamed or deleted a file.
func (h *hunter) warnOfNoCompaction() {
	for _, c := range h.result.Configurations {
		surveyed := func(e *ListEntry) bool { return e.isCrash() && e.Mode == c.Mode && e.Status == statusPassed }
		if c.learner != nil && slices.ContainsFunc(h.result.List.Entries, surveyed) && !c.learner.SawCompaction() {
			h.result.List.Warning = steplearn.NoCompaction
		}
	}
}

func (e *ListEntry) isCrash() bool { return crashsteps.IsName(e.Episode) }

// crashes returns the entries with crash episodes, for the index.
func (l *List) crashes() []*ListEntry {
	return slices.DeleteFunc(slices.Clone(l.Entries), func(e *ListEntry) bool { return !e.isCrash() })
}
