package reference

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// InSync is the admin client for isr mode. Every broker has a replica of every partition, so all
// brokers form one replication group. Each partition has its own leader, and the broker that leads
// the most partitions is reported as the group's leader.
type InSync struct {
	admin   *Admin
	queries *queryCoalescer
}

var (
	_ harness.Groups      = InSync{}
	_ harness.Partitioned = InSync{}
	_ harness.Controlled  = InSync{}
	_ harness.Recoverer   = InSync{}
	_ harness.Transferrer = InSync{}
	_ harness.TopicMaker  = InSync{}
)

// Groups returns a single group with all brokers, for harness.Groups.
func (i InSync) Groups() [][]harness.NodeID { return i.admin.Groups() }

// CreateTopic creates a topic, and waits briefly for its partitions to get leaders. It implements
// harness.TopicMaker.
func (i InSync) CreateTopic(ctx context.Context, t harness.Topic) error {
	if err := i.admin.CreateTopic(ctx, t); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	for i.queryCluster(ctx).mainLeader() == "" && harness.Sleep(ctx, leaderPollInterval) { // the leaders are the last to learn of their election
	}
	return nil
}

// leaderPollInterval is how often CreateTopic checks whether the partitions have leaders.
const leaderPollInterval = 20 * time.Millisecond

// partitionState combines the nodes' reports about one partition.
type partitionState struct {
	latest isr.Part  // the report with the highest version
	leader *isr.Part // the leader's own report; nil if no node claims to lead the latest epoch
}

// clusterView holds the status of all nodes that responded to a query.
type clusterView struct {
	nodes map[harness.NodeID]isr.Status
	parts map[partKey]*partitionState
}

// partKey identifies a partition by topic id and index.
type partKey struct {
	topic uuid.UUID
	index int32
}

// queryCluster requests the status of all nodes in parallel.
func (i InSync) queryCluster(ctx context.Context) clusterView {
	v := clusterView{nodes: make(map[harness.NodeID]isr.Status), parts: make(map[partKey]*partitionState)}
	var mu sync.Mutex // guards v
	var wg sync.WaitGroup
	for _, m := range i.admin.Members() {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, stateTimeout)
			defer cancel()
			s, err := isr.QueryStatus(ctx, i.admin.dialForStatus, m.Peer, i.admin.Topics.WithInternal()...)
			if err != nil {
				return // the view omits this node
			}
			mu.Lock()
			defer mu.Unlock()
			v.nodes[NodeName(m.ID)] = s
		})
	}
	wg.Wait()
	for _, s := range v.nodes {
		for _, p := range s.Parts {
			if key := (partKey{p.Topic, p.Partition}); v.parts[key] == nil || p.Version > v.parts[key].latest.Version {
				v.parts[key] = &partitionState{latest: p}
			}
		}
	}
	for n, s := range v.nodes {
		for _, p := range s.Parts {
			if known := v.parts[partKey{p.Topic, p.Partition}]; NodeName(p.Leader) == n && p.Has != nil &&
				p.Epoch == known.latest.Epoch {
				known.leader = &p
			}
		}
	}
	return v
}

// describeLag returns the reason why a broker has not caught up on every partition, or "" if it
// has. onlyLagging means that it is in every ISR, but behind a leader's log end offset.
func (v clusterView) describeLag(n harness.NodeID) (reason string, onlyLagging bool) {
	for _, p := range v.parts {
		name := fmt.Sprintf("%s-%d", p.latest.Name, p.latest.Partition)
		id := v.nodes[n].Node
		switch {
		case p.leader == nil:
			return "there is no leader for " + name, false
		case p.leader.Leader == id:
		case !slices.Contains(p.leader.Replicas, id):
			return "it has no replica of " + name, false
		case !slices.Contains(p.leader.ISR, id):
			return fmt.Sprintf("it is not in the ISR of %s", name), false
		case p.leader.Has[id] < p.leader.End && !v.reachesLeaderLogEnd(n, p.leader):
			reason = fmt.Sprintf("it has %d of %d messages of %s", p.leader.Has[id], p.leader.End, name)
		}
	}
	for other, s := range v.nodes { // membership is required even before any topic exists
		if !slices.Contains(s.Alive, v.nodes[n].Node) {
			return fmt.Sprintf("%s does not list it as a cluster member", other), false
		}
	}
	return reason, reason != ""
}

