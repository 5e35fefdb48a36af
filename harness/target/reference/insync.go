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

// InSync is what an operator does to a cluster in mode isr. Every node has a replica of every
// partition, so that all are one group; each partition has a leader of its own, and who leads most
// of them counts as the group's.
type InSync struct {
	admin *Admin
	looks *looks
}

var (
	_ harness.Groups      = InSync{}
	_ harness.Partitioned = InSync{}
	_ harness.Controlled  = InSync{}
	_ harness.Joiner      = InSync{}
	_ harness.Recoverer   = InSync{}
	_ harness.Transferrer = InSync{}
	_ harness.TopicMaker  = InSync{}
)

// Groups implements harness.Groups.
func (i InSync) Groups() [][]harness.NodeID { return i.admin.Groups() }

// CreateTopic implements harness.TopicMaker.
func (i InSync) CreateTopic(ctx context.Context, t harness.Topic) error {
	if err := i.admin.CreateTopic(ctx, t); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	for i.look(ctx).chief() == "" && harness.Sleep(ctx, leaderGap) { // who leads is told to the leaders last
	}
	return nil
}

// leaderGap is the time between two looks for leaders.
const leaderGap = 20 * time.Millisecond

// partition is a partition as its leader and others know it.
type partition struct {
	latest isr.Part  // of the highest version
	leader *isr.Part // as the leader itself has it; nil: nobody says that he leads in the latest epoch
}

// view is what all nodes that answer say.
type view struct {
	nodes map[harness.NodeID]isr.Status
	parts map[partKey]*partition
}

// partKey is a partition as brokers name it.
type partKey struct {
	topic uuid.UUID
	index int32
}

// look asks all nodes.
func (i InSync) look(ctx context.Context) view {
	v := view{nodes: make(map[harness.NodeID]isr.Status), parts: make(map[partKey]*partition)}
	var mu sync.Mutex // guards v
	var wg sync.WaitGroup
	for _, m := range i.admin.Members() {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, stateTimeout)
			defer cancel()
			s, err := isr.QueryStatus(ctx, i.admin.asking, m.Peer, i.admin.Topics.WithInternal()...)
			if err != nil {
				return // it is missing then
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
				v.parts[key] = &partition{latest: p}
			}
		}
	}
	for n, s := range v.nodes {
		for _, p := range s.Parts {
			if known := v.parts[partKey{p.Topic, p.Partition}]; NodeName(p.Leader) == n && p.Has != nil && p.Epoch == known.latest.Epoch {
				known.leader = &p
			}
		}
	}
	return v
}

// lacks says why a broker does not have all of every partition; "": it has.
func (v view) lacks(n harness.NodeID) (why string, trails bool) {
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
		case p.leader.Has[id] < p.leader.End && !v.has(n, p.leader):
			why = fmt.Sprintf("it has %d of %d messages of %s", p.leader.Has[id], p.leader.End, name)
		}
	}
	for other, s := range v.nodes { // before there is a topic, everybody has to be in the cluster
		if !slices.Contains(s.Alive, v.nodes[n].Node) {
			return fmt.Sprintf("%s does not list it as a cluster member", other), false
		}
	}
	return why, why != ""
}

// votes says whether a node's controller counts in an election, with its present disk. After a wipe
// its broker may be in sync long before.
func (v view) votes(n harness.NodeID) bool {
	s := v.nodes[n]
	return slices.Contains(s.Quorum.Voters, consensus.ID{Node: s.Node, Disk: s.Disk})
}

// has says whether a node's log goes as far as the leader's.
func (v view) has(n harness.NodeID, leader *isr.Part) bool {
	return slices.ContainsFunc(v.nodes[n].Parts, func(p isr.Part) bool {
		return p.Topic == leader.Topic && p.Partition == leader.Partition && p.End >= leader.End && p.Epoch == leader.Epoch
	})
}

// chief returns the node that leads most partitions, the first of several; "" when nobody leads
// any, or one is to stay without a leader until somebody helps, or nobody decides on leaders.
func (v view) chief() (best harness.NodeID) {
	if v.controller() == "" {
		return ""
	}
	leads := make(map[harness.NodeID]int)
	for _, p := range v.parts {
		if p.latest.Leader < 0 {
			return ""
		}
		if p.leader != nil {
			leads[NodeName(p.leader.Leader)]++
		}
	}
	for n, count := range leads {
		if best == "" || count > leads[best] || count == leads[best] && n < best {
			best = n
		}
	}
	return best
}

