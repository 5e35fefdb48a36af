package harness

// This file runs the closing crash, which follows the load. A restart can end an outage or repair a replica,
// and would then hide what the earlier faults did. So the crash is injected only into a cluster that has
// recovered, has been read, and has acknowledged writes again.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

// runClosing resumes the load for Test.Closing, unless the cluster has not recovered.
func (l *loadDriver) runClosing(ctx context.Context) {
	if l.err != nil || ctx.Err() != nil || !l.awaitRecovered(ctx) {
		return
	}
	if l.fail(l.readEverything(ctx)); l.err != nil {
		return
	}
	l.written, l.finished = make(map[int32]bool), false
	l.overtime.ended.Store(false)
	allWritten := func() bool {
		return len(l.written) > 0 && !slices.Contains(slices.Collect(maps.Values(l.written)), false)
	}
	began := time.Now()
	l.driveUntil(ctx, func() bool {
		elapsed := time.Since(began)
		return elapsed >= quietPeriod && (allWritten() || len(l.written) == 0) || elapsed >= 2*l.r.test.OpTimeout
	})
	if l.err != nil || ctx.Err() != nil || !allWritten() {
		return
	}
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

// readEverything reads the partitions, replicas and registers. It leaves a queue alone, because a read
// would remove the messages that the crash is to test.
func (l *loadDriver) readEverything(ctx context.Context) (err error) {
	if l.stage.Reread != nil {
		_, err = l.stage.Reread(ctx)
	}
	if l.stage.Scan != nil {
		err = errors.Join(err, l.stage.Scan(ctx))
	}
	gets := slices.DeleteFunc(slices.Concat(l.r.test.Workload.Finals(l.r.test.Cluster)...), func(read FinalRead) bool {
		return read.Op.F != histories.Get
	})
	for i := range gets {
		gets[i].Op.Type, gets[i].Op.Process = histories.Invoke, firstNemesisActorProcess-1-i
	}
	return errors.Join(err, l.r.readAll(ctx, gets, nil))
}

// driveUntil issues ops at the test's rate, until isOver reports true or the nemesis ends the load.
func (l *loadDriver) driveUntil(ctx context.Context, isOver func() bool) {
	interval := l.opInterval()
	for i := time.Since(l.start)/interval + 1; l.waitUntil(ctx, i*interval) && !l.finished && !isOver(); i++ {
		l.seedForOp(int64(i))
		l.issue(int64(i))
	}
}

// isAcknowledgeable reports whether an op is a write that expects an acknowledgement.
func (r *run) isAcknowledgeable(op *histories.Op) bool {
	isAdmin := op.F == histories.Create || op.F == histories.Delete || op.F == histories.Trim
	return !r.functions[op.F].ReadOnly && !isAdmin && op.Acks != histories.AcksNone
}