// isVoter reports whether a node is a voter of the controller quorum with its current disk. After a
// wipe, its broker may rejoin the ISR long before its controller becomes a voter.
func (v clusterView) isVoter(n harness.NodeID) bool {
	s := v.nodes[n]
	return slices.Contains(s.Quorum.Voters, consensus.ID{Node: s.Node, Disk: s.Disk})
}

// reachesLeaderLogEnd reports whether a node's replica has reached the leader's log end offset, in
// the same epoch.
func (v clusterView) reachesLeaderLogEnd(n harness.NodeID, leader *isr.Part) bool {
	return slices.ContainsFunc(v.nodes[n].Parts, func(p isr.Part) bool {
		return p.Topic == leader.Topic && p.Partition == leader.Partition && p.End >= leader.End && p.Epoch == leader.Epoch
	})
}

// mainLeader returns the node that leads the most partitions, with ties broken by name. It returns
// "" if there is no active controller, if any partition is offline, or if no node leads a
// partition.
func (v clusterView) mainLeader() (best harness.NodeID) {
	if v.activeController() == "" {
		return ""
	}
	leaderCounts := make(map[harness.NodeID]int)
	for _, p := range v.parts {
		if p.latest.Leader < 0 {
			return ""
		}
		if p.leader != nil {
			leaderCounts[NodeName(p.leader.Leader)]++
		}
	}
	for n, count := range leaderCounts {
		if best == "" || count > leaderCounts[best] || count == leaderCounts[best] && n < best {
			best = n
		}
	}
	return best
}

// State summarizes a node's role and replication progress over all partitions, for harness.Groups.
func (i InSync) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	m, err := i.admin.member(n)
	if err != nil {
		return harness.NodeState{}, err
	}
	v := i.queries.query(ctx, i.queryCluster)
	s, ok := v.nodes[n]
	if !ok {
		return harness.NodeState{Node: n, Detail: "it does not respond"}, nil
	}
	state := harness.NodeState{Node: n, Up: true, Role: harness.RoleFollower, Detail: s.Failed}
	for _, h := range s.Holds {
		state.End += h.End
		state.Committed += h.Committed
	}
	for _, p := range s.Parts {
		state.Epoch = max(state.Epoch, int64(p.Epoch))
		state.Held = append(state.Held, i.replicaOffsets(n, p, s.Holds)...)
	}
	if s.Failed != "" {
		state.Role = harness.RoleFailed
		return state, nil
	}
	if !m.Controller {
		state.Detail, state.Trails = v.describeLag(n)
	}
	isController := m.Controller ||
		!slices.ContainsFunc(i.admin.Members(), func(m replication.Member) bool { return m.Controller })
	if state.Voteless = isController && !v.isVoter(n); state.Voteless && (state.Detail == "" || state.Trails) {
		state.Detail, state.Trails = "its controller is not a voter yet", false
	}
	if v.mainLeader() == n {
		state.Role, state.Serving = harness.RoleLeader, state.Detail == ""
	}
	state.CaughtUp = state.Detail == ""
	return state, nil
}

// replicaOffsets converts the offsets that a node reports for one partition to the history's
// format.
func (i InSync) replicaOffsets(n harness.NodeID, p isr.Part, holds []replication.Holding) []histories.Held {
	part, ok := i.admin.Topics.Number(p.Topic, p.Partition)
	index := slices.IndexFunc(holds, func(h replication.Holding) bool { return h.Topic == p.Topic && h.Partition == p.Partition })
	if !ok || index < 0 {
		return nil
	}
	h := holds[index]
	return []histories.Held{{
		Node:      string(n),
		Part:      part,
		Flushed:   h.Flushed,
		Committed: h.Committed,
		End:       h.End,
		Epoch:     int64(max(p.LastEpoch, 0)),
	}}
}

