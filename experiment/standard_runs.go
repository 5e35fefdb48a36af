// Runs the standard test: one run for each workload, which is repeated while a promise stays untested.

package experiment

import (
	"context"
	"maps"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/assay-project/assay/checker/judge"
)

const (
	// maxStandardRuns limits the runs of one workload. Each has more attacks on the promises that the last one missed.
	maxStandardRuns = 3
	// nodesPerCPU limits the clusters that run side by side.
	nodesPerCPU = 5
)

// runStandard returns the result of the workload with the worst verdict.
func (r Resolved) runStandard(ctx context.Context, hooks Hooks) (*Result, error) {
	specs := r.standardWorkloads()
	if len(specs) == 1 {
		return r.runUntilTested(ctx, hooks)
	}
	results, errs := make([]*Result, len(specs)), make([]error, len(specs))
	var running errgroup.Group
	running.SetLimit(max(1, nodesPerCPU*runtime.GOMAXPROCS(0)/r.Nodes))
	if r.IsVirtual() {
		running.SetLimit(1)
	}
	hooks.Removing = nil // no run has the result
	for i, spec := range specs {
		own := hooks
		hooks.Started = nil // it follows a single run
		running.Go(func() error {
			results[i], errs[i] = spec.runUntilTested(ctx, own)
			return nil
		})
	}
	_ = running.Wait() // the errors are in errs
	exitOf := func(i int) int {
		if results[i] == nil {
			return judge.ExitError
		}
		return results[i].Summary.Exit
	}
	worst := 0
	for i := range specs {
		if judge.WorseExit(exitOf(worst), exitOf(i)) != exitOf(worst) {
			worst = i
		}
	}
	for i, spec := range specs {
		if i == worst || results[worst] == nil {
			continue
		}
		run := judge.WorkloadRun{Workload: spec.Workload, Verdict: judge.VerdictName(exitOf(i)), Exit: exitOf(i)}
		if results[i] != nil && !results[i].Removed {
			run.Run = results[i].Summary.Run
		}
		results[worst].Summary.OtherWorkloads = append(results[worst].Summary.OtherWorkloads, run)
	}
	return results[worst], errs[worst]
}

// standardWorkloads returns a spec for each workload of the standard test. The first has r's workload. The
// others have only the options and pass conditions that apply to them.
func (r Resolved) standardWorkloads() []Resolved {
	first, err := r.configured()
	isOpen := r.Workload == r.defaultWorkload && !slices.Contains(r.Pinned, settingWorkload)
	if err != nil || !isOpen || !first.workloadDef.Standard || first.target.FunctionsIn(first.config.Mode) == nil {
		return []Resolved{r}
	}
	r.pin(settingWorkload)
	all := []Resolved{r}
	for _, w := range r.catalog.Workloads {
		if !w.Standard || w.Name == r.Workload {
			continue
		}
		other := r
		other.Workload, other.Options = w.Name, maps.Clone(r.Options)
		maps.DeleteFunc(other.Options, func(key, _ string) bool { return !r.catalog.isKnownOption(first.target, w, first.config.Mode, key) })
		if p, err := other.configured(); err == nil { // otherwise the target or its settings rule the workload out
			other.Gate = r.Gate.forWorkload(p.workloadPerforms)
			all = append(all, other)
		}
	}
	return all
}

// runUntilTested runs the standard test of one workload, and repeats it if an attack did not count. A run
// with an anomaly is never replaced.
func (r Resolved) runUntilTested(ctx context.Context, hooks Hooks) (*Result, error) {
	for attempt := 1; ; attempt++ {
		res, err := r.runOnce(ctx, hooks)
		if err != nil || attempt == maxStandardRuns || len(res.missed) == 0 {
			return res, err
		}
		if s := &res.Summary; len(s.Anomalies) > 0 || s.Exit != judge.ExitUnknown || ctx.Err() != nil {
			return res, nil
		}
		attacks := mapSlice(res.missed, func(p judge.Promise) string { return attacksOn(p)[0] })
		r.repeated = slices.Concat(r.repeated, slices.Compact(slices.Sorted(slices.Values(attacks))))
		if err := os.RemoveAll(res.Summary.Run); err != nil {
			return res, err
		}
	}
}
