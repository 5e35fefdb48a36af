// Package hunt searches a target for failures within a time budget. Its first search runs have a list
// of decisive episodes. The others use swarm testing, in which each seed chooses its own settings and
// faults. It groups their violations by symptom, reruns and shrinks the first run of each new group,
// and writes a bug report for it.
//
// It writes only to its output directory and its failure history, never tests an existing cluster,
// and posts nothing.
package hunt

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/trends/memory"
)

// Options describe a hunt.
type Options struct {
	// Spec has the target, the first seed and the settings that the user chose. A mode or workload
	// limits the search. The hunt chooses the faults, and keeps its runs in Out, so it rejects other
	// faults than swarm, and a plan. Of its gate, only FailOn may be set; it applies to every search run.
	Spec      experiment.Spec
	Modes     []string // empty or "all": every mode
	Workloads []string // empty: all that the target supports
	// AnySettings allows swarm testing to choose unsafe settings too.
	AnySettings bool
	Budget      time.Duration // includes fetching the server
	// ExtendForList lets the list of decisive episodes take up to four times Budget, and leaves at least
	// half of Budget for the random search after it.
	ExtendForList bool
	Seeds         int // maximum number of search runs, which are then all random; 0: no limit
	Shard         series.Shard
	Jobs          int      // concurrent runs; 0: as many as the machine sustains
	Accept        []string // failure group IDs and names of known bugs that do not fail the hunt
	Out           string   // must be empty or absent
	Past          Past
	Hooks         experiment.Hooks
	// Meanings explains anomaly classes in the reports. It may be nil.
	Meanings map[string]string
	// Log receives each notable event, and Status the progress. They are never called concurrently,
	// and may be nil.
	Log, Status func(line string)
}

// Files of the output directory.
const (
	ResultFile  = "hunt.json"
	runsFile    = "runs.jsonl"
	IndexFile   = "index.html"
	summaryFile = "summary.md" // only with a history
	workDir     = "running"
	reportFile  = "report.md" // in the directory of a group
	planFile    = "plan.yaml" // in the directory of a group
)

// setup says what a hunt runs, and where it writes. It does not change after prepare, so it needs no lock.
type setup struct {
	Options
	catalog experiment.Catalog
	virtual bool
}

// hunter is one hunt in progress.
type hunter struct {
	setup
	known *knownFailures
	past  *loadedPast // nil without a history
	start time.Time
	// All runs are cancelled at listDeadline until listDone is closed, and then at deadline. That may be
	// postponed just before.
	listDeadline, deadline time.Time
	listDone               chan struct{}
	scheduler              *scheduler
	cancel                 context.CancelFunc
	investigations         sync.WaitGroup

	mu          sync.Mutex // guards the following fields, and the output files
	result      *Result
	startedRuns int           // counts only search runs
	randomRuns  int           // completed search runs with random faults
	randomTime  time.Duration // their total duration
	list        listProgress
	keptBytes   int64    // counts toward maxKeptBytes
	uncopied    []string // kept runs that have to stay in the work directory
	err         error    // the first error that ended the hunt
}

// Run hunts until the budget is spent or ctx ends. Either way, it stops every cluster and saves the
// results. An error means that nothing was run; later errors are in the result.
func Run(ctx context.Context, catalog experiment.Catalog, o Options) (*Result, error) {
	h := &hunter{setup: setup{Options: o, catalog: catalog}, start: time.Now(), listDone: make(chan struct{})}
	const stopTime = 15 * time.Second // to stop the clusters and write the reports
	h.deadline = h.start.Add(o.Budget - min(stopTime, o.Budget/10))
	h.listDeadline = h.deadline
	prepareCtx, cancelPrepare := context.WithDeadline(ctx, h.deadline)
	defer cancelPrepare()
	if err := h.prepare(prepareCtx); err != nil {
		return nil, err
	}
	if h.extendsBudget() {
		h.listDeadline = h.start.Add(maxListExtension * o.Budget)
	}
	runCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	h.cancel = cancel
	timer := time.AfterFunc(time.Until(h.listDeadline), cancel)
	defer timer.Stop()
	h.Hooks.Stderr = nil // each concurrent run reports its waits in its own log
	h.scheduler = newScheduler(h.initialJobs())
	h.update(func() error { return errors.Join(h.reserveSpace(), h.logConfigurations()) })
	var monitor sync.WaitGroup
	monitor.Go(func() { h.monitor(runCtx) })
	if h.past != nil {
		h.rerunPast(runCtx)
	}
	h.runList(runCtx)
	if afterList := time.Now().Add(o.Budget / 2); h.extendsBudget() && afterList.After(h.deadline) {
		h.deadline = afterList
	}
	timer.Reset(time.Until(h.deadline))
	close(h.listDone)
	if !o.Past.RerunsOnly {
		h.search(runCtx)
	}
	h.investigations.Wait()
	cancel()
	monitor.Wait()
	h.update(func() error {
		h.result.Finished, h.result.Interrupted = true, ctx.Err() != nil
		return h.removeWorkDir()
	})
	return h.result, nil
}

