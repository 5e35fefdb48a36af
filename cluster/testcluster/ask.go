package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/internal/kafkaproxy"
)

// askTime limits one question to a broker.
const askTime = 5 * time.Second

// ask sends a request to a broker, past its front: the ledger does not see it.
func ask[R kmsg.Response](ctx context.Context, c *Cluster, n harness.NodeID, req kmsg.Request) (none R, err error) {
	if is := c.condition(n); is.down || is.paused {
		return none, fmt.Errorf("%s is down or paused", n)
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	conn, err := c.sim.Dial(ctx, asking, n)
	if err != nil {
		return none, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // that ends the read
	resp, err := kafkaproxy.Exchange(conn, "testcluster", req, kafkaproxy.MaxFrame)
	if err != nil {
		return none, fmt.Errorf("%s does not respond: %w", n, err)
	}
	return resp.(R), nil
}

// final is an error that waiting does not mend.
type final struct{ error }

// until tries something until it works, for up to settleTime.
func until(ctx context.Context, try func() error) error {
	for end := time.Now().Add(settleTime); ; {
		err := try()
		if err == nil || errors.As(err, new(final)) {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("%w, after %v", err, settleTime)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w (%w)", err, context.Cause(ctx))
		case <-time.After(retryEvery):
		}
	}
}

// Partition says where the replicas of a partition are.
type Partition struct {
	Topic     string   `json:"topic"`
	Partition int      `json:"partition"`
	Leader    string   `json:"leader"` // "": none, or it is down
	Replicas  []string `json:"replicas"`
	InSync    []string `json:"in_sync"`
	epoch     int32
	fresh     bool // the broker that told of it is on no smaller side
}

func nodeNames(ids []int32) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = string(reference.NodeName(id))
	}
	return names
}

// Partitions returns all partitions in order, each as the broker with the newest epoch knows it.
func (c *Cluster) Partitions(ctx context.Context) ([]Partition, error) {
	var all []Partition
	failed := errors.New("no broker responds")
	for _, f := range c.fronts {
		resp, err := ask[*kmsg.MetadataResponse](ctx, c, f.node, &kmsg.MetadataRequest{Version: 12})
		if err != nil {
			continue
		}
		failed = nil
		for i := range resp.Topics {
			for _, p := range resp.Topics[i].Partitions {
				found := Partition{
					Topic: *resp.Topics[i].Topic, Partition: int(p.Partition), Replicas: nodeNames(p.Replicas), InSync: nodeNames(p.ISR),
					epoch: p.LeaderEpoch, fresh: !c.condition(f.node).split,
				}
				if leader := reference.NodeName(p.Leader); p.Leader > 0 && !c.condition(leader).down {
					found.Leader = string(leader)
				}
				all = append(all, found)
			}
		}
	}
	place := func(a, b Partition) int { return cmp.Or(strings.Compare(a.Topic, b.Topic), a.Partition-b.Partition) }
	slices.SortStableFunc(all, func(a, b Partition) int { return cmp.Or(place(a, b), int(b.epoch-a.epoch), first(a.fresh, b.fresh)) })
	return slices.CompactFunc(all, func(a, b Partition) bool { return place(a, b) == 0 }), failed
}

// first orders true before false.
func first(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// Led waits until a partition has a leader that runs, and returns it.
func (c *Cluster) Led(ctx context.Context, topic string, partition int) (found Partition, err error) {
	// A topic that a client is about to create may not have reached any broker yet.
	missing := time.Now().Add(2 * time.Second)
	err = until(ctx, func() error {
		all, err := c.Partitions(ctx)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(p Partition) bool { return p.Topic != topic })
		switch {
		case len(all) == 0 && time.Now().After(missing):
			return final{fmt.Errorf("topic %q does not exist: create it at startup, or produce to it first", topic)}
		case len(all) > 0 && (partition < 0 || partition >= len(all)):
			return final{fmt.Errorf("topic %q has no partition %d (want 0 to %d)", topic, partition, len(all)-1)}
		case len(all) > 0 && all[partition].Leader != "":
			found = all[partition]
			return nil
		case c.cfg.Mode == reference.MasterSlave && c.cfg.Options["failover"] != "controller":
			return fmt.Errorf("%s/%d has no leader (master-slave mode elects one only with failover=controller)", topic, partition)
		}
		return fmt.Errorf("%s/%d has no leader", topic, partition)
	})
	return found, err
}

// Coordinator waits until a consumer group has a coordinator that runs, and returns it.
func (c *Cluster) Coordinator(ctx context.Context, group string) (node string, err error) {
	return c.findCoordinator(ctx, "group", &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: group})
}

