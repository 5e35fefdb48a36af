package harness

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// newStage returns the Stage of a nemesis under load, with Scan and Reread wherever the workload has them.
func (l *loadDriver) newStage() Stage {
	stage := l.r.newStage()
	stage.Start, stage.Clients, stage.Processes = l.start, l.r.test.slotCount(), l.processes
	stage.Restore = func(ctx context.Context) error { return l.r.test.Workload.Setup(ctx, l.r.test.Cluster) }
	stage.Writes = l.writes.Load
	stage.PendingWrites = func() int { return int(l.r.pendingWrites.Load()) }
	stage.SuspendWrites = func() func() {
		l.r.writeSuspensions.Add(1)
		return func() { l.r.writeSuspensions.Add(-1) }
	}
	stage.Burst = func(seed uint64) {
		select {
		case l.bursts <- seed:
		default: // a burst is already pending, or the load is over
		}
	}
	l.allowOvertime(&stage)
	l.enableQueue(&stage)
	l.r.enableScans(&stage)
	l.r.enableRereads(&stage)
	if l.r.test.Owed != nil {
		stage.Owes, stage.Look = l.hasPendingStall, l.r.checkHealth
	}
	return stage
}

// startNemesis runs a nemesis in its own goroutine. n may be nil.
func (l *loadDriver) startNemesis(ctx context.Context, n Nemesis, mayRead bool) {
	if n == nil {
		return
	}
	nctx, cancel := context.WithCancel(ctx)
	l.cancelNemesis = cancel
	result := make(chan error, 1)
	l.nemesisResult = result
	stage := l.stage
	if !mayRead {
		stage.Scan, stage.Reread, stage.DeleteRecords = nil, nil, nil
	}
	actors := l.allowClientOps(&stage, cancel)
	stopReads := l.startDeposedReads(nctx, &stage)
	if p, ok := n.(LoadPreparer); ok {
		p.BeforeLoad(stage)
	}
	go func() {
		defer close(result)
		err := runNemesis(nctx, n, stage)
		result <- errors.Join(err, stopReads(), actors.firstError())
	}()
}

// newStage returns a Stage with the fields that operator actions need.
func (r *run) newStage() Stage {
	s := Stage{Cluster: r.test.Cluster, Record: r.record, Logger: r.test.Logger}
	if r.sampler != nil {
		s.Observe = r.sampler.request
	}
	return s
}

func runNemesis(ctx context.Context, n Nemesis, s Stage) (err error) {
	defer Guard("the nemesis", &err)
	return n.Run(ctx, s)
}

// onNemesisExit handles the result of the nemesis. It sets the channel to nil so that it is not
// selected again.
func (l *loadDriver) onNemesisExit(err error, ok bool) {
	l.nemesisResult = nil
	if ok {
		l.fail(err)
	}
}

// awaitNemesis waits until the plan is over and everything is healed.
func (l *loadDriver) awaitNemesis(ctx context.Context) {
	if l.nemesisResult == nil {
		return
	}
	if l.err != nil {
		l.stopNemesis()
		return
	}
	timeout := l.r.withStartupTime(healTimeout)
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for l.nemesisResult != nil {
		select {
		case err, ok := <-l.nemesisResult:
			l.onNemesisExit(err, ok)
			continue
		case <-ctx.Done():
		case <-timer.C:
			l.fail(fmt.Errorf("the nemesis was still running %v after the load phase", timeout))
		}
		l.stopNemesis()
	}
}

// stopNemesis cancels the nemesis if it is running, and waits until it has healed all faults.
func (l *loadDriver) stopNemesis() {
	if l.cancelNemesis != nil {
		l.cancelNemesis()
	}
	if l.nemesisResult == nil {
		return
	}
	timeout := l.r.withStartupTime(healTimeout)
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err, ok := <-l.nemesisResult:
		l.onNemesisExit(err, ok)
	case <-timer.C:
		l.nemesisResult = nil // abandon the goroutine
		l.fail(fmt.Errorf("the nemesis did not heal everything within %v: faults may still be active", timeout))
	}
}
