package harness

// This file records the nodes that exit by themselves, and starts them again for the recovery. The
// checkers decide whether an exit is a failure.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// Supervisor is an environment that runs its nodes as real processes, and sees them exit.
type Supervisor interface {
	// OnExit is called once, after Cluster.Start. Until Cluster.Stop, the environment then calls report
	// for each exit that was not requested, and each crash during a shutdown. Calls may be concurrent.
	OnExit(report func(Exit))
	// HasExited reports whether a node is down after such an exit.
	HasExited(n NodeID) bool
}

// Exit is an exit of a node's process that the harness did not request.
type Exit struct {
	Node      NodeID
	Status    int // see histories.Exit
	Started   time.Time
	Listened  bool            // the process had accepted a connection
	Cause     histories.Cause // the state of its disk; empty: intact, and it returned no errors
	LastLines []string
	Panic     string // see PanicMessage
	Stopping  bool   // it crashed after its stop signal
}

// exitLog is the state of a run's exits.
type exitLog struct {
	supervisor Supervisor // nil if the environment is none
	restarted  []NodeID   // by restartExited

	mu   sync.Mutex // guards the fields below; held only to access them
	seen []Exit
	err  error // from the recorder
}

// watchExits begins to record exits, and calls onExit after each.
func (r *run) watchExits(onExit func()) error {
	s, ok := Can[Supervisor](r.test.Cluster)
	if !ok {
		return nil
	}
	r.exits.supervisor = s
	s.OnExit(func(e Exit) {
		op := histories.NewNote(histories.NoteExit, string(e.Node))
		op.Event = &histories.Event{Cause: e.Cause, Exit: &histories.Exit{
			Status: e.Status, Uptime: int64(time.Since(e.Started)), Listened: e.Listened, LastLines: e.LastLines, Panic: e.Panic,
			Stopping: e.Stopping,
		}}
		if target, ok := Can[FailStop](r.test.Cluster); ok {
			op.Event.Exit.Declared = target.ExitsWhen()
		}
		err := r.recordNote(op)
		r.exits.mu.Lock()
		r.exits.seen, r.exits.err = append(r.exits.seen, e), errors.Join(r.exits.err, err)
		r.exits.mu.Unlock()
		onExit()
	})
	for _, n := range r.test.Cluster.Nodes() {
		if s.HasExited(n) {
			return fmt.Errorf("starting the cluster: node %s: %w; see its log", n, ErrNodeExited)
		}
	}
	return nil
}

// recorded returns the exits so far, and any failure to record one.
func (l *exitLog) recorded() ([]Exit, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.seen), l.err
}

// last returns a node's latest exit, or the zero Exit.
func (l *exitLog) last(n NodeID) Exit {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range slices.Backward(l.seen) {
		if e.Node == n {
			return e
		}
	}
	return Exit{}
}

// firstStartError returns an error if a node has exited. Before the load, that is most likely a wrong setting.
func (l *exitLog) firstStartError() error {
	exits, _ := l.recorded() // Run reports the error
	if len(exits) == 0 {
		return nil
	}
	e := exits[0]
	return fmt.Errorf("starting the cluster: node %s: %w with status %d: %s", e.Node, ErrNodeExited, e.Status,
		cmp.Or(e.Panic, strings.Join(e.LastLines, " | "), "it logged nothing"))
}

// restartExited starts each node that has exited, at most once in a run. All faults are healed by
// now, so this shows whether the node can run again, whatever stopped it.
func (r *run) restartExited(ctx context.Context) error {
	if r.exits.supervisor == nil {
		return nil
	}
	nodes := r.test.Cluster.Nodes()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if !r.exits.supervisor.HasExited(n) || slices.Contains(r.exits.restarted, n) {
			continue
		}
		r.exits.restarted = append(r.exits.restarted, n)
		wg.Go(func() { errs[i] = r.bootExited(ctx, n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// bootExited starts a node that has exited, if the environment can. Another exit is no error.
func (r *run) bootExited(ctx context.Context, n NodeID) (err error) {
	defer Guard("starting "+string(n), &err)
	k, ok := Can[Killer](r.test.Cluster)
	if !ok {
		return nil
	}
	r.test.Logger.Info("starting a node that has exited", "node", n)
	if err := k.Boot(ctx, n); err != nil && !errors.Is(err, ErrNodeExited) && ctx.Err() == nil {
		return fmt.Errorf("starting %s after its exit: %w", n, err)
	}
	return nil
}

// shutDownBrokers implements Test.FinalShutdown. The supervisor reports a crash. Auxiliary nodes keep
// running, because a broker may need them for its shutdown.
func (r *run) shutDownBrokers(ctx context.Context) error {
	k, ok := Can[Killer](r.test.Cluster)
	if !ok || !r.test.FinalShutdown || r.exits.supervisor == nil {
		return nil
	}
	ctx, end := waits.Begin(ctx, "the nodes to shut down")
	defer end()
	brokers := slices.Compact(slices.Sorted(slices.Values(slices.Concat(GroupsOf(r.test.Cluster)...))))
	errs := make([]error, len(brokers))
	var wg sync.WaitGroup
	for i, n := range brokers {
		wg.Go(func() {
			defer Guard("shutting down "+string(n), &errs[i])
			if _, err := k.Shutdown(ctx, n); ctx.Err() == nil {
				errs[i] = err
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// staysDown reports whether all of the nodes have exited again after restartExited, so that waiting for
// them is pointless.
func (l *exitLog) staysDown(nodes ...NodeID) bool {
	mayRun := func(n NodeID) bool { return !slices.Contains(l.restarted, n) || !l.supervisor.HasExited(n) }
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, mayRun)
}

// mayResolve reports whether waiting can still fix a problem of a group with the given members. A survivor
// that is still starting is worth the wait even without a quorum, because its replica can be read.
func (r *run) mayResolve(p *healthProblem, members []NodeID) bool {
	needsQuorum := p.noteKind != histories.NoteAway
	return !p.permanent && !r.exits.staysDown(p.node) && (!needsQuorum || r.mayHaveQuorum(members))
}

// mayHaveQuorum reports whether enough members of a group are left to serve. After a promotion, a membership
// change or the replacement of a disk, that may take fewer than Test.Quorum.
func (r *run) mayHaveQuorum(members []NodeID) bool {
	left := len(slices.DeleteFunc(slices.Clone(members), func(n NodeID) bool { return r.exits.staysDown(n) }))
	if left == 0 || left == len(members) || left >= r.test.Quorum {
		return left > 0
	}
	_, canPromote := Can[Promoter](r.test.Cluster)
	return canPromote || slices.ContainsFunc(histories.EventsOf(r.nemesisOps()).Struck(), func(s histories.Strike) bool {
		return s.Harm == histories.HarmMembers || s.Harm.DestroysFlushedData()
	})
}

// hasLostQuorum reports whether exits have left no group able to commit.
func (r *run) hasLostQuorum() bool {
	return len(r.exits.restarted) > 0 && !slices.ContainsFunc(GroupsOf(r.test.Cluster), r.mayHaveQuorum)
}

// isClusterDown reports whether no broker is left to respond.
func (r *run) isClusterDown() bool {
	return len(r.exits.restarted) > 0 && r.exits.staysDown(slices.Concat(GroupsOf(r.test.Cluster)...)...)
}
