// Package observe helps admin clients poll a cluster's nodes for the current leader and replica
// state of each partition (harness.PartitionObserver).
package observe

import (
	"context"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// gracePeriod is how long QueryAll waits for the other nodes after the first successful response.
const gracePeriod = 300 * time.Millisecond

// QueryAll queries the nodes in parallel, except those that ctx marks as unavailable
// (harness.Silent), and returns the successful responses. It does not wait for a node that is much
// slower than another, so a query may still be running after it returns, and needs its own timeout.
func QueryAll[T any](ctx context.Context, nodes []harness.NodeID, query func(harness.NodeID) (T, error)) map[harness.NodeID]T {
	type response struct {
		node  harness.NodeID
		value T
		err   error
	}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n harness.NodeID) bool { return slices.Contains(harness.Silent(ctx), n) })
	responses := make(chan response, len(nodes))
	for _, n := range nodes {
		go func() {
			value, err := query(n)
			responses <- response{n, value, err}
		}()
	}
	values := make(map[harness.NodeID]T)
	var deadline <-chan time.Time
	for range nodes {
		select {
		case resp := <-responses:
			if resp.err != nil {
				continue
			}
			values[resp.node] = resp.value
			if deadline == nil {
				deadline = time.After(gracePeriod)
			}
		case <-deadline:
			return values
		case <-ctx.Done():
			return values
		}
	}
	return values
}

// RoleReport is a node's own view of its role.
type RoleReport struct {
	IsLeader bool
	Epoch    int64
}

// Leader observes a system in which one node leads all partitions. Among the nodes that report
// being the leader, it picks the one with the highest epoch. If there is none, the leader is
// unknown. The others are deposed leaders, and are listed in Logs with an unknown log end.
func Leader(ctx context.Context, nodes []harness.NodeID, query func(harness.NodeID) (RoleReport, error)) []histories.Observation {
	observation, reports := histories.Observation{Part: histories.Unset}, QueryAll(ctx, nodes, query)
	for _, n := range nodes {
		if c := reports[n]; c.IsLeader && (observation.Epoch == nil || c.Epoch > *observation.Epoch) {
			observation.Leader, observation.Epoch = string(n), &c.Epoch
		}
	}
	for _, n := range nodes {
		if reports[n].IsLeader && string(n) != observation.Leader {
			observation.Logs = append(observation.Logs, histories.ReplicaLog{Node: string(n), AtLeast: true, Leads: true})
		}
	}
	return []histories.Observation{observation}
}

// NodeNames converts node IDs to the strings that a history uses. The result is never nil.
func NodeNames(nodes []harness.NodeID) []string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = string(n)
	}
	return names
}
