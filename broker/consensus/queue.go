package consensus

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// queue holds proposals on their way into the log. All waiting ones become one entry when the
// previous entry is committed, or when they fill one. So entries grow with the load, and many
// proposals cost as little to copy as one.
type queue struct {
	mu      sync.Mutex // guards what follows; held for in-memory work only
	term    uint32     // that this server leads; 0: none
	waiting []Proposal
	bytes   int               // of them
	moving  bool              // somebody gives entries to the library
	held    bool              // no entries may be given: the leadership is being handed over
	groups  map[uint64]*group // under way, by their numbers
	last    uint64            // number of the last group
}

// group is an entry under way.
type group struct {
	term      uint32
	proposals []Proposal
	index     uint64 // of its entry; 0: it has none yet
}

const (
	mostWaiting      = 4096
	mostWaitingBytes = 64 << 20
	mostInEntry      = 512
	mostEntryBytes   = 1 << 20
	mostUnderWay     = 2
)

// Propose asks the leader to put a proposal into the log. If this server does not lead, or too many
// wait, the proposal is refused, and the error matches ErrNotLeader or ErrBusy. It may also be
// refused later. Otherwise the Owner's Enter and Commit get it.
func (s *Server) Propose(p Proposal) error {
	q := &s.queue
	q.mu.Lock()
	switch {
	case q.term == 0:
		q.mu.Unlock()
		return ErrNotLeader
	case len(q.waiting) >= mostWaiting || q.bytes+p.Size() > mostWaitingBytes && len(q.waiting) > 0:
		q.mu.Unlock()
		return ErrBusy
	}
	q.waiting, q.bytes = append(q.waiting, p), q.bytes+p.Size()
	q.mu.Unlock()
	s.move()
	return nil
}

// void proposes an empty entry. A leader learns what is committed from its first one in a term.
type void struct{}

// Size implements Proposal.
func (void) Size() int { return 0 }

// Refuse implements Proposal.
func (void) Refuse(error) {}

// move gives entries to the library, in their order. One goroutine at a time does it.
func (s *Server) move() {
	for mover := false; ; mover = true {
		number := s.queue.next(mover)
		if number == 0 {
			return
		}
		// The library's channel has room for far more entries than are ever under way. Nobody waits
		// for its answer: it refuses an entry only if this server no longer leads, and then lead
		// ends the group.
		if r := s.running(); r != nil {
			r.raft.ApplyLog(raft.Log{Data: binary.BigEndian.AppendUint64(nil, number)}, 0)
		}
	}
}

// hold keeps waiting proposals out of the log, or lets them in again. It reports whether that is a
// change.
func (q *queue) hold(on bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	changed := q.held != on
	q.held = on
	return changed
}

// lastIndex returns the highest index of an uncommitted group. It is the maximum value while a group
// has no index yet.
func (q *queue) lastIndex() (index uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, g := range q.groups {
		if g.index == 0 {
			return math.MaxUint64
		}
		index = max(index, g.index)
	}
	return index
}

// next makes a group of the waiting proposals, and returns its number, or 0 if the caller has
// nothing to do. mover says that the caller has had a group before.
func (q *queue) next(mover bool) (number uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.moving && !mover {
		return 0
	}
	full := len(q.waiting) >= mostInEntry || q.bytes >= mostEntryBytes
	q.moving = !q.held && len(q.waiting) > 0 && (len(q.groups) == 0 || full && len(q.groups) < mostUnderWay)
	if !q.moving {
		return 0
	}
	n, bytes := 0, 0
	for n < len(q.waiting) && n < mostInEntry && (n == 0 || bytes+q.waiting[n].Size() <= mostEntryBytes) {
		bytes += q.waiting[n].Size()
		n++
	}
	g := &group{term: q.term, proposals: slices.Clone(q.waiting[:n])}
	rest := copy(q.waiting, q.waiting[n:])
	clear(q.waiting[rest:])
	q.waiting, q.bytes = q.waiting[:rest], q.bytes-bytes
	q.last++
	q.groups[q.last] = g
	return q.last
}

// enter asks the owner for the entry of the group that the library writes now. It skips a group of
// another leadership.
func (q *queue) enter(l *raft.Log, e *Entry, owner Owner) {
	var g group
	if len(l.Data) == 8 {
		q.mu.Lock()
		if at := q.groups[binary.BigEndian.Uint64(l.Data)]; at != nil {
			g, at.index = *at, l.Index
		}
		q.mu.Unlock()
	}
	proposals := slices.DeleteFunc(g.proposals, func(p Proposal) bool { return p == void{} })
	switch {
	case len(proposals) == 0:
	case g.term == e.Term:
		size := 0
		for _, p := range proposals {
			size += p.Size()
		}
		e.Grow(len(proposals), size)
		owner.Enter(e, proposals)
	default:
		for _, p := range proposals {
			p.Refuse(ErrNotLeader)
		}
	}
}

// committed ends the groups whose entries are committed up to an index.
func (q *queue) committed(index uint64) (any bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for number, g := range q.groups {
		if g.index > 0 && g.index <= index {
			delete(q.groups, number)
			any = true
		}
	}
	return any
}

// lead notes which term this server leads, 0 for none. Proposals of other terms are refused, unless
// they have an entry, which may still be committed.
func (q *queue) lead(term uint32) {
	q.mu.Lock()
	old := q.waiting
	for _, g := range q.groups {
		if g.index == 0 {
			old = append(old, g.proposals...)
		}
	}
	q.term, q.waiting, q.bytes = term, nil, 0
	clear(q.groups)
	q.mu.Unlock()
	for _, p := range old {
		p.Refuse(ErrNotLeader)
	}
}
