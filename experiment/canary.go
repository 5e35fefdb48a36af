// Resolves, runs and checks the experiment of a canary, as package canary directs.

package experiment

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment/internal/canary"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

func (p *resolvedSpec) isCanary() bool { return p.live != nil && p.live.Canary != nil }

// isResumable reports whether the run is a canary on a cluster that outlives it.
func (r *Remote) isResumable() bool { return r.Canary && r.Compose == "" }

// inspect reads the cluster's nodes, partitions and settings into cfg.Found. A canary must be able
// to start while its cluster is down, so its spec is first resolved against a placeholder, and
// again by canaryExperiment.Resolve.
func (p *resolvedSpec) inspect(ctx context.Context, cfg *external.Config) (err error) {
	switch {
	case !p.Remote.isResumable():
		cfg.Found, err = external.Inspect(ctx, *cfg)
	case p.Remote.inspected != nil:
		*cfg = *p.Remote.inspected
	default:
		err = inspectOffline(ctx, *cfg)
		cfg.Found = target.Found{
			Nodes:      target.NodeNames(p.Nodes),
			Partitions: max(1, cfg.Remote.Partitions),
			Options:    cfg.Config.Options,
		}
	}
	return err
}

// inspectOffline returns the errors that an inspection finds before it connects.
func inspectOffline(ctx context.Context, cfg external.Config) error {
	var dialed atomic.Bool
	cfg.Remote.Dial = func(context.Context, string, string) (net.Conn, error) {
		dialed.Store(true)
		return nil, target.ErrUnavailable
	}
	_, err := external.Inspect(ctx, cfg)
	if dialed.Load() || target.IsUnavailable(err) || errors.Is(err, target.ErrNoTopic) {
		return nil
	}
	return err
}

// recordResumable is lifecycle.record for a canary with a state file.
func (p *resolvedSpec) recordResumable(ctx context.Context, run *histories.Run, hooks Hooks) (outcome, error) {
	c := p.live.Canary
	cluster, err := p.externalConfig()
	if err == nil {
		err = c.OpenState(cluster)
	}
	if err != nil {
		return outcome{}, errors.Join(err, os.RemoveAll(run.Dir()))
	}
	connected, startup, err := c.Start(ctx)
	if err != nil {
		return outcome{}, errors.Join(err, os.RemoveAll(run.Dir()))
	}
	var out outcome
	if connected {
		out = p.record(ctx, run, noDebug, hooks)
		if out.err != nil && out.Ops.Total() == 0 {
			out.err = c.WorkloadDidNotStart(out.err)
		}
	} else {
		out.err = errors.Join(run.WriteFile(histories.HistoryFile, nil), p.live.End())
	}
	out.Took += startup
	out.wallTime += startup
	return out, nil
}

// canaryExperiment implements canary.Experiment.
type canaryExperiment struct {
	p    *resolvedSpec
	spec Spec // before resolution
	run  *histories.Run
}

func (e *canaryExperiment) Resolve(cluster *external.Config) (canary.Settings, error) {
	spec := e.spec
	spec.Remote.inspected = cluster
	resolved, err := e.p.catalog.prepare(spec)
	if err != nil {
		return canary.Settings{}, err
	}
	resolved.live = e.p.live
	resolved.stderr = e.p.stderr
	*e.p = *resolved
	return e.p.liveSettings(), nil
}

func (e *canaryExperiment) RunAgain(ctx context.Context, start time.Time, log *slog.Logger) (harness.Execution, error) {
	cluster, closeLogs, err := e.p.newCluster(e.run, false)
	if err != nil {
		return harness.Execution{}, err
	}
	rec := newRecorder(e.p.live.StartMonitor(nil, cluster, start), start)
	ex, err := e.p.runHarness(ctx, cluster, rec, log)
	return ex, errors.Join(err, closeLogs())
}

func (e *canaryExperiment) SaveIncident(run *histories.Run, m *harness.Manifest, window *recorded.Run) (*judge.Summary, error) {
	res, err := e.p.catalog.checkRecords(context.Background(), checkInput{dir: run, manifest: m, records: records{run: window}})
	if err != nil {
		return nil, err
	}
	res.Summary.Run = run.Dir()
	hidePollGaps(res)
	return &res.Summary, res.save(run, m)
}

// hidePollGaps clears the statistic for the longest time without a successful poll. It would be
// misleading, because a window repeats the sends of earlier windows but not their polls.
func hidePollGaps(res *Result) {
	for i := range res.Stats.Functions {
		if f := &res.Stats.Functions[i]; f.F == histories.Poll {
			f.Gap.To = f.Gap.From
		}
	}
}
