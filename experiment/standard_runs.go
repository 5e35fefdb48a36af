// Runs the standard test: one run for each workload, which is repeated while a promise stays untested.

package experiment

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/text"
)

const (
	// maxStandardRuns limits the runs of one workload. Each has more attacks on the promises that the last one missed.
	maxStandardRuns = 3
	// nodesPerCPU limits the clusters that run side by side.
	nodesPerCPU = 5
)

// runStandard returns the result of the workload with the worst verdict.
func (r Resolved) runStandard(ctx context.Context, hooks Hooks) (*Result, error) {
	specs, skipped := r.standardWorkloads()
	if len(specs) == 1 && len(skipped) == 0 {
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
	return mergeWorkloads(specs, results, errs, skipped)
}

// mergeWorkloads returns the worst of the results, which mentions the others. Another run's error does not
// hide a violation.
func mergeWorkloads(specs []Resolved, results []*Result, errs []error, notes []string) (*Result, error) {
	exits := make([]int, len(specs))
	worst := 0
	for i, res := range results {
		if exits[i] = judge.ExitError; res != nil {
			exits[i] = res.Summary.Exit
		}
		if judge.WorseExit(exits[worst], exits[i]) != exits[worst] {
			worst = i
		}
	}
	if i := slices.Index(exits, judge.ExitInvalid); i >= 0 {
		worst = i
	}
	merged := results[worst]
	for i, res := range results {
		if i == worst || merged == nil {
			continue
		}
		run := judge.WorkloadRun{Workload: specs[i].Workload, Verdict: judge.VerdictName(exits[i]), Exit: exits[i]}
		if errs[i] != nil {
			notes = append(notes, fmt.Sprintf("the %s workload: %s", run.Workload, judge.OneLine(errs[i])))
		}
		if res != nil && !res.Removed {
			run.Run = res.Summary.Run
		}
		for _, warning := range cmp.Or(res, new(Result)).Warnings {
			if !slices.Contains(merged.Warnings, warning) {
				notes = append(notes, fmt.Sprintf("the %s workload: %s", run.Workload, warning))
			}
		}
		merged.Summary.OtherWorkloads = append(merged.Summary.OtherWorkloads, run)
	}
	if merged != nil {
		merged.Warnings = append(merged.Warnings, notes...)
	}
	return merged, errs[worst]
}

// standardWorkloads returns a spec for each workload of the standard test. The first has r's workload. The
// others have only the options and pass conditions that apply to them. skipped says which the settings rule out.
func (r Resolved) standardWorkloads() (all []Resolved, skipped []string) {
	first, err := r.configured()
	isOpen := r.Workload == r.defaultWorkload && !slices.Contains(r.Pinned, settingWorkload)
	if err != nil || !isOpen || !first.workloadDef.Standard || first.target.FunctionsIn(first.config.Mode) == nil {
		return []Resolved{r}, nil
	}
	r.pin(settingWorkload)
	all = []Resolved{r}
	for _, w := range r.catalog.Workloads {
		if !w.Standard || w.Name == r.Workload || !supportsWorkload(first.target, first.config.Mode, w) {
			continue
		}
		other := r
		other.Workload, other.Options = w.Name, maps.Clone(r.Options)
		maps.DeleteFunc(other.Options, func(key, _ string) bool { return !r.catalog.isKnownOption(first.target, w, first.config.Mode, key) })
		p, err := other.configured()
		if err != nil {
			skipped = append(skipped, fmt.Sprintf("the standard test omitted the %s workload: %v", w.Name, err))
			continue
		}
		other.Gate = r.Gate.forWorkload(p.workloadPerforms)
		all = append(all, other)
	}
	return all, skipped
}

// runUntilTested runs the standard test of one workload, and repeats it if an attack did not count. A run
// with an anomaly is never replaced. A replaced run is deleted, unless all runs are kept.
func (r Resolved) runUntilTested(ctx context.Context, hooks Hooks) (*Result, error) {
	var replaced []string
	for attempt := 1; ; attempt++ {
		res, err := r.runOnce(ctx, hooks)
		if res != nil && len(replaced) > 0 {
			res.Warnings = append(res.Warnings, "this run replaces "+text.And(replaced)+", which left a promise untested")
		}
		if err != nil || attempt == maxStandardRuns || len(res.missed) == 0 {
			return res, err
		}
		if s := &res.Summary; len(s.Anomalies) > 0 || s.Exit != judge.ExitUnknown || ctx.Err() != nil {
			return res, nil
		}
		attacks := mapSlice(res.missed, func(p judge.Promise) string { return attacksOn(p)[0] })
		r.repeated = slices.Concat(r.repeated, slices.Compact(slices.Sorted(slices.Values(attacks))))
		if r.Keep == KeepAlways {
			replaced = append(replaced, res.Summary.Run)
		} else if err := os.RemoveAll(res.Summary.Run); err != nil {
			return res, err
		}
	}
}
