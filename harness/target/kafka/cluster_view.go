package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/histories"
)

// This file determines the state of a cluster from Metadata, ListOffsets and DescribeQuorum
// responses.

var (
	_ harness.Groups      = (*adminClient)(nil)
	_ harness.Partitioned = (*adminClient)(nil)
	_ harness.Controlled  = (*adminClient)(nil)
)

// topicPartition identifies a partition by topic name and index.
type topicPartition struct {
	topic string
	index int32
}

func (p topicPartition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// partitionState is the most recent metadata of a partition that any broker reported.
type partitionState struct {
	kmsg.MetadataResponseTopicPartition
	topicPartition
	topicID [16]byte
	number  int32 // unique across the run's topics
	live    bool  // the topic's deletion has not been requested
}

func (p *partitionState) leader() harness.NodeID {
	if p.Leader < 0 {
		return ""
	}
	return kafkaclient.NodeName(p.Leader)
}

// clusterView is the merged metadata of all brokers that responded.
type clusterView struct {
	brokers         map[harness.NodeID]*kmsg.MetadataResponse
	parts           []*partitionState // sorted by number
	offsets         *partitionState   // __consumer_offsets; nil if the run does not use it
	transactions    *partitionState   // __transaction_state; nil if the run does not use it
	fullyReplicated bool              // see adminClient.fullyReplicated
	// endOffsetsBefore and endOffsetsAfter are two successive samples of each broker's log end
	// offsets. Under load, a follower has caught up if its second sample reaches the leader's
	// first.
	endOffsetsBefore, endOffsetsAfter map[harness.NodeID]map[topicPartition]int64
}

// Placeholder partition numbers for clusterView.offsets and clusterView.transactions.
const offsetsPartitionNumber, txnPartitionNumber = -1, -2

// allPartitions returns the run's partitions, including those of internal topics.
func (v *clusterView) allPartitions() []*partitionState {
	all := append(slices.Clip(v.parts), v.offsets, v.transactions)
	return slices.DeleteFunc(all, func(p *partitionState) bool { return p == nil })
}

// fetchView requests metadata from every broker, and merges the responses.
func (ac *adminClient) fetchView(ctx context.Context) *clusterView {
	return ac.fetchViewFrom(ctx, ac.brokers)
}

func (ac *adminClient) fetchViewFrom(ctx context.Context, brokers []harness.NodeID) *clusterView {
	if slices.ContainsFunc(brokers, func(n harness.NodeID) bool { return ac.brokerByID(n).addr == "" }) {
		_, _ = ac.discoverBrokers(ctx) // undiscovered brokers are missing from the view
	}
	return ac.mergeMetadata(queryBrokers(ac, brokers, func(b broker) (*kmsg.MetadataResponse, error) {
		return fetchMetadata(ctx, b, ac.config.Topics.WithInternal())
	}))
}

// mergeMetadata returns the latest state of each partition in the brokers' metadata.
func (ac *adminClient) mergeMetadata(responses map[harness.NodeID]*kmsg.MetadataResponse) *clusterView {
	topics, v := ac.config.Topics, &clusterView{fullyReplicated: ac.fullyReplicated.Load(), brokers: responses}
	liveTopics := topics.Living()
	latest := make(map[int32]*partitionState)
	for _, n := range v.respondingBrokers() {
		ac.updateAddrs(v.brokers[n])
		for _, t := range v.brokers[n].Topics {
			for _, reported := range t.Partitions {
				number, ok := topics.NumberIn(t, reported.Partition)
				if t.IsInternal {
					number, ok = offsetsPartitionNumber, true
				}
				if !ok || t.Topic == nil {
					continue
				}
				if *t.Topic == kafkaclient.TransactionsTopic {
					number = txnPartitionNumber
				}
				p := &partitionState{
					MetadataResponseTopicPartition: reported,
					topicPartition:                 topicPartition{*t.Topic, reported.Partition},
					number:                         number,
				}
				p.topicID = t.TopicID
				p.live = t.IsInternal || slices.ContainsFunc(liveTopics, func(l harness.Topic) bool {
					return l.First == number-reported.Partition
				})
				if old := latest[number]; old == nil || p.LeaderEpoch > old.LeaderEpoch ||
					p.LeaderEpoch == old.LeaderEpoch && p.leader() == n {
					latest[number] = p
				}
			}
		}
	}
	v.offsets, v.transactions = latest[offsetsPartitionNumber], latest[txnPartitionNumber]
	delete(latest, txnPartitionNumber)
	delete(latest, offsetsPartitionNumber)
	v.parts = slices.SortedFunc(maps.Values(latest), func(a, b *partitionState) int {
		return cmp.Compare(a.number, b.number)
	})
	return v
}

func (v *clusterView) respondingBrokers() []harness.NodeID {
	return slices.Sorted(maps.Keys(v.brokers))
}

// sharedView is a clusterView with log end offsets, shared by concurrent callers of State.
type sharedView struct {
	*clusterView
	startedAt time.Time
	done      chan struct{} // closed when clusterView is complete
}

// fetchViewWithOffsets returns a view that includes all log end offsets. The harness requests the
// states of all nodes concurrently. These calls share one view, so they agree on the leader, and n
// nodes cost n requests instead of n².
func (ac *adminClient) fetchViewWithOffsets(ctx context.Context) (*clusterView, error) {
	ac.mu.Lock()
	s := ac.latestView
	if s == nil || time.Since(s.startedAt) > retryBackoff {
		s = &sharedView{startedAt: time.Now(), done: make(chan struct{})}
		ac.latestView = s
		go func() {
			defer close(s.done)
			ctx := context.WithoutCancel(ctx) // other callers share the result, and each request has a timeout
			s.clusterView = ac.fetchView(ctx)
			s.endOffsetsBefore = queryBrokers(ac, s.respondingBrokers(), func(b broker) (map[topicPartition]int64, error) {
				return s.fetchLogEndOffsets(ctx, b)
			})
			harness.Sleep(ctx, ac.followerLag)
			s.endOffsetsAfter = queryBrokers(ac, slices.Collect(maps.Keys(s.endOffsetsBefore)), func(b broker) (map[topicPartition]int64, error) {
				return s.fetchLogEndOffsets(ctx, b)
			})
		}()
	}
	ac.mu.Unlock()
	select {
	case <-s.done:
		return s.clusterView, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// fetchLogEndOffsets requests a broker's log end offsets. It omits the partitions that the broker
// does not host in the latest leader epoch.
func (v *clusterView) fetchLogEndOffsets(ctx context.Context, b broker) (map[topicPartition]int64, error) {
	return listOffsets(ctx, b, v.allPartitions(), histories.Latest)
}

// listOffsets asks a broker for the latest or earliest offsets of its own replicas.
func listOffsets(ctx context.Context, b broker, parts []*partitionState, timestamp int64) (map[topicPartition]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -2 // the debugging replica ID: followers respond too, with their log end offset
	for _, p := range parts {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: p.index, CurrentLeaderEpoch: p.LeaderEpoch, Timestamp: timestamp,
		})
	}
	resp, err := req.RequestWith(ctx, b)
	if err != nil {
		return nil, err
	}
	offsets := make(map[topicPartition]int64)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				offsets[topicPartition{t.Topic, p.Partition}] = p.Offset
			}
		}
	}
	return offsets, nil
}

