package nemesis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/harness"
)

// This file detects the cluster states, such as "a new leader was elected", that the steps of an
// episode wait for. An episode is an ordered group of fault injections, and a step is one of them.

// errStatePassed ends the wait for a state that was over before it could be observed.
var errStatePassed = errors.New("the replicas were already in sync")

// clusterView has the replicas of each partition or, if partitions have no leaders of their own, of
// each replication group.
type clusterView map[int32]harness.Partition

// selectionConstraints narrows the choice of a step's nodes. It reaches Nodes.Draw through the
// context, so it also applies to custom faults.
type selectionConstraints struct {
	view       clusterView    // used to find leaders and followers; if nil, the cluster is queried
	partitions []int32        // the partitions or groups in which the state holds; empty: all
	node       harness.NodeID // preferred if the fault may affect any one node
	except     []harness.NodeID
}

type selectionKey struct{}

func (s selectionConstraints) excludes(part int32) bool {
	return len(s.partitions) > 0 && !slices.Contains(s.partitions, part)
}

// isObservable reports whether the cluster exposes enough information to detect a state.
func isObservable(c harness.Cluster, state harness.Moment) bool {
	switch state {
	case harness.StateRareLog, harness.StateRestarted, harness.StateRecovered:
		return true
	case harness.StateShrunkISR, harness.StateSoleISR, harness.StateReassigning, harness.StateReassigned:
		return hasCapability[harness.Partitioned](c)
	}
	return hasCapability[harness.Partitioned](c) || hasCapability[harness.Groups](c)
}

// fetchView queries the responsive nodes for the current leaders and replicas.
func (e *episode) fetchView(ctx context.Context) (clusterView, error) {
	limit := 3 * queryTimeout
	if slices.ContainsFunc(e.stage.Cluster.Nodes(), e.nemesis.nodes.Frozen) {
		limit = queryTimeout // some targets wait the full timeout for a paused node
	}
	ctx, cancel := context.WithTimeout(e.nemesis.nodes.skipUnresponsive(ctx, e.stage.Cluster), limit)
	defer cancel()
	query := e.fetchGroupView
	if p, ok := harness.Can[harness.Partitioned](e.stage.Cluster); ok {
		query = p.Partitions
	}
	view, err := query(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", harness.ErrNotNow, err)
	}
	if e.initialView == nil {
		e.initialView = view
	}
	return view, nil
}

func (e *episode) fetchGroupView(ctx context.Context) (map[int32]harness.Partition, error) {
	g, _ := harness.Can[harness.Groups](e.stage.Cluster) // Supports has checked it
	view := make(clusterView)
	for _, grp := range allGroups(e.stage.Cluster) {
		states, err := e.nemesis.nodes.queryGroupStates(ctx, g, grp)
		if err != nil {
			return nil, err
		}
		leader, _ := harness.LeaderOf(states)
		p := harness.Partition{Leader: leader.Node}
		for _, s := range states {
			if s.Node == leader.Node || s.Up && (s.CaughtUp || s.Trails) {
				p.InSync = append(p.InSync, s.Node)
			} else {
				p.Behind = append(p.Behind, s.Node)
			}
		}
		view[int32(grp.id)] = p
	}
	return view, nil
}

// observe returns the partitions or the node for which a state currently holds. The error wraps
// harness.ErrNotNow if it does not hold.
func (e *episode) observe(ctx context.Context, w *harness.When) (found selectionConstraints, err error) {
	notSeen := fmt.Errorf("%w: the state %s was not observed", harness.ErrNotNow, w.Moment)
	if w.Moment == harness.StateRecovered {
		return found, nil // prepare has waited for it
	}
	if w.Moment == harness.StateRestarted {
		if slices.ContainsFunc(e.subjectsOf(w), e.nemesis.nodes.Down) {
			return found, notSeen
		}
		return found, nil
	}
	if w.Moment == harness.StateRareLog {
		node, line := e.logs.nextRare(func(n harness.NodeID) bool {
			return !e.nemesis.nodes.Down(n) && (w.Node == "" || w.Node == n)
		})
		if node == "" {
			return found, notSeen
		}
		e.stage.Logger.Info("rare log line", "episode", e.number, "node", node, "line", line)
		return selectionConstraints{node: node}, nil
	}
	view, err := e.fetchView(ctx)
	if err != nil {
		return found, err
	}
	q := stateQuery{nodes: e.nemesis.nodes, subjects: e.subjectsOf(w), cause: e.stepByID(w.Of), before: e.initialView}
	if q.cause != nil {
		q.before = q.cause.viewBefore
	}
	if w.Moment == harness.StateNoLeader && !slices.ContainsFunc(dataNodes(e.stage.Cluster), q.isRunning) {
		return found, nil // no node is left to report it
	}
	found.view, found.partitions = view, q.matchingPartitions(w.Moment, view)
	switch w.Moment {
	case harness.StateCaughtUp, harness.StateReassigned:
		if len(found.partitions) < len(view) {
			return found, notSeen
		}
	case harness.StateCatchingUp, harness.StateReassigning:
		if q.cause != nil && q.cause.healed.hasFired() && q.inSyncEverywhere(view) {
			return found, errStatePassed
		}
	}
	if len(found.partitions) == 0 {
		return found, notSeen
	}
	return found, nil
}