// maxListExtension is the multiple of the budget in Options.ExtendForList.
const maxListExtension = 4

func (h *hunter) extendsBudget() bool { return h.ExtendForList && len(h.list.tasks) > 0 }

func (su *setup) path(names ...string) string { return filepath.Join(su.Out, filepath.Join(names...)) }

// update changes the result under the lock, and saves it. An error ends the hunt.
func (h *hunter) update(change func() error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fail(change())
	r, use := h.result, h.scheduler.usage()
	r.WallMS, r.Jobs = time.Since(h.start).Milliseconds(), use.peak
	r.SearchMS, r.InvestigationMS = use.search.Milliseconds(), use.investigation.Milliseconds()
	slices.SortStableFunc(r.Groups, func(a, b *Group) int { return a.rank() - b.rank() })
	r.NeverReached = r.coverageGaps()
	h.updateList()
	h.fail(h.save())
}

// save writes the result and the failure history. The caller holds the lock.
func (h *hunter) save() error {
	h.result.setVerdict(h.err)
	h.updatePast()
	return errors.Join(series.WriteJSON(h.path(ResultFile), h.result), writeIndex(h.path(IndexFile), h.result))
}

func (h *hunter) fail(err error) {
	if err != nil && h.err == nil {
		h.err = err
		h.result.setVerdict(err)
		h.cancel()
	}
}

// logf reports an event. The caller holds the lock.
func (h *hunter) logf(format string, args ...any) {
	if h.Log != nil {
		h.Log(text.Printable(fmt.Sprintf(format, args...)))
	}
}

// hangTimeout is far more than a run needs to start its cluster, recover and read it back.
const hangTimeout = 15 * time.Minute

// completedRun is a run whose directory is still in the work directory.
type completedRun struct {
	*experiment.Result
	kind         string              // see Occurrence.Kind
	spec         experiment.Resolved // not set for a shrink attempt
	config       *Configuration      // set only for a search run
	problem      *memory.Problem     // set only for a rerun of its saved plan
	duration     time.Duration
	overloaded   bool
	assignments  []*assignment // its groups
	openFailures int           // that --accept does not cover
	isStarved    bool          // see markIfStarved
	isShrunk     bool          // it is a rerun of a plan that was shrunk
	// firstRerun is closed once the groups that the run opened have had their first rerun. It is nil if none is urgent.
	firstRerun <-chan struct{}
	keptAs     string // the name of a copy in a group's directory, if there is one
}

// repeatsAGroup reports whether the run is a rerun or shrink attempt for one of this hunt's groups.
func (r *completedRun) repeatsAGroup() bool { return r.kind != kindSearch && r.problem == nil }

func (r *completedRun) name() string {
	if r.kind == kindSearch {
		return fmt.Sprint("seed ", r.Summary.Seed)
	}
	return fmt.Sprintf("%s of seed %d", r.kind, r.Summary.Seed)
}

// watchLoad returns a function that reports whether no CPU was idle for most of the time since this call.
func (h *hunter) watchLoad() (overloaded func() bool) {
	start, saturated := time.Now(), h.scheduler.usage().saturated
	return func() bool { return h.scheduler.usage().saturated-saturated > time.Since(start)/2 }
}

// runExperiment runs one experiment in the work directory. An error becomes a result with exit code
// 1.
func (h *hunter) runExperiment(ctx context.Context, kind string, spec experiment.Resolved, hooks experiment.Hooks) *completedRun {
	start, overloaded := time.Now(), h.watchLoad()
	spec.Store, spec.Keep = h.path(workDir), experiment.KeepOnFailure
	limit := hangTimeout + 4*spec.Time
	timeoutCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	hooks.Scratch = true
	res, err := spec.Run(timeoutCtx, hooks)
	if res == nil {
		res = &experiment.Result{}
		res.Summary.Seed = spec.Seed
		res.Summary.Fail(err)
	}
	if s := &res.Summary; timeoutCtx.Err() != nil && ctx.Err() == nil && s.Exit != judge.ExitInvalid {
		s.Interrupted = false // it counts as an error, not as cancelled
		s.Fail(fmt.Errorf("the run did not end within %v", limit))
	}
	run := &completedRun{Result: res, kind: kind, spec: spec, duration: time.Since(start), overloaded: overloaded()}
	run.markIfStarved()
	if h.Jobs == 0 {
		h.scheduler.adaptTo(run.isStarved)
	}
	return run
}

// fitsInBudget reports whether a run of the given duration would end before the deadline.
func (h *hunter) fitsInBudget(d time.Duration) bool { return h.timeLeft() > d }

func (h *hunter) timeLeft() time.Duration {
	if h.isListDone() {
		return time.Until(h.deadline)
	}
	return time.Until(h.listDeadline)
}

func (h *hunter) isListDone() bool {
	select {
	case <-h.listDone:
		return true
	default:
		return false
	}
}
