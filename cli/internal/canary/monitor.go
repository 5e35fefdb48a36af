// Package canary adds --canary and --metrics to a run on an existing cluster. A canary has no time
// limit and no full history: its verdict comes from the windows of the live check. It survives
// outages, lost topics and its own restarts.
package canary

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// NewMonitor implements experiment.Hooks.Monitor.
func NewMonitor(rec *experiment.Recording) (experiment.Monitor, error) {
	check := &servedCheck{LiveCheck: experiment.NewLiveCheck(rec), stopServing: func() {}}
	if rec.Remote.Metrics != "" {
		if err := check.serveMetrics(&rec.Remote); err != nil {
			return nil, fmt.Errorf("--metrics %q: %w", rec.Remote.Metrics, err)
		}
	}
	if !rec.Remote.Canary {
		return check, nil
	}
	return &Canary{servedCheck: check, rec: rec, startTime: time.Now(), availability: live.NewAvailability()}, nil
}

// servedCheck is a live check whose counters may be served as metrics.
type servedCheck struct {
	*experiment.LiveCheck
	servedState atomic.Pointer[State] // nil while the run has no state file
	stopServing func()
}

func (c *servedCheck) serveMetrics(remote *experiment.Remote) error {
	address, err := remote.MetricsAddress()
	if err != nil {
		return err
	}
	url, stop, err := serve(newRegistry(c.Counters, &c.servedState), address)
	if err != nil {
		return err
	}
	c.stopServing = stop
	c.Printf("serving metrics at %s", url)
	return nil
}

// Close implements experiment.Monitor.
func (c *servedCheck) Close() { c.stopServing() }

// Record implements experiment.Monitor. A canary with a state file first checks its earlier messages,
// and waits for its cluster.
func (c *Canary) Record(ctx context.Context, record func() experiment.Outcome) (out experiment.Outcome, err error) {
	if !c.rec.Remote.IsResumable() {
		return record(), nil
	}
	if err := c.openState(); err != nil {
		return out, err
	}
	connected, startup, err := c.start(ctx)
	if err != nil {
		return out, err
	}
	if connected {
		out = record()
		if out.Err != nil && out.Ops.Total() == 0 {
			out.Err = c.workloadDidNotStart(out.Err)
		}
	} else {
		out.Err = errors.Join(c.rec.Dir.WriteFile(histories.HistoryFile, nil), c.saveDecidingWindow())
	}
	out.Took += startup
	out.WallTime += startup
	return out, nil
}

// Execute implements experiment.Monitor. A canary saves only windows, so it writes no history.
func (c *Canary) Execute(ctx context.Context, cluster harness.Cluster, _ io.Writer, log *slog.Logger) (harness.Execution, error) {
	ex, err := c.runOnTopic(ctx, cluster, log)
	if err == nil {
		err = c.continueOnNewTopics(ctx, &ex, log)
	}
	return ex, errors.Join(err, c.saveDecidingWindow())
}

// runOnTopic runs the workload until the time is up, or its topic is lost.
func (c *Canary) runOnTopic(ctx context.Context, cluster harness.Cluster, log *slog.Logger) (harness.Execution, error) {
	c.topicGone, c.goneParts = make(chan struct{}), nil
	cfg := c.Config(cluster)
	cfg.Check, cfg.Observe, cfg.Resumed = c.checkWindow, c.observe, c.resumed
	if c.state != nil {
		cfg.Sync, cfg.Forget = c.state.sync, c.state.forget
	}
	monitor := live.New(cfg)
	t, err := c.rec.NewTest(cluster, monitor, log)
	if err != nil {
		return harness.Execution{}, err
	}
	t.Workload = workload{live.Workload{Workload: t.Workload, Monitor: monitor}, c}
	t.Time -= c.elapsed
	ctx, cancel := c.whileTopicExists(ctx)
	defer cancel()
	return c.rec.RunTest(ctx, t)
}

// checkWindow checks one window, and prints and returns its anomalies. It omits stalls, which
// overlapping windows repeat, and does not print the consequences of a loss.
func (c *Canary) checkWindow(w *live.Window) []checker.Anomaly {
	j := c.CheckWindow(w)
	for i := range j.Anomalies {
		switch a := &j.Anomalies[i]; a.Class {
		case checker.Stall, checker.Duplicate:
		case checker.LostWrite:
			if c.state != nil {
				c.state.SetLastLoss(time.Now())
			}
		default:
			c.Counters.CountAnomalies(a)
			if a.Follows == "" {
				c.Printf("ANOMALY: %s %s", text.Thousands(a.Count), a.Class)
			}
		}
	}
	anomalies := c.Announce(j)
	c.addWindow(w, j)
	return anomalies
}

// Topic implements experiment.Monitor. The result may describe an earlier topic, so it is not used.
func (c *Canary) Topic(*experiment.Result) experiment.TopicFate {
	switch {
	case c.retainsTopic():
		return experiment.TopicInUse
	case c.topicIsEvidence():
		return experiment.TopicEvidence
	}
	return experiment.TopicDeleted
}

// Close implements experiment.Monitor.
func (c *Canary) Close() {
	c.closeState()
	c.stopServing()
}
