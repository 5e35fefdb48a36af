// Package fakecluster is an in-memory fake system under test. Tests of workloads, faults and
// checkers use it to script responses and misbehaviour.
//
// It does not simulate a broker: see harness/cluster/sim for that. It works inside and outside a
// synctest bubble.
package fakecluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Options decide how a Cluster behaves. The zero value is a cluster without mistakes.
type Options struct {
	Latency time.Duration // of one op
	Lag     int           // how many of the latest messages followers lack
	// Copies decides which promotes are safe, as in master-slave mode; 0 means 1.
	Copies int
	// Unsafe makes every promote unsafe.
	Unsafe bool
	// Mangle, if not nil, changes the answers of clients.
	Mangle func(op histories.Op, err error) (histories.Op, error)
	// BootErr, if not nil, returns the error of every Boot.
	BootErr func(n harness.NodeID) error
	// LeaveErr, if not nil, is the error of every Leave, though the node was taken out.
	LeaveErr error
	// Unwell, if not nil, changes the states that nodes report.
	Unwell func(s harness.NodeState) harness.NodeState
	// Idle makes every lasting fault report that it had no effect.
	Idle bool
}

// Cluster implements harness.Cluster and all abilities except those for elected leaders: see
// Elected.
type Cluster struct {
	opt     Options
	groups  [][]harness.NodeID
	elected bool // who was wiped follows nobody until an operator has it join: see Elected

	mu    sync.Mutex // guards all below; never held while waiting
	nodes map[harness.NodeID]*node
	lead  []harness.NodeID // by group
	epoch []int64
	calls []string
	rules []harness.Rule
	on    map[string]int  // lasting faults, by kind and node
	times map[int64]int64 // value -> when it was stored, ms since 1970
}

// node is one node's state.
type node struct {
	group   int
	up      bool
	paused  bool
	joining bool
	logs    map[int32][]int64
}

var (
	_ harness.Cluster      = (*Cluster)(nil)
	_ harness.Killer       = (*Cluster)(nil)
	_ harness.PowerCutter  = (*Cluster)(nil)
	_ harness.Wiper        = (*Cluster)(nil)
	_ harness.Pauser       = (*Cluster)(nil)
	_ harness.ClientShaper = (*Cluster)(nil)
	_ harness.Disks        = (*Cluster)(nil)
	_ harness.SlowDisks    = (*Cluster)(nil)
	_ harness.Groups       = (*Cluster)(nil)
	_ harness.Promoter     = (*Cluster)(nil)
	_ harness.TopicMaker   = (*Cluster)(nil)
)

// New returns a cluster of groups with the given numbers of nodes: New(opt, 3) is one group of n1,
// n2 and n3.
func New(opt Options, sizes ...int) *Cluster {
	c := &Cluster{opt: opt, nodes: make(map[harness.NodeID]*node), on: make(map[string]int), times: make(map[int64]int64)}
	c.opt.Copies = cmp.Or(opt.Copies, 1)
	if opt.Unwell == nil {
		c.opt.Unwell = func(s harness.NodeState) harness.NodeState { return s }
	}
	n := 0
	for g, size := range sizes {
		var members []harness.NodeID
		for range size {
			n++
			id := harness.NodeID(fmt.Sprintf("n%d", n))
			members = append(members, id)
			c.nodes[id] = &node{group: g, logs: make(map[int32][]int64)}
		}
		c.groups = append(c.groups, members)
		c.lead = append(c.lead, members[0])
		c.epoch = append(c.epoch, 1)
	}
	return c
}

// Calls returns the calls that changed the cluster, in order: "kill n1", "boot n1", "shape on", ...
func (c *Cluster) Calls() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.calls)
}

// Hurt returns what is not healed: nodes that are down or paused, and faults that are still on.
func (c *Cluster) Hurt() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var hurt []string
	for id, n := range c.nodes {
		if !n.up {
			hurt = append(hurt, "down "+string(id))
		}
		if n.paused {
			hurt = append(hurt, "paused "+string(id))
		}
	}
	for what, n := range c.on {
		if n > 0 {
			hurt = append(hurt, what)
		}
	}
	slices.Sort(hurt)
	return hurt
}

// Leader returns the leader of a group.
func (c *Cluster) Leader(group int) harness.NodeID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lead[group]
}

func (c *Cluster) call(format string, args ...any) {
	c.calls = append(c.calls, fmt.Sprintf(format, args...))
}

// Nodes implements harness.Cluster.
func (c *Cluster) Nodes() []harness.NodeID { return slices.Concat(c.groups...) }

// Start implements harness.Cluster.
func (c *Cluster) Start(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.call("start")
	for _, n := range c.nodes {
		n.up = true
	}
	return ctx.Err()
}

// Stop implements harness.Cluster.
func (c *Cluster) Stop(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.call("stop")
	return nil
}

// CreateTopic implements harness.TopicMaker.
func (c *Cluster) CreateTopic(_ context.Context, t harness.Topic) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.call("topic %s %d", t.Name, t.Partitions)
	return nil
}

// Open implements harness.Cluster.
func (c *Cluster) Open(ctx context.Context, process int) (harness.Client, error) {
	return &client{c: c, process: process}, ctx.Err()
}

type client struct {
	c       *Cluster
	process int
}

