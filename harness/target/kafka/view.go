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

// This file tells the state of a cluster, from Metadata, ListOffsets and DescribeQuorum.

var (
	_ harness.Groups      = (*operator)(nil)
	_ harness.Partitioned = (*operator)(nil)
	_ harness.Controlled  = (*operator)(nil)
)

// place is a partition as brokers name it.
type place struct {
	topic string
	index int32
}

func (p place) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// partition is the latest that a broker knows of a partition.
type partition struct {
	kmsg.MetadataResponseTopicPartition
	place
	topicID [16]byte
	number  int32 // within the run
	living  bool  // nobody has asked for its topic to be deleted
}

func (p *partition) leader() harness.NodeID {
	if p.Leader < 0 {
		return ""
	}
	return kafkaclient.NodeName(p.Leader)
}

// view is what all brokers that answer say.
type view struct {
	brokers      map[harness.NodeID]*kmsg.MetadataResponse
	parts        []*partition // by number
	offsets      *partition   // of consumer groups; nil: the run has none
	transactions *partition   // the transaction log; nil: the run has none
	everywhere   bool         // see operator
	// before and after are the ends of each broker's logs, asked for twice. Under load, a follower
	// that keeps up has later what its leader had before.
	before, after map[harness.NodeID]map[place]int64
}

// Stand-ins for the numbers of view.offsets and view.transactions.
const ofOffsets, ofTransactions = -1, -2

// logs returns all partitions that a broker has to keep up with.
func (v *view) logs() []*partition {
	all := append(slices.Clip(v.parts), v.offsets, v.transactions)
	return slices.DeleteFunc(all, func(p *partition) bool { return p == nil })
}

// look asks every broker for its metadata.
func (o *operator) look(ctx context.Context) *view {
	if slices.ContainsFunc(o.brokers, func(n harness.NodeID) bool { return o.at(n).addr == "" }) {
		_, _ = o.discover(ctx) // who stays unknown is missing in the view
	}
	return o.merge(askEach(o, o.brokers, func(b broker) (*kmsg.MetadataResponse, error) {
		return metadata(ctx, b, o.config.Topics.WithInternal())
	}))
}

// merge returns the latest state of each partition in the brokers' metadata.
func (o *operator) merge(answers map[harness.NodeID]*kmsg.MetadataResponse) *view {
	topics, v := o.config.Topics, &view{everywhere: o.everywhere.Load(), brokers: answers}
	living := topics.Living()
	latest := make(map[int32]*partition)
	for _, n := range v.answered() {
		o.learn(v.brokers[n])
		for _, t := range v.brokers[n].Topics {
			for _, said := range t.Partitions {
				number, ok := topics.Number(t.TopicID, said.Partition)
				if t.IsInternal {
					number, ok = ofOffsets, true
				}
				if !ok || t.Topic == nil {
					continue
				}
				if *t.Topic == kafkaclient.TransactionsTopic {
					number = ofTransactions
				}
				p := &partition{MetadataResponseTopicPartition: said, place: place{*t.Topic, said.Partition}, number: number}
				p.topicID = t.TopicID
				p.living = t.IsInternal || slices.ContainsFunc(living, func(l harness.Topic) bool { return l.First == number-said.Partition })
				if old := latest[number]; old == nil || p.LeaderEpoch > old.LeaderEpoch || p.LeaderEpoch == old.LeaderEpoch && p.leader() == n {
					latest[number] = p
				}
			}
		}
	}
	v.offsets, v.transactions = latest[ofOffsets], latest[ofTransactions]
	delete(latest, ofTransactions)
	delete(latest, ofOffsets)
	v.parts = slices.SortedFunc(maps.Values(latest), func(a, b *partition) int { return cmp.Compare(a.number, b.number) })
	return v
}

func (v *view) answered() []harness.NodeID { return slices.Sorted(maps.Keys(v.brokers)) }

// sharedView is a view with the ends of all logs, which callers of State share.
type sharedView struct {
	*view
	begun time.Time
	done  chan struct{} // closed when view is set
}

// measure returns a view with the ends of all logs. The harness asks for the states of all nodes at
// once. They share one view, so they agree on the leader, and n nodes cost n requests and not n².
func (o *operator) measure(ctx context.Context) (*view, error) {
	o.mu.Lock()
	s := o.shared
	if s == nil || time.Since(s.begun) > retryGap {
		s = &sharedView{begun: time.Now(), done: make(chan struct{})}
		o.shared = s
		go func() {
			defer close(s.done)
			ctx := context.WithoutCancel(ctx) // it is for others too, and each request has its bound
			s.view = o.look(ctx)
			s.before = askEach(o, s.answered(), func(b broker) (map[place]int64, error) { return s.ends(ctx, b) })
			harness.Sleep(ctx, o.fetchGap)
			s.after = askEach(o, slices.Collect(maps.Keys(s.before)), func(b broker) (map[place]int64, error) { return s.ends(ctx, b) })
		}()
	}
	o.mu.Unlock()
	select {
	case <-s.done:
		return s.view, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// ends asks a broker where its logs end. Those that it does not have in the latest epoch are
// missing.
func (v *view) ends(ctx context.Context, b broker) (map[place]int64, error) {
	return listOffsets(ctx, b, v.logs(), histories.Latest)
}

// listOffsets asks a broker for the latest or earliest offsets of its own replicas.
func listOffsets(ctx context.Context, b broker, parts []*partition, which int64) (map[place]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -2 // Kafka's id for debugging: followers answer too, with the end of the log
	for _, p := range parts {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: p.index, CurrentLeaderEpoch: p.LeaderEpoch, Timestamp: which,
		})
	}
	resp, err := req.RequestWith(ctx, b)
	if err != nil {
		return nil, err
	}
	ends := make(map[place]int64)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				ends[place{t.Topic, p.Partition}] = p.Offset
			}
		}
	}
	return ends, nil
}