// State implements harness.Groups.
func (i InSync) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	m, err := i.admin.member(n)
	if err != nil {
		return harness.NodeState{}, err
	}
	v := i.looks.shared(ctx, i.look)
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
		state.Held = append(state.Held, i.held(n, p, s.Holds)...)
	}
	if s.Failed != "" {
		state.Role = harness.RoleFailed
		return state, nil
	}
	if !m.Controller {
		state.Detail, state.Trails = v.lacks(n)
	}
	decides := m.Controller || !slices.ContainsFunc(i.admin.Members(), func(m replication.Member) bool { return m.Controller })
	if state.Voteless = decides && !v.votes(n); state.Voteless && (state.Detail == "" || state.Trails) {
		state.Detail, state.Trails = "its controller is not a voter yet", false
	}
	if v.chief() == n {
		state.Role, state.Serving = harness.RoleLeader, state.Detail == ""
	}
	state.CaughtUp = state.Detail == ""
	return state, nil
}

// held is what a node says that it holds of a partition, in the words of a history.
func (i InSync) held(n harness.NodeID, p isr.Part, holds []replication.Holding) []histories.Held {
	part, ok := i.admin.Topics.Number(p.Topic, p.Partition)
	at := slices.IndexFunc(holds, func(h replication.Holding) bool { return h.Topic == p.Topic && h.Partition == p.Partition })
	if !ok || at < 0 {
		return nil
	}
	h := holds[at]
	return []histories.Held{{Node: string(n), Part: part, Flushed: h.Flushed, Committed: h.Committed, End: h.End, Epoch: int64(max(p.LastEpoch, 0))}}
}

// Partitions implements harness.Partitioned.
func (i InSync) Partitions(ctx context.Context) (map[int32]harness.Partition, error) {
	all := make(map[int32]harness.Partition)
	v := i.look(ctx)
	for key, p := range v.parts {
		part, ok := i.admin.Topics.Number(key.topic, key.index)
		if !ok {
			continue
		}
		var known harness.Partition
		// Who does not answer may be frozen, and leads as long as no other one is elected.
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

// Controller implements harness.Controlled.
func (i InSync) Controller(ctx context.Context) (harness.NodeID, error) {
	return i.look(ctx).controller(), nil
}

// controller returns the node that decides who leads; "" when none does.
func (v view) controller() harness.NodeID {
	for n, s := range v.nodes {
		if s.Active {
			return n
		}
	}
	return ""
}

func (i InSync) operator() *isr.Operator {
	return &isr.Operator{Members: i.admin.Members(), Dial: i.admin.far()}
}

// Transfer implements harness.Transferrer.
func (i InSync) Transfer(ctx context.Context, _ int, n harness.NodeID) error {
	return i.admin.on(n, func(node int32) error { return i.operator().Transfer(ctx, i.admin.Topics.WithInternal(), node) })
}

// Join implements harness.Joiner. A node joins by itself, as long as there is an active controller,
// and copies what has a leader.
func (i InSync) Join(ctx context.Context, _ int, n harness.NodeID) error {
	return i.look(ctx).joined(n)
}

// joined returns why a node may still need an operator; nil: it does not.
func (v view) joined(n harness.NodeID) error {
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
		// Until it has registered and heard the result, the others may speak of its old disk.
		heard := slices.ContainsFunc(s.Parts, func(own isr.Part) bool { return key == partKey{own.Topic, own.Partition} })
		if !heard && s.Failed == "" && s.Full == "" && slices.Contains(p.latest.Replicas, s.Node) {
			return fmt.Errorf("%s has no metadata for %s-%d", n, p.latest.Name, p.latest.Partition)
		}
	}
	return nil
}

// Recover implements harness.Recoverer: partitions whose last replica in sync has lost what it had
// are led by the one that has the most.
func (i InSync) Recover(ctx context.Context, group int, gone []harness.NodeID) (harness.Promotion, error) {
	return i.admin.recovers(ctx, gone, func(lost []int32) (harness.Promotion, error) {
		done, err := i.operator().Recover(ctx, i.admin.Topics.WithInternal(), lost)
		if errors.Is(err, isr.ErrLed) {
			err = fmt.Errorf("%w: %w", harness.ErrNotStranded, err)
		} else if errors.Is(err, isr.ErrUnclear) {
			err = unclear{err}
		}
		if done.Node == 0 {
			return harness.Promotion{}, err
		}
		return harness.Promotion{Group: group, Leader: NodeName(done.Node), Epoch: int64(done.Epoch), Forced: true, Named: true}, err
	})
}
