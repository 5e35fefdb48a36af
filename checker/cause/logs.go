package cause

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// This file replays the event logs into the life of every copy of every entry.

// logID names a replicated log: that of a group or, where each partition has its own, that one.
type logID struct {
	topic uint64
	part  int32 // without a topic: the group
}

// replicated is one replicated log.
type replicated struct {
	entries  map[uint64]*entry // by chain
	replicas map[string]*replica
	terms    []term
	elects   bool                   // its leaders are elected
	assigned []*histories.NodeEvent // who was in sync
}

// entry is one entry of a replicated log.
type entry struct {
	told                           // by the node that wrote it
	Epoch, From, End, Last         int64
	Producer, Generation, Sequence int64
	Part                           int32
	log                            *replicated
	parent                         *entry // nil: it is the first, or nobody knows
	copies                         []*held
}

// told is a part of an event about a batch: a long run has too many to keep them whole.
type told struct {
	Node         string
	Time, Offset int64
	Topic        uint64
}

// ending is how a node's log lost an entry.
type ending int

const (
	kept     ending = iota // it did not
	reopened               // the node started without it
	emptied                // the node started with an empty log
	cut
	replaced // the node wrote another entry over it
	removed  // as too old
)

// held is one copy of an entry: the time that one node had it.
type held struct {
	*entry
	node        string
	from, until int64 // ns; until is Never if it is kept
	ending      ending
	flushed     bool  // when it ended
	opened      int64 // ns, when its node had started last before it ended
}

// during reports whether the node had the copy at some time of a span.
func (c *held) during(from, to int64) bool { return c.from <= to && c.until >= from }

// replica is what one node has of a log.
type replica struct {
	node    string
	log     []*held                // with what was removed as too old
	start   int                    // how many of them were
	durable int64                  // position
	ahead   []*histories.NodeEvent // flushes that do not reach back to durable
	opened  int64                  // ns
	unclean int64                  // see histories.NodeEvent
}

// term is one time that a node began to lead.
type term struct {
	*histories.NodeEvent
	log     []*held // that it began with
	unclean bool
}

// slot is a few offsets of a partition, in any topic.
type slot struct {
	part int32
	from int64
}

const slotSize = 64 // offsets

func slotOf(part int32, offset int64) slot { return slot{part, offset &^ (slotSize - 1)} }

// logs is what the event logs say.
type logs struct {
	byID    map[logID]*replicated
	groups  map[string]logID // of the nodes that keep all partitions in one log
	batches map[slot][]*entry
	acks    map[slot][]told
	names   map[uint64]string      // of topics
	changes []*histories.NodeEvent // the first event that makes each topic, and those that delete one
}

// mostBatch bounds how many messages an entry is believed to have.
const mostBatch = 1 << 16

func replay(events *recorded.NodeLog) *logs {
	l := &logs{
		byID: make(map[logID]*replicated), groups: make(map[string]logID), batches: make(map[slot][]*entry),
		acks: make(map[slot][]told), names: make(map[uint64]string),
	}
	for _, e := range events.All() {
		if e.Kind == histories.NodeOpened && e.Topic == 0 {
			l.groups[e.Node] = logID{part: e.Group}
		}
		id, ok := l.groups[e.Node]
		if !ok {
			id = logID{e.Topic, e.Part}
		}
		g := l.byID[id]
		if g == nil {
			g = &replicated{entries: make(map[uint64]*entry), replicas: make(map[string]*replica)}
			l.byID[id] = g
		}
		r := g.replicas[e.Node]
		if r == nil {
			r = &replica{node: e.Node}
			g.replicas[e.Node] = r
		}
		l.apply(g, r, e)
	}
	return l
}

func (l *logs) apply(g *replicated, r *replica, e *histories.NodeEvent) {
	switch e.Kind {
	case histories.NodeAppended:
		r.become(l.intern(g, r, e), e.Time, replaced)
	case histories.NodeFound:
		l.intern(g, r, e) // the start that follows says where the log ends
	case histories.NodeOpened:
		r.open(g.entries[e.Chain], e)
	case histories.NodeFlushed:
		r.flush(new(*e))
	case histories.NodeCut:
		r.drop(index(r.log, e.End), e.Time, cut)
	case histories.NodeRemoved:
		r.remove(e)
	case histories.NodeBegun:
		r.begin(g.entries[e.Chain], e)
	case histories.NodeLed:
		g.terms = append(g.terms, term{new(*e), r.log, r.unclean != 0 && r.unclean == e.Epoch})
	case histories.NodeRecorded:
		g.elects = g.elects || e.Vote > 0
	case histories.NodeAssigned:
		g.elects, g.assigned, r.unclean = true, append(g.assigned, new(*e)), e.Unclean
	case histories.NodeAcknowledged:
		if at := slotOf(e.Part, e.Offset); e.End == 0 {
			l.acks[at] = append(l.acks[at], told{e.Node, e.Time, e.Offset, e.Topic})
		}
	}
}

// intern returns the entry that an event tells of.
func (l *logs) intern(g *replicated, r *replica, e *histories.NodeEvent) *entry {
	if x := g.entries[e.Chain]; x != nil && x.End == e.End {
		return x
	}
	x := &entry{told{e.Node, e.Time, e.Offset, e.Topic}, e.Epoch, e.From, e.End, e.Last, e.Producer, e.Generation, e.Sequence, e.Part, g, nil, nil}
	if i := index(r.log, e.From); i > 0 && e.From < e.End && r.log[i-1].End == e.From {
		x.parent = r.log[i-1].entry
	}
	g.entries[e.Chain] = x
	switch {
	case e.Makes != 0 && l.names[e.Makes] == "":
		l.names[e.Makes], l.changes = e.Name, append(l.changes, new(*e))
	case e.Deletes != 0:
		l.changes = append(l.changes, new(*e))
	case e.Makes == 0 && e.Topic != 0:
		for at := slotOf(e.Part, e.Offset); at.from <= e.Last && at.from-e.Offset < mostBatch; at.from += slotSize {
			l.batches[at] = append(l.batches[at], x)
		}
	}
	return x
}

