// Validates the options, and chooses the configurations to search.

package hunt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/privatedir"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/nemesis"
)

// prepare validates everything, fetches the server, and only then creates the output directory.
func (h *hunter) prepare(ctx context.Context) (err error) {
	if err = cmp.Or(h.validate(), h.Past.validate(), h.applySpec(h.catalog)); err != nil {
		return err
	}
	if h.known, err = newKnownFailures(h.Accept); err != nil {
		return err
	}
	resolved, err := h.catalog.Resolve(ctx, h.Spec)
	if err != nil {
		return err
	}
	h.Spec = resolved.Spec
	if h.Spec.TargetFile != nil { // the reports' commands run in other directories
		h.Spec.Target = h.Spec.TargetFile.Path
	}
	h.result = newResult(&h.Options)
	r := h.result
	r.UnmatchedIDs = slices.DeleteFunc(slices.Clone(h.Accept), func(s string) bool { return !h.known.isGroupID(s) })
	if err = h.configure(ctx, resolved.Modes()); err != nil {
		return err
	}
	first, err := r.Configurations[0].spec.Prepare()
	if err != nil {
		return err
	}
	if err = first.Ready(ctx, h.Hooks); err != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return fmt.Errorf("--budget %v ended before the server was ready: %w", h.Budget, err)
		}
		return err
	}
	if r.Version = first.EffectiveOptions()[target.OptVersion]; r.Version != "" { // an installed program's version may have other safe settings
		h.Spec.Options = maps.Collect(maps.All(h.Spec.Options))
		h.Spec.Options[target.OptVersion] = r.Version
	}
	if h.Spec.Limits = first.Probe(ctx, h.Hooks); h.Spec.Limits != nil || r.Version != "" {
		if err = h.configure(ctx, resolved.Modes()); err != nil {
			return err
		}
	}
	if err = cmp.Or(h.loadPast(ctx), h.planList()); err != nil {
		return err
	}
	// If two hunts use the same directory, only one can create the work directory.
	return cmp.Or(os.MkdirAll(h.Out, 0o700), privatedir.Restrict(h.Out), os.Mkdir(h.path(workDir), 0o700))
}

func (o *Options) validate() error {
	remote := &o.Spec.Remote
	switch {
	case o.Spec.Env == experiment.EnvExternal || len(remote.Bootstrap) > 0 || remote.Compose != "":
		return errors.New("a hunt destroys data, so it tests only clusters that it starts from --target: " +
			"use the run command for --bootstrap and --compose")
	case o.Budget < time.Second:
		return fmt.Errorf("--budget %v (want at least 1s, such as 10m or 8h)", o.Budget)
	case o.Out == "":
		return errors.New("--out is empty (want a new directory, such as hunt)")
	}
	entries, err := os.ReadDir(o.Out)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("--out: %w", err)
	}
	if len(entries) > 0 {
		return fmt.Errorf("--out %s is not empty: choose another directory, or remove it", o.Out)
	}
	return nil
}

// configure lists the combinations of mode and workload to search. It skips those that conflict
// with the user's options, but fails if that eliminates a mode or workload that the user requested.
func (h *hunter) configure(ctx context.Context, targetModes []string) error {
	modes, workloads, err := h.candidates(targetModes)
	if err != nil {
		return err
	}
	r := h.result
	r.Configurations, r.skipped = nil, nil
	problems, usable := make(map[string]error), make(map[string]bool) // keyed by flag, or by "" for the whole hunt
	for _, workload := range workloads {
		for _, mode := range modes {
			c, err := h.newConfiguration(ctx, mode, workload)
			if err == nil {
				r.Configurations = append(r.Configurations, c)
				r.skipped = append(r.skipped, h.limitedOptions(mode, workload)...)
			} else if len(h.Workloads) > 0 || h.supports(mode, workload) {
				r.skipped = append(r.skipped, Gap{Kind: gapWorkload, Mode: mode, Name: workload, Why: err.Error()})
				if problems[""] == nil || errors.Is(err, harness.ErrUnsupported) && h.Spec.Limits != nil {
					problems[""] = err
				}
			}
			for _, flag := range []string{"--mode " + mode, "--workload " + workload} {
				problems[flag], usable[flag] = cmp.Or(problems[flag], err), usable[flag] || err == nil
			}
		}
	}
	if len(r.Configurations) == 0 {
		return cmp.Or(problems[""], problems["--mode "+modes[0]])
	}
	for _, flag := range slices.Concat(withPrefix("--mode ", h.Modes), withPrefix("--workload ", h.Workloads)) {
		if problems[flag] != nil && !usable[flag] {
			return fmt.Errorf("%s: %w", flag, problems[flag])
		}
	}
	r.Env = r.Configurations[0].spec.Env
	h.virtual = h.catalog.IsVirtual(r.Env)
	return nil
}

