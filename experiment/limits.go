// Adapts an experiment to the limits that show when its cluster starts.

package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/files/yamlfile"
)

// limitsError ends a run before its workload is set up, and carries the limits of its cluster.
type limitsError struct {
	reason string
	limits []harness.Limit
}

func (e *limitsError) Error() string { return e.reason }

// Probe starts and stops the cluster to learn Spec.Limits, if its target reports any or it may
// lack its disk. It returns nil if that fails, because a run reports the failure with its logs.
func (p *Prepared) Probe(ctx context.Context, hooks Hooks) []harness.Limit {
	idle, _ := p.idleCluster() // Prepare has checked the error
	_, reportsLimits := harness.Can[harness.Limited](idle)
	mayLackDisk := p.hasOptionalDisk() && len(p.envOptions) > 0
	if !reportsLimits && !mayLackDisk {
		return nil
	}
	store, err := os.MkdirTemp("", "assay-probe-")
	if err != nil {
		return nil
	}
	defer os.RemoveAll(store)
	probe := *p
	probe.Store = store
	rec, err := probe.Record(ctx, Hooks{Cluster: hooks.Cluster, Stderr: hooks.Stderr, isProbe: true})
	if err != nil {
		return nil
	}
	if found, ok := errors.AsType[*limitsError](rec.Outcome.Err); ok {
		return found.limits
	}
	return nil
}

// checkServerLimits returns a limitsError if the run must be prepared again for a cluster that has
// started.
func (r *Recording) checkServerLimits(c harness.Cluster) error {
	limits := r.Limits
	knowsServers := slices.ContainsFunc(limits, func(l harness.Limit) bool { return !isDiskLimit(l) })
	if limited, ok := harness.Can[harness.Limited](c); ok && !knowsServers {
		reported := limited.Limits()
		limits = slices.Concat(limits, reported)
		if i := slices.IndexFunc(reported, r.exceeds); i >= 0 {
			return &limitsError{reported[i].Reason, limits}
		}
	}
	if r.hooks.isProbe {
		return &limitsError{limits: limits}
	}
	return nil
}

// exceeds reports whether a limit rules out the experiment.
func (p *Prepared) exceeds(l harness.Limit) bool {
	value := p.options[l.Option]
	switch {
	case l.Workloads != nil && !slices.Contains(l.Workloads, p.Workload), l.Uncertain && p.isStated(l.Option):
		return false
	case l.Values != nil:
		return slices.Contains(l.Values, value)
	}
	return l.Option == "" || value != l.Fallback
}

// isStated reports whether the user chose an option's value, with --set or in the target file.
func (p *Prepared) isStated(option string) bool {
	var file struct{ Options map[string]any }
	if p.TargetFile != nil {
		if root, err := yamlfile.Document(string(p.TargetFile.Text)); err == nil {
			_ = root.Decode(&file) // the target's parser has reported any error
		}
	}
	_, isSet := p.requested.Options[option]
	return isSet || file.Options[option] != nil
}

// fallBack prepares the experiment again with a limit's fallback, as if the user had set it, so
// that the manifest and the command record it. It rejects the user's own choice.
func (p *Prepared) fallBack(l harness.Limit) (*Prepared, error) {
	switch {
	case l.Option == "":
		return nil, fmt.Errorf("the %s workload is %w: %s", p.Workload, harness.ErrUnsupported, l.Reason)
	case p.isStated(l.Option):
		return nil, fmt.Errorf("option %s=%s is %w: %s (use %s=%s)",
			l.Option, p.options[l.Option], harness.ErrUnsupported, l.Reason, l.Option, l.Fallback)
	}
	s := p.requested
	s.Options = withOption(s.Options, l.Option, l.Fallback)
	adapted, err := s.Prepare()
	if err != nil {
		return nil, fmt.Errorf("%s; with %s=%s: %w", l.Reason, l.Option, l.Fallback, err)
	}
	adapted.warnings = append(adapted.warnings, fmt.Sprintf("the run used %s=%s, because %s", l.Option, l.Fallback, l.Reason))
	return adapted, nil
}
