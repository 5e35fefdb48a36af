// Reads the original run, and runs its variants.

package shrink

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
)

// newSearch reads a run, and checks that its experiment can be run here.
func newSearch(ctx context.Context, c experiment.Catalog, path string, opts Options) (*search, error) {
	saved, err := experiment.OpenSaved(path)
	if err != nil {
		return nil, err
	}
	verdict, err := replay.CurrentVerdict(ctx, c, path)
	if err != nil {
		return nil, err
	}
	failure, ok := replay.WorstFailure(verdict)
	if !ok {
		return nil, fmt.Errorf("%s has no anomaly to reproduce (its verdict is %s)", path, verdict.Summary.Verdict)
	}
	h, err := experiment.ReadRecorded(path)
	if err != nil {
		return nil, err
	}
	s := &search{
		catalog: c, simulated: c.IsVirtual(saved.Spec.Env), randomized: saved.Manifest.Randomized,
		goal:     *cmp.Or(opts.Goal, &Goal{Failure: failure, Location: failureLocation(&verdict.Summary, failure)}),
		rejected: make(map[string]bool),
	}
	if s.opts, err = opts.withDefaults(s.simulated, time.Duration(verdict.Summary.WallMS)*time.Millisecond); err != nil {
		return nil, err
	}
	spec := saved.ExplicitSpec()
	if s.goal.Failure == replay.GatedNonlinearizable() {
		spec.Gate.FailOn = []string{experiment.FailOnNonlinearizable} // otherwise the smallest run would pass
	}
	spec.Store = cmp.Or(opts.Store, filepath.Dir(saved.Dir.Dir()))
	spec.Pinned = []string{"env", "nodes", "workload"} // a rerun of a variant must not adapt them
	if err := s.prepareOriginal(ctx, spec); err != nil {
		return nil, fmt.Errorf("the experiment of %s cannot be run here: %w", path, err)
	}
	s.best = *measure(s.original, h, s.goal.Failure.Witnesses(verdict))
	return s, nil
}

func (s *search) prepareOriginal(ctx context.Context, spec experiment.Spec) (err error) {
	if s.original, err = s.catalog.Resolve(ctx, spec); err != nil {
		return err
	}
	p, err := s.original.Prepare()
	if err != nil {
		return err
	}
	s.targetOptions = p.TargetDef().Options
	return p.Ready(ctx, s.opts.Hooks)
}

// failureLocation returns where a run's failure first became visible, or nil.
func failureLocation(s *judge.Summary, failure replay.Failure) *judge.Location {
	if i := slices.IndexFunc(s.Causes, func(c judge.Cause) bool { return c.Class == failure.Class }); i >= 0 {
		return s.Causes[i].Location
	}
	return nil
}

// runVariant runs a variant once. It returns nil if the variant cannot be run, or does not have the
// failure. An error ends the search. Calls are concurrent.
func (s *search) runVariant(ctx context.Context, variant experiment.Resolved) (*measuredRun, error) {
	p, err := variant.Prepare()
	if err != nil {
		return nil, nil //nolint:nilerr // for example, a fault on a node that a smaller cluster lacks
	}
	if s.opts.Admit != nil {
		release, ok := s.opts.Admit(ctx)
		if !ok {
			return nil, nil
		}
		defer release()
	}
	given := &s.opts.Hooks
	rec, err := p.Record(ctx, experiment.Hooks{
		Version: given.Version, Command: given.Command, Cluster: given.Cluster, StopWhen: given.StopWhen, Abandon: true,
	})
	if err != nil {
		if ctx.Err() != nil {
			err = nil // it was fetching the server
		}
		return nil, err
	}
	s.runCount.Add(1)
	switch {
	case ctx.Err() != nil:
	case rec.Outcome.Err != nil:
		s.lastHarnessErr.Store(&rec.Outcome.Err)
	default:
		if res, err := rec.Check(ctx); err == nil && s.hasFailure(res) {
			failing := measure(variant, res.Recorded(), s.goal.Failure.Witnesses(&res.Document))
			failing.rec, failing.res = rec, res
			return failing, nil
		}
	}
	return nil, os.RemoveAll(rec.Dir.Dir())
}

func (s *search) hasFailure(res *experiment.Result) bool {
	if s.goal.Matches != nil {
		return s.goal.Matches(res)
	}
	return s.goal.Failure.IsIn(&res.Document)
}
