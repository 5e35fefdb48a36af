// What an existing cluster adds to a run: a Compose project, the live check, a canary, and the removal of topics.

package experiment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// existingCluster is the lifecycle of EnvExternal.
type existingCluster struct{}

func (existingCluster) provision(ctx context.Context, c Catalog, spec *Spec, hooks Hooks) (remove func(), err error) {
	if hooks.Script != nil && spec.Remote.Compose != "" {
		return nil, errScriptOnExisting
	}
	return c.startCompose(ctx, spec, hooks)
}

func (existingCluster) open(p *resolvedSpec) (release func(), err error) {
	stopMetrics, err := p.openLiveCheck()
	if err != nil {
		return nil, err
	}
	return func() {
		if p.isCanary() {
			p.live.Canary.CloseState()
		}
		stopMetrics()
	}, nil
}

func (existingCluster) adjustManifest(p *resolvedSpec, m *harness.Manifest) {
	m.Compose = p.Remote.Compose != ""
}

func (existingCluster) begin(p *resolvedSpec, spec Spec, run *histories.Run, m *harness.Manifest) {
	if p.live == nil {
		return
	}
	p.live.Begin(m)
	if p.Remote.Canary {
		p.live.BeginCanary(&canaryExperiment{p: p, spec: spec, run: run}, run, runID(run))
	}
}

func (existingCluster) record(ctx context.Context, p *resolvedSpec, run *histories.Run, hooks Hooks) (outcome, error) {
	if p.Remote.isResumable() {
		return p.recordResumable(ctx, run, hooks)
	}
	return p.record(ctx, run, noDebug, hooks), nil
}

func (existingCluster) execute(ctx context.Context, p *resolvedSpec, c harness.Cluster, history io.Writer, log *slog.Logger,
) (ex harness.Execution, err error) {
	if p.live != nil {
		history = p.live.StartMonitor(history, c, p.historyStart)
		defer func() { err = errors.Join(err, p.live.End()) }()
	}
	ex, err = p.runHarness(ctx, c, newRecorder(history, p.historyStart), log)
	if p.isCanary() && err == nil {
		err = p.live.Canary.ContinueOnNewTopics(ctx, &ex, log)
	}
	return ex, err
}

func (existingCluster) adjustTest(ctx context.Context, p *resolvedSpec, t *harness.Test) (_ context.Context, release func()) {
	if n, hasFaults := t.Nemesis.(*nemesis.Nemesis); hasFaults {
		window := p.Time
		if p.Remote.Compose != "" { // a disposable cluster has no maintenance window
			window = 0
		}
		n.Protect(window)
	}
	release = func() {}
	if p.isCanary() {
		ctx, release = p.live.Canary.WhileTopicExists(ctx)
		t.Time -= p.live.Canary.Elapsed()
	}
	if p.live != nil {
		t.Workload = p.live.Monitored(p.workload)
	}
	t.Enough = ctx.Done() // the user ends such a run by interrupting it, and still needs a verdict
	return context.WithoutCancel(ctx), release
}

func (existingCluster) adjustTarget(t *target.Target) *target.Target { return asExternalTarget(t) }

func (existingCluster) adjustCheck(m *harness.Manifest, in *judge.Input) {
	in.UnverifiedFaults = !m.Compose
}

func (existingCluster) describeCluster(m *harness.Manifest, j *judge.Judgement, res *Result) {
	res.describeCluster(m, j)
	res.reportSkippedFaults(m.Nemesis)
}

func (existingCluster) addResults(p *resolvedSpec, ex *harness.Execution, res *Result) {
	if p.live != nil {
		res.addLiveResults(p.live, ex)
	}
}

// cleanUp removes the resources that a run left in an existing cluster. The topic is kept
// if it is evidence of an anomaly.
func (existingCluster) cleanUp(ctx context.Context, p *resolvedSpec, run *histories.Run, res *Result) {
	if p.isCanary() && p.live.Canary.RetainsTopic() {
		return
	}
	keep := res != nil && p.topicIsEvidence(res)
	left, err := external.Release(context.WithoutCancel(ctx), p.target, runID(run), keep)
	if res == nil {
		return
	}
	for _, kept := range left.Kept {
		res.Warnings = append(res.Warnings, fmt.Sprintf("%s is kept as evidence, until assay clean removes it", kept))
	}
	if err != nil {
		res.Warnings = append(res.Warnings,
			"the verdict is unaffected, but cleanup failed (assay clean retries it): "+judge.OneLine(err))
	}
}
