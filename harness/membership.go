package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// joinTimeout limits one attempt to add a node to its group.
const joinTimeout = 5 * time.Second

// Admission is an operator's request to add nodes to a replication group.
type Admission struct {
	Group int
	// Nodes are the nodes to add. They must be running. Existing members are left unchanged.
	Nodes []NodeID
	// Within is how long to keep retrying.
	Within time.Duration
	// Gone returns the nodes that have lost their disks. nil: none.
	Gone func() []NodeID
	// Forced is called when a node has, or may have, formed a single-node quorum. It may be nil.
	Forced func()
}

// Admit adds nodes to a group that elects its leaders, as an operator does after replacing their
// disks or removing them. If too few disks are left for an election, it first forces a single-node
// quorum on the node with the longest log, and records that as a forced promotion. It then adds all
// other nodes.
//
// result is a human-readable outcome, which also reports a node that could not join. The error is
// ErrUnsupported, or a failure to write to the history.
func (s Stage) Admit(ctx context.Context, a Admission) (result string, err error) {
	recoverer, ok := Can[Recoverer](s.Cluster)
	if !ok {
		return "", fmt.Errorf("adding nodes to a replication group: %w", ErrUnsupported)
	}
	pending := slices.Clone(a.Nodes)
	for start := time.Now(); ; {
		var lastErr error
		pending = slices.DeleteFunc(pending, func(n NodeID) bool {
			ctx, cancel := context.WithTimeout(ctx, joinTimeout)
			defer cancel()
			err := recoverer.Join(ctx, a.Group, n)
			if err != nil {
				lastErr = fmt.Errorf("%s: %w", n, err)
			}
			return err == nil
		})
		if len(pending) == 0 {
			return result, nil
		}
		var lostDisks []NodeID
		if a.Gone != nil {
			lostDisks = a.Gone()
		}
		switch promotion, err := recoverer.Recover(ctx, a.Group, lostDisks); {
		case err == nil, errors.Is(err, ErrUnclear) && promotion.Leader != "": // checkers must know of every possible unsafe recovery
			s.Logger.Info("forced a single-node quorum", "group", a.Group, "node", promotion.Leader, "err", err)
			if _, err := s.Record(promotion.toNote()); err != nil {
				return result, err
			}
			result = fmt.Sprintf("%s forms a single-node quorum", promotion.Leader)
			if a.Forced != nil {
				a.Forced()
			}
			for _, n := range GroupsOf(s.Cluster)[a.Group] { // nodes with intact disks were removed too
				if n != promotion.Leader && !slices.Contains(pending, n) && !slices.Contains(lostDisks, n) {
					pending = append(pending, n)
				}
			}
		// All nodes will rejoin once the last missing node has restarted.
		case errors.Is(err, ErrNothingLeft):
			return withDetail(result, fmt.Sprintf("could not rejoin: %v", err)), nil
		case !errors.Is(err, ErrNotStranded):
			lastErr = errors.Join(lastErr, err)
		}
		if time.Since(start)+operatorRetryDelay > a.Within || !Sleep(ctx, operatorRetryDelay) {
			return withDetail(result, fmt.Sprintf("could not rejoin: %v", lastErr)), nil
		}
	}
}
