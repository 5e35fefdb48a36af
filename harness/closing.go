package harness

// This file runs the closing crash, which follows the load. A restart can end an outage or repair a replica,
// and would then hide what the earlier faults did. So the crash is injected only into a cluster that has
// recovered, has been read, and serves the load again.

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
)

// firstClosingProcess is the first process number of the reads and probes that precede the closing crash.
const firstClosingProcess = (firstExtraProcess + firstNemesisActorProcess) / 2

// runClosing resumes the load for Test.Closing, unless the cluster has not recovered.
func (l *loadDriver) runClosing(ctx context.Context) {
	if l.err != nil || ctx.Err() != nil || !l.awaitRecovered(ctx) || !l.probeAndRead(ctx) {
		return
	}
	l.finished, l.hasDequeued = false, false
	l.overtime.ended.Store(false)
	began, earlierWrites := time.Now(), l.writes.Load()
	_, isQueue := l.r.functions[histories.Dequeue]
	isServing := func() bool { return l.writes.Load() > earlierWrites && (l.hasDequeued || !isQueue) }
	l.driveUntil(ctx, func() bool {
		elapsed := time.Since(began)
		return elapsed >= quietPeriod && isServing() || elapsed >= l.r.test.OpTimeout
	})
	if l.err != nil || ctx.Err() != nil || !isServing() {
		return
	}
	l.r.health = nil // the operator may intervene again
	l.stopNemesis()
	l.startNemesis(ctx, l.r.test.Closing, false)
	l.driveUntil(ctx, func() bool { return l.nemesisResult == nil })
	l.awaitNemesis(ctx)
}

// awaitRecovered waits for the recovery, and reports whether it succeeded. It records no outcome: the
// recovery after the load does, and counts the time of a failed wait.
func (l *loadDriver) awaitRecovered(ctx context.Context) bool {
	r := l.r
	if l.fail(r.checkAdmission()); l.err != nil {
		return false
	}
	g, ok := Can[Groups](r.test.Cluster)
	if !ok {
		l.fail(r.restartExited(ctx))
		return l.err == nil && !r.hasLostQuorum()
	}
	m := r.healthMonitor(g)
	elapsed, err := r.pollUntilHealthy(ctx, m)
	if l.fail(err); err != nil || ctx.Err() != nil || len(m.problems) > 0 {
		r.recoveryWait = elapsed
		return false
	}
	r.repeatSetup(ctx)
	return true
}

// probeAndRead does what otherwise ends a run: it probes the partitions, and reads them, their replicas and the
// registers. It reports whether the probes and the clients' reads succeeded. It leaves a queue alone, because
// a read would remove the messages that the crash is to test.
func (l *loadDriver) probeAndRead(ctx context.Context) bool {
	r := l.r
	r.nextProcess = firstClosingProcess
	defer func() { r.nextProcess = 0 }() // close sets it
	isAvailable, err := r.runProbes(ctx)
	if l.fail(err); err != nil || !isAvailable {
		r.probesFailed = true
		return false
	}
	earlierFailures := r.failedRereads.Load()
	if l.stage.Reread != nil {
		_, err = l.stage.Reread(ctx)
	}
	if l.stage.Scan != nil {
		err = errors.Join(err, l.stage.Scan(ctx))
	}
	var gets []FinalRead
	var finished atomic.Int64
	for _, read := range slices.Concat(r.test.Workload.Finals(r.test.Cluster)...) {
		if read.Op.F == histories.Get {
			read.Op.Type, read.Op.Process = histories.Invoke, r.nextProcess
			r.nextProcess++
			gets = append(gets, read.counted(&finished))
		}
	}
	l.fail(errors.Join(err, r.readAll(ctx, gets, nil)))
	isReadable := r.failedRereads.Load() == earlierFailures && finished.Load() == int64(len(gets))
	return l.err == nil && isReadable
}

// driveUntil issues ops at the test's rate, until isOver reports true or the nemesis ends the load.
func (l *loadDriver) driveUntil(ctx context.Context, isOver func() bool) {
	interval := l.opInterval()
	for i := time.Since(l.start)/interval + 1; l.waitUntil(ctx, i*interval) && !l.finished && !isOver(); i++ {
		l.seedForOp(int64(i))
		l.issue(int64(i))
	}
}
