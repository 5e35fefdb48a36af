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
		return crashsteps.NextRun(batch, episodeOf, crashesPerRunOfOneNode)
	case t.crash != nil:
		return crashsteps.NextRun(batch, episodeOf, crashesPerRun)
	case !p.hasCrashes():
		return batch
	case first.stage == stageStandard:
		return slices.DeleteFunc(batch, func(e *ListEntry) bool { return e.stage != stageStandard })
	}
	return batch[:min(len(batch), episodesPerRun)]
}

func episodeOf(e *ListEntry) string { return e.Episode }

// hasCrashes reports whether the list has crash episodes that apply.
func (p *listProgress) hasCrashes() bool {
	return slices.ContainsFunc(p.tasks, func(t *listTask) bool {
		return t.crash != nil && slices.ContainsFunc(t.entries, func(e *ListEntry) bool { return e.Status != statusNotApplicable })
	})
}

// orderCrashes lets the situations and their files take turns, so that a short hunt reaches each of them. For each,
// creations, truncations, renames and deletions precede the many writes and syncs. Steps on a file with a failure
// come last, because they tend to repeat that failure.
func (t *listTask) orderCrashes(entries []*ListEntry) {
	type subject struct {
		situation crashsteps.Situation
		file      string
	}
	var listed []*ListEntry
	subjectOf, onlyWrites, failuresOf := make(map[*ListEntry]subject), make(map[*ListEntry]bool), make(map[string]int)
	for _, e := range t.entries {
		episode, err := crashsteps.Parse(e.Episode)
		if err != nil || len(episode.Steps) == 0 || e.Status == statusNotApplicable {
			continue
		}
		step := episode.Steps[0]
		listed, subjectOf[e] = append(listed, e), subject{episode.Situation, step.Path}
		onlyWrites[e] = !step.Op.ChangesFiles()
		if e.Status == statusFailed {
			failuresOf[step.Path]++
		}
	}
	slices.SortStableFunc(listed, func(a, b *ListEntry) int { return falseFirst(onlyWrites[a], onlyWrites[b]) })
	turn, turnsTaken := make(map[*ListEntry]int), make(map[subject]int)
	for _, e := range listed {
		turn[e] = turnsTaken[subjectOf[e]]
		turnsTaken[subjectOf[e]]++
	}
	slices.SortStableFunc(entries, func(a, b *ListEntry) int {
		return cmp.Or(failuresOf[subjectOf[a].file]-failuresOf[subjectOf[b].file], turn[a]-turn[b])
	})
}