// Partitions returns the leader, ISR and out-of-sync replicas of each partition, for
// harness.Partitioned.
func (i InSync) Partitions(ctx context.Context) (map[int32]harness.Partition, error) {
	all := make(map[int32]harness.Partition)
	v := i.queryCluster(ctx)
	for key, p := range v.parts {
		part, ok := i.admin.Topics.Number(key.topic, key.index)
		if !ok {
			continue
		}
		var known harness.Partition
		// An unresponsive leader may only be paused. It remains the leader until another one is
		// elected.
		if n := NodeName(p.latest.Leader); p.latest.Leader > 0 && (p.leader != nil || v.nodes[n].Node == 0) {
			known.Leader = n
		}
		for _, id := range p.latest.Replicas {
			if slices.Contains(p.latest.ISR, id) {
				known.InSync = append(known.InSync, NodeName(id))
			} else {
				known.Behind = append(known.Behind, NodeName(id))
			}
		}
		all[part] = known
	}
	return all, nil
}

// Controller returns the active controller, or "" if there is none. It implements
// harness.Controlled.
func (i InSync) Controller(ctx context.Context) (harness.NodeID, error) {
	return i.queryCluster(ctx).activeController(), nil
}

// activeController returns the active controller, or "" if there is none.
func (v clusterView) activeController() harness.NodeID {
	for n, s := range v.nodes {
		if s.Active {
			return n
		}
	}
	return ""
}

func (i InSync) operator() *isr.Operator {
	return &isr.Operator{Members: i.admin.Members(), Dial: i.admin.failoverDialer()}
}

// Transfer moves the leadership of the run's partitions to n, for harness.Transferrer.
func (i InSync) Transfer(ctx context.Context, _ int, n harness.NodeID) error {
	return i.admin.withNodeID(n, func(node int32) error {
		return i.operator().Transfer(ctx, i.admin.Topics.WithInternal(), node)
	})
}

// Join returns nil once n has rejoined the cluster, for harness.Recoverer. It only checks progress:
// as long as there is an active controller, a node joins automatically and replicates every
// partition that has a leader.
func (i InSync) Join(ctx context.Context, _ int, n harness.NodeID) error {
	return i.queryCluster(ctx).checkJoined(n)
}

// checkJoined returns nil if a node has joined the cluster. Otherwise the error says why it may
// still need the operator.
func (v clusterView) checkJoined(n harness.NodeID) error {
	s, ok := v.nodes[n]
	if !ok {
		return fmt.Errorf("%s does not respond", n)
	}
	for other, o := range v.nodes {
		if !slices.Contains(o.Alive, s.Node) {
			return fmt.Errorf("%s does not list %s as a cluster member", other, n)
		}
	}
	for key, p := range v.parts {
		if p.latest.Leader < 0 {
			return fmt.Errorf("there is no leader for %s-%d", p.latest.Name, p.latest.Partition)
		}
		// Until the node has registered and received the resulting metadata, the other nodes'
		// reports may refer to its old disk.
		hasMetadata := slices.ContainsFunc(s.Parts, func(own isr.Part) bool { return key == partKey{own.Topic, own.Partition} })
		if !hasMetadata && s.Failed == "" && s.Full == "" && slices.Contains(p.latest.Replicas, s.Node) {
			return fmt.Errorf("%s has no metadata for %s-%d", n, p.latest.Name, p.latest.Partition)
		}
	}
	return nil
}

// Recover implements harness.Recoverer. For each partition whose last in-sync replica has lost its
// data, it forces the election of the replica with the most complete log.
func (i InSync) Recover(ctx context.Context, group int, gone []harness.NodeID) (harness.Promotion, error) {
	return i.admin.withRecoveryLock(ctx, gone, func(lost []int32) (harness.Promotion, error) {
		result, err := i.operator().Recover(ctx, i.admin.Topics.WithInternal(), lost)
		if errors.Is(err, isr.ErrLed) {
			err = fmt.Errorf("%w: %w", harness.ErrNotStranded, err)
		} else if errors.Is(err, isr.ErrUnclear) {
			err = indeterminateError{err}
		}
		if result.Node == 0 {
			return harness.Promotion{}, err
		}
		return harness.Promotion{
			Group:  group,
			Leader: NodeName(result.Node),
			Epoch:  int64(result.Epoch),
			Forced: true,
			Named:  true,
		}, err
	})
}