// fencedReason explains why a broker is unreachable or missing from another broker's metadata. It
// returns "" if the broker responded and all responding brokers list it.
func (v *clusterView) fencedReason(n harness.NodeID) string {
	if v.brokers[n] == nil {
		return fmt.Sprintf("%s does not respond", n)
	}
	for _, other := range v.respondingBrokers() {
		if !slices.ContainsFunc(v.brokers[other].Brokers, func(b kmsg.MetadataResponseBroker) bool {
			return kafkaclient.NodeName(b.NodeID) == n
		}) {
			return fmt.Sprintf("%s does not list %s as a broker", other, n)
		}
	}
	return ""
}

// lagReason explains why a broker has not caught up on all its partitions, or returns "" if it has.
func (v *clusterView) lagReason(n harness.NodeID) string {
	for _, p := range v.allPartitions() {
		leaderEnd, hasLeader := v.endOffsetsBefore[p.leader()][p.topicPartition]
		end, hasLog := v.endOffsetsAfter[n][p.topicPartition]
		switch {
		case !p.live || !v.fullyReplicated && !slices.Contains(nodeIDs(p.Replicas), n):
		case !hasLeader:
			return fmt.Sprintf("there is no leader for %v", p.topicPartition)
		case !slices.Contains(nodeIDs(p.ISR), n):
			return fmt.Sprintf("it is not in the ISR of %v", p.topicPartition)
		case !hasLog || end < leaderEnd:
			return fmt.Sprintf("it has %d of %d messages of %v", end, leaderEnd, p.topicPartition)
		}
	}
	return v.fencedReason(n)
}

