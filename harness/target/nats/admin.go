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
	// createTimeout is the timeout of one attempt to create a stream or consumer.
	createTimeout = 10 * time.Second
	// queueConsumer is the durable consumer of the queue workload. It redelivers an unacknowledged
	// message after ackWait.
	queueConsumer, ackWait = "workers", 3 * time.Second
)

// system represents one cluster, and is also its admin client.
type system struct {
	nodes         []harness.NodeID
	addr          func(n harness.NodeID, port string) string
	dial          target.DialFunc
	auth          authConfig
	streamPrefix  string
	replicas      int    // replication factor of each stream
	putMode       string // value of the put option
	resendEnabled bool   // false on an existing cluster, which may limit the duplicate window
	storage       storage

	nextNode          atomic.Int64       // round-robin counter for new connections
	viewFlight        singleflight.Group // lets concurrent State calls share one fetchClusterView
	nodesByServerName sync.Map           // harness.NodeID by server_name
	raftGroups        sync.Map           // partition (int32) by the name of its Raft group
}

var (
	_ harness.Groups      = (*system)(nil)
	_ harness.Partitioned = (*system)(nil)
	_ harness.TopicMaker  = (*system)(nil)
	_ harness.Controlled  = (*system)(nil)
)

// streamName returns the name of a partition's stream, which is its subject too.
func (s *system) streamName(part int32) string { return s.streamPrefix + strconv.Itoa(int(part)) }

// streamPartition returns the partition of a stream. ok is false if the stream is not one of the
// run's.
func (s *system) streamPartition(stream string) (part int32, ok bool) {
	suffix, ok := strings.CutPrefix(stream, s.streamPrefix)
	number, err := strconv.ParseUint(suffix, 10, 31)
	return int32(number), ok && err == nil
}

// nodeByServerName returns the node with the given server_name.
func (s *system) nodeByServerName(server string) harness.NodeID {
	if n, ok := s.nodesByServerName.Load(server); ok {
		return n.(harness.NodeID) //nolint:forcetypeassert // nothing else is stored
	}
	return harness.NodeID(server)
}

// connect connects to one node.
func (s *system) connect(ctx context.Context, dial target.DialFunc, n harness.NodeID) (*conn, error) {
	c, err := connect(ctx, dial, s.addr(n, portClient), s.auth)
	if err == nil {
		s.nodesByServerName.Store(c.server.Name, n)
	}
	return c, err
}

// connectAny connects to the next node that responds, in round-robin order.
func (s *system) connectAny(ctx context.Context, dial target.DialFunc) (c *conn, n harness.NodeID, err error) {
	first := int(s.nextNode.Add(1))
	for i := range s.nodes {
		n = s.nodes[(first+i)%len(s.nodes)]
		if c, err = s.connect(ctx, dial, n); err == nil || ctx.Err() != nil {
			break
		}
	}
	return c, n, err
}

// partitionState returns a stream's leader and its in-sync and lagging replicas, from the leader's
// stream info.
func (s *system) partitionState(info *streamInfo) (p harness.Partition) {
	if info.Cluster.Leader == "" {
		return p
	}
	p.Leader = s.nodeByServerName(info.Cluster.Leader)
	p.InSync = []harness.NodeID{p.Leader}
	for _, r := range info.Cluster.Replicas {
		if r.isInSync() {
			p.InSync = append(p.InSync, s.nodeByServerName(r.Name))
		} else {
			p.Behind = append(p.Behind, s.nodeByServerName(r.Name))
		}
	}
	// A restarted leader has only a placeholder for the name of a peer that it has not heard from.
	if len(p.Behind) > 0 && len(p.InSync)+len(p.Behind) == len(s.nodes) {
		p.Behind = slices.DeleteFunc(slices.Clone(s.nodes), func(n harness.NodeID) bool { return slices.Contains(p.InSync, n) })
	}
	return p
}

// Partitions returns each stream's leader and its in-sync and lagging replicas, for
// harness.Partitioned.
func (s *system) Partitions(ctx context.Context) (map[int32]harness.Partition, error) {
	all := make(map[int32]harness.Partition)
	for name, info := range s.fetchClusterView(ctx).streams {
		if part, ok := s.streamPartition(name); ok {
			all[part] = s.partitionState(&info)
		}
	}
	return all, nil
}