// subjectsOf returns the nodes that an awaited state is about.
func (e *episode) subjectsOf(w *harness.When) []harness.NodeID {
	if cause := e.stepByID(w.Of); cause != nil {
		return cause.nodes
	}
	if w.Node != "" {
		return []harness.NodeID{w.Node}
	}
	return dataNodes(e.stage.Cluster)
}

// neededNodes returns the nodes of which all, or else one, must run for a state to arise. w may be nil.
func (e *episode) neededNodes(w *harness.When) (nodes []harness.NodeID, needsAll bool) {
	if w != nil && (w.Moment == harness.StateCaughtUp || w.Moment == harness.StateCatchingUp) {
		return e.subjectsOf(w), w.Moment == harness.StateCaughtUp
	}
	return dataNodes(e.stage.Cluster), false
}

// stateQuery decides whether a state holds for a partition.
type stateQuery struct {
	nodes    *Nodes
	subjects []harness.NodeID // the nodes that the state is about
	cause    *episodeStep     // the step that causes the state; may be nil
	before   clusterView
}

func (q *stateQuery) matchingPartitions(state harness.Moment, view clusterView) []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(view)), func(part int32) bool {
		return !q.holds(state, view[part], q.before[part].Leader)
	})
}

func (q *stateQuery) holds(state harness.Moment, p harness.Partition, oldLeader harness.NodeID) bool {
	hasLeader, behind := q.isReachable(p.Leader), slices.ContainsFunc(p.Behind, q.isSubject)
	switch state {
	case harness.StateLeader:
		return hasLeader
	case harness.StateNewLeader:
		requested := q.cause != nil && q.cause.kind.isAdminRequest()
		return hasLeader && p.Leader != oldLeader && (requested || q.isSubject(oldLeader))
	case harness.StateNoLeader:
		return !q.isRunning(p.Leader) && q.isSubject(oldLeader)
	case harness.StateShrunkISR:
		return hasLeader && behind
	case harness.StateSoleISR:
		moving := q.cause != nil && q.cause.kind.reassigns() && !q.holds(harness.StateReassigned, p, oldLeader)
		return hasLeader && len(p.InSync) == 1 && !moving
	case harness.StateCatchingUp:
		return hasLeader && slices.ContainsFunc(p.Behind, func(n harness.NodeID) bool {
			return q.isSubject(n) && q.isReachable(n)
		})
	case harness.StateCaughtUp:
		return hasLeader && !behind && !slices.ContainsFunc(q.subjects, func(n harness.NodeID) bool { return !q.isReachable(n) })
	}
	// For the remaining states, the cause is always a reassignment.
	if q.cause.healDue.hasFired() {
		return state == harness.StateReassigning && behind
	}
	draining := q.cause.drainingNode.Load()
	return draining != nil && slices.Contains(slices.Concat(p.InSync, p.Behind), *draining) == (state == harness.StateReassigning)
}

func (q *stateQuery) inSyncEverywhere(view clusterView) bool {
	for _, p := range view {
		if len(without(q.subjects, p.InSync...)) > 0 {
			return false
		}
	}
	return len(view) > 0
}

func (q *stateQuery) isSubject(n harness.NodeID) bool { return slices.Contains(q.subjects, n) }

func (q *stateQuery) isRunning(n harness.NodeID) bool {
	return n != "" && !q.nodes.isUnresponsive(n, false)
}

func (q *stateQuery) isReachable(n harness.NodeID) bool {
	return q.isRunning(n) && q.nodes.status(n).partitioned == 0
}
