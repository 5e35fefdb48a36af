package harness

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// stateTimeout bounds the question for one node's state.
const stateTimeout = 3 * time.Second

// States queries the given nodes of a group in parallel, and returns their states in the same
// order. Up is false for a node that does not respond within 3 s.
func States(ctx context.Context, g Groups, group int, nodes []NodeID) ([]NodeState, error) {
	states := make([]NodeState, len(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			sctx, cancel := context.WithTimeout(ctx, stateTimeout)
			defer cancel()
			defer Guard("asking a node", &errs[i])
			states[i], errs[i] = g.State(sctx, group, n)
			if errs[i] != nil && sctx.Err() != nil {
				states[i], errs[i] = NodeState{Detail: errs[i].Error()}, nil
			}
		})
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("asking %s for its state: %w", nodes[i], err)
		}
		states[i].Node, states[i].Group = nodes[i], group
	}
	return states, nil
}

// LeaderOf returns the leader among the states of one group. If several nodes claim to lead, it is
// the one with the greatest epoch.
func LeaderOf(states []NodeState) (NodeState, bool) {
	var lead NodeState
	found := false
	for _, s := range states {
		if s.Up && s.Role == RoleLeader && (!found || s.Epoch > lead.Epoch) {
			lead, found = s, true
		}
	}
	return lead, found
}

// Common roles of a NodeState. A system may have others.
const (
	RoleLeader   = "leader"
	RoleFollower = "follower"
	RoleJoining  = "joining" // its log is not complete yet, so it does not count as a copy
	RoleRefused  = "refused" // its leader refuses it
	RoleFailed   = "failed"  // its disk failed, and it has stopped writing
)

type silentKey struct{}

// WithSilent returns a context for state queries that lists the nodes that faults have made
// unresponsive. A target can skip them: waiting for one would delay the next fault by seconds.
func WithSilent(ctx context.Context, nodes []NodeID) context.Context {
	return context.WithValue(ctx, silentKey{}, nodes)
}

// Silent returns the nodes that WithSilent has named. The caller must not change them.
func Silent(ctx context.Context) []NodeID {
	nodes, _ := ctx.Value(silentKey{}).([]NodeID)
	return nodes
}
