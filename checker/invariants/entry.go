package invariants

import (
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// entry is one entry of a log. Logs that are equal up to an entry share it. A long run has
// millions, so it has only what the rules need of the event that told of it first.
type entry struct {
	Time, Epoch, From, End, Offset, Last int64
	Producer, Generation, Sequence       int64
	Chain, Topic                         uint64
	*changes
	Part      int32
	committed bool   // some leader that had it said that it has its copies
	copied    bool   // the same, and not with its own copy alone; see Kept
	missed    bool   // a new leader lacked it before it had its copies
	term      *term  // in which it was written; nil: unknown
	lostFrom  *term  // whose commit a later leader gave up with it; nil: it is not lost
	writer    *node  // who had it first
	members   *entry // the last one before it that named the group's members
	earlier   *entry // the batch that was written before at the same place; nil: none was
}

// changes is what only a few entries say. The others share an empty one.
type changes struct {
	Makes, Deletes uint64
	Name           string
	voters         []string // the members that have a vote from it on; nil: it does not change them
}

// electorate returns the entry that named the group's members last when x was the last one.
func (x *entry) electorate() *entry {
	if x == nil || x.voters != nil {
		return x
	}
	return x.members
}

// isBatch reports whether the entry has messages.
func (x *entry) isBatch() bool { return x.Topic != 0 }

// place is where a batch begins.
type place struct {
	topic  uint64
	part   int32
	offset int64
}

// catalog has the entries of a group.
type catalog struct {
	entries map[uint64]*entry                // by chain
	batches map[place]*recorded.Grid[*entry] // by partition and offset: the latest one
	free    []entry                          // they are allocated many at once
	none    changes
	found   []*entry // see batchesAt
}

// intern returns the entry that an event tells of.
func (g *group) intern(n *node, e *histories.NodeEvent) *entry {
	if x := g.entries[e.Chain]; x != nil && x.End == e.End {
		return x
	}
	if len(g.free) == 0 {
		g.free = make([]entry, min(1+len(g.entries), 1024))
	}
	x := &g.free[0]
	g.free, *x = g.free[1:], entry{
		Time: e.Time, Epoch: e.Epoch, From: e.From, End: e.End, Offset: e.Offset, Last: e.Last,
		Producer: e.Producer, Generation: e.Generation, Sequence: e.Sequence, Chain: e.Chain, Topic: e.Topic, Part: e.Part,
		changes: &g.none, writer: n, term: n.term, members: last(n.log).electorate(),
	}
	if e.Makes != 0 || e.Deletes != 0 || e.Name != "" || e.Voters != "" {
		x.changes = &changes{e.Makes, e.Deletes, e.Name, voters(e)}
	}
	g.entries[e.Chain] = x
	if g.writers[e.Epoch] == nil {
		g.writers[e.Epoch] = n
	}
	if x.isBatch() {
		grid := g.batches[partitionPlace(x.Topic, x.Part)]
		if grid == nil {
			grid = new(recorded.Grid[*entry])
			g.batches[partitionPlace(x.Topic, x.Part)] = grid
		}
		at := grid.At(x.Offset)
		x.earlier, *at = *at, x
	}
	return x
}

// batchesAt returns the batches that begin at the offset of an event, oldest first. They are valid
// until the next call.
func (g *group) batchesAt(e *histories.NodeEvent) []*entry {
	g.found = g.found[:0]
	if grid := g.batches[partitionPlace(e.Topic, e.Part)]; grid != nil {
		for x := grid.Get(e.Offset); x != nil; x = x.earlier {
			g.found = append(g.found, x)
		}
	}
	slices.Reverse(g.found)
	return g.found
}
