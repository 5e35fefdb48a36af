package nemesis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// This file limits the faults on a user's cluster.

const (
	inSyncTimeout = time.Minute // how long a fault waits for the nodes to catch up
	// stableTime is how long the nodes must stay in sync. A resumed node may first report a stale
	// ISR.
	stableTime = 2 * time.Second
)

var (
	errTimeOver = fmt.Errorf("%w: --time is over", harness.ErrNotNow)
	errHalted   = fmt.Errorf("%w: the cluster did not catch up", harness.ErrNotNow)
)

// protection holds the limits of Nemesis.Protect. The zero value has none.
type protection struct {
	enabled  bool
	deadline time.Duration
	halted   atomic.Bool
}

// Protect limits the faults on a user's cluster. Call it before Run.
//
// A sequential plan starts, and continues after a heal, only when every node has caught up. After more
// than a minute, the remaining faults are skipped. No fault of any plan starts after the deadline,
// which counts from the start of the load. 0 means no deadline.
func (n *Nemesis) Protect(deadline time.Duration) {
	n.protection.enabled, n.protection.deadline = true, deadline
}

// skipReason returns an error if no fault may start at or after the given time.
func (p *protection) skipReason(at time.Duration) error {
	switch {
	case p.halted.Load():
		return errHalted
	case p.deadline > 0 && at >= p.deadline:
		return errTimeOver
	}
	return nil
}

// awaitInSync waits until a fault is due and the nodes have been in sync for stableTime, or until
// the fault must be skipped.
func (p *protection) awaitInSync(ctx context.Context, s harness.Stage, due time.Duration) error {
	if p.skipReason(due) != nil || !harness.Sleep(ctx, due-stableTime-time.Since(s.Start)) {
		return nil
	}
	ctx, end := waits.Begin(ctx, "all nodes to catch up before the next fault")
	defer end()
	began, lastLagging := time.Now(), time.Now()
	for p.skipReason(time.Since(s.Start)) == nil && harness.Sleep(ctx, pollInterval) {
		nodes := outOfSync(ctx, s.Cluster)
		isStable := len(nodes) == 0 && time.Since(lastLagging) >= stableTime
		reason := "" // why the nodes are not known to be in sync, if they do not just lag
		if isStable {
			nodes, reason = laggingInAnyTopic(ctx, s.Cluster)
		}
		switch {
		case isStable && len(nodes) == 0:
			return nil
		case len(nodes) == 0:
		case time.Since(began) < inSyncTimeout:
			lastLagging = time.Now()
			waits.Explain(ctx, cmp.Or(reason, "not in sync: "+joinNodes(nodes)))
		default:
			p.halted.Store(true)
			note := histories.NewNote(histories.NoteFaultsHalted, toStrings(nodes)...)
			note.Err = cmp.Or(reason, fmt.Sprintf("%s did not catch up within %.0f s", joinNodes(nodes), inSyncTimeout.Seconds()))
			_, err := s.Record(note)
			return err
		}
	}
	return nil
}

// sharedCluster is a cluster that also has its user's topics.
type sharedCluster interface {
	// Lagging returns the nodes that have an out-of-sync replica of any topic. It can be expensive.
	Lagging(ctx context.Context) ([]harness.NodeID, error)
}

// laggingInAnyTopic returns the nodes that the user's own topics still wait for. Those topics are
// larger than the run's, so they catch up later. If their state is unknown, it returns all nodes, and
// the reason.
func laggingInAnyTopic(ctx context.Context, c harness.Cluster) (nodes []harness.NodeID, reason string) {
	shared, ok := harness.Can[sharedCluster](c)
	if !ok {
		return nil, ""
	}
	nodes, err := shared.Lagging(ctx)
	if err != nil {
		return c.Nodes(), "the other topics may be under-replicated: " + err.Error()
	}
	return nodes, ""
}

// degradedAt waits until a fault is due, and reports whether a node is down or out of sync then.
func degradedAt(ctx context.Context, s harness.Stage, due time.Duration) bool {
	return harness.Sleep(ctx, due-time.Since(s.Start)) && len(outOfSync(ctx, s.Cluster)) > 0
}

// outOfSync returns the nodes that are not known to be up and in sync. A network partition can leave
// any node behind, so it checks all of them.
func outOfSync(ctx context.Context, c harness.Cluster) []harness.NodeID {
	lags := func(s harness.NodeState) bool { return !s.Up || !s.Serving && !s.CaughtUp }
	return slices.DeleteFunc(slices.Clone(c.Nodes()), func(n harness.NodeID) bool {
		states, err := statesOf(ctx, c, n)
		return err == nil && len(states) > 0 && !slices.ContainsFunc(states, lags)
	})
}
