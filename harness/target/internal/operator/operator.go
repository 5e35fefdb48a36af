// Package operator does a human operator's work for the brokers of a target file. It starts them in
// order, lets a broker with an empty disk join, performs manual failovers, and retries the steps that a
// fault interrupts. It knows no commands: the file's templates turn a Start into those.
package operator

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/ownadmin"
)

const (
	// minCallTimeout limits Setup and Promote, unless a start may take longer.
	minCallTimeout = 30 * time.Second
	// retryInterval separates the attempts of a step.
	retryInterval = 250 * time.Millisecond
)

// Config describes the brokers of one cluster.
type Config struct {
	Brokers []harness.NodeID
	Place   target.Place
	Calls   ownadmin.Calls
	Groups  harness.Groups // the brokers' states; nil if the protocol reports none
	// Probe is the file's readiness check of one node.
	Probe     func(ctx context.Context, n harness.NodeID) error
	StartTime time.Duration
	// Appointed returns the leader that a built-in protocol has promoted. It may be nil.
	Appointed func() harness.NodeID

	// InOrder means that the brokers first start one at a time. Joins implies it, and means that a
	// broker with an empty disk needs a running leader.
	InOrder, Joins bool
	HasRejoin      bool // the file has a rejoin command

	// An acknowledgement needs Copies of the brokers that are not Observers. Those copies survive a power loss
	// if they are Flushed, and not even a restart if they are Cached.
	Copies          int
	Flushed, Cached bool
	Observers       []harness.NodeID
}

// Operator manages the brokers of one cluster. Its methods may be called concurrently.
type Operator struct {
	Config
	ctx      context.Context //nolint:containedctx // limits the background work; Close cancels it
	cancel   context.CancelFunc
	workers  sync.WaitGroup
	callTurn chan struct{} // capacity 1; serializes promotions and the calls of the user's methods

	mu          sync.Mutex // guards the fields below and those of the members; never held during I/O
	members     map[harness.NodeID]*member
	isSetUp     bool // the first Setup has succeeded
	isFormed    bool // the cluster has been ready
	leader      harness.NodeID
	epoch       int64 // counts the promotions
	hasRejoined bool  // the rejoin command has succeeded on some broker, so it is not simply wrong
	isFenced    bool  // the leader must not start, because a promotion is replacing it
}

// member is what the operator knows about one broker.
type member struct {
	membership
	firstStart chan struct{} // closed after the first attempt to start it
	attempts   int           // of starting it
	planned    Start         // the latest attempt

	epoch int64 // the promotion whose leader its data follows
	// rejoinsNext means that its next start begins with the rejoin command. A deposed leader must not
	// run before that succeeds. A follower is shut down cleanly first, which tools such as pg_rewind require.
	rejoinsNext   bool
	failedRejoins int // since its last start
	// isComplete means that it has caught up since the latest promotion, and since it last may have lost
	// data. It therefore has every write that counted on its copy.
	isComplete bool
	isCorrupt  bool // a fault has corrupted its present disk
	faults     int  // the active ones that stop, pause or damage it
	needsStart bool // the operator has stopped it, or failed to start it
	isRetrying bool // the operator is starting it
	needsSetup bool
	failure    error // of its latest step; nil after a success
}

// New returns an operator, which does nothing in the background until Formed.
func New(c Config) *Operator {
	o := &Operator{Config: c, callTurn: make(chan struct{}, 1), members: make(map[harness.NodeID]*member), leader: c.Brokers[0]}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	for _, n := range c.Brokers {
		o.members[n] = &member{firstStart: make(chan struct{})}
	}
	return o
}

// Close ends the background work.
func (o *Operator) Close() {
	o.mu.Lock()
	o.cancel() // under the lock, so that Formed starts no worker afterwards
	o.mu.Unlock()
	o.workers.Wait()
}

// Parts returns the capabilities that the operator adds to a cluster.
func (o *Operator) Parts() []any {
	parts := []any{runInterface{o}}
	if o.Calls.Promote != nil {
		parts = append(parts, promoter{o: o})
	}
	if o.Calls.Snapshot != nil {
		parts = append(parts, snapshotFunc(o.Calls.Snapshot))
	}
	if o.Calls.RemoveMember != nil && len(o.Brokers) > 1 {
		parts = append(parts, memberAdmin{o})
	}
	return parts
}

type snapshotFunc func(context.Context, string) error

// Snapshot implements harness.Snapshotter.
func (f snapshotFunc) Snapshot(ctx context.Context, n harness.NodeID) error { return f(ctx, string(n)) }

// runInterface has the capabilities that every operator provides to a run.
type runInterface struct{ o *Operator }

