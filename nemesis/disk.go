package nemesis

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Bounds of the delay that a slow disk adds to each fsync. Each injection chooses its maximum delay
// at random between maxSyncDelayLow and maxSyncDelayHigh.
const (
	minSyncDelay     = 5 * time.Millisecond
	maxSyncDelayLow  = 50 * time.Millisecond
	maxSyncDelayHigh = 2 * time.Second
)

// newSlowDisk returns the fault that slows disks down. It widens the window in which a write is
// acknowledged but not yet flushed.
func newSlowDisk(s Spec, n *Nodes) harness.Fault {
	if s.Shape == variantHang {
		return newSimpleFault(Victims{s, n}, "make a disk hang", hangDisk)
	}
	return newSimpleFault(Victims{s, n}, "make a disk slow", slowDisk)
}

func hangDisk(ctx context.Context, d harness.SimulatedDisks, _ harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	return InjectEach(ctx, nodes, d.HangDisk)
}

func slowDisk(ctx context.Context, d harness.Disks, _ harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	return InjectEach(ctx, nodes, func(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
		return d.SlowDisk(ctx, n, minSyncDelay, maxSyncDelay(planned))
	})
}

func maxSyncDelay(planned harness.Strike) time.Duration {
	return harness.LogUniform(Random(planned, streamDisk), maxSyncDelayLow, maxSyncDelayHigh)
}

// diskErrorFault makes disk operations fail until the heal. A node may mark its disk as failed
// meanwhile, and then stops writing until it is restarted. The heal restarts it, as an operator
// would.
type diskErrorFault struct {
	Victims
}

// failDiskFunc injects errors into the disk of a node.
type failDiskFunc func(context.Context, harness.NodeID) (harness.Undo, error)

// newDiskErrorFault returns a fault that injects disk errors through the cluster capability T.
func newDiskErrorFault[T any](s Spec, n *Nodes, capability string, makeFailDisk func(T, harness.Strike) failDiskFunc) harness.Fault {
	f := &diskErrorFault{Victims{s, n}}
	return newSimpleFault(f.Victims, capability, func(ctx context.Context, d T, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		return f.inject(ctx, s, nodes, makeFailDisk(d, planned))
	})
}

const diskCapability = "inject disk errors"

// pageSyncFailer is a cluster whose disks can fail only the syncs of several pages.
type pageSyncFailer interface {
	FailMultiPageSync(ctx context.Context, n harness.NodeID) (harness.Undo, error)
}

// newFsync returns the fault that fails fsync.
func newFsync(s Spec, n *Nodes) harness.Fault {
	if s.Shape == variantPages {
		return newDiskErrorFault(s, n, "fail the syncs of several pages", func(d pageSyncFailer, _ harness.Strike) failDiskFunc {
			return d.FailMultiPageSync
		})
	}
	return newDiskErrorFault(s, n, diskCapability, func(d harness.Disks, _ harness.Strike) failDiskFunc { return d.FailSync })
}

// newFull returns the fault that fills the disk.
func newFull(s Spec, n *Nodes) harness.Fault {
	return newDiskErrorFault(s, n, diskCapability, func(d harness.Disks, _ harness.Strike) failDiskFunc { return d.Fill })
}

// newUnreadable returns the fault that fails disk reads. The failure rate varies, because if all
// reads fail, a node never gets past the first read of a task.
func newUnreadable(s Spec, n *Nodes) harness.Fault {
	return newDiskErrorFault(s, n, "inject disk read errors", func(d harness.SimulatedDisks, planned harness.Strike) failDiskFunc {
		failureRates := []float64{1, 0.3, 0.05}
		failureRate := failureRates[Random(planned, streamDisk).IntN(len(failureRates))]
		return func(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
			return d.FailReads(ctx, n, failureRate)
		}
	})
}