// limitedOptions lists the options of a configuration that the servers' limits restrict.
func (su *setup) limitedOptions(mode, workload string) (gaps []Gap) {
	for _, l := range su.Spec.Limits {
		if l.Workloads != nil && !slices.Contains(l.Workloads, workload) {
			continue
		}
		values := cmp.Or(strings.Join(l.Values, " or "), "other than "+l.Fallback)
		name := fmt.Sprintf("%s with %s %s", workload, l.Option, values)
		gaps = append(gaps, Gap{Kind: gapWorkload, Mode: mode, Name: name, Why: l.Reason})
	}
	return gaps
}

func withPrefix(prefix string, names []string) (all []string) {
	for _, name := range names {
		all = append(all, prefix+name)
	}
	return all
}

func (su *setup) candidates(targetModes []string) (modes, workloads []string, err error) {
	for i := range su.catalog.Workloads {
		workloads = append(workloads, su.catalog.Workloads[i].Name)
	}
	modes, modeErr := selectNames("mode", targetModes, su.Modes)
	workloads, err = selectNames("workload", workloads, su.Workloads)
	return modes, workloads, cmp.Or(modeErr, err)
}

func selectNames(kind string, valid, wanted []string) ([]string, error) {
	if len(valid) == 0 {
		return nil, fmt.Errorf("the catalog has no %s", kind)
	}
	if len(wanted) == 0 || slices.Equal(wanted, []string{"all"}) {
		return valid, nil
	}
	for _, name := range wanted {
		if !slices.Contains(valid, name) {
			return nil, usage.Unknown(kind, name, valid)
		}
	}
	return slices.DeleteFunc(valid, func(name string) bool { return !slices.Contains(wanted, name) }), nil
}

func (su *setup) specFor(mode, workload string) experiment.Spec {
	s := su.Spec
	s.Mode, s.Workload, s.Pinned = mode, workload, append(slices.Clip(s.Pinned), "workload")
	s.Nemesis = []string{nemesis.None}
	return s
}

// supports reports whether a mode can run a workload without the user's options and the servers' limits.
func (su *setup) supports(mode, workload string) bool {
	s := su.specFor(mode, workload)
	s.Options, s.Limits = nil, nil
	return su.catalog.Validate(s) == nil
}

func (su *setup) newConfiguration(ctx context.Context, mode, workload string) (*Configuration, error) {
	s, err := su.catalog.Resolve(ctx, su.specFor(mode, workload)) // the default node count depends on the mode
	if err == nil && !su.AnySettings {
		s, _, err = s.Safest()
	}
	if err != nil {
		return nil, err
	}
	virtual, listSpec := s.IsVirtual(), s
	listSpec.Time = su.catalog.Default().Time // episodes run to their end, and a control is brief
	listSpec.Pinned = slices.DeleteFunc(slices.Clone(s.Pinned), func(name string) bool { return name == "time" })
	if !virtual && !su.isTimeStated() { // leave time to rerun a failure
		s.Time = min(s.Time, max(20*time.Second, (su.Budget/20).Truncate(time.Second)))
	}
	s.Nemesis = []string{nemesis.Swarm}
	if err := s.Validate(); err != nil {
		return nil, err
	}
	if !virtual && su.Budget < s.Time*3/2 {
		return nil, fmt.Errorf("--budget %v is too short for a run with --time %v (want at least %v)",
			su.Budget, s.Time, s.Time*3/2)
	}
	return &Configuration{
		Mode: mode, Workload: workload, Set: maps.Collect(maps.All(s.Options)), Coverage: newCoverage(),
		spec: s, listSpec: listSpec,
	}, nil
}

// varyDurability gives some seeds the vendor's durability options instead of the safest, and records
// that in c. The user's options take precedence.
func (su *setup) varyDurability(c *Configuration, safest experiment.Resolved) experiment.Resolved {
	recommended := safest.Recommended()
	for name := range su.Spec.Options {
		delete(recommended, name)
	}
	if su.AnySettings || len(recommended) == 0 {
		return safest
	}
	s := safest
	s.Options = maps.Collect(maps.All(safest.Options))
	maps.Copy(s.Options, recommended)
	if s.Validate() != nil { // they conflict with the version or the user's options
		return safest
	}
	c.Recommended = recommended
	c.RecommendedRuns++
	return s
}

func (h *hunter) logConfigurations() error {
	if h.Past.RerunsOnly {
		return nil
	}
	workloads := make(map[string][]string)
	for _, c := range h.result.Configurations {
		key := strings.TrimSpace(c.Mode + " mode " + formatOptions(c.Set))
		workloads[key] = append(workloads[key], c.Workload)
	}
	for _, key := range slices.Sorted(maps.Keys(workloads)) {
		h.logf("searching %s; workloads: %s", key, strings.Join(workloads[key], ", "))
	}
	for _, gap := range h.result.skipped {
		h.logf("skipping %s", gap)
	}
	return nil
}
