// Decides in which order the entries of the list run. Controls and the standard test come first. Crash
// steps and the other episodes then take turns, beginning with those that earlier nights did not reach.

package hunt

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/internal/records/crashsteps"
)

// The episodes of one run share the start of a cluster. Longer runs would lose more to a failure, and
// delay the other tasks.
const (
	crashesPerRun          = 4
	crashesPerRunOfOneNode = 6 // they take half as long
	episodesPerRun         = 2
)

// stage is a part of the list. Each precedes the next.
type stage int

const (
	stageControl  stage = iota
	stageStandard       // the episodes of the standard test, without which the hunt cannot pass
	stageSurvey         // extends the list
	stageRest
)

// nextTurn is what a task would run next.
type nextTurn struct {
	task    *listTask
	entries []*ListEntry // not empty
}

// nextTurns returns a turn for each task that can start a run, the most urgent first.
func (p *listProgress) nextTurns() (all []nextTurn) {
	for _, t := range p.tasks {
		if entries := p.nextBatch(t); len(entries) > 0 && !slices.ContainsFunc(p.tasks, t.waitsFor) {
			all = append(all, nextTurn{t, entries})
		}
	}
	isOtherKind := func(t *listTask) bool { return (t.crash != nil) != p.lastHadCrashes }
	slices.SortStableFunc(all, func(a, b nextTurn) int {
		return cmp.Or(compareEntries(a.entries[0], b.entries[0]),
			falseFirst(!isOtherKind(a.task), !isOtherKind(b.task)), a.task.runs-b.task.runs)
	})
	return all
}

// compareEntries lets a hunt continue where the last one stopped, and start over after that.
func compareEntries(a, b *ListEntry) int {
	since := func(e *ListEntry) time.Time {
		if e.stage != stageRest {
			return time.Time{}
		}
		return e.LastTried
	}
	return cmp.Or(cmp.Compare(a.stage, b.stage), since(a).Compare(since(b)))
}

// waitsFor reports whether another task keeps t from starting a run. Those with crash episodes are independent.
func (t *listTask) waitsFor(other *listTask) bool {
	return other.isBusy && other.config == t.config && t.crash == nil && other.crash == nil
}

// nextBatch returns the entries that a task's next run may have, in their order.
func (p *listProgress) nextBatch(t *listTask) []*ListEntry {
	batch := slices.DeleteFunc(t.pending(), func(e *ListEntry) bool { return e.isRunning })
	if len(batch) == 0 {
		return nil
	}
	if t.crash != nil {
		t.orderCrashes(batch)
	}
	slices.SortStableFunc(batch, compareEntries)
	first := batch[0]
	// The episodes that preceded a failure run without those that may repeat it.
	batch = slices.DeleteFunc(batch, func(e *ListEntry) bool { return e.precededFailure != first.precededFailure })
	// An exemption that a final episode caused may have left the others without a verdict.
	mayHideOthers := first.planned.IsFinal && first.attempts > 0
	switch {
	case first.isControl(), mayHideOthers:
		return batch[:1]
	case t.crash != nil && t.nodes == 1:
		return crashesOfOneRun(batch, crashesPerRunOfOneNode)
	case t.crash != nil:
		return crashesOfOneRun(batch, crashesPerRun)
	case !p.hasCrashes():
		return batch
	case first.stage == stageStandard:
		return slices.DeleteFunc(batch, func(e *ListEntry) bool { return e.stage != stageStandard })
	}
	return batch[:min(len(batch), episodesPerRun)]
}

// crashesOfOneRun returns the first entries, up to a limit, that can share a run.
func crashesOfOneRun(entries []*ListEntry, limit int) []*ListEntry {
	var names []string
	for _, e := range entries {
		names = append(names, e.Episode)
	}
	return entries[:crashsteps.NextRun(names, limit)]
}

// hasCrashes reports whether the list has crash episodes that apply.
func (p *listProgress) hasCrashes() bool {
	return slices.ContainsFunc(p.tasks, func(t *listTask) bool {
		return t.crash != nil && slices.ContainsFunc(t.entries, func(e *ListEntry) bool { return e.Status != statusNotApplicable })
	})
}

// orderCrashes lets the situations take turns, so that a follower's catch-up is tested as early as the load. Steps
// on a file with a failure come last, because they tend to repeat that failure.
func (t *listTask) orderCrashes(entries []*ListEntry) {
	turn, fileOf := make(map[*ListEntry]int), make(map[*ListEntry]string)
	inSituation, failuresOf := make(map[crashsteps.Situation]int), make(map[string]int)
	for _, e := range t.entries {
		episode, err := crashsteps.Parse(e.Episode)
		if err != nil || len(episode.Steps) == 0 || e.Status == statusNotApplicable {
			continue
		}
		turn[e], fileOf[e] = inSituation[episode.Situation], episode.Steps[0].Path
		inSituation[episode.Situation]++
		if e.Status == statusFailed {
			failuresOf[fileOf[e]]++
		}
	}
	slices.SortStableFunc(entries, func(a, b *ListEntry) int {
		return cmp.Or(failuresOf[fileOf[a]]-failuresOf[fileOf[b]], turn[a]-turn[b])
	})
}