func (f *diskErrorFault) inject(ctx context.Context, s harness.Stage, nodes []harness.NodeID, failDisk failDiskFunc) (harness.Undo, error) {
	undo, err := InjectEach(ctx, nodes, failDisk)
	injectCtx := ctx
	return func(ctx context.Context) (harness.Effect, error) {
		effect, err := undo(ctx)
		hadErrors := effect.Count > 0
		started, text, restartErr := f.restartAfterHeal(ctx, s, nodes, hadErrors)
		effect = appendEffectText(effect, text)
		if hadReadErrors := hadErrors && f.Spec.Name == "unreadable"; hadReadErrors && restartErr == nil {
			for late := range f.lateFailures(injectCtx, s.Cluster, without(nodes, started...)) {
				_, text, lateErr := f.restartAfterHeal(ctx, s, late, hadErrors)
				effect, restartErr = appendEffectText(effect, text), errors.Join(restartErr, lateErr)
			}
		}
		return effect, errors.Join(err, restartErr)
	}, err
}

// failureReportTimeout is how long a node may take to report a read error, because it may first remove
// its checkpoint and sync. It exceeds the longest stall of a simulated disk.
const failureReportTimeout = 2500 * time.Millisecond

// lateFailures yields the nodes that report a failed disk soon after the heal, or after a pause in
// that period. It leaves a node to any other fault that stops it or fails its disk.
func (f *diskErrorFault) lateFailures(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) iter.Seq[[]harness.NodeID] {
	hasOtherFault := func(n harness.NodeID) bool {
		return f.Nodes.Down(n) || f.Nodes.status(n).diskErrors > 1 // this injection still counts
	}
	return func(yield func([]harness.NodeID) bool) {
		ctx, cancel := context.WithTimeout(ctx, otherFaultTimeout)
		defer cancel()
		for start := time.Now(); len(nodes) > 0 && time.Since(start) < failureReportTimeout && harness.Sleep(ctx, pollInterval); {
			nodes = slices.DeleteFunc(nodes, hasOtherFault)
			running := slices.DeleteFunc(slices.Clone(nodes), f.Nodes.Frozen)
			failed := pollFailedNodes(ctx, c, running)
			if len(failed) > 0 && !yield(failed) {
				return
			}
			if missedSome := len(running) < len(nodes) || len(failed) > 0; missedSome { // paused, or during the restart
				start = time.Now()
			}
			nodes = without(nodes, failed...)
		}
	}
}

// pollFailedNodes returns the nodes that report a failed disk now. It omits those that do not respond.
func pollFailedNodes(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (failed []harness.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, failureReportTimeout)
	defer cancel()
	states, _ := failedStates(ctx, c, nodes, false)
	for _, s := range states {
		failed = append(failed, s.Node)
	}
	return failed
}

// otherFaultTimeout limits how long a heal waits for a node that another fault has paused or stopped.
const otherFaultTimeout = adminRetryTimeout + preconditionTimeout

// restartAfterHeal restarts the nodes whose disk has failed. It first waits for paused nodes to
// resume, because they cannot report a failure. It also waits for nodes that another fault keeps
// down, and leaves their start to that fault: a node that was started before its disk was healed
// may have exited again, even while rejoining its group.
func (f *diskErrorFault) restartAfterHeal(ctx context.Context, s harness.Stage, nodes []harness.NodeID, hadErrors bool) (started []harness.NodeID, text string, err error) {
	// Use a fresh timeout, because healing the disk may have waited long for a node that was
	// stopping.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), healTimeout+harness.StartTimeOf(s.Cluster))
	defer cancel()
	busy := func(n harness.NodeID) bool { return f.Nodes.Frozen(n) || f.Nodes.Down(n) }
	for start := time.Now(); slices.ContainsFunc(nodes, busy) && time.Since(start) < otherFaultTimeout; {
		if !harness.Sleep(ctx, pollInterval) {
			return nil, "", ctx.Err()
		}
	}
	err = f.Nodes.whileMarkedDown(ctx, nodes, func(restartable []harness.NodeID) (err error) {
		hung, err := Each(restartable, func(n harness.NodeID) (harness.Effect, error) {
			return f.restartIfHung(ctx, s.Cluster, n)
		})
		if err != nil {
			return err
		}
		started, text, err = restartFailed(ctx, s.Cluster, restartable, hadErrors)
		text = joinText(hung.Text, text)
		return err
	})
	if err != nil {
		return started, text, err
	}
	summary, err := f.rejoinPending(ctx, s, started)
	return started, joinText(text, summary), err
}