// findCoordinator waits for a coordinator that runs. kind says what the request's key is.
func (c *Cluster) findCoordinator(ctx context.Context, kind string, req *kmsg.FindCoordinatorRequest) (node string, err error) {
	err = until(ctx, func() error {
		for _, f := range c.fronts {
			// A broker that is cut off may name itself although another has taken over.
			if c.condition(f.node).split {
				continue
			}
			resp, err := ask[*kmsg.FindCoordinatorResponse](ctx, c, f.node, req)
			if err == nil && resp.ErrorCode == 0 && !c.condition(reference.NodeName(resp.NodeID)).down {
				node = string(reference.NodeName(resp.NodeID))
				return nil
			}
		}
		return fmt.Errorf("%s %q has no coordinator", kind, req.CoordinatorKey)
	})
	return node, err
}

// CreateTopic creates a topic with the default number of replicas, and waits for its leaders.
func (c *Cluster) CreateTopic(ctx context.Context, name string, partitions int) error {
	req := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: int32(askTime / time.Millisecond)}
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: int32(partitions), ReplicationFactor: -1}}
	try := 0
	err := until(ctx, func() error {
		try++
		resp, err := ask[*kmsg.CreateTopicsResponse](ctx, c, c.fronts[try%len(c.fronts)].node, req)
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		switch {
		case errors.Is(err, kerr.TopicAlreadyExists) && try > 1: // an earlier try has made it
			return nil
		case err != nil && !kerr.IsRetriable(err):
			return final{err}
		}
		return err
	})
	for p := 0; p < partitions && err == nil; p++ {
		_, err = c.Led(ctx, name, p)
	}
	if err != nil {
		return fmt.Errorf("create topic %q: %w", name, err)
	}
	c.awaitMetadata(ctx, name)
	return nil
}

// awaitMetadata waits until every broker that responds knows a topic, so that a fault right after its
// creation cannot hide it from clients. The wait is limited, because a broker may be isolated already.
func (c *Cluster) awaitMetadata(ctx context.Context, topic string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	req := &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	for _, f := range c.fronts {
		_ = until(ctx, func() error {
			resp, err := ask[*kmsg.MetadataResponse](ctx, c, f.node, req)
			if err != nil {
				return final{err}
			}
			return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		})
	}
}

// Find returns the nodes that words name: n2, all, leader:TOPIC/PARTITION,
// follower:TOPIC/PARTITION, coordinator:GROUP, txn-coordinator:ID, or the address of a broker.
func (c *Cluster) Find(ctx context.Context, words ...string) (names []string, err error) {
	nodes, err := c.resolve(ctx, words)
	for _, n := range nodes {
		names = append(names, string(n))
	}
	return names, err
}

// resolve is Find for faults. Each node comes once.
func (c *Cluster) resolve(ctx context.Context, words []string) (nodes []harness.NodeID, err error) {
	if len(words) == 0 {
		return nil, errors.New("specify a node, such as n1, leader:orders/0 or all")
	}
	for _, word := range words {
		if word == "all" {
			nodes = append(nodes, c.sim.Nodes()...)
			continue
		}
		name, err := c.one(ctx, word)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, harness.NodeID(name))
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), nil
}

func (c *Cluster) one(ctx context.Context, word string) (string, error) {
	for _, n := range c.Nodes() {
		if word == n.Name || word == n.Address && word != "" {
			return n.Name, nil
		}
	}
	role, of, _ := strings.Cut(word, ":")
	topic, number, _ := strings.Cut(of, "/")
	partition, err := strconv.Atoi(number)
	switch {
	case role == "coordinator" && of != "":
		return c.Coordinator(ctx, of)
	case role == "txn-coordinator" && of != "":
		req := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: of, CoordinatorType: 1}
		return c.findCoordinator(ctx, "transactional ID", req)
	case role != "leader" && role != "follower" || err != nil:
		return "", fmt.Errorf("unknown node %q (want n1 to n%d, all, leader:TOPIC/PARTITION, follower:TOPIC/PARTITION, "+
			"coordinator:GROUP or txn-coordinator:ID)", word, len(c.sim.Nodes()))
	}
	p, err := c.Led(ctx, topic, partition)
	if err != nil || role == "leader" {
		return p.Leader, err
	}
	for _, n := range p.Replicas {
		if n != p.Leader && !c.condition(harness.NodeID(n)).down {
			return n, nil
		}
	}
	return "", fmt.Errorf("%s has no running follower", of)
}
