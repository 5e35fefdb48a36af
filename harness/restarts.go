package harness

// This file restarts the nodes of a target whose servers exit by design, as their supervisor would.

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

// restartInterval is the longest time for which such a node stays down.
const restartInterval = 250 * time.Millisecond

// FailStop is a target whose nodes exit by design in some situations, and rely on a supervisor.
type FailStop interface {
	ExitsWhen() []histories.Situation
}

// startRestarts supervises the nodes of a FailStop until stop is called.
func (r *run) startRestarts(ctx context.Context) (stop func() error) {
	_, isFailStop := Can[FailStop](r.test.Cluster)
	supervisor, seesExits := Can[Supervisor](r.test.Cluster)
	if !isFailStop || !seesExits {
		return func() error { return nil }
	}
	ctx, cancel := context.WithCancel(ctx)
	nodes := r.test.Cluster.Nodes()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			var restarted time.Time // when the last process that was replaced had started
			for errs[i] == nil && Sleep(ctx, restartInterval) {
				e := r.exits.last(n)
				if e.Started.After(restarted) && supervisor.HasExited(n) && r.shouldRestart(e) {
					restarted = e.Started
					errs[i] = r.bootExited(ctx, n)
				}
			}
		})
	}
	return func() error {
		cancel()
		wg.Wait()
		return errors.Join(errs...)
	}
}

// shouldRestart reports whether a fault may have caused an exit, and no heal will start the node. A process
// that met no fault is left to restartExited, so a node that cannot run is not restarted for ever.
func (r *run) shouldRestart(e Exit) bool {
	const keepsDown = histories.Crashes | histories.Restarts | histories.StopsCleanly
	metFault := false
	for _, fault := range histories.EventsOf(r.nemesisOps()).Struck() {
		if !fault.Healed() && slices.Contains(fault.Nodes, string(e.Node)) && (fault.Has(keepsDown) || e.Cause != "") {
			return false
		}
		metFault = metFault || fault.To >= int64(e.Started.Sub(r.startTime))
	}
	return metFault
}