// hungTimeout is how long a server may be unresponsive after a disk fault before it is restarted.
const hungTimeout = 10 * time.Second

// restartIfHung waits until a node responds or has failed, and restarts it if it does neither. A real
// server may still be exiting at the heal, or may have stopped its service without exiting. A
// simulated node always responds.
func (f *diskErrorFault) restartIfHung(ctx context.Context, c harness.Cluster, n harness.NodeID) (harness.Effect, error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok || hasCapability[harness.Simulator](c) {
		return harness.Effect{}, nil
	}
	upOrFailed := func(s harness.NodeState) bool { return s.Up || s.Role == harness.RoleFailed }
	for start := time.Now(); time.Since(start) < hungTimeout; {
		states, err := statesOf(ctx, c, n)
		if len(states) == 0 || slices.ContainsFunc(states, upOrFailed) || f.Nodes.Frozen(n) {
			return harness.Effect{}, err
		}
		if !harness.Sleep(ctx, pollInterval) {
			return harness.Effect{}, ctx.Err()
		}
	}
	if _, err := k.Shutdown(ctx, n); err != nil {
		return harness.Effect{}, err
	}
	startFailures, err := Boot(ctx, c, []harness.NodeID{n})
	return harness.Effect{Text: joinText(fmt.Sprintf("restarted %s, which had stopped responding", n), startFailures)}, err
}

// restartFailed restarts the nodes whose disk has failed. Such a node has either exited or stopped
// writing. It returns the nodes that started successfully, and a summary.
func restartFailed(ctx context.Context, c harness.Cluster, nodes []harness.NodeID, hadErrors bool) (started []harness.NodeID, text string, err error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok {
		return nil, "", nil
	}
	states, err := failedStates(ctx, c, nodes, hadErrors)
	if err != nil {
		return nil, "", err
	}
	for _, s := range states {
		if s.Up {
			if _, err := k.Shutdown(ctx, s.Node); err != nil {
				return started, text, err
			}
		}
		reason := "had marked its disk as failed"
		if supervisor, ok := harness.Can[harness.Supervisor](c); ok && !s.Up && supervisor.HasExited(s.Node) {
			reason = "had exited"
		} else if s.Role != harness.RoleFailed {
			reason = "could not report the state of its disk"
		}
		text = joinText(text, fmt.Sprintf("restarted %s, which %s", s.Node, reason))
		up, startFailures, err := startNodes(ctx, c, []harness.NodeID{s.Node})
		if err != nil {
			return started, text, err
		}
		text, started = joinText(text, startFailures), append(started, up...)
	}
	return started, text, nil
}

// failedStates returns the state of each node that has marked its disk as failed in one of its
// replication groups. It queries the nodes concurrently. If hadErrors is set, a node that cannot
// report its disk state also counts as failed.
func failedStates(ctx context.Context, c harness.Cluster, nodes []harness.NodeID, hadErrors bool) ([]harness.NodeState, error) {
	states := make([][]harness.NodeState, len(nodes))
	_, err := forEachIndex(nodes, func(i int) (effect harness.Effect, err error) {
		states[i], err = statesOf(ctx, c, nodes[i])
		return effect, err
	})
	var failed []harness.NodeState
	for _, nodeStates := range states {
		if i := slices.IndexFunc(nodeStates, func(s harness.NodeState) bool { return s.Role == harness.RoleFailed || hadErrors && s.DiskUnknown }); i >= 0 {
			failed = append(failed, nodeStates[i])
		}
	}
	return failed, err
}