// Groups returns a single replication group with all nodes, for harness.Groups.
func (s *system) Groups() [][]harness.NodeID { return [][]harness.NodeID{s.nodes} }

// State reports whether a server is up and has caught up on all streams, for harness.Groups. The
// metadata leader counts as the leader of the replication group.
func (s *system) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	shared, _, _ := s.viewFlight.Do("", func() (any, error) { return s.fetchClusterView(ctx, s.checkStorage), nil })
	all := shared.(clusterView) //nolint:forcetypeassert // nothing else is shared
	view := all.views[n]
	if errors.Is(view.err, errStorageFailed) {
		return harness.NodeState{Up: true, Role: harness.RoleFailed, Cause: histories.CauseDisk, Detail: view.err.Error()}, nil
	}
	if view.err != nil {
		return harness.NodeState{Detail: view.err.Error()}, nil
	}
	state := harness.NodeState{Up: true, Role: harness.RoleFollower, DiskUnknown: view.storageUnknown}
	if s.nodeByServerName(view.meta.Leader) == n {
		state.Role = harness.RoleLeader
	}
	if view.meta.Leader == "" {
		state.Detail = "it knows no metadata leader"
		return state, nil
	}
	end := int64(0)
	for _, name := range slices.Sorted(maps.Keys(all.streams)) {
		leader := all.streams[name]
		last := view.streams[name].State.Last
		switch {
		case leader.Cluster.Leader == "":
			state.Detail = "the stream " + name + " has no leader"
			return state, nil
		case slices.ContainsFunc(leader.Cluster.Replicas, func(r peerInfo) bool {
			return s.nodeByServerName(r.Name) == n && (!r.Current || r.Offline)
		}):
			state.Detail = "it is not current in the stream " + name
			return state, nil
		case last < leader.State.Last:
			state.Detail = fmt.Sprintf("its stream %s ends at %d, and the leader's at %d", name, last, leader.State.Last)
		}
		end += last
	}
	// Under load, a follower is always a message behind. End then lets the caller see that the
	// follower has reached an earlier end offset of the leader.
	state.End, state.Serving, state.CaughtUp = end, state.Role == harness.RoleLeader, state.Detail == ""
	return state, nil
}

// ready returns nil when every node knows all members of the metadata group and its leader.
func (s *system) ready(ctx context.Context) error {
	views := s.fetchClusterView(ctx).views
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

// Controller implements harness.Controlled. It returns the metadata leader.
func (s *system) Controller(ctx context.Context) (harness.NodeID, error) {
	views := s.fetchClusterView(ctx).views
	for _, n := range s.nodes {
		if s.nodeByServerName(views[n].meta.Leader) == n {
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
		if err := s.createStream(ctx, c, t.Name, s.streamName(t.First+i)); err != nil {
			return fmt.Errorf("stream %s: %w", s.streamName(t.First+i), err)
		}
	}
	return nil
}

// createStream creates a stream unless it exists. The topic name identifies the workload, which
// determines the stream's configuration.
func (s *system) createStream(ctx context.Context, c *conn, topic, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	config := map[string]any{
		"name":         stream,
		"subjects":     []string{stream, stream + ".*"},
		"storage":      "file",
		"num_replicas": s.replicas,
	}
	s.storage.configure(stream, config)
	switch topic {
	case "queue":
		config["retention"] = "workqueue"
	case "register":
		config["max_msgs_per_subject"] = 1
	default:
		if s.resendEnabled {
			config["duplicate_window"] = duplicateWindow
		}
	}
	_, err := c.fetchStreamInfo(ctx, stream)
	if apiErrorCode(err) == codeNoStream {
		err = c.request(ctx, apiRequest("STREAM.CREATE."+stream, config), &struct{}{})
	}
	if err != nil || topic != "queue" {
		return err
	}
	return createQueueConsumer(ctx, c, stream)
}

// createQueueConsumer creates the consumer that makes a stream a queue, unless it exists.
func createQueueConsumer(ctx context.Context, c *conn, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	return c.request(ctx, apiRequest("CONSUMER.CREATE."+stream+"."+queueConsumer, map[string]any{"stream_name": stream, "config": map[string]any{
		"durable_name": queueConsumer, "ack_policy": "explicit", "ack_wait": ackWait,
	}}), &struct{}{})
}
