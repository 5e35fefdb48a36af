package nats

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

const (
	// createTime bounds one try to create a stream.
	createTime = 10 * time.Second
	// workers is the consumer of a queue. It delivers a message again after ackWait.
	workers, ackWait = "workers", 3 * time.Second
)

// system is one cluster, and its operator.
type system struct {
	nodes    []harness.NodeID
	addr     func(n harness.NodeID, port string) string
	dial     target.DialFunc
	login    login
	prefix   string // of the names of streams
	replicas int    // of each stream
	puts     string // the option put
	resends  bool   // false on an existing cluster, which may limit the duplicate window

	turn       atomic.Int64       // connections go to the nodes in turn
	surveys    singleflight.Group // the states of all nodes come from one survey
	names      sync.Map           // harness.NodeID by server_name
	raftGroups sync.Map           // partition (int32) by the name of its Raft group
}

var (
	_ harness.Groups      = (*system)(nil)
	_ harness.Partitioned = (*system)(nil)
	_ harness.TopicMaker  = (*system)(nil)
	_ harness.Controlled  = (*system)(nil)
)

// stream returns the name of a partition's stream, which is its subject too.
func (s *system) stream(part int32) string { return s.prefix + strconv.Itoa(int(part)) }

// partitionOf returns the partition of a stream. ok is false if the stream is not one of the run's.
func (s *system) partitionOf(stream string) (part int32, ok bool) {
	suffix, ok := strings.CutPrefix(stream, s.prefix)
	number, err := strconv.ParseUint(suffix, 10, 31)
	return int32(number), ok && err == nil
}

// nodeOf returns the node that has a server_name.
func (s *system) nodeOf(server string) harness.NodeID {
	if n, ok := s.names.Load(server); ok {
		return n.(harness.NodeID) //nolint:forcetypeassert // nothing else is stored
	}
	return harness.NodeID(server)
}

// connect connects to one node.
func (s *system) connect(ctx context.Context, dial target.DialFunc, n harness.NodeID) (*conn, error) {
	c, err := connect(ctx, dial, s.addr(n, portClient), s.login)
	if err == nil {
		s.names.Store(c.hello.Name, n)
	}
	return c, err
}

// connectAny connects to the next node that answers.
func (s *system) connectAny(ctx context.Context, dial target.DialFunc) (c *conn, n harness.NodeID, err error) {
	first := int(s.turn.Add(1))
	for i := range s.nodes {
		n = s.nodes[(first+i)%len(s.nodes)]
		if c, err = s.connect(ctx, dial, n); err == nil || ctx.Err() != nil {
			break
		}
	}
	return c, n, err
}

// partition returns the replicas of a stream that its leader describes.
func (s *system) partition(is *streamInfo) (p harness.Partition) {
	if is.Cluster.Leader == "" {
		return p
	}
	p.Leader = s.nodeOf(is.Cluster.Leader)
	p.InSync = []harness.NodeID{p.Leader}
	for _, r := range is.Cluster.Replicas {
		if r.follows() {
			p.InSync = append(p.InSync, s.nodeOf(r.Name))
		} else {
			p.Behind = append(p.Behind, s.nodeOf(r.Name))
		}
	}
	// A restarted leader has only a placeholder for the name of a peer that it has not heard from.
	if len(p.Behind) > 0 && len(p.InSync)+len(p.Behind) == len(s.nodes) {
		p.Behind = slices.DeleteFunc(slices.Clone(s.nodes), func(n harness.NodeID) bool { return slices.Contains(p.InSync, n) })
	}
	return p
}

// Partitions implements harness.Partitioned.
func (s *system) Partitions(ctx context.Context) (map[int32]harness.Partition, error) {
	all := make(map[int32]harness.Partition)
	for name, is := range s.survey(ctx).streams {
		if part, ok := s.partitionOf(name); ok {
			all[part] = s.partition(&is)
		}
	}
	return all, nil
}

// Groups implements harness.Groups.
func (s *system) Groups() [][]harness.NodeID { return [][]harness.NodeID{s.nodes} }