// fenced says why a broker is not in the cluster for everybody; "": it is.
func (v *view) fenced(n harness.NodeID) string {
	if v.brokers[n] == nil {
		return fmt.Sprintf("%s does not respond", n)
	}
	for _, other := range v.answered() {
		if !slices.ContainsFunc(v.brokers[other].Brokers, func(b kmsg.MetadataResponseBroker) bool { return kafkaclient.NodeName(b.NodeID) == n }) {
			return fmt.Sprintf("%s does not list %s as a broker", other, n)
		}
	}
	return ""
}

// lacks says why a broker does not have all of its partitions; "": it has.
func (v *view) lacks(n harness.NodeID) string {
	for _, p := range v.logs() {
		goal, led := v.before[p.leader()][p.place]
		end, has := v.after[n][p.place]
		switch {
		case !p.living || !v.everywhere && !slices.Contains(names(p.Replicas), n):
		case !led:
			return fmt.Sprintf("there is no leader for %v", p.place)
		case !slices.Contains(names(p.ISR), n):
			return fmt.Sprintf("it is not in the ISR of %v", p.place)
		case !has || end < goal:
			return fmt.Sprintf("it has %d of %d messages of %v", end, goal, p.place)
		}
	}
	return v.fenced(n)
}

// chief returns the broker that answers and leads most partitions, the first of several; "" if none
// leads any.
func (v *view) chief() (best harness.NodeID) {
	leads := make(map[harness.NodeID]int)
	for _, p := range v.parts {
		if p.Leader >= 0 {
			leads[p.leader()]++
		}
	}
	for _, n := range v.answered() {
		if leads[n] > leads[best] {
			best = n
		}
	}
	return best
}

// leadsGroup reports whether a broker counts as the leader of the replication group. A cluster that
// has lost its topics needs one too: only after its recovery are they created again and read.
func (v *view) leadsGroup(n harness.NodeID) bool {
	if len(v.parts) == 0 {
		return v.brokers[n] != nil && v.answered()[0] == n
	}
	return v.chief() == n
}

// ready is target.System.Ready. A topic that is made while a broker is fenced begins without it.
func (o *operator) ready(ctx context.Context) error {
	v := o.look(ctx)
	for _, n := range o.brokers {
		if why := v.fenced(n); why != "" {
			return errors.New(why)
		}
	}
	return nil
}

// Groups implements harness.Groups.
func (o *operator) Groups() [][]harness.NodeID { return [][]harness.NodeID{slices.Clone(o.brokers)} }

// State implements harness.Groups. The broker that leads most partitions counts as the leader.
func (o *operator) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	v, err := o.measure(ctx)
	if err != nil {
		return harness.NodeState{}, err
	}
	if v.brokers[n] == nil {
		return harness.NodeState{Detail: "it does not respond"}, nil
	}
	state := harness.NodeState{Up: true, Role: harness.RoleFollower, Detail: v.lacks(n)}
	state.CaughtUp = state.Detail == ""
	for _, p := range v.parts {
		state.Epoch = max(state.Epoch, int64(p.LeaderEpoch))
		if state.CaughtUp { // a sum says nothing of a broker that lacks something
			state.End += v.after[n][p.place]
		}
	}
	if v.leadsGroup(n) {
		state.Role, state.Serving = harness.RoleLeader, state.CaughtUp
	}
	return state, nil
}

// Partitions implements harness.Partitioned.
func (o *operator) Partitions(ctx context.Context) (map[int32]harness.Partition, error) {
	all := make(map[int32]harness.Partition)
	for _, p := range o.look(ctx).parts {
		known := harness.Partition{Leader: p.leader()}
		for _, id := range p.Replicas {
			if slices.Contains(p.ISR, id) {
				known.InSync = append(known.InSync, kafkaclient.NodeName(id))
			} else {
				known.Behind = append(known.Behind, kafkaclient.NodeName(id))
			}
		}
		all[p.number] = known
	}
	return all, nil
}

// Controller implements harness.Controlled. The controller that Metadata names is any broker.
func (o *operator) Controller(ctx context.Context) (harness.NodeID, error) {
	n, _ := o.active(ctx)
	return n, nil
}

// active returns the active controller, and a broker that reaches it; "" if none does.
func (o *operator) active(ctx context.Context) (controller harness.NodeID, through broker) {
	type answer struct {
		leader harness.NodeID
		from   broker
	}
	answers := make(chan answer, len(o.brokers))
	for _, n := range o.brokers {
		go func() {
			a := answer{from: o.at(n)}
			a.from.waits = true
			req := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
				{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
			}}
			if resp, err := req.RequestWith(ctx, a.from); err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
				if p := resp.Topics[0].Partitions[0]; p.ErrorCode == 0 && p.LeaderID >= 0 {
					a.leader = kafkaclient.NodeName(p.LeaderID)
				}
			}
			answers <- a
		}()
	}
	for range o.brokers {
		if a := <-answers; a.leader != "" {
			return a.leader, a.from
		}
	}
	return "", broker{}
}
