package rabbitmq

import (
	"bufio"
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// queueName is the name of the one queue or stream. state.erl knows it too.
const queueName = "assay"

// Roles that state.erl answers, beside leader and follower.
const (
	roleStarting = "starting"
	roleNone     = "none" // it runs, and has no replica that answers
)

const (
	// peerTimeout bounds the questions to other nodes, while one is asked for its state.
	peerTimeout = time.Second
	// lag is how long a follower may take to get what its leader has.
	lag = 50 * time.Millisecond
)

var (
	_ harness.Groups     = (*system)(nil)
	_ harness.TopicMaker = (*system)(nil)
)

// replica is a node's answer: see state.erl.
type replica struct {
	running int // nodes of its cluster, while it has no role
	role    string
	epoch   int64
	end     int64 // queue: the last entry of Raft that it applied; stream: the offset after its last
}

func (s *system) ask(ctx context.Context, dial target.DialFunc, n harness.NodeID) (r replica, err error) {
	conn, err := dial(ctx, "tcp", s.at.Addr(n, portState))
	if err != nil {
		return r, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // ends the read
	if _, err := fmt.Fscanln(bufio.NewReader(conn), &r.running, &r.role, &r.epoch, &r.end); err != nil {
		return r, fmt.Errorf("read the state of %s: %w", n, err)
	}
	return r, nil
}

// leader asks all nodes, and returns the leader with the greatest epoch; empty if none answers so.
func (s *system) leader(ctx context.Context, dial target.DialFunc) (node harness.NodeID, lead replica) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	type answer struct {
		node harness.NodeID
		replica
	}
	answers := make(chan answer, len(s.nodes))
	for _, n := range s.nodes {
		go func() {
			r, _ := s.ask(ctx, dial, n) // a node that does not answer does not lead
			answers <- answer{n, r}
		}()
	}
	for range s.nodes {
		if a := <-answers; a.role == harness.RoleLeader && (node == "" || a.epoch > lead.epoch) {
			node, lead = a.node, a.replica
		}
	}
	return node, lead
}

// ready returns nil when all nodes run in one cluster.
func (s *system) ready(ctx context.Context) error {
	for _, n := range s.nodes {
		switch r, err := s.ask(ctx, s.at.Dial, n); {
		case err != nil:
			return err
		case r.role == roleStarting:
			return fmt.Errorf("%s is still starting", n)
		case r.role == roleNone && r.running < len(s.nodes):
			return fmt.Errorf("the cluster of %s has %d of %d nodes", n, r.running, len(s.nodes))
		}
	}
	return nil
}

// Groups implements harness.Groups.
func (s *system) Groups() [][]harness.NodeID { return [][]harness.NodeID{s.nodes} }

// State implements harness.Groups.
func (s *system) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	r, err := s.ask(ctx, s.at.Dial, n)
	switch {
	case err != nil:
		return harness.NodeState{Detail: err.Error()}, nil //nolint:nilerr // an unreachable node is a state
	case r.role == roleStarting:
		return harness.NodeState{Detail: "it is still starting"}, nil
	case r.role == roleNone:
		return harness.NodeState{Up: true, Role: harness.RoleJoining, Detail: "it has no responding replica"}, nil
	}
	state := harness.NodeState{Up: true, Role: r.role, Epoch: r.epoch, End: r.end, Serving: r.role == harness.RoleLeader}
	if !state.Serving {
		state.CaughtUp = s.follows(ctx, n)
	}
	return state, nil
}

// follows reports whether a node has all that the leader had a moment ago.
func (s *system) follows(ctx context.Context, n harness.NodeID) bool {
	leader, lead := s.leader(ctx, s.at.Dial)
	if leader == "" {
		return false
	}
	select {
	case <-time.After(lag):
	case <-ctx.Done():
	}
	r, err := s.ask(ctx, s.at.Dial, n)
	return err == nil && r.epoch == lead.epoch && r.end >= lead.end
}

// CreateTopic implements harness.TopicMaker. Whatever the topic's name, it declares the one queue,
// and returns when every node has a replica.
func (s *system) CreateTopic(ctx context.Context, t harness.Topic) error {
	if err := s.declare(ctx, t); err != nil {
		return err
	}
	for _, n := range s.nodes {
		if r, err := s.ask(ctx, s.at.Dial, n); err != nil || r.role != harness.RoleLeader && r.role != harness.RoleFollower {
			return fmt.Errorf("%s has no replica yet", n)
		}
	}
	return nil
}

// declare declares the queue on the first node.
func (s *system) declare(ctx context.Context, t harness.Topic) error {
	if t.First != 0 || t.Partitions != 1 {
		return fmt.Errorf("%w: more than one partition", harness.ErrUnsupported)
	}
	args := amqp.Table{"x-queue-type": s.cfg.Mode, "x-initial-cluster-size": int32(len(s.nodes))}
	if s.cfg.Mode == ModeQuorum {
		// By default, RabbitMQ 4 drops a message after 20 deliveries. Clients that time out cause those.
		args = amqp.Table{"x-queue-type": s.cfg.Mode, "x-quorum-initial-group-size": int32(len(s.nodes)), "x-delivery-limit": int32(deliveryLimit)}
	}
	c := &client{system: s, dial: s.at.Dial}
	defer c.Close()
	return c.use(ctx, s.nodes[0], func() error {
		_, err := c.ch.QueueDeclare(queueName, true, false, false, false, args)
		return err
	})
}
