package redis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

const (
	// lookTime bounds one command of the operator.
	lookTime = time.Second
	// drainTime is how long a safe promote waits for the replica to get the master's last writes.
	drainTime, drainPoll = time.Second, 20 * time.Millisecond
	// steerPoll is how often the operator looks for nodes with a wrong role, once it has promoted.
	steerPoll = 250 * time.Millisecond
	// fence is the setting with which a master refuses writes, while it still feeds its replicas.
	fence = "min-replicas-to-write"
	// fenceAlias is its older name, which Redis still takes.
	fenceAlias = "min-slaves-to-write"
)

// system is one cluster, and its operator. The operator does what Sentinel does, but only when
// asked to.
type system struct {
	nodes  []harness.NodeID
	at     target.Place
	wait   int64  // replicas that WAIT waits for
	synced int64  // nodes that WAITAOF waits for, with the master
	open   string // the value of fence for a master that is not fenced
	stream bool   // partitions are streams

	promotes chan struct{} // holds a token during a promote, and while roles are corrected

	mu       sync.Mutex // guards the rest; held for access only
	leader   harness.NodeID
	epoch    int64
	steering context.CancelFunc // ends steer; nil: it does not run
	steered  sync.WaitGroup
}

var (
	_ harness.Groups   = (*system)(nil)
	_ harness.Promoter = (*system)(nil)
)

// master returns whom the operator has chosen last. epoch counts the promotes.
func (s *system) master() (n harness.NodeID, epoch int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader, s.epoch
}

// tell sends one command of the operator to a node.
func (s *system) tell(ctx context.Context, n harness.NodeID, words ...any) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	c, err := s.connect(ctx, s.at.Dial, n)
	if err != nil {
		return reply{}, err
	}
	defer c.Close()
	return c.do(ctx, words...)
}

// info is the answer to INFO.
type info map[string]string

func (s *system) info(ctx context.Context, n harness.NodeID) (info, error) {
	r, err := s.tell(ctx, n, "INFO")
	is := make(info)
	for line := range strings.Lines(string(r.text)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			is[key] = value
		}
	}
	return is, err
}

// offset returns how far a node has got in the stream of writes.
func (is info) offset() int64 {
	n, _ := strconv.ParseInt(is["master_repl_offset"], 10, 64)
	return n
}

// follows returns why a node does not follow the master that has this info; nil if it does.
func (is info) follows(master info) error {
	switch {
	case is["master_link_status"] != "up" || is["master_replid"] != master["master_replid"]:
		return errors.New("it is not in sync with the master")
	case is["aof_rewrite_in_progress"] != "0" || is["aof_rewrite_scheduled"] != "0":
		return errors.New("it is rewriting its append-only file") // after a full sync, the old file is stale
	}
	return nil
}

// Groups implements harness.Groups.
func (s *system) Groups() [][]harness.NodeID { return [][]harness.NodeID{s.nodes} }

// State implements harness.Groups.
func (s *system) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	master, epoch := s.master()
	lead, leadErr := s.info(ctx, master) // first, so that a replica can have all of it
	is, err := lead, leadErr
	if n != master {
		is, err = s.info(ctx, n)
	}
	state := harness.NodeState{Up: err == nil, Role: harness.RoleFollower, Epoch: epoch}
	switch {
	case err != nil:
		return harness.NodeState{Detail: err.Error()}, nil //nolint:nilerr // it is a state
	case is["role"] == "master" && n == master:
		state.Role, state.End, state.Serving = harness.RoleLeader, is.offset(), is["loading"] == "0"
	case is["role"] == "master": // it has not heard of the promote
		state.Role, state.Epoch = harness.RoleLeader, epoch-1
	case leadErr != nil:
		state.Detail = "the master does not respond"
	case is.follows(lead) != nil:
		state.Detail = is.follows(lead).Error()
	default:
		state.End, state.CaughtUp = is.offset(), is.offset() >= lead.offset()
	}
	return state, nil
}

// ready returns nil when every replica follows the master.
func (s *system) ready(ctx context.Context) error {
	for _, n := range s.nodes {
		if state, _ := s.State(ctx, 0, n); !state.CaughtUp && !state.Serving {
			return fmt.Errorf("%s has not caught up: %s", n, state.Detail)
		}
	}
	return nil
}

