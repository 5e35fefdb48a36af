package dledger

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/vfs"
)

// Status is a node's report of itself. Positions are bytes of its group's log.
type Status struct {
	Node      int32  `json:"node"`
	Disk      string `json:"disk"`
	Group     int32  `json:"group"`
	Begun     bool   `json:"begun,omitempty"`   // it knows of a leader, or has a log
	Leader    int32  `json:"leader,omitempty"`  // 0: unknown
	Leads     bool   `json:"leads,omitempty"`   // this node leads
	Serves    bool   `json:"serves,omitempty"`  // it leads, and knows everything that was committed before
	Term      int32  `json:"term"`              // the greatest known term
	LastTerm  int32  `json:"last_term"`         // of its last entry
	End       int64  `json:"end"`               // of its log
	Flushed   int64  `json:"flushed"`           // position up to which the log is on its disk
	Committed int64  `json:"committed"`         // position up to which it knows the log to be committed
	Refused   string `json:"refused,omitempty"` // why the group does not accept this node
	Failed    string `json:"failed,omitempty"`  // why the disk takes no more writes
	Full      string `json:"full,omitempty"`    // why it takes no new messages for now: its disk has no space left
	// Members are the known members, sorted by number. Only a leader knows how much of its log they
	// have.
	Members []MemberStatus        `json:"members,omitempty"`
	Holds   []replication.Holding `json:"holds,omitempty"`
}

// MemberStatus is the status of a member of the group.
type MemberStatus struct {
	Node    int32  `json:"node"`
	Disk    string `json:"disk"`
	Learns  bool   `json:"learns,omitempty"` // it is still copying the log, and has no vote
	Matched int64  `json:"matched"`          // position up to which it has the leader's log
}

// Status returns the node's report of itself.
func (b *Broker) Status() Status { return b.status(nil) }

