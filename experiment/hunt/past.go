// Compares a hunt with its failure history (--past), and adds it to that history.

package hunt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/trends/memory"
)

// Past configures the failure history of a hunt.
type Past struct {
	File string // "": the hunt has no history
	// Commit is the tested commit. The default is the HEAD of the git repository that contains the
	// program or the target file; for a target that is compiled in, the running executable.
	Commit     string
	URL        string // of the CI run that keeps the results; may be empty
	RerunsOnly bool   // rerun the saved plans, and neither search nor shrink
}

func (p *Past) validate() error {
	switch {
	case p.File == "" && (p.RerunsOnly || p.Commit != ""):
		return errors.New("--reruns-only and --commit need a history: add --past FILE")
	case p.Commit != "" && !memory.IsCommit(p.Commit):
		return fmt.Errorf("--commit %q (want a commit hash or a tag)", p.Commit)
	}
	return nil
}

// loadedPast is the history as it was when the hunt began.
type loadedPast struct {
	*memory.History
	warning string
	dir     string // the absolute output directory
	source  memory.Source

	// The following fields describe what the hunt has saved before its end. hunter.mu guards them.
	night         time.Time // zero before the first save
	savedFailures int
	saveWarning   string
}

// maxShardDelay is the longest time between the starts of two shards of one night.
const maxShardDelay = 12 * time.Hour

// loadPast describes the tested build, and reads the history if there is one.
func (h *hunter) loadPast(ctx context.Context) (err error) {
	o := &h.result.Observation
	o.ID = fmt.Sprintf("%d/%d", max(h.Shard.Index, 1), max(h.Shard.Count, 1))
	o.Build = memory.Build{System: filepath.Base(h.Spec.Target), Version: h.result.Version, Target: h.Spec.Target, Program: h.Spec.Program}
	if h.Past.File == "" {
		return nil
	}
	h.past = &loadedPast{source: memory.Source{Assay: h.catalog.Program}}
	h.past.History, h.past.warning = memory.Load(h.Past.File)
	if all := h.past.Problems; len(all) > 0 && !slices.ContainsFunc(all, h.isOwnProblem) { // perhaps a target file was renamed
		h.past.warning = fmt.Sprintf("The history has only problems of other systems, such as %q. They are neither rerun nor listed.", all[0].Symptom.Target)
	}
	tested := h.Spec.Program
	switch {
	case tested != "":
	case h.Spec.TargetFile != nil:
		tested = h.Spec.TargetFile.Path
	case h.result.Version == "":
		tested, _ = os.Executable() // without it, the commit is unknown
		h.past.source.Assay = tested
	}
	if info, err := os.Stat(tested); err == nil {
		if !info.IsDir() {
			tested = filepath.Dir(tested)
		}
		h.past.source.Repository, o.Build.Commit = memory.Head(ctx, tested)
	}
	o.Build.Commit = cmp.Or(h.Past.Commit, o.Build.Commit)
	h.past.dir, err = filepath.Abs(h.Out)
	return err
}

func (h *hunter) isOwnProblem(p *memory.Problem) bool {
	return p.Symptom.Target == h.result.Observation.Build.System
}

// addTo adds the hunt to a history, and returns the start of its night.
func (h *hunter) addTo(history *memory.History) time.Time {
	night := h.nightIn(history)
	history.Add(night, h.result.Observation)
	return night.StartTime
}

// nightIn returns the hunt's night. A shard joins the night of the other shards.
func (h *hunter) nightIn(history *memory.History) memory.Night {
	r := h.result
	night := memory.Night{
		StartTime: cmp.Or(h.past.night, h.start.UTC()), Commit: r.Observation.Build.Commit, Exit: r.Exit, URL: h.Past.URL, Dir: h.past.dir,
		Minutes: int(time.Since(h.start).Minutes()), Counts: map[string]int{},
	}
	for _, other := range slices.Backward(history.Nights) {
		joins := other.StartTime.Equal(h.past.night) || h.past.night.IsZero() && h.isShardOf(&other)
		if !joins {
			continue
		}
		night.StartTime = other.StartTime
		night.Minutes += other.Minutes
		if hasFinishedShard := len(other.Parts) > 0; other.Exit == judge.ExitInvalid || night.Exit == judge.ExitValid && hasFinishedShard {
			night.Exit = other.Exit
		}
		break
	}
	return night
}

