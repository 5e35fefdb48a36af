package experiment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// ShrinkOptions limit the search for a smaller run.
type ShrinkOptions struct {
	Within time.Duration // for everything; at least 1 s
	Jobs   int           // runs at a time; at least 1
	Replay int           // number of replays of the smallest run, to measure how often it fails
	Store  string        // where the smallest run is kept; "": beside the run
	Hooks  Hooks         // Stderr, Version and Command count
	// Smaller is called for each smaller run that is found, never twice at the same time. May be
	// nil.
	Smaller func(s Size, tries int)
}

// Size says how large a run is.
type Size struct {
	Strikes int
	Nodes   int
	Clients int
	Sends   int           // in the whole run
	Between int           // sends after the first witness of the failure and before the last
	Time    time.Duration // of the load
}

// String returns the size in one line.
func (s Size) String() string {
	return fmt.Sprintf("%s, %s (%d between the witnesses), %s, %s, %v", counted(s.Strikes, "strike", "strikes"), counted(s.Sends, "send", "sends"), s.Between,
		counted(s.Clients, "client", "clients"), counted(s.Nodes, "node", "nodes"), s.Time)
}

// Shrunk is the result of Shrink: the smallest run that was found.
type Shrunk struct {
	*Result             // of that run, which is kept
	Failure     Failure // what both runs show
	Before      Size
	After       Size
	Tries       int     // runs that were made
	Replays     *Replay // of the smallest run, as many as there was time for; nil: none
	Interrupted bool    // ctx or the time ended the search: there may be a smaller run
}

// Shrink looks for a smaller run that shows the most serious Failure of a recorded simulation. It
// leaves out faults, operations, nodes, clients and drawn settings while the failure stays, and
// shortens the rest. When ctx ends, the result is the smallest run so far. With an error of the
// harness, the result may be there too.
func (c Catalog) Shrink(ctx context.Context, path string, opts ShrinkOptions) (*Shrunk, error) {
	run, m, asked, err := recordedSpec(path)
	if err != nil {
		return nil, err
	}
	if !c.IsVirtual(asked.Env) {
		return nil, fmt.Errorf("%s ran in environment %s: only simulations can be made smaller", path, asked.Env)
	}
	verdict, err := c.currentVerdict(ctx, path)
	if err != nil {
		return nil, err
	}
	failure, ok := failureIn(verdict)
	if !ok {
		return nil, fmt.Errorf("%s has no anomaly to look for (its verdict is %s)", path, verdict.Summary.Verdict)
	}
	h, err := ReadHistory(path)
	if err != nil {
		return nil, err
	}
	s := &shrinker{catalog: c, opts: opts, failure: failure, drawn: m.Drawn}
	s.best = attempt{spec: concrete(asked, m), findings: witnessesOf(verdict, failure)}
	s.best.spec.Store = cmp.Or(opts.Store, filepath.Dir(run.Dir()))
	s.best.measure(h)
	if _, err := c.prepare(s.best.spec); err != nil {
		return nil, fmt.Errorf("the experiment of %s cannot be run here: %w", path, err)
	}
	out := &Shrunk{Failure: failure, Before: s.best.size}
	timed, cancel := context.WithTimeout(ctx, opts.Within)
	defer cancel()
	searching, cancel := context.WithTimeout(timed, opts.Within*4/5) // the rest is for the replays
	defer cancel()
	err = s.search(searching)
	out.Interrupted, out.Tries = searching.Err() != nil, int(s.tries.Load())
	if s.best.res == nil {
		switch broken := s.broken.Load(); {
		case err != nil:
			return nil, err
		case ctx.Err() != nil:
			return nil, errors.New("interrupted before there was a smaller run")
		case broken != nil:
			return nil, fmt.Errorf("no smaller run was found in %s, and the harness failed in at least one: %w", counted(out.Tries, "try", "tries"), *broken)
		case searching.Err() != nil:
			return nil, fmt.Errorf("no smaller run was found in %s before the time was up: give more with --within", counted(out.Tries, "try", "tries"))
		}
		return nil, fmt.Errorf("none of %d runs with the plan of %s showed its failure again (%v): assay replay tells how often the run itself does", out.Tries, path, failure)
	}
	out.Result, out.After = s.best.res, s.best.size
	if err = errors.Join(err, s.best.res.keep(s.best.run, s.best.manifest)); err != nil {
		return out, err
	}
	if ctx.Err() == nil && opts.Replay > 0 {
		out.Replays, err = c.replayShrunk(timed, s.best.run.Dir(), failure, opts)
	}
	return out, err
}