func (b *Broker) status(topics []string) Status {
	log, tail := b.server.Log(), b.server.Log().Tail()
	leader, term := b.server.Leader()
	s := Status{
		Node: b.cfg.Node, Disk: b.server.ID().Disk, Group: b.self.Group, Begun: b.server.Begun(), Leader: leader.Node, Leads: b.server.Leading(),
		Term: int32(max(term, b.server.Term())), LastTerm: int32(tail.Epoch), End: tail.Position, Flushed: log.Flushed(),
	}
	for _, m := range b.server.Followers() {
		at := int64(0)
		if e, err := log.EntryAt(int64(m.Matched)); s.Leads && err == nil {
			at = e.Position
		}
		s.Members = append(s.Members, MemberStatus{Node: m.ID.Node, Disk: m.ID.Disk, Learns: m.Learns, Matched: at})
	}
	if err := b.server.Err(); err != nil {
		s.Failed = err.Error()
	}
	if err := vfs.Room(b.cfg.FS); err != nil {
		s.Full = err.Error()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s.Committed, s.Serves = b.committed, b.lead.Ready && !b.rebuilding
	s.Refused = b.refused()
	s.Holds = b.Holdings(b.log.machine, topics, s.Flushed, b.committed)
	return s
}

// refused returns why the group does not accept this node, or "". The caller holds mu.
func (b *Broker) refused() string {
	leader, term := b.server.Leader()
	if leader.Node != 0 {
		return ""
	}
	for _, m := range b.cfg.Members {
		h := b.peers[m.ID]
		leads := m.Group == b.self.Group && h.Leads && uint64(h.Term) >= term && time.Since(h.at) < 2*askTimeout
		if leads && b.server.IsMember() && !slices.ContainsFunc(h.Members, func(in MemberStatus) bool { return in.Node == b.cfg.Node }) {
			return fmt.Sprintf("the group has gone on without this node: node %d leads, and does not list it as a member; add it", m.ID)
		}
	}
	if b.server.IsMember() {
		return ""
	}
	for _, m := range b.cfg.Members {
		for _, in := range b.peers[m.ID].Members {
			if m.Group == b.self.Group && in.Node == b.cfg.Node && in.Disk != b.server.ID().Disk {
				return fmt.Sprintf("disk: the group knows this node with the disk %s, but it has %s; remove the member, and add the node", in.Disk, b.server.ID().Disk)
			}
		}
	}
	return ""
}

// State implements replication.Broker.
func (b *Broker) State() replication.State {
	s := b.Status()
	out := replication.State{Role: s.Role(), Epoch: s.Term, End: s.End, Flushed: s.Flushed, Committed: s.Committed, Refused: s.Refused, Failed: s.Failed, Err: b.server.Err()}
	for _, m := range s.Members {
		if s.Leads && m.Node != s.Node {
			out.Followers = append(out.Followers, replication.Follower{Node: m.Node, Appended: m.Matched, Flushed: m.Matched})
		}
	}
	return out
}

// Role returns the node's role, in terms that all modes share.
func (s *Status) Role() string {
	member := false
	for _, m := range s.Members {
		member = member || m.Node == s.Node && m.Disk == s.Disk && !m.Learns
	}
	switch {
	case s.Failed != "":
		return "failed"
	case s.Refused != "":
		return "refused"
	case s.Leads:
		return "leader"
	case !member:
		return "joining"
	}
	return "follower"
}

// QueryStatus asks a node for its status, and for what it has of the given topics.
func QueryStatus(ctx context.Context, dial peer.DialFunc, addr string, topics ...string) (Status, error) {
	resp, err := Ask(ctx, dial, addr, Request{Op: OpStatus, Holds: topics})
	if err != nil {
		return Status{}, err
	}
	return *resp.Status, nil
}

// Ask sends an operator's request to a node. An answer without a status is an error.
func Ask(ctx context.Context, dial peer.DialFunc, addr string, req Request) (Response, error) {
	return askRemote(ctx, peer.Remote{Addr: addr, Dial: dial}, req)
}

func askRemote(ctx context.Context, to peer.Remote, req Request) (Response, error) {
	var resp Response
	err := to.Call(ctx, req, &resp)
	if err == nil && resp.Status == nil {
		err = fmt.Errorf("%w: no status in the answer: %s", peer.ErrProtocol, resp.Error)
	}
	if err != nil {
		return resp, fmt.Errorf("ask %s: %w", to.Addr, err)
	}
	return resp, nil
}

// watchDisk has the disk watched where events are wanted.
func (b *Broker) watchDisk(c *consensus.Config) {
	if b.cfg.Events == nil {
		return
	}
	b.watched = events.Watch(c.FS, b.cfg.Events, events.Role{File: consensus.VoteFile.Name, Draft: consensus.VoteFile.Draft(), Decode: voteEvent})
	c.FS, c.Watch = b.watched, func(f commitlog.Frame) { b.watched.Recovered(f) }
	var mu sync.Mutex // guards reports
	var reports events.Copies
	c.Confirmed = func(term uint64, end int64) {
		mu.Lock()
		defer mu.Unlock()
		if reports.Due(b.cfg.Node, int32(term), end) {
			b.tell(events.Event{Kind: events.Counted, Epoch: int32(term), End: end, Voters: []int32{b.cfg.Node}})
		}
	}
}

// tellOpened reports the node's log and role at its start.
func (b *Broker) tellOpened() {
	if b.watched != nil {
		b.watched.Opened(events.Event{Epoch: int32(b.server.Term()), Group: b.self.Group}, b.server.Log().Tail())
	}
}

// voteEvent tells what a vote file says.
func voteEvent(file []byte) (events.Event, bool) {
	content, err := consensus.VoteFile.Decode(file)
	if err != nil {
		return events.Event{}, false
	}
	v, err := consensus.DecodeVote(content)
	if err != nil {
		return events.Event{}, false
	}
	e := events.Event{Epoch: int32(v.Term)}
	if id, err := consensus.ParseID(v.Candidate); err == nil {
		e.Vote, e.Leader = int32(v.VotedIn), id.Node
	}
	return e, true
}

// namedEvent reports that this node names a new leader of another group.
func namedEvent(m replication.Member, s Status) events.Event {
	return events.Event{Kind: events.Named, Group: m.Group, Epoch: s.Term, Leader: m.ID}
}
