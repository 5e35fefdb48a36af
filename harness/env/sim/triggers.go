package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// triggerTracker follows the nodes' events, and lets faults wait for a trigger (a harness.Moment),
// such as a node becoming leader or truncating its log.
type triggerTracker struct {
	mu              sync.Mutex // guards the fields below; held for in-memory work only
	waiters         []*waiter
	logPerPartition bool // true once a node has opened a per-partition log
	logs            map[logID]*logState
	steps           stepCounters
}

// logID identifies one log on one node.
type logID struct {
	node      string
	topic     uint64 // topic and partition are 0 if all partitions share one log
	partition int32
}

// logIDOf returns the ID of the log that an event refers to. It also updates logPerPartition.
func (tr *triggerTracker) logIDOf(e *histories.NodeEvent) logID {
	if tr.logPerPartition = tr.logPerPartition || e.Kind == histories.NodeOpened && e.Topic != 0; tr.logPerPartition {
		return logID{e.Node, e.Topic, e.Part}
	}
	return logID{node: e.Node}
}

// waiter is a pending call to AwaitOf, or to Await if When.Node is empty.
type waiter struct {
	harness.When
	result chan harness.NodeID // buffered; receives the node that reached the trigger
}

// logState is the state of a log, as reconstructed from its node's events. group is its replication
// group, and logEnd is its end position in bytes.
type logState struct {
	group       int32
	logEnd      int64
	leaderEpoch int64 // 0 if the node is not the leader
}

var _ harness.Observer = (*triggerTracker)(nil)

// Await implements harness.Observer. It waits until any node reaches a trigger, and returns that
// node.
func (tr *triggerTracker) Await(ctx context.Context, trigger harness.Moment) (harness.NodeID, error) {
	return tr.await(ctx, harness.When{Moment: trigger})
}

func (tr *triggerTracker) await(ctx context.Context, when harness.When) (harness.NodeID, error) {
	w := &waiter{When: when, result: make(chan harness.NodeID, 1)}
	tr.mu.Lock()
	tr.waiters = append(tr.waiters, w)
	tr.mu.Unlock()
	select {
	case n := <-w.result:
		return n, nil
	case <-ctx.Done():
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.waiters = slices.DeleteFunc(tr.waiters, func(other *waiter) bool { return other == w })
		return "", ctx.Err()
	}
}

// AwaitOf implements harness.Observer. It waits until a specific node reaches a trigger.
func (tr *triggerTracker) AwaitOf(ctx context.Context, when harness.When) error {
	if !slices.Contains(harness.PlanMoments(), when.Moment) {
		return fmt.Errorf("unknown trigger %q", when.Moment)
	}
	when.Behind = cmp.Or(when.Behind, harness.LagBytes)
	_, err := tr.await(ctx, when)
	return err
}

// wrapEventSink returns an event sink that forwards each event to next, which may be nil, and then
// notifies the waiters.
func (tr *triggerTracker) wrapEventSink(next func(histories.NodeEvent)) func(histories.NodeEvent) {
	return func(e histories.NodeEvent) {
		if next != nil {
			next(e)
		}
		tr.handleEvent(&e)
	}
}

// handleEvent notifies the waiters whose trigger an event fires.
func (tr *triggerTracker) handleEvent(e *histories.NodeEvent) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	trigger := tr.applyEvent(e)
	if trigger == "" {
		return
	}
	tr.waiters = slices.DeleteFunc(tr.waiters, func(w *waiter) bool {
		fired := w.Moment == harness.MomentLags && tr.isLagging(w, tr.logIDOf(e))
		if fired {
			close(w.result)
		}
		return fired
	})
	tr.notify(harness.NodeID(e.Node), trigger)
}

// notify wakes all waiters for this trigger on this node, and the first waiter for this trigger on
// any node. The caller holds tr.mu.
func (tr *triggerTracker) notify(node harness.NodeID, trigger harness.Moment) {
	first := true
	tr.waiters = slices.DeleteFunc(tr.waiters, func(w *waiter) bool {
		fired := w.Moment == trigger && (w.Node == node || w.Node == "" && first)
		if fired {
			first = first && w.Node != ""
			w.result <- node
		}
		return fired
	})
}

// applyEvent updates the log's state, and returns the trigger that the event represents, or "" if
// there is none:
//
//   - MomentProposed: a leader appended records.
//   - MomentCopied: a follower appended records from its leader.
//   - MomentRecorded: the node persisted its new epoch and role.
//   - MomentLed: the node became leader.
//   - MomentCut: the node truncated its log.
//   - MomentBegun: a follower reset its log to install a snapshot.
//   - MomentAsked: a leader requested an ISR change.
//   - MomentAlone: the node became the only member of the ISR.
func (tr *triggerTracker) applyEvent(e *histories.NodeEvent) harness.Moment {
	id := tr.logIDOf(e)
	state := tr.logs[id]
	if state == nil {
		state = &logState{}
		if tr.logs == nil {
			tr.logs = make(map[logID]*logState)
		}
		tr.logs[id] = state
	}
	switch e.Kind {
	case histories.NodeOpened:
		*state = logState{group: e.Group, logEnd: e.End}
	case histories.NodeAppended:
		state.logEnd = e.End
		switch {
		case e.Topic == 0 || e.Makes != 0:
		case state.leaderEpoch == e.Epoch:
			return harness.MomentProposed
		default:
			state.leaderEpoch = 0 // the entry came from another leader
			return harness.MomentCopied
		}
	case histories.NodeRecorded:
		return harness.MomentRecorded
	case histories.NodeLed:
		state.leaderEpoch = e.Epoch
		return harness.MomentLed
	case histories.NodeCut:
		state.logEnd = e.End
		return harness.MomentCut
	case histories.NodeBegun:
		state.logEnd = e.End
		return harness.MomentBegun
	case histories.NodeAsked:
		if e.Voters != "" { // empty if the leader has abandoned the ISR change
			return harness.MomentAsked
		}
	case histories.NodeAssigned:
		if e.Leader > 0 && e.Voters == e.Node {
			return harness.MomentAlone
		}
	}
	return ""
}

// isLagging reports whether the waiter's node is at least w.Behind bytes behind the leader that has
// just written.
func (tr *triggerTracker) isLagging(w *waiter, leader logID) bool {
	follower, leaderState := tr.logs[logID{string(w.Node), leader.topic, leader.partition}], tr.logs[leader]
	return follower != nil && follower != leaderState && follower.group == leaderState.group && leaderState.leaderEpoch > 0 &&
		leaderState.logEnd-follower.logEnd >= w.Behind
}
