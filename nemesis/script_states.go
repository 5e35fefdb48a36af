package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/output/waits"
)

// This file has the queries and waits of a script. They concern partition 0, which is in replication
// group 0.

// scriptStates returns the states that a script can wait for.
func scriptStates() []harness.Moment {
	return without(harness.ObservedStates(), harness.StateReassigning, harness.StateReassigned, harness.StateRareLog, harness.StateRestarted)
}

// Retry calls try until its error does not wrap harness.ErrNotNow. After the time that the cluster gets
// to recover from an episode, it returns an error that names the awaited event, and describes the last
// attempt, the nodes and the active faults.
func (d *Director) Retry(ctx context.Context, awaited string, try func(context.Context) error) error {
	ctx, end := waits.Begin(ctx, awaited)
	defer end()
	limit := d.episode.nemesis.servers.recoveryTimeout()
	for began := time.Now(); ; {
		err := try(ctx)
		if !errors.Is(err, harness.ErrNotNow) {
			return err
		}
		if time.Since(began) >= limit {
			return d.timeoutError(ctx, awaited, err)
		}
		waits.Explain(ctx, reasonOf(err))
		if !harness.Sleep(ctx, statePollInterval) {
			return ctx.Err()
		}
	}
}

func (d *Director) timeoutError(ctx context.Context, awaited string, last error) error {
	n := d.episode.nemesis
	seen := slices.Concat([]string{reasonOf(last)}, d.describeNodes(ctx))
	return fmt.Errorf("waited %v for %s. Last seen: %s. Active faults: %s",
		n.servers.recoveryTimeout(), awaited, strings.Join(seen, "; "), cmp.Or(strings.Join(n.Now(), "; "), "none"))
}

// describeNodes returns the state that each member of group 0 reports.
func (d *Director) describeNodes(ctx context.Context) (all []string) {
	c := d.episode.stage.Cluster
	g, ok := harness.Can[harness.Groups](c)
	if !ok || len(g.Groups()) == 0 {
		return nil
	}
	states, err := harness.States(ctx, g, 0, g.Groups()[0])
	if err != nil {
		return []string{err.Error()}
	}
	for _, s := range states {
		switch {
		case !s.Up:
			all = append(all, fmt.Sprintf("%s does not respond", s.Node))
		case hasCapability[harness.Partitioned](c): // its role in the group says nothing about the partition
			all = append(all, fmt.Sprintf("%s responds", s.Node))
		default:
			all = append(all, fmt.Sprintf("%s is %s in epoch %d", s.Node, s.Role, s.Epoch))
		}
	}
	return all
}

// Leader waits until partition 0 has a running leader, which may be isolated. The followers are the
// other replicas in order, including those that are down.
func (d *Director) Leader(ctx context.Context) (leader harness.NodeID, followers []harness.NodeID, err error) {
	q := stateQuery{nodes: d.episode.nemesis.nodes}
	p, err := d.awaitPartition(ctx, harness.StateLeader, "a leader", func(p harness.Partition) bool { return q.isRunning(p.Leader) })
	followers = without(slices.Concat(p.InSync, p.Behind), p.Leader)
	slices.Sort(followers)
	return p.Leader, followers, err
}

// Await waits until a state of harness.ObservedStates holds for partition 0 and each of the nodes. For
// new-leader and no-leader, the node is the old leader.
func (d *Director) Await(ctx context.Context, state harness.Moment, nodes ...harness.NodeID) error {
	if err := cmp.Or(checkScriptState(state, nodes), d.CheckNodes(nodes...)); err != nil {
		return err
	}
	if state == harness.StateRecovered {
		return d.awaitRecovered(ctx)
	}
	c, status := d.episode.stage.Cluster, d.episode.nemesis.nodes
	anyNode := stateQuery{nodes: status, subjects: dataNodes(c)}
	if state == harness.StateNoLeader && !slices.ContainsFunc(anyNode.subjects, anyNode.isRunning) {
		return nil // no node is left to report it
	}
	awaited := "the state " + string(state)
	if len(nodes) > 0 {
		awaited += " of " + joinNodes(nodes)
	}
	_, err := d.awaitPartition(ctx, state, awaited, func(p harness.Partition) bool {
		if len(nodes) == 0 {
			replicas := stateQuery{nodes: status, subjects: slices.Concat(p.InSync, p.Behind)}
			return replicas.holds(state, p, "")
		}
		return !slices.ContainsFunc(nodes, func(n harness.NodeID) bool {
			one := stateQuery{nodes: status, subjects: []harness.NodeID{n}}
			return !one.holds(state, p, n) || isAboutLeader(state) && p.Leader != n
		})
	})
	return err
}

// isAboutLeader reports whether a state's node, if any, must be the leader.
func isAboutLeader(state harness.Moment) bool {
	return state == harness.StateLeader || state == harness.StateSoleISR
}

// checkScriptState returns an error if a script cannot wait for a state of these nodes.
func checkScriptState(state harness.Moment, nodes []harness.NodeID) error {
	needsOldLeader := state == harness.StateNewLeader || state == harness.StateNoLeader
	switch {
	case !slices.Contains(scriptStates(), state):
		return usage.Unknown("state", string(state), toStrings(scriptStates()))
	case needsOldLeader && len(nodes) != 1:
		return fmt.Errorf("the state %s takes one node: the old leader", state)
	case isAboutLeader(state) && len(nodes) > 1:
		return fmt.Errorf("the state %s takes at most one node: the leader", state)
	case state == harness.StateRecovered && len(nodes) > 0:
		return errors.New("the state recovered concerns the whole cluster, so it takes no nodes")
	}
	return nil
}

// awaitPartition waits until partition 0 satisfies a condition that needs the same information as state.
func (d *Director) awaitPartition(ctx context.Context, state harness.Moment, awaited string, holds func(harness.Partition) bool) (p harness.Partition, err error) {
	if !isObservable(d.episode.stage.Cluster, state) {
		return p, fmt.Errorf("this cluster does not report the state %s", state)
	}
	err = d.Retry(ctx, awaited, func(ctx context.Context) error {
		view, err := d.episode.fetchView(ctx)
		if err != nil {
			return err
		}
		if p = view[0]; holds(p) {
			d.leader = p.Leader
			return nil
		}
		if p.Leader == "" && len(p.InSync) == 0 {
			return fmt.Errorf("%w: no leader", harness.ErrNotNow)
		}
		return fmt.Errorf("%w: leader %s, in sync %s, behind %s", harness.ErrNotNow,
			cmp.Or(p.Leader, "none"), cmp.Or(joinNodes(p.InSync), "none"), cmp.Or(joinNodes(p.Behind), "none"))
	})
	return p, err
}

// awaitRecovered waits until the whole cluster is healthy, as between two episodes.
func (d *Director) awaitRecovered(ctx context.Context) error {
	e := d.episode
	if active := e.nemesis.Now(); len(active) > 0 {
		return fmt.Errorf("the state recovered needs all faults healed, but these are active: %s", strings.Join(active, "; "))
	}
	if err := e.finishHeals(ctx); err != nil {
		e.fail(err)
		return err
	}
	unhealthy := e.awaitRecovery(ctx)
	if unhealthy == nil || errors.Is(unhealthy, harness.ErrNodeExited) {
		return unhealthy
	}
	return cmp.Or(ctx.Err(), d.timeoutError(ctx, "the state recovered", unhealthy))
}
