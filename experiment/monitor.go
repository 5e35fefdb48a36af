// The checks of an existing cluster while its run is in progress.

package experiment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/keyed"
	"github.com/assay-project/assay/workloads/log"
	"github.com/assay-project/assay/workloads/txn"
)

// Monitor takes part in the steps of a run on an existing cluster. LiveCheck is the default, and
// the command line adds the canary and the metrics.
type Monitor interface {
	// Record calls record, unless the workload cannot start. An error means that there is nothing to check.
	Record(ctx context.Context, record func() Outcome) (Outcome, error)
	// Execute is called by record. It runs a test from Recording.NewTest with Recording.RunTest.
	Execute(ctx context.Context, c harness.Cluster, history io.Writer, log *slog.Logger) (harness.Execution, error)
	// Complete adds what was checked during the run to the result of the saved history.
	Complete(res *Result)
	// Topic says what to do with the run's topic. res is nil if the run could not be checked.
	Topic(res *Result) TopicFate
	// Close is called last, when the run is over.
	Close()
}

// TopicFate says what happens to a topic that a run created in an existing cluster.
type TopicFate int

// The fates of a topic.
const (
	TopicDeleted  TopicFate = iota
	TopicEvidence           // kept until `assay clean NAME`, because it shows an anomaly
	TopicInUse              // a canary continues on it after a restart
)

// needsMonitor reports whether r asks for more than a LiveCheck does.
func (r *Remote) needsMonitor() bool { return r.Canary || r.Metrics != "" }

// checkMonitor rejects a run that needs a Hooks.Monitor, and has none.
func (r Resolved) checkMonitor(hooks Hooks) error {
	if r.Remote.needsMonitor() && hooks.Monitor == nil {
		return errors.New("only the command runs a canary or serves metrics: use assay run with --canary or --metrics")
	}
	return nil
}

// openMonitor returns the monitor that suits the run.
func (r *Recording) openMonitor() (Monitor, error) {
	switch {
	case r.Remote.needsMonitor() && r.guarantee.NoAcks:
		return nil, errors.New("--canary and --metrics need acknowledgements to detect a loss or an outage: omit acks=0")
	case r.Env != EnvExternal || !r.supportsLiveCheck() || r.guarantee.NoAcks:
		return unmonitored{r}, nil
	case r.hooks.Monitor != nil:
		return r.hooks.Monitor(r)
	}
	return NewLiveCheck(r), nil
}

// unmonitored is the Monitor of a run that is checked only at its end.
type unmonitored struct{ rec *Recording }

func (unmonitored) Record(_ context.Context, record func() Outcome) (Outcome, error) {
	return record(), nil
}

func (m unmonitored) Execute(ctx context.Context, c harness.Cluster, history io.Writer, log *slog.Logger) (harness.Execution, error) {
	t, err := m.rec.NewTest(c, history, log)
	if err != nil {
		return harness.Execution{}, err
	}
	return m.rec.RunTest(ctx, t)
}

func (unmonitored) Complete(*Result) {}

func (unmonitored) Topic(res *Result) TopicFate {
	if res != nil && slices.ContainsFunc(res.Summary.Anomalies, JustifiesKeepingTopic) && !wholeTopicGone(res.run) {
		return TopicEvidence
	}
	return TopicDeleted
}

func (unmonitored) Close() {}

// JustifiesKeepingTopic reports whether the topic is evidence of an anomaly.
func JustifiesKeepingTopic(a judge.AnomalySummary) bool {
	return a.Class == checker.LostWrite || !a.Permitted
}

// releaseTopic removes the resources that a run left in an existing cluster, unless its monitor
// keeps them. res is nil if the run could not be checked.
func (r *Recording) releaseTopic(ctx context.Context, res *Result) {
	if r.Env != EnvExternal {
		return
	}
	fate := r.monitor.Topic(res)
	if fate == TopicInUse {
		return
	}
	left, err := external.Release(context.WithoutCancel(ctx), r.target, RunID(r.Dir), fate == TopicEvidence)
	if res == nil {
		return
	}
	for _, kept := range left.Kept {
		res.Warnings = append(res.Warnings, fmt.Sprintf("%s is kept as evidence, until assay clean %s deletes it", kept.Description, kept.Name))
	}
	if err != nil {
		res.Warnings = append(res.Warnings,
			"the verdict is unaffected, but cleanup failed (assay clean retries it): "+judge.OneLine(err))
	}
}

// supportsLiveCheck reports whether the workload's messages stay in the log, as the live check
// assumes.
func (p *Prepared) supportsLiveCheck() bool {
	return slices.Contains([]string{log.Name, keyed.Name, histories.ConsumerGroup, txn.Name}, p.Workload)
}

// checkLiveFlags rejects the settings that --canary and --metrics do not support.
func (p *Prepared) checkLiveFlags() error {
	r := &p.Remote
	switch _, err := r.MetricsAddress(); {
	case r.Metrics != "" && err != nil:
		return fmt.Errorf("--metrics %q: %w", r.Metrics, err)
	case r.Metrics != "" && !p.supportsLiveCheck():
		return fmt.Errorf("--metrics does not support the %s workload (want log, keyed, group or txn)", p.Workload)
	case r.Canary && p.Workload != log.Name:
		return fmt.Errorf("--canary does not support the %s workload (want log)", p.Workload)
	case r.Canary && (len(p.faultList()) > 0 || p.Plan.Plan != nil || r.Operator != ""):
		return errors.New("--canary injects no faults: omit --nemesis, --plan and --operator")
	}
	return nil
}