// saveFailures adds the failures so far to the history file, so that they survive a kill. After an
// error, the next update tries again, and the last one reports it.
func (h *hunter) saveFailures() {
	failures := 0
	for _, s := range h.result.Observation.Sightings {
		failures += s.Count
	}
	if failures == h.past.savedFailures {
		return
	}
	var night memory.Night
	_, warning, err := memory.Edit(context.Background(), h.Past.File, h.past.History, func(stored *memory.History) {
		night = h.nightIn(stored)
		stored.AddUnfinished(night, h.result.Observation)
	})
	if err == nil {
		h.past.night, h.past.savedFailures, h.past.saveWarning = night.StartTime, failures, cmp.Or(h.past.saveWarning, warning)
	}
}

func (h *hunter) isShardOf(n *memory.Night) bool {
	o := &h.result.Observation
	shards := slices.Concat(n.Parts, n.Unfinished)
	hasSameShardCount := len(shards) > 0 && strings.HasSuffix(shards[0], fmt.Sprint("/", h.Shard.Count))
	revision, hasSameSystem := n.Tested[o.Build.System]
	hasSameBuild := hasSameSystem && revision == memory.Revision{Commit: o.Build.Commit, Version: o.Build.Version}
	return hasSameShardCount && hasSameBuild && !slices.Contains(shards, o.ID) && h.start.Sub(n.StartTime).Abs() < maxShardDelay
}

// updatePast sets Result.Past, and saves the history. The caller holds the lock.
func (h *hunter) updatePast() {
	r := h.result
	r.Observation.Inconclusive = r.Runs.conclusive()+r.conclusiveReruns() == 0
	r.Observation.Search = memory.Search{Runs: r.Runs.Total, Groups: make(map[string]int)}
	for _, g := range r.violationGroups() {
		r.Observation.Search.Groups[g.ID] = g.Count
	}
	if r.Finished {
		r.Observation.List = h.describeListProgress()
	}
	if h.past == nil {
		return
	}
	if !r.Finished {
		h.saveFailures()
		history := h.past.Filter(h.isOwnProblem)
		r.Past = history.Report(h.addTo(history), h.past.warning)
		return
	}
	ctx := context.Background() // an interrupted hunt is remembered too
	var tonight time.Time
	history, warning, err := memory.Edit(ctx, h.Past.File, h.past.History, func(stored *memory.History) { tonight = h.addTo(stored) })
	r.Past = history.Filter(h.isOwnProblem).Report(tonight, h.past.warning, cmp.Or(h.past.saveWarning, warning))
	r.Past.AddBisection(ctx, h.past.source, r.Observation)
	if err != nil {
		r.Past.Warnings = append(r.Past.Warnings, judge.OneLine(err))
	}
	r.pastErr = err
	r.setVerdict(h.err) // the summary ends with it
	r.pastErr = cmp.Or(err, atomicfile.Write(h.path(summaryFile), []byte(r.markdownSummary())))
	r.setVerdict(h.err)
}

func (r *Result) conclusiveReruns() (n int) {
	for _, rerun := range r.Observation.Reruns {
		n += rerun.Passed + rerun.Failed
	}
	return n
}

// isOngoing reports whether an earlier hunt saw all the problems of a group.
func (r *Result) isOngoing(g *Group) bool {
	hasGroup := func(e memory.Entry) bool { return slices.Contains(e.Groups, g.ID) }
	return r.Past != nil && slices.ContainsFunc(r.Past.Ongoing, hasGroup) && !slices.ContainsFunc(r.Past.New, hasGroup)
}