// FaultBegins implements harness.CustomOperator.
func (r runInterface) FaultBegins(nodes []harness.NodeID, harm histories.Harm) (ends func()) {
	brokers := slices.DeleteFunc(slices.Clone(nodes), func(n harness.NodeID) bool { return !slices.Contains(r.o.Brokers, n) })
	keepsData := harm == "" || harm == histories.HarmNone || harm == histories.HarmUnsynced && r.o.Flushed
	for _, n := range brokers {
		r.o.update(n, func(m *member) {
			m.faults++
			m.isComplete, m.isCorrupt = m.isComplete && keepsData, m.isCorrupt || harm == histories.HarmBits
		})
	}
	return func() {
		for _, n := range brokers {
			r.o.update(n, func(m *member) { m.faults-- })
		}
	}
}

// FailedStep implements harness.CustomOperator.
func (r runInterface) FailedStep(n harness.NodeID) error {
	r.o.mu.Lock()
	defer r.o.mu.Unlock()
	if m, isBroker := r.o.members[n]; isBroker {
		return m.failure
	}
	return nil
}

// Formed reports that the cluster is ready for the first time. From now on, failed steps are retried.
func (o *Operator) Formed() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isFormed || o.ctx.Err() != nil {
		return
	}
	o.isFormed = true
	for n, m := range o.members {
		m.isComplete = true
		o.workers.Go(func() {
			for harness.Sleep(o.ctx, retryInterval) {
				o.takeNextStep(n)
			}
		})
	}
}

// takeNextStep does whatever a broker needs next to be a working member.
func (o *Operator) takeNextStep(n harness.NodeID) {
	o.mu.Lock()
	m, isLeader, epoch := *o.members[n], n == o.leader, o.epoch
	o.mu.Unlock()
	switch {
	case m.faults > 0:
		return
	case m.needsStart:
		o.retryStart(n)
		return
	case o.Calls.Promote == nil:
	case isLeader && epoch > 0:
		o.completePromotion(n)
	case m.epoch < epoch:
		o.stopForNewLeader(n)
	case !m.isComplete && !isLeader && o.state(o.ctx, n).CaughtUp:
		o.update(n, func(now *member) {
			isUndisturbed := now.attempts == m.attempts && now.faults == 0 && o.epoch == epoch
			now.isComplete = isUndisturbed && !now.isCorrupt
		})
	}
	if m.needsSetup {
		o.setUpJoined(n, m.attempts)
	}
	o.retryAdding(n, m.membership)
}

func (o *Operator) retryStart(n harness.NodeID) {
	o.update(n, func(m *member) { m.isRetrying = true })
	defer o.update(n, func(m *member) { m.isRetrying = false })
	if err := o.Place.Restart(o.ctx, n); o.needsNewDisk(n, err) { // Started receives the error too
		_, _ = o.Place.Wiper.Wipe(o.ctx, n) // the next attempt joins, or repeats this
	}
}

func (o *Operator) update(n harness.NodeID, change func(*member)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(o.members[n])
}

func (o *Operator) others(n harness.NodeID) []harness.NodeID {
	return slices.DeleteFunc(slices.Clone(o.Brokers), func(other harness.NodeID) bool { return other == n })
}

// states returns the states of brokers. It returns none if they are unknown.
func (o *Operator) states(ctx context.Context, nodes []harness.NodeID) []harness.NodeState {
	if o.Groups == nil {
		return nil
	}
	states, _ := harness.States(ctx, o.Groups, 0, nodes) // the run's own queries report such an error
	return states
}

func (o *Operator) state(ctx context.Context, n harness.NodeID) harness.NodeState {
	if states := o.states(ctx, []harness.NodeID{n}); len(states) > 0 {
		return states[0]
	}
	return harness.NodeState{}
}

// runningLeader returns the broker that reports itself as the leader, or "". With a manual failover,
// only the promoted one counts.
func (o *Operator) runningLeader(ctx context.Context, candidates []harness.NodeID) harness.NodeID {
	if o.Calls.Promote != nil {
		promoted := o.Leader()
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(n harness.NodeID) bool { return n != promoted })
	}
	leader, _ := harness.LeaderOf(o.states(ctx, candidates))
	return leader.Node
}

// Leader returns the most recently promoted broker, or the first one before any promotion.
func (o *Operator) Leader() harness.NodeID {
	if o.Appointed != nil {
		return o.Appointed()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.leader
}

// takeTurn waits until no promotion or other call is in progress.
func (o *Operator) takeTurn(ctx context.Context) (release func(), err error) {
	select {
	case o.callTurn <- struct{}{}:
		return func() { <-o.callTurn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// call runs a user's method on a broker, with a time limit.
func (o *Operator) call(ctx context.Context, n harness.NodeID, method func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, max(minCallTimeout, o.StartTime))
	defer cancel()
	if err := method(ctx); err != nil {
		return fmt.Errorf("%s: %w", n, err)
	}
	return nil
}
