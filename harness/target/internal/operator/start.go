package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// firstBrokerTimeout is how long the second broker waits for the first to be ready and lead. It then
// starts anyway, because some servers need a quorum for that.
const firstBrokerTimeout = 15 * time.Second

// errWaiting is the error of a start that has to wait for a leader or a heal. Nothing has failed.
var errWaiting = fmt.Errorf("%w yet, and starts when a leader runs", target.ErrNotPrepared)

// Start describes one start of a broker.
type Start struct {
	Leader harness.NodeID // as Operator.Leader
	// Empty means that the disk is empty. The broker then either bootstraps the cluster, or joins it
	// through the broker Join.
	Empty, Bootstrap bool
	Join             harness.NodeID
	Rejoin           bool // the rejoin command runs first

	epoch int64
}

// AwaitTurn implements target.System.AwaitTurn.
func (o *Operator) AwaitTurn(ctx context.Context, n harness.NodeID) error {
	i := slices.Index(o.Brokers, n)
	if !o.InOrder || i < 1 {
		return nil
	}
	previous := o.Brokers[i-1]
	select {
	case <-o.members[previous].firstStart:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if i == 1 && o.Joins {
		waitCtx, cancel := context.WithTimeout(ctx, firstBrokerTimeout)
		defer cancel()
		for more := true; more && !o.acceptsMembers(waitCtx, previous); {
			more = harness.Sleep(waitCtx, retryInterval/5)
		}
	}
	return context.Cause(ctx)
}

func (o *Operator) acceptsMembers(ctx context.Context, n harness.NodeID) bool {
	return o.Probe(ctx, n) == nil && (o.Groups == nil || o.state(ctx, n).Role == harness.RoleLeader)
}

// Plan decides how a broker starts now. The error wraps target.ErrNotPrepared if it cannot start yet.
func (o *Operator) Plan(n harness.NodeID) (Start, error) {
	hasData := func(n harness.NodeID) bool { return o.Place.IsEmpty != nil && !o.Place.IsEmpty(n) }
	s := Start{Leader: o.Leader(), Empty: !hasData(n)}
	s.Bootstrap = n == s.Leader && !slices.ContainsFunc(o.Brokers, hasData)

	o.mu.Lock()
	m, isFormed := o.members[n], o.isFormed
	isBeingReplaced := o.isFenced && n == o.leader
	isOutdated := o.Appointed == nil && s.Leader != o.leader
	s.Rejoin, s.epoch = m.rejoinsNext && !s.Empty, o.epoch
	m.attempts, m.planned, m.needsStart = m.attempts+1, s, false
	m.isComplete, m.isCorrupt = m.isComplete && !o.Cached && !s.Empty, m.isCorrupt && !s.Empty
	isHeldDown := m.isRetrying && m.faults > 0 // the history says that it cannot serve
	o.mu.Unlock()

	if isBeingReplaced || isOutdated || isHeldDown {
		return s, errWaiting
	}
	joins := s.Empty && !s.Bootstrap
	if joins {
		s.Join = s.Leader
	}
	if needsLeader := s.Rejoin || joins && o.Joins; !needsLeader || !isFormed {
		return s, nil
	}
	sources := slices.DeleteFunc(o.others(n), func(other harness.NodeID) bool { return !hasData(other) })
	leader := o.runningLeader(o.ctx, sources)
	if o.Groups == nil && len(sources) > 0 {
		leader = sources[0]
	}
	if leader == "" {
		return s, errWaiting
	}
	if joins {
		s.Join = leader
	}
	return s, nil
}

// Started implements target.System.Started.
func (o *Operator) Started(n harness.NodeID, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m, isBroker := o.members[n]
	if !isBroker {
		return
	}
	if errors.Is(err, target.ErrNotPrepared) {
		m.needsStart = true
		if !errors.Is(err, errWaiting) {
			m.failure = err
			if m.planned.Rejoin {
				m.failedRejoins++
			}
		}
		return
	}
	select {
	case <-m.firstStart:
	default:
		if err == nil {
			close(m.firstStart)
		}
	}
	s := m.planned
	if followsLeader := s.Empty || s.Rejoin || !o.HasRejoin; followsLeader {
		m.epoch, m.failure = max(m.epoch, s.epoch), nil
	}
	if m.epoch == o.epoch {
		m.rejoinsNext = false
	}
	m.failedRejoins, o.hasRejoined = 0, o.hasRejoined || s.Rejoin
	if s.Empty {
		m.needsSetup = o.isFormed && o.Calls.Setup != nil
	}
}

// SetUp calls the user's Setup for a new cluster, unless that has succeeded before.
func (o *Operator) SetUp(ctx context.Context) error {
	o.mu.Lock()
	isDone := o.isSetUp || o.Calls.Setup == nil
	o.mu.Unlock()
	if isDone {
		return nil
	}
	err := o.setUp(ctx, o.Brokers)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isSetUp = err == nil
	return err
}

// setUpJoined calls Setup for a broker that has started with an empty disk.
func (o *Operator) setUpJoined(n harness.NodeID, attempt int) {
	if o.Probe(o.ctx, n) != nil {
		return
	}
	err := o.setUp(o.ctx, []harness.NodeID{n})
	o.update(n, func(m *member) {
		m.needsSetup = err != nil || m.attempts != attempt
		if !errors.Is(err, errWaiting) {
			m.failure = err
		}
	})
}

// setUp calls Setup on the leader. If none is known, it tries each broker that refuses the call.
func (o *Operator) setUp(ctx context.Context, joining []harness.NodeID) error {
	release, err := o.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	candidates := o.Brokers
	if leader := o.runningLeader(ctx, o.Brokers); leader != "" {
		candidates = []harness.NodeID{leader}
	} else if o.Groups != nil && !o.isNewCluster() {
		return errWaiting
	}
	var firstErr error
	for _, on := range candidates {
		var others []string
		for _, n := range joining {
			if n != on {
				others = append(others, string(n))
			}
		}
		err := o.call(ctx, on, func(ctx context.Context) error { return o.Calls.Setup(ctx, string(on), others) })
		if !errors.Is(err, harness.ErrNotApplied) {
			return err
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return firstErr
}

// isNewCluster reports whether no broker has been set up on its present disk.
func (o *Operator) isNewCluster() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.isFormed || !slices.ContainsFunc(o.Brokers, func(n harness.NodeID) bool { return !o.members[n].needsSetup })
}
