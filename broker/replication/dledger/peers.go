package dledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/grouped"
)

// The operations of a Request.
const (
	OpStatus   = "status"
	OpTopic    = "topic"
	OpTransfer = "transfer" // make Node the leader
	OpAdd      = "add"      // make Node a member, with the disk Disk, at Addr
	OpRemove   = "remove"   // end the membership of Node, or only that with the disk Disk
	OpRecover  = "recover"  // let this node go on alone
)

// Request is a request of another node or an operator, in JSON.
type Request struct {
	Op    string           `json:"op"`
	Group int32            `json:"group"`
	Topic *grouped.Request `json:"topic,omitempty"`
	Node  int32            `json:"node,omitempty"`
	Disk  string           `json:"disk,omitempty"`
	Addr  string           `json:"addr,omitempty"`
	Holds []string         `json:"holds,omitempty"` // the status must say what the node has of these topics
	// End, of OpRecover, is where the operator has seen the node's log end; 0: anywhere will do.
	End int64 `json:"end,omitempty"`
}

// Response answers a Request.
type Response struct {
	Error string `json:"error,omitempty"`
	Again bool   `json:"again,omitempty"` // ask again: there is a new leader, or a member still copies the log
	// Unclear says that the operation may have been done in spite of the error, or may still be.
	Unclear bool            `json:"unclear,omitempty"`
	Status  *Status         `json:"status,omitempty"`
	Topic   *grouped.Answer `json:"topic,omitempty"`
}

// Limits of accepted connections: for each node, and for administrators.
const (
	connsPerPeer = 12
	adminConns   = 64
)

func (b *Broker) maxConns() int { return connsPerPeer*len(b.cfg.Members) + adminConns }

// serve serves a connection: the requests of one server, or questions.
func (b *Broker) serve(c *peer.Conn) error {
	for {
		typ, body, err := c.Read(func(typ byte) int {
			if typ == peer.Request {
				return peer.MaxJSON
			}
			return consensus.Limit(typ)
		})
		if err != nil {
			return err
		}
		if typ != peer.Request {
			return b.server.Serve(c, typ, body)
		}
		var req Request
		if err := peer.DecodeJSON(body, &req); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(b.ctx, changeLimit)
		resp := b.answer(ctx, req)
		cancel()
		if err := c.SendJSON(peer.Response, resp); err != nil {
			return err
		}
	}
}

// changeLimit bounds the longest request: a new member copies the log.
const changeLimit = time.Minute

// answer carries out a request.
func (b *Broker) answer(ctx context.Context, req Request) Response {
	if req.Op != OpStatus && req.Group != b.self.Group {
		return Response{Error: fmt.Sprintf("node %d is in group %d (not %d)", b.cfg.Node, b.self.Group, req.Group)}
	}
	var err error
	switch req.Op {
	case OpStatus:
	case OpTopic:
		if req.Topic == nil {
			return Response{Error: "the request has no topic"}
		}
		ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
		defer cancel()
		a := b.Answer(ctx, *req.Topic)
		return Response{Topic: &a}
	case OpTransfer:
		err = b.transfer(ctx, req.Node)
	case OpAdd:
		err = b.server.Add(ctx, consensus.Member{ID: consensus.ID{Node: req.Node, Disk: req.Disk}, Addr: req.Addr})
	case OpRemove:
		err = b.remove(ctx, req.Node, req.Disk)
	case OpRecover:
		err = b.recover(req.End)
	default:
		return Response{Error: fmt.Sprintf("unknown operation %q", req.Op)}
	}
	st := b.status(req.Holds)
	resp := Response{Status: &st, Again: errors.Is(err, consensus.ErrNotLeader) || errors.Is(err, consensus.ErrCopying), Unclear: errors.Is(err, consensus.ErrUnclear)}
	if err != nil {
		resp.Error = err.Error()
	}
	return resp
}

// member finds a member of the group by its node.
func (b *Broker) member(node int32) (consensus.Member, error) {
	members := b.server.Members()
	i := slices.IndexFunc(members, func(m consensus.Member) bool { return m.ID.Node == node })
	if i < 0 {
		return consensus.Member{}, fmt.Errorf("node %d is not a member of group %d", node, b.self.Group)
	}
	return members[i], nil
}

func (b *Broker) transfer(ctx context.Context, to int32) error {
	m, err := b.member(to)
	if err != nil {
		return err
	}
	if m.ID == b.server.ID() && b.server.Leading() {
		return nil
	}
	return b.server.Transfer(ctx, m.ID)
}

func (b *Broker) remove(ctx context.Context, node int32, disk string) error {
	if !b.server.Leading() { // another node's list of members may be newer
		return consensus.ErrNotLeader
	}
	m, err := b.member(node)
	if err != nil || disk != "" && m.ID.Disk != disk {
		m.ID = consensus.ID{Node: node, Disk: disk} // not a member, by a list that may not be committed yet
	}
	return b.server.Remove(ctx, m.ID)
}

