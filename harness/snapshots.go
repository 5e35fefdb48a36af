package harness

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

// Snapshotter makes a node take a snapshot or compact its log.
type Snapshotter interface {
	// Snapshot returns when the node has done so, or has accepted the request. Calls for different
	// nodes may be concurrent.
	Snapshot(ctx context.Context, n NodeID) error
}

const (
	snapshotStream  = 0x736e6170 // see loadStream
	snapshotTimeout = 10 * time.Second
	// The time between a node's snapshots is random, up to half of the load's duration within these bounds.
	minSnapshotWindow, maxSnapshotWindow = 500 * time.Millisecond, 6 * time.Second
)

// startSnapshots requests snapshots in the background, whether or not a fault is active. Each node has its
// own schedule, so a slow one delays no other. stop waits for the calls in flight.
func (r *run) startSnapshots(ctx context.Context) (stop func() error) {
	snapshotter, ok := Can[Snapshotter](r.test.Cluster)
	if _, simulated := Can[Simulator](r.test.Cluster); !ok || simulated {
		return func() error { return nil }
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(slices.Concat(GroupsOf(r.test.Cluster)...))))
	errs := make([]error, len(nodes))
	schedule, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for i, n := range nodes {
		running.Go(func() {
			defer Guard("requesting a snapshot", &errs[i])
			rng := rand.New(rand.NewPCG(r.test.Seed, snapshotStream+uint64(i)))
			for planned := time.Duration(0); errs[i] == nil; {
				window := min(max(r.test.Time/2, planned/2, minSnapshotWindow), maxSnapshotWindow) // a load may outlast Time
				gap := time.Duration(rng.Int64N(int64(window)))
				planned += gap
				if !Sleep(schedule, gap) {
					return
				}
				errs[i] = r.requestSnapshot(ctx, snapshotter, n)
			}
		})
	}
	return func() error {
		cancel()
		running.Wait()
		return errors.Join(errs...)
	}
}

// requestSnapshot records one call, unless a fault has stopped the node.
func (r *run) requestSnapshot(ctx context.Context, s Snapshotter, n NodeID) error {
	for _, fault := range histories.EventsOf(r.nemesisOps()).Struck() {
		if !fault.Healed() && fault.Traits.Has(histories.Crashes|histories.Freezes) && slices.Contains(fault.Nodes, string(n)) {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	note, start := histories.NewNote(histories.NoteSnapshot, string(n)), time.Now()
	if err := s.Snapshot(ctx, n); err != nil {
		note.Err = err.Error()
	}
	note.Effect = "the request took " + time.Since(start).Round(time.Millisecond).String()
	return r.recordNote(note)
}
