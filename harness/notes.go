package harness

import (
	"context"
	"fmt"
	"sync"

	"github.com/assay-project/assay/histories"
)

// nemesisLog keeps an in-memory copy of the ops that the nemesis and the harness itself have
// recorded.
type nemesisLog struct {
	mu  sync.Mutex // guards ops; held only to access it
	ops histories.History
}

// record writes a harness or nemesis op to the history. Such ops come from histories.NewInject and
// similar constructors.
func (r *run) record(op histories.Op) (histories.Op, error) {
	op.Process, op.Type = histories.NemesisProcess, histories.Info
	op, err := r.dropInvalidPositions(op)
	if err == nil {
		op, err = r.test.Recorder.Record(op)
	}
	if err != nil {
		return op, err
	}
	r.sampler.onNemesisOp(op)
	r.nemesisLog.mu.Lock()
	defer r.nemesisLog.mu.Unlock()
	r.nemesisLog.ops = append(r.nemesisLog.ops, op)
	return op, nil
}

// recordNote is record for callers that do not need the recorded op. A note is an annotation in the
// history.
func (r *run) recordNote(op histories.Op) error {
	_, err := r.record(op)
	return err
}

// nemesisOps returns the ops that record has written so far.
func (r *run) nemesisOps() histories.History {
	r.nemesisLog.mu.Lock()
	defer r.nemesisLog.mu.Unlock()
	return r.nemesisLog.ops[:len(r.nemesisLog.ops):len(r.nemesisLog.ops)]
}

// recordGroups records the groups and their leaders at the start of the load.
func (r *run) recordGroups(ctx context.Context) error {
	g, ok := Can[Groups](r.test.Cluster)
	if !ok || ctx.Err() != nil {
		return nil
	}
	for i, members := range g.Groups() {
		states, err := r.awaitFirstLeader(ctx, g, i, members)
		if err != nil {
			return err
		}
		leader, ok := LeaderOf(states)
		var names []string
		if ok {
			names = append(names, string(leader.Node))
		}
		for _, n := range members {
			if n != leader.Node {
				names = append(names, string(n))
			}
		}
		op := histories.NewGroupNote(i, names...)
		if ok {
			op.Effect = fmt.Sprintf("led by %s at epoch %d", leader.Node, leader.Epoch)
		} else {
			op.Err = "there is no leader" // checkers then treat every member as a possible leader
		}
		if err := r.recordNote(op); err != nil {
			return err
		}
	}
	return nil
}