// recover lets this node go on alone. It refuses while it hears from a leader, which the operator
// may be unable to reach. It also refuses a late request: the group may have gone on since.
func (b *Broker) recover(seen int64) error {
	if leader, _ := b.server.Leader(); leader.Node != 0 {
		return fmt.Errorf("%w: node %d leads it", ErrNotStranded, leader.Node)
	}
	if end := b.server.Log().End(); seen != 0 && seen != end {
		return fmt.Errorf("the log ends at position %d, and no longer at %d; look at the group again", end, seen)
	}
	return b.server.Recover(b.self.Peer)
}

// lacks says what this node cannot do without the others; see peer.Port.Report.
func (b *Broker) lacks() string {
	if leader, _ := b.server.Leader(); leader.Node != 0 || b.server.Err() != nil {
		return ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch why := b.refused(); {
	case why != "":
		return why
	case !b.server.Begun():
		return "the group has not begun: every node of it has to answer first"
	}
	return "this node knows no leader: a majority of its group has to be up, and to reach each other"
}

// node returns a node of the cluster, which the configuration need not name. Without an address,
// the port may still find it.
func (b *Broker) node(id int32) replication.Member {
	if m, err := replication.Find(b.cfg.Members, id); err == nil {
		return m
	}
	m := replication.Member{ID: id, Group: b.self.Group}
	if in, err := b.member(id); err == nil {
		m.Peer = in.Addr
	}
	return m
}

// nodes returns the nodes for clients: the configured ones, and members that were added since.
func (b *Broker) nodes() []replication.Member {
	ids := make([]int32, 0, len(b.cfg.Members))
	for _, m := range b.cfg.Members {
		ids = append(ids, m.ID)
	}
	for _, m := range b.server.Members() {
		if !slices.Contains(ids, m.ID.Node) {
			ids = append(ids, m.ID.Node)
		}
	}
	return replication.Locate(b.port, ids)
}

// ask asks another node.
func (b *Broker) ask(ctx context.Context, m replication.Member, req Request) (resp Response, err error) {
	err = b.port.Call(ctx, m.ID, m.Peer, req, &resp)
	return resp, err
}

// heard is the last status of a node of another group, or of one that this node waits for.
type heard struct {
	Status
	at  time.Time
	led int32 // the last term that it said it leads
}

const (
	// watchGap is the time between two questions to a peer, and beginGap while the group has not
	// begun.
	watchGap = 500 * time.Millisecond
	beginGap = 100 * time.Millisecond
	// askTimeout bounds a request that writes nothing, also over slow links.
	askTimeout = 2 * time.Second
)

// watch polls a peer's status while it matters: to learn who leads another group, whether this
// group can begin, and whether the group still knows this node and its disk. Consumer groups need
// only the attempt, by which the port learns who is down.
func (b *Broker) watch(m replication.Member) {
	for b.ctx.Err() == nil {
		gap := watchGap
		in := b.server.IsMember()
		leader, _ := b.server.Leader()
		if matters := m.Group != b.self.Group || !in || leader.Node == 0; matters || b.HasCoordinators() {
			if !in {
				gap = beginGap
			}
			ctx, cancel := context.WithTimeout(b.ctx, askTimeout)
			resp, err := b.ask(ctx, m, Request{Op: OpStatus})
			cancel()
			if matters && err == nil && resp.Status != nil {
				b.hear(m, *resp.Status)
			}
		}
		_ = task.Sleep(b.ctx, gap)
	}
}

func (b *Broker) hear(m replication.Member, s Status) {
	b.mu.Lock()
	defer b.mu.Unlock()
	led := b.peers[m.ID].led
	if s.Leads && s.Term > led {
		led = s.Term
		if m.Group != b.self.Group {
			b.tell(namedEvent(m, s))
		}
	}
	b.peers[m.ID] = heard{Status: s, at: time.Now(), led: led}
}

// lowest says whether this is the node that begins its group.
func (b *Broker) lowest() bool {
	return !slices.ContainsFunc(b.cfg.Members, func(m replication.Member) bool { return m.Group == b.self.Group && m.ID < b.cfg.Node })
}

// begins starts a new group once all its nodes have recently said that they are empty. An emptied
// node finds others with data, and starts nothing.
func (b *Broker) begins() {
	for b.ctx.Err() == nil && !b.server.Begun() {
		if members := b.first(); members != nil {
			if err := b.server.Begin(members); err != nil {
				b.logger.Warn("cannot bootstrap the replication group", "group", b.self.Group, "err", err)
			}
		}
		_ = task.Sleep(b.ctx, beginGap)
	}
}

// first returns the first members of a group that can begin, nil when it cannot.
func (b *Broker) first() []consensus.Member {
	b.mu.Lock()
	defer b.mu.Unlock()
	members := []consensus.Member{{ID: b.server.ID(), Addr: b.self.Peer}}
	for _, m := range b.cfg.Members {
		if m.Group != b.self.Group || m.ID == b.cfg.Node {
			continue
		}
		h := b.peers[m.ID]
		if h.Disk == "" || h.Begun || time.Since(h.at) > 2*askTimeout {
			return nil
		}
		members = append(members, consensus.Member{ID: consensus.ID{Node: m.ID, Disk: h.Disk}, Addr: m.Peer})
	}
	return members
}