// replayShrunk repeats the smallest run, and keeps none of that.
func (c Catalog) replayShrunk(ctx context.Context, path string, failure Failure, opts ShrinkOptions) (*Replay, error) {
	r, err := c.Replay(ctx, path, ReplayOptions{Runs: opts.Replay, Failure: &failure, Hooks: opts.Hooks})
	if r == nil {
		return nil, err
	}
	if r.First != nil {
		err = errors.Join(err, os.RemoveAll(r.First.Run))
	}
	if r.Run != "" {
		err = errors.Join(err, os.RemoveAll(r.Run))
	}
	if err != nil || r.Runs == 0 {
		return nil, err
	}
	r.Run, r.First = "", nil
	return r, nil
}

// recordedSpec reads what a run was asked to do.
func recordedSpec(path string) (run *histories.Run, m *harness.Manifest, spec Spec, err error) {
	if run, err = histories.OpenRun(path); err != nil {
		return nil, nil, spec, aStore(path, err)
	}
	if m, err = readManifest(run); err != nil {
		return nil, nil, spec, err
	}
	if m == nil {
		return nil, nil, spec, fmt.Errorf("%s has no %s, which says what was run: it can be judged again, but not run again", path, histories.ManifestFile)
	}
	if m.Recording.Spec == nil {
		return nil, nil, spec, fmt.Errorf("an older version made %s, which cannot be replayed: run the experiment again with the command in its manifest", path)
	}
	if err := json.Unmarshal(m.Recording.Spec, &spec); err != nil {
		return nil, nil, spec, fmt.Errorf("%s: its experiment cannot be read: %w", run.Path(histories.ManifestFile), err)
	}
	spec.Nodes -= countedControllers(m, spec.Options)
	spec.Keep = KeepAlways
	return run, m, spec, nil
}

// concrete says everything that a seed drew: faults, options and load.
func concrete(asked Spec, m *harness.Manifest) Spec {
	s := asked
	s.Nemesis, s.Pinned, s.Interval = nil, nil, Default().Interval
	s.Nodes, s.Rate, s.Clients, s.Time = m.Nodes, int(m.Load.Rate), m.Load.Clients, m.Load.Time
	if stopped := m.Recording.Stopped; stopped > 0 {
		s.Time = min(s.Time, stopped) // what it showed it had shown by then
	}
	s.Options = maps.Collect(maps.All(asked.Options)) // a copy that is not nil
	for _, name := range m.Drawn {
		if value, ok := m.Options[name]; ok {
			s.Options[name] = value
		}
	}
	plan := m.Plan
	s.Plan = PlanFile{Plan: &plan}
	return s
}

// shrinker looks for smaller runs.
type shrinker struct {
	catalog Catalog
	opts    ShrinkOptions
	failure Failure
	drawn   []string // settings that the seed drew, which may go back to their defaults
	best    attempt
	tries   atomic.Int64
	broken  atomic.Pointer[error] // of the last run that the harness could not carry out
	err     error                 // that ends the search
}

// attempt is a run that shows the failure.
type attempt struct {
	spec     Spec
	run      *histories.Run // nil for the one that all began with
	manifest *harness.Manifest
	res      *Result
	findings [][]int64 // the witnesses of each finding that shows the failure
	size     Size
	near     []harness.Window // around the witnesses of the finding with the fewest sends between
}

// search tries smaller runs until none of them shows the failure any more, or ctx ends.
func (s *shrinker) search(ctx context.Context) error {
	if !s.begin(ctx) {
		return s.err
	}
	s.excerpt(ctx)
	passes := []func(context.Context) bool{
		s.repeated(s.late), s.repeated(s.early), s.strikes, s.witnesses, s.repeated(s.world), s.repeated(s.denser),
		s.load, s.repeated(s.redrawn), s.excerpt, s.repeated(s.shorter), s.repeated(s.sooner),
	}
	for smaller := true; smaller && s.goesOn(ctx); {
		smaller = false
		for _, pass := range passes {
			smaller = pass(ctx) || smaller
		}
	}
	return s.err
}