// busiestLeader returns the responding broker that leads the most partitions, or "" if none leads
// any. The first broker wins a tie.
func (v *clusterView) busiestLeader() (best harness.NodeID) {
	leaderCounts := make(map[harness.NodeID]int)
	for _, p := range v.parts {
		if p.Leader >= 0 {
			leaderCounts[p.leader()]++
		}
	}
	for _, n := range v.respondingBrokers() {
		if leaderCounts[n] > leaderCounts[best] {
			best = n
		}
	}
	return best
}

// isGroupLeader reports whether a broker is reported as the leader. The harness treats all brokers
// as one replication group with one leader, which is normally the busiestLeader. A cluster that has
// lost its topics needs a leader too, because the harness recreates and reads the topics only after
// the cluster counts as recovered.
func (v *clusterView) isGroupLeader(n harness.NodeID) bool {
	if len(v.parts) == 0 {
		return v.brokers[n] != nil && v.respondingBrokers()[0] == n
	}
	return v.busiestLeader() == n
}

// ready implements target.System.Ready. It requires all brokers to be unfenced, because a fenced
// broker would be left out of a new topic's ISR.
func (ac *adminClient) ready(ctx context.Context) error {
	v := ac.fetchView(ctx)
	for _, n := range ac.brokers {
		if reason := v.fencedReason(n); reason != "" {
			return errors.New(reason)
		}
	}
	return nil
}

// Groups returns a single replication group with all brokers, for harness.Groups.
func (ac *adminClient) Groups() [][]harness.NodeID {
	return [][]harness.NodeID{slices.Clone(ac.brokers)}
}

// State reports whether a broker is up and has caught up on all its partitions, for harness.Groups.
// The broker that leads most partitions counts as the leader.
func (ac *adminClient) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	v, err := ac.fetchViewWithOffsets(ctx)
	if err != nil {
		return harness.NodeState{}, err
	}
	if v.brokers[n] == nil {
		return harness.NodeState{Detail: "it does not respond"}, nil
	}
	state := harness.NodeState{Up: true, Role: harness.RoleFollower, Detail: v.lagReason(n)}
	state.CaughtUp = state.Detail == ""
	for _, p := range v.parts {
		state.Epoch = max(state.Epoch, int64(p.LeaderEpoch))
		if state.CaughtUp { // the sum is meaningless for a lagging broker
			state.End += v.endOffsetsAfter[n][p.topicPartition]
		}
	}
	if v.isGroupLeader(n) {
		state.Role, state.Serving = harness.RoleLeader, state.CaughtUp
	}
	return state, nil
}

// Partitions returns the leader, ISR and out-of-sync replicas of each partition, for
// harness.Partitioned.
func (ac *adminClient) Partitions(ctx context.Context) (map[int32]harness.Partition, error) {
	all := make(map[int32]harness.Partition)
	responsive := slices.DeleteFunc(slices.Clone(ac.brokers), func(n harness.NodeID) bool {
		return slices.Contains(harness.Silent(ctx), n)
	})
	for _, p := range ac.fetchViewFrom(ctx, responsive).parts {
		state := harness.Partition{Leader: p.leader()}
		for _, id := range p.Replicas {
			if slices.Contains(p.ISR, id) {
				state.InSync = append(state.InSync, kafkaclient.NodeName(id))
			} else {
				state.Behind = append(state.Behind, kafkaclient.NodeName(id))
			}
		}
		all[p.number] = state
	}
	return all, nil
}

// Controller returns the active controller, or "", for harness.Controlled. It uses DescribeQuorum,
// because in KRaft mode the controller ID in a Metadata response is an arbitrary broker.
func (ac *adminClient) Controller(ctx context.Context) (harness.NodeID, error) {
	n, _ := ac.findActiveController(ctx)
	return n, nil
}

// findActiveController returns the active controller and a broker that can reach it. The controller
// is "" if no broker can.
func (ac *adminClient) findActiveController(ctx context.Context) (controller harness.NodeID, via broker) {
	type response struct {
		leader harness.NodeID
		via    broker
	}
	responses := make(chan response, len(ac.brokers))
	for _, n := range ac.brokers {
		go func() {
			result := response{via: ac.brokerByID(n)}
			result.via.slowRequests = true
			req := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
				{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
			}}
			if resp, err := req.RequestWith(ctx, result.via); err == nil && len(resp.Topics) == 1 &&
				len(resp.Topics[0].Partitions) == 1 {
				if p := resp.Topics[0].Partitions[0]; p.ErrorCode == 0 && p.LeaderID >= 0 {
					result.leader = kafkaclient.NodeName(p.LeaderID)
				}
			}
			responses <- result
		}()
	}
	for range ac.brokers {
		if result := <-responses; result.leader != "" {
			return result.leader, result.via
		}
	}
	return "", broker{}
}