// Promote implements harness.Promoter, with REPLICAOF. It is safe if the master can be fenced, and
// the replica gets all its writes. Without n, it takes the replica that has got furthest.
func (s *system) Promote(ctx context.Context, _ int, n harness.NodeID, force bool) (harness.Promotion, error) {
	select {
	case s.promotes <- struct{}{}:
		defer func() { <-s.promotes }()
	case <-ctx.Done():
		return harness.Promotion{}, ctx.Err()
	}
	s.startSteering(ctx)
	old, epoch := s.master()
	done := harness.Promotion{Leader: n, Epoch: epoch + 1, Named: n != ""}
	if n == "" {
		done.Leader = s.furthest(ctx, old)
	}
	if _, err := s.info(ctx, done.Leader); err != nil {
		return done, fmt.Errorf("%s does not respond: %w", done.Leader, err)
	}
	unsafe := s.drain(ctx, old, done.Leader)
	if unsafe != nil && !force {
		_, _ = s.tell(ctx, old, "CONFIG", "SET", fence, s.open) // or else steer does it
		return done, fmt.Errorf("%w: %w", harness.ErrUnsafePromote, unsafe)
	}
	s.mu.Lock()
	s.leader, s.epoch = done.Leader, done.Epoch
	s.mu.Unlock()
	done.Safe = unsafe == nil && (old == done.Leader || s.fenced(ctx, old))
	done.Forced = !done.Safe
	s.correct(ctx)
	return done, nil
}

// furthest returns the replica that has most, or the master if no replica answers.
func (s *system) furthest(ctx context.Context, master harness.NodeID) harness.NodeID {
	best, most := master, int64(-1)
	for _, n := range s.nodes {
		if n == master {
			continue
		}
		if is, err := s.info(ctx, n); err == nil && is.offset() > most {
			best, most = n, is.offset()
		}
	}
	return best
}

// drain fences the master, and waits until a replica has all its writes.
func (s *system) drain(ctx context.Context, master, n harness.NodeID) error {
	if master == n {
		return nil
	}
	if _, err := s.tell(ctx, master, "CONFIG", "SET", fence, len(s.nodes)); err != nil {
		return fmt.Errorf("the master %s cannot be fenced: %w", master, err)
	}
	lead, err := s.info(ctx, master)
	for start := time.Now(); err == nil; {
		var is info
		if is, err = s.info(ctx, n); err == nil {
			err = is.follows(lead)
		}
		switch {
		case err != nil:
		case is.offset() >= lead.offset():
			return nil
		case time.Since(start) > drainTime || !harness.Sleep(ctx, drainPoll):
			err = fmt.Errorf("it lacks %d bytes", lead.offset()-is.offset())
		}
	}
	return fmt.Errorf("%s: %w", n, err)
}

// fenced reports whether a node still refuses writes. A restart would have ended that.
func (s *system) fenced(ctx context.Context, n harness.NodeID) bool {
	r, err := s.tell(ctx, n, "CONFIG", "GET", fence)
	return err == nil && len(r.list) == 2 && string(r.list[1].text) == strconv.Itoa(len(s.nodes))
}

// correct gives every node that answers its role, and ends its fence. The caller must hold
// s.promotes.
func (s *system) correct(ctx context.Context) {
	master, _ := s.master()
	host, port, _ := net.SplitHostPort(s.at.Addr(master, portName)) // the environment's addresses are sound
	tell := func(n harness.NodeID, of ...any) {
		// A frozen node would run a command much later, when it may be wrong. So it is asked first.
		if _, err := s.tell(ctx, n, "PING"); err != nil {
			return
		}
		if _, err := s.tell(ctx, n, append([]any{"REPLICAOF"}, of...)...); err == nil { // it does nothing if n has that role
			_, _ = s.tell(ctx, n, "CONFIG", "SET", fence, s.open) // or else the next round does it
		}
	}
	tell(master, "NO", "ONE")
	var wg sync.WaitGroup
	for _, n := range s.nodes {
		if n != master {
			wg.Go(func() { tell(n, host, port) })
		}
	}
	wg.Wait()
}

// startSteering corrects the roles from now on, for nodes that were away during a promote.
func (s *system) startSteering(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.steering != nil {
		return
	}
	ctx, s.steering = context.WithCancel(context.WithoutCancel(ctx))
	s.steered.Go(func() {
		for harness.Sleep(ctx, steerPoll) {
			select {
			case s.promotes <- struct{}{}:
				s.correct(ctx)
				<-s.promotes
			case <-ctx.Done():
			}
		}
	})
}

// close ends the steering.
func (s *system) close() error {
	s.mu.Lock()
	stop := s.steering
	s.mu.Unlock()
	if stop != nil {
		stop()
	}
	s.steered.Wait()
	return nil
}