func (s *shrinker) goesOn(ctx context.Context) bool {
	return s.err == nil && ctx.Err() == nil
}

// begin finds a run whose plan is written out and that shows the failure: with the seed of the run,
// else with one of the next. What a seed draws beside the plan decides it, too.
func (s *shrinker) begin(ctx context.Context) bool {
	const seeds = 24
	variants := make([]Spec, seeds)
	for i := range variants {
		variants[i] = s.best.spec
		variants[i].Seed += uint64(i)
	}
	return s.try(ctx, variants...) >= 0
}

// try runs variants of the best run, several at a time, until one shows the failure, which is the
// best from then on. It returns its index, or -1. Which one is taken does not depend on how many
// run at a time.
func (s *shrinker) try(ctx context.Context, variants ...Spec) int {
	for from := 0; from < len(variants) && s.goesOn(ctx); from += s.opts.Jobs {
		batch := variants[from:min(from+s.opts.Jobs, len(variants))]
		found := make([]*attempt, len(batch))
		errs := make([]error, len(batch))
		var wg sync.WaitGroup
		for i := range batch {
			wg.Go(func() { found[i], errs[i] = s.attempt(ctx, batch[i]) })
		}
		wg.Wait()
		s.err = errors.Join(append(errs, s.err)...)
		first := slices.IndexFunc(found, func(a *attempt) bool { return a != nil })
		for i, a := range found {
			if i != first && a != nil {
				s.err = errors.Join(s.err, os.RemoveAll(a.run.Dir()))
			}
		}
		if first >= 0 {
			if s.best.run != nil {
				s.err = errors.Join(s.err, os.RemoveAll(s.best.run.Dir()))
			}
			s.best = *found[first]
			if s.opts.Smaller != nil {
				s.opts.Smaller(s.best.size, int(s.tries.Load()))
			}
			return from + first
		}
	}
	return -1
}

// attempt makes one run; nil if it does not show the failure, or cannot be run.
func (s *shrinker) attempt(ctx context.Context, spec Spec) (*attempt, error) {
	p, err := s.catalog.prepare(spec)
	if err != nil {
		return nil, nil //nolint:nilerr // such as a strike on a node that a smaller cluster lacks
	}
	p.abandon = true
	run, m, err := p.begin(Hooks{Version: s.opts.Hooks.Version, Command: s.opts.Hooks.Command})
	if err != nil {
		return nil, err
	}
	s.tries.Add(1)
	out := p.carryOut(ctx, run, wholeRun, Hooks{})
	if out.err == nil && ctx.Err() == nil {
		res, err := p.judged(ctx, run, m, out)
		if err == nil && shows(&res.Document, s.failure) {
			a := &attempt{spec: spec, run: run, manifest: m, res: res, findings: witnessesOf(&res.Document, s.failure)}
			a.measure(res.History)
			return a, nil
		}
	}
	if out.err != nil && ctx.Err() == nil {
		s.broken.Store(&out.err)
	}
	return nil, os.RemoveAll(run.Dir())
}

// measure finds the size of an attempt, and where its witnesses are.
func (a *attempt) measure(h histories.History) {
	a.size = Size{Strikes: len(a.spec.Plan.Plan.Strikes), Nodes: a.spec.Nodes, Clients: a.spec.Clients, Time: a.spec.Time}
	sends := make([]int, 0, len(h)+1) // sends[i] are those before op i
	start := int64(-1)
	for i := range h {
		sends = append(sends, a.size.Sends)
		if h[i].Type != histories.Invoke {
			continue
		}
		if h[i].F == histories.Send {
			a.size.Sends++
		}
		if start < 0 && h[i].Process >= 0 {
			start = h[i].Time
		}
	}
	sends = append(sends, a.size.Sends)
	a.size.Between = a.size.Sends
	for _, witnesses := range a.findings {
		if len(witnesses) == 0 || slices.Max(witnesses) >= int64(len(h)) {
			continue
		}
		if between := sends[slices.Max(witnesses)] - sends[slices.Min(witnesses)]; between <= a.size.Between {
			a.size.Between = between
			a.near = nil
			for _, w := range witnesses {
				a.near = append(a.near, harness.Window{At: time.Duration(h[w].Time - start)})
			}
		}
	}
}