// Invoke implements harness.Client.
func (cl *client) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	select {
	case <-time.After(cl.c.opt.Latency):
	case <-ctx.Done():
		return op, ctx.Err()
	}
	done, hang, err := cl.c.apply(op)
	if hang {
		<-ctx.Done()
		return op, ctx.Err()
	}
	if cl.c.opt.Mangle != nil {
		return cl.c.opt.Mangle(done, err)
	}
	return done, err
}

// Close implements harness.Client.
func (cl *client) Close() error { return nil }

var errDown = errors.New("the node is down")

// apply executes op. hang: a paused node never answers.
func (c *Cluster) apply(op histories.Op) (done histories.Op, hang bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	g := histories.GroupOf(op.Part, len(c.groups))
	id := cmp.Or(harness.NodeID(op.Node), c.lead[g])
	n := c.nodes[id]
	switch {
	case n == nil || n.joining:
		return op, false, fmt.Errorf("unknown node %q: %w", id, harness.ErrNotApplied)
	case n.paused:
		return op, true, nil
	case !n.up:
		return op, false, fmt.Errorf("%s: %w: %w", id, errDown, harness.ErrNotApplied)
	}
	op.Node = string(id)
	log := n.logs[op.Part]
	switch op.F {
	case histories.Send:
		op.StoredAt(int64(len(log)))
		op.Stamp = time.Now().UnixMilli()
		for _, value := range op.Sent() {
			c.times[value] = op.Stamp
			log = append(log, value)
		}
		n.logs[op.Part] = log
		c.replicate(g, c.opt.Lag)
	case histories.Create:
		c.call("create %s %d", op.Topic, op.Part)
	case histories.Delete:
		c.call("delete %s %d", op.Topic, op.Part)
		c.drop(op.Part, op.Part+int32(op.Value))
	case histories.List:
		op.Offset = c.find(log, op.Stamp)
	default:
		return c.read(op, log)
	}
	return op, false, nil
}

// read answers a read from an offset, up to op.Bytes where that is not 0: a message counts as one
// byte. Beyond the end there is nothing to read from.
func (c *Cluster) read(op histories.Op, log []int64) (done histories.Op, hang bool, err error) {
	op.HW = int64(len(log))
	if op.From > op.HW {
		return op, false, fmt.Errorf("offset %d is beyond the end %d: %w", op.From, op.HW, harness.ErrNotApplied)
	}
	for o := op.From; o < op.HW && (op.Bytes == 0 || o < op.From+op.Bytes); o++ {
		op.Msgs = append(op.Msgs, histories.Message{Offset: o, Value: log[o]})
	}
	return op, false, nil
}

// find answers a List.
func (c *Cluster) find(log []int64, stamp int64) int64 {
	switch stamp {
	case histories.Earliest:
		return 0
	case histories.Latest:
		return int64(len(log))
	}
	// IndexFunc returns -1 for none, which is Unset.
	return int64(slices.IndexFunc(log, func(value int64) bool { return c.times[value] >= stamp }))
}

// drop removes partitions from all nodes.
func (c *Cluster) drop(from, to int32) {
	for _, n := range c.nodes {
		maps.DeleteFunc(n.logs, func(part int32, _ []int64) bool { return from <= part && part < to })
	}
}

// replicate gives the followers of a group what the leader has, but for the latest lag messages of
// each partition.
func (c *Cluster) replicate(group, lag int) {
	lead := c.nodes[c.lead[group]]
	for _, id := range c.groups[group] {
		n := c.nodes[id]
		if n == lead || !n.up || n.paused || !lead.up || c.elected && n.joining {
			continue
		}
		for part, log := range lead.logs {
			n.logs[part] = slices.Clone(log[:max(0, len(log)-lag)])
		}
		n.joining = false
	}
}

// Groups implements harness.Groups.
func (c *Cluster) Groups() [][]harness.NodeID { return slices.Clone(c.groups) }

// State implements harness.Groups. Each call lets the followers catch up.
func (c *Cluster) State(_ context.Context, _ int, id harness.NodeID) (harness.NodeState, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[id]
	s := harness.NodeState{Node: id, Group: n.group, Up: n.up && !n.paused, Epoch: c.epoch[n.group]}
	if !s.Up {
		return c.opt.Unwell(s), nil
	}
	lead := c.nodes[c.lead[n.group]]
	switch {
	case n == lead && n.joining: // was wiped, and nobody was promoted
		s.Role = harness.RoleJoining
	case n == lead:
		s.Role, s.Serving = harness.RoleLeader, true
	default:
		s.Role, s.CaughtUp = harness.RoleFollower, lead.up && !lead.paused && !lead.joining && c.opt.Lag == 0
		if n.joining {
			s.Role = harness.RoleJoining
		}
		if lead.up && !lead.paused && !lead.joining {
			c.replicate(n.group, c.opt.Lag)
		}
	}
	for _, log := range n.logs {
		s.End += int64(len(log))
	}
	s.Committed, s.Held = s.End, c.held(id)
	return c.opt.Unwell(s), nil
}

// held is what a node holds. The last message of a partition is not flushed: see CutPower.
func (c *Cluster) held(id harness.NodeID) []histories.Held {
	n := c.nodes[id]
	var all []histories.Held
	for _, part := range slices.Sorted(maps.Keys(n.logs)) {
		end := int64(len(n.logs[part]))
		all = append(all, histories.Held{Node: string(id), Part: part, Flushed: max(0, end-1), Committed: end, End: end, Epoch: c.epoch[n.group]})
	}
	return all
}

// Settle lets followers catch up completely from now on.
func (c *Cluster) Settle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opt.Lag = 0
}