// State implements harness.Groups. The leader of the metadata counts as the group's leader.
func (s *system) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	shared, _, _ := s.surveys.Do("", func() (any, error) { return s.survey(ctx, s.checkStorage), nil })
	all := shared.(survey) //nolint:forcetypeassert // nothing else is shared
	own := all.views[n]
	if errors.Is(own.err, errStorageFailed) {
		return harness.NodeState{Up: true, Role: harness.RoleFailed, Cause: histories.CauseDisk, Detail: own.err.Error()}, nil
	}
	if own.err != nil {
		return harness.NodeState{Detail: own.err.Error()}, nil
	}
	state := harness.NodeState{Up: true, Role: harness.RoleFollower, DiskUnknown: own.storageUnknown}
	if s.nodeOf(own.meta.Leader) == n {
		state.Role = harness.RoleLeader
	}
	if own.meta.Leader == "" {
		state.Detail = "it knows no metadata leader"
		return state, nil
	}
	end := int64(0)
	for _, name := range slices.Sorted(maps.Keys(all.streams)) {
		lead := all.streams[name]
		last := own.streams[name].State.Last
		switch {
		case lead.Cluster.Leader == "":
			state.Detail = "the stream " + name + " has no leader"
			return state, nil
		case slices.ContainsFunc(lead.Cluster.Replicas, func(r replica) bool { return s.nodeOf(r.Name) == n && (!r.Current || r.Offline) }):
			state.Detail = "it is not current in the stream " + name
			return state, nil
		case last < lead.State.Last:
			state.Detail = fmt.Sprintf("its stream %s ends at %d, and the leader's at %d", name, last, lead.State.Last)
		}
		end += last
	}
	// Under load a follower is always a message behind. Then End shows that it has got as far as the
	// leader was before.
	state.End, state.Serving, state.CaughtUp = end, state.Role == harness.RoleLeader, state.Detail == ""
	return state, nil
}

// ready returns nil when every node knows all others, and their leader.
func (s *system) ready(ctx context.Context) error {
	views := s.survey(ctx).views
	for _, n := range s.nodes {
		switch v := views[n]; {
		case v.err != nil:
			return fmt.Errorf("%s: %w", n, v.err)
		case v.meta.Leader == "":
			return fmt.Errorf("%s knows no metadata leader", n)
		case v.meta.Size != len(s.nodes):
			return fmt.Errorf("%s counts %d members of the metadata group instead of %d", n, v.meta.Size, len(s.nodes))
		}
	}
	return nil
}

// Controller implements harness.Controlled. It is the leader of the metadata.
func (s *system) Controller(ctx context.Context) (harness.NodeID, error) {
	views := s.survey(ctx).views
	for _, n := range s.nodes {
		if s.nodeOf(views[n].meta.Leader) == n {
			return n, nil
		}
	}
	return "", nil
}

// CreateTopic implements harness.TopicMaker. Each partition is a stream.
func (s *system) CreateTopic(ctx context.Context, t harness.Topic) error {
	c, _, err := s.connectAny(ctx, s.dial)
	if err != nil {
		return err
	}
	defer c.Close()
	for i := range int32(t.Partitions) {
		if err := s.create(ctx, c, t.Name, s.stream(t.First+i)); err != nil {
			return fmt.Errorf("stream %s: %w", s.stream(t.First+i), err)
		}
	}
	return nil
}

// create creates a stream unless it exists. The topic says which workload will use it.
func (s *system) create(ctx context.Context, c *conn, topic, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, createTime)
	defer cancel()
	config := map[string]any{"name": stream, "subjects": []string{stream, stream + ".*"}, "storage": "file", "num_replicas": s.replicas}
	switch topic {
	case "queue":
		config["retention"] = "workqueue"
	case "register":
		config["max_msgs_per_subject"] = 1
	default:
		if s.resends {
			config["duplicate_window"] = duplicateWindow
		}
	}
	_, err := c.info(ctx, stream)
	if codeOf(err) == codeNoStream {
		err = c.ask(ctx, api("STREAM.CREATE."+stream, config), &struct{}{})
	}
	if err != nil || topic != "queue" {
		return err
	}
	return createWorkers(ctx, c, stream)
}

// createWorkers creates the consumer that makes a stream a queue, unless it exists.
func createWorkers(ctx context.Context, c *conn, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, createTime)
	defer cancel()
	return c.ask(ctx, api("CONSUMER.CREATE."+stream+"."+workers, map[string]any{"stream_name": stream, "config": map[string]any{
		"durable_name": workers, "ack_policy": "explicit", "ack_wait": ackWait,
	}}), &struct{}{})
}
