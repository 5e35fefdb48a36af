package nats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

const (
	// lookTime bounds the question to one node.
	lookTime = 2 * time.Second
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

	turn    atomic.Int64       // connections go to the nodes in turn
	surveys singleflight.Group // the states of all nodes come from one survey
	names   sync.Map           // harness.NodeID by server_name
}

var (
	_ harness.Groups      = (*system)(nil)
	_ harness.Partitioned = (*system)(nil)
	_ harness.TopicMaker  = (*system)(nil)
	_ harness.Controlled  = (*system)(nil)
)

// stream returns the name of a partition's stream, which is its subject too.
func (s *system) stream(part int32) string { return s.prefix + strconv.Itoa(int(part)) }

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

// group is a Raft group, as one of its members sees it. Only its leader knows the replicas' state.
type group struct {
	Leader   string
	Size     int `json:"cluster_size"`
	Replicas []replica
}

// replica is a follower, as its leader sees it.
type replica struct {
	Name             string
	Current, Offline bool
	Active           time.Duration // since the leader has heard from it; 0: never
	Lag              int64         // entries
}

// follows reports whether a replica keeps up. Under load it is often not current, because an entry
// is on its way.
func (r *replica) follows() bool {
	const heard, onTheWay = 3 * time.Second, 100
	return !r.Offline && (r.Current || r.Active > 0 && r.Active < heard && r.Lag < onTheWay)
}

// streamInfo is one server's replica of a stream.
type streamInfo struct {
	Name    string
	Cluster group
	State   struct {
		Last int64 `json:"last_seq"`
	}
}

// view is what one node says.
type view struct {
	err     error // it has not answered
	meta    group // the metadata's group
	streams map[string]streamInfo
}

// monitor asks a node's monitoring port about its own replicas.
func (s *system) monitor(ctx context.Context, n harness.NodeID) view {
	ask, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addr(n, portMonitor)+"/jsz?accounts=true&streams=true", nil)
	if err != nil {
		return view{err: err}
	}
	answer, err := (&http.Transport{DialContext: s.dial, DisableKeepAlives: true}).RoundTrip(ask)
	if err != nil {
		return view{err: err}
	}
	defer answer.Body.Close()
	var jsz struct {
		Disabled bool
		Meta     group `json:"meta_cluster"`
		Accounts []struct {
			Streams []streamInfo `json:"stream_detail"`
		} `json:"account_details"`
	}
	if err := json.NewDecoder(answer.Body).Decode(&jsz); err != nil {
		return view{err: fmt.Errorf("its monitor says %s: %w", answer.Status, err)}
	}
	if jsz.Disabled {
		return view{err: errors.New("its JetStream is off")}
	}
	v := view{meta: jsz.Meta, streams: make(map[string]streamInfo)}
	if len(s.nodes) == 1 { // a server without a cluster has no groups
		v.meta = group{Leader: string(n), Size: 1}
	}
	for _, a := range jsz.Accounts {
		for _, is := range a.Streams {
			v.streams[is.Name] = is
		}
	}
	return v
}

// survey is what all nodes say.
type survey struct {
	views map[harness.NodeID]view
	// streams are all that some node has, each as its leader describes it. Without a leader, it is
	// the zero value.
	streams map[string]streamInfo
}

// survey asks all nodes at once. It ends before ctx does, with the answers that have come.
func (s *system) survey(ctx context.Context) survey {
	within := lookTime
	if deadline, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(deadline)*4/5)
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	views := make([]view, len(s.nodes))
	var wg sync.WaitGroup
	for i, n := range s.nodes {
		wg.Go(func() { views[i] = s.monitor(ctx, n) })
	}
	wg.Wait()
	all := survey{views: make(map[harness.NodeID]view), streams: make(map[string]streamInfo)}
	for i, n := range s.nodes {
		all.views[n] = views[i]
		for name, is := range views[i].streams {
			best := all.streams[name]
			if s.nodeOf(is.Cluster.Leader) == n && is.State.Last >= best.State.Last { // a former leader has less
				best = is
			}
			all.streams[name] = best
		}
	}
	return all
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
	return p
}

// Partitions implements harness.Partitioned.
func (s *system) Partitions(ctx context.Context) (map[int32]harness.Partition, error) {
	all := make(map[int32]harness.Partition)
	for name, is := range s.survey(ctx).streams {
		if part, err := strconv.ParseInt(strings.TrimPrefix(name, s.prefix), 10, 32); err == nil {
			all[int32(part)] = s.partition(&is)
		}
	}
	return all, nil
}

// Groups implements harness.Groups.
func (s *system) Groups() [][]harness.NodeID { return [][]harness.NodeID{s.nodes} }

// State implements harness.Groups. The leader of the metadata counts as the group's leader.
func (s *system) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	shared, _, _ := s.surveys.Do("", func() (any, error) { return s.survey(ctx), nil })
	all := shared.(survey) //nolint:forcetypeassert // nothing else is shared
	own := all.views[n]
	if own.err != nil {
		return harness.NodeState{Detail: own.err.Error()}, nil
	}
	state := harness.NodeState{Up: true, Role: harness.RoleFollower}
	if s.nodeOf(own.meta.Leader) == n {
		state.Role = harness.RoleLeader
	}
	if own.meta.Leader == "" {
		state.Detail = "it knows no leader of the metadata"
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
		case v.meta.Leader == "" || v.meta.Size != len(s.nodes):
			return fmt.Errorf("%s knows %d nodes, and the leader %q", n, v.meta.Size, v.meta.Leader)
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
