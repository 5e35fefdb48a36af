package ownclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

const (
	statusTimeout = time.Second
	readyTimeout  = 5 * time.Second // of one read

	normalLag       = 300 * time.Millisecond
	lagPollInterval = 30 * time.Millisecond
)

// admin derives the state of a cluster from the status of each node. It implements harness.Groups.
type admin struct{ *cluster }

var _ harness.Groups = admin{}

// Groups returns the only replication group, which has all nodes.
func (a admin) Groups() [][]harness.NodeID { return [][]harness.NodeID{a.nodes} }

// State reports a follower as caught up if it has reached a position that its leader had during the call.
func (a admin) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	own, err := a.status(ctx, n)
	if err != nil {
		return harness.NodeState{Detail: err.Error()}, nil //nolint:nilerr // an unreachable node is a valid state
	}
	state := harness.NodeState{Up: true, Role: harness.RoleFollower, Epoch: own.Term, End: own.Applied, Committed: own.Applied}
	if own.Leader {
		state.Role, state.Serving = harness.RoleLeader, true
		return state, nil
	}
	leader, found := a.findLeader(ctx, n, own.Term)
	if found {
		own = a.awaitPosition(ctx, n, own, leader.Applied)
	}
	switch {
	case !found:
		state.Detail = fmt.Sprintf("no node leads in its term %d", own.Term)
	case own.Applied < leader.Applied:
		state.Detail = fmt.Sprintf("its Status has Applied %d, and its leader's %d", own.Applied, leader.Applied)
	default:
		state.CaughtUp = true
	}
	return state, nil
}

// awaitPosition gives a follower a moment to reach a position, because under load it always lags a little.
// It returns the follower's last status in its term.
func (a admin) awaitPosition(ctx context.Context, n harness.NodeID, last Status, position int64) Status {
	ctx, cancel := context.WithTimeout(ctx, normalLag)
	defer cancel()
	for last.Applied < position && harness.Sleep(ctx, lagPollInterval) {
		if s, err := a.status(ctx, n); err == nil && s.Term == last.Term {
			last = s
		}
	}
	return last
}

// findLeader asks the other nodes in parallel, and returns the first that leads in a term.
func (a admin) findLeader(ctx context.Context, follower harness.NodeID, term int64) (leader Status, found bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(a.nodes), func(n harness.NodeID) bool {
		return n == follower || slices.Contains(harness.Silent(ctx), n)
	})
	responses := make(chan Status, len(others))
	for _, n := range others {
		go func() {
			s, _ := a.status(ctx, n) // a node that does not respond is no leader
			responses <- s
		}()
	}
	for range others {
		if s := <-responses; s.Leader && s.Term == term {
			return s, true
		}
	}
	return Status{}, false
}

// status asks a node over a new connection, because calls are concurrent.
func (a admin) status(ctx context.Context, n harness.NodeID) (Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s := session[StatusFunc]{connect: a.Status, addr: a.place.Addr(n, portClient), dial: a.place.Dial}
	defer s.close()
	var status Status
	err := s.call(ctx, "Status", func(ask StatusFunc) (err error) {
		status, err = ask(ctx)
		return err
	})
	if err != nil {
		return Status{}, err
	}
	return status, nil
}

// ready implements target.System.Ready. It requires all that the recovery will, so that a mistake in the
// client or its status is an error before the first fault.
func (c *cluster) ready(ctx context.Context) error {
	if c.Status != nil {
		if err := (admin{c}).checkHealthy(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	read := histories.New(histories.Invoke, 0, histories.Get)
	if c.Register == nil {
		read.F, read.From = histories.Poll, 0
	}
	client, err := c.open(ctx, 0, c.place.Dial)
	if err != nil {
		return err
	}
	defer client.Close()
	if read, err = client.Invoke(ctx, read); err != nil {
		return fmt.Errorf("no node serves a read; the last one was %s: %w", read.Node, err)
	}
	return nil
}

func (a admin) checkHealthy(ctx context.Context) error {
	states, err := harness.States(ctx, a, 0, a.nodes)
	if err != nil {
		return err
	}
	var leaders []harness.NodeID
	for _, s := range states {
		if !s.Up {
			return fmt.Errorf("%s: %s", s.Node, s.Detail)
		}
		if s.Serving {
			leaders = append(leaders, s.Node)
		}
	}
	switch {
	case len(leaders) == 0:
		return errors.New("the Status of no node has Leader set")
	case len(leaders) > 1:
		return fmt.Errorf("the Status of several nodes has Leader set: %v", leaders)
	}
	for _, s := range states {
		if !s.Serving && !s.CaughtUp {
			return fmt.Errorf("%s has not caught up: %s", s.Node, s.Detail)
		}
	}
	return nil
}
