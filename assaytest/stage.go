// The handle of a script: its faults and waits. stage_ops.go has its sends and reads.

package assaytest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

// errRunEnded is the failure of a script whose run was interrupted, or had a harness error.
var errRunEnded = errors.New("the run ended before the script did")

// Stage is the handle through which a [Script] acts on the cluster. Nodes have names such as "n1".
// Leaders, states and messages are those of partition 0.
//
// A method that cannot do its job, such as a wait that times out, ends the script and fails the test,
// like t.Fatal. A wait lasts at most 21 s plus 1.5 times the target's longest timeout. Methods return
// only the errors with which the system under test responds.
//
// If a target's client sends or reads through another node than the given one, the script fails and
// names both.
//
// Call the methods from the script's goroutine, and only until the script returns.
type Stage struct {
	t        *testing.T
	ctx      context.Context // ends if the run is interrupted
	director *nemesis.Director
	// closed means that the script has ended or was abandoned. Its bubble may be gone, so that the
	// context and the lock must not be used.
	closed, abandoned atomic.Bool

	// lock is a channel of size 1 that guards the director and the fields below. Its holder waits.
	lock      chan struct{}
	failure   error // why a method has ended the script
	lastValue int64
}

func newStage(ctx context.Context, t *testing.T, d *nemesis.Director) *Stage {
	return &Stage{t: t, ctx: ctx, director: d, lock: make(chan struct{}, 1)}
}

// Nodes returns all nodes, including auxiliary nodes and dedicated controllers.
func (s *Stage) Nodes() []string { return toNames(s.director.Stage().Cluster.Nodes()) }

// Leader waits until there is a running leader, and returns it. An isolated leader counts until it is
// replaced, so wait for the state "new-leader" to get its successor.
func (s *Stage) Leader() string {
	leader, _ := s.replicas()
	return leader
}

// Followers waits like [Stage.Leader], and returns the other replicas in order. They may be down.
func (s *Stage) Followers() []string {
	_, followers := s.replicas()
	return followers
}

func (s *Stage) replicas() (leader string, followers []string) {
	s.step(func() error {
		leaderID, followerIDs, err := s.director.Leader(s.ctx)
		leader, followers = string(leaderID), toNames(followerIDs)
		return err
	})
	return leader, followers
}

// Inject injects a fault such as "kill" or "partition/alone" into the nodes, and returns when it is
// active. Without nodes, the fault selects them by role, as in "kill:leader".
//
// The fault lasts until heal is called, or the script ends. heal affects no other fault, and returns
// when it is done: for a kill or a wipe, when the node has started again.
//
// A restart or promotion is over when Inject returns. "promote" performs only a safe promotion, of the
// named node or else the most up-to-date one, and fails the test if the system rejects it.
// "promote:follower" forces the promotion if necessary.
func (s *Stage) Inject(fault string, nodes ...string) (heal func()) {
	return s.InjectLinks(fault, nodes)
}

// InjectLinks is like [Stage.Inject], but affects only the links from nodes to the given nodes or roles, like
// the key "to" of a plan. InjectLinks("partition", []string{"n1"}, "n3") leaves n2 connected to both.
func (s *Stage) InjectLinks(fault string, nodes []string, to ...string) (heal func()) {
	var undo func()
	s.step(func() (err error) {
		undo, err = s.director.InjectLinks(s.ctx, fault, toIDs(nodes), toIDs(to)...)
		return err
	})
	return func() {
		if s.closed.Load() { // the fault is already healed, as when t.Cleanup calls this
			return
		}
		s.step(func() error {
			undo()
			return nil
		})
	}
}

// Await waits for a state. On timeout, the failure says what it saw last.
//
//	"leader" [node]           there is a reachable leader, or the node is that leader
//	"new-leader" old          a node other than old is a reachable leader
//	"no-leader" old           no leader is running
//	"shrunk-isr" [nodes]      a replica, or each of the nodes, has left the ISR
//	"sole-isr" [node]         the leader is the only in-sync replica
//	"catching-up" [nodes]     a replica, or each of the nodes, is reachable and not yet in sync
//	"caught-up" [nodes]       all replicas, or the nodes, are in sync
//	"recovered"               the whole cluster is healthy; all faults must be healed
func (s *Stage) Await(state string, nodes ...string) {
	s.step(func() error { return s.director.Await(s.ctx, harness.Moment(state), toIDs(nodes)...) })
}

// step performs one step of the script. It ends the calling goroutine if that step or an earlier one
// has failed, or if the run was interrupted.
func (s *Stage) step(perform func() error) {
	if s.abandoned.Load() {
		runtime.Goexit()
	}
	if s.closed.Load() {
		s.t.Fatalf("assay: %s: the Stage was used after its script had returned", callerOutsidePackage())
	}
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	if s.failure != nil || s.closed.Load() {
		runtime.Goexit()
	}
	err := s.ctx.Err()
	if err == nil {
		err = perform()
	}
	if s.ctx.Err() != nil {
		err = errRunEnded
	}
	if err != nil {
		s.failure = fmt.Errorf("%s: %w", callerOutsidePackage(), err)
		runtime.Goexit()
	}
}

// close waits for the step in progress, and prevents further ones. It returns the error of a failed step.
func (s *Stage) close() error {
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	s.closed.Store(true)
	return s.failure
}

func toIDs(names []string) (ids []harness.NodeID) {
	for _, name := range names {
		ids = append(ids, harness.NodeID(name))
	}
	return ids
}

func toNames(ids []harness.NodeID) (names []string) {
	for _, id := range ids {
		names = append(names, string(id))
	}
	return names
}