// index returns how many entries of a log end at or before a position.
func index(log []*held, position int64) int {
	if n := len(log); n == 0 || log[n-1].End <= position {
		return n // mostly
	}
	return sort.Search(len(log), func(i int) bool { return log[i].End > position })
}

// has reports whether an entry is in a log.
func has(log []*held, x *entry) bool {
	i := index(log, x.End)
	return i > 0 && log[i-1].entry == x
}

// missing returns the entries up to x that the replica lacks, oldest first.
func (r *replica) missing(x *entry) (path []*entry) {
	for ; x != nil && !has(r.log, x); x = x.parent {
		path = append(path, x)
	}
	slices.Reverse(path)
	return path
}

// become makes x the last entry of the log.
func (r *replica) become(x *entry, now int64, how ending) {
	path, end := r.missing(x), x.End
	if len(path) > 0 {
		end = path[0].From
	}
	r.drop(index(r.log, end), now, how)
	for _, x := range path {
		c := &held{entry: x, node: r.node, from: now, until: histories.Never}
		r.log, x.copies = append(r.log, c), append(x.copies, c)
	}
}

// drop ends all copies but the first n.
func (r *replica) drop(n int, now int64, how ending) {
	if n == len(r.log) {
		return
	}
	for _, c := range r.log[max(n, r.start):] {
		r.end(c, now, how)
	}
	r.durable, r.ahead = min(r.durable, r.log[n].From), nil
	r.log, r.start = slices.Clip(r.log[:n]), min(r.start, n) // terms keep the old log
}

func (r *replica) end(c *held, now int64, how ending) {
	c.until, c.ending, c.flushed, c.opened = now, how, c.End <= r.durable, r.opened
}

// open takes a start of the node. x is its last entry; nil: none, or one that nobody wrote.
func (r *replica) open(x *entry, e *histories.NodeEvent) {
	switch {
	case e.End == 0:
		r.drop(0, e.Time, emptied)
	case x != nil && x.End == e.End:
		r.become(x, e.Time, reopened)
	default:
		r.drop(index(r.log, e.End), e.Time, reopened)
	}
	r.durable, r.opened = min(r.durable, e.End), e.Time
}

// flush notes that a segment is durable. Earlier ones may be noted later.
func (r *replica) flush(e *histories.NodeEvent) {
	r.ahead = append(r.ahead, e)
	for {
		i := slices.IndexFunc(r.ahead, func(f *histories.NodeEvent) bool { return f.From <= r.durable })
		if i < 0 {
			return
		}
		r.durable = max(r.durable, r.ahead[i].End)
		r.ahead = slices.DeleteFunc(r.ahead, func(f *histories.NodeEvent) bool { return f.End <= r.durable })
	}
}

// remove ends the copies before the new start of the log.
func (r *replica) remove(e *histories.NodeEvent) {
	for ; r.start < len(r.log) && r.log[r.start].End <= e.End; r.start++ {
		r.end(r.log[r.start], e.Time, removed)
	}
	r.durable = max(r.durable, e.End)
}

// begin replaces the log by an empty one that follows x in another node's log. The node counts as
// one that has removed all up to x, though it has no copies of them.
func (r *replica) begin(x *entry, e *histories.NodeEvent) {
	path, end := r.missing(x), e.End
	if len(path) > 0 {
		end = path[0].From
	}
	r.drop(index(r.log, end), e.Time, cut)
	r.remove(e)
	for _, x := range path {
		r.log = append(r.log, &held{entry: x})
	}
	r.start, r.durable, r.ahead = len(r.log), e.End, nil
}

// successor returns the term from which on the leaders lacked an entry; nil if the last one has it.
// That term may have begun before the entry was written, by a leader that had not heard of it.
func (x *entry) successor() (first *term) {
	for i := range x.log.terms {
		t := &x.log.terms[i]
		switch {
		case t.Time <= x.Time && t.Node == x.Node && t.Epoch == x.Epoch && !has(t.log, x):
			if first != nil && !related(first.log, t.log) {
				first = nil // the log has begun anew, and so have its epochs
			}
		case t.Time <= x.Time:
			if t.Epoch >= x.Epoch && t.Node != x.Node {
				first = t
			}
		case has(t.log, x):
			if first != nil && t.Epoch >= first.Epoch {
				first = nil
			}
		case first == nil && (t.Epoch >= x.Epoch || len(t.log) == 0 || !x.heldAt(t.Time)):
			first = t
		}
	}
	return first
}

// related reports whether two logs have the same beginning.
func related(a, b []*held) bool { return len(a) > 0 && len(b) > 0 && a[0].entry == b[0].entry }

func (x *entry) heldAt(now int64) bool {
	return slices.ContainsFunc(x.copies, func(c *held) bool { return c.during(now, now) })
}

// lastCopies returns the last copy of each node, in the order in which the nodes first had one.
func (x *entry) lastCopies() (all []*held) {
	for _, c := range x.copies {
		if i := slices.IndexFunc(all, func(o *held) bool { return o.node == c.node }); i >= 0 {
			all[i] = c
		} else {
			all = append(all, c)
		}
	}
	return all
}

// copyOf returns the last copy that a node got up to a time; nil for none.
func (x *entry) copyOf(node string, until int64) *held {
	for _, c := range slices.Backward(x.copies) {
		if c.node == node && c.from <= until {
			return c
		}
	}
	return nil
}
