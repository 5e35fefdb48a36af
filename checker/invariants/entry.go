package invariants

import (
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// entry is one entry of a log. Logs that are equal up to an entry share it. A long run has
// millions, so it has only what the rules need of the event that told of it first.
type entry struct {
	Time, From, End, Offset, Last int64
	Chain                         uint64
	*origin
	Sequence  int32
	committed bool // some leader that had it said that it has its copies
	copied    bool // the same, and not with its own copy alone; see Kept
	missed    bool // a new leader lacked it before it had its copies
}

// origin is what many entries have in common. They share it: never assign to its fields, use share.
type origin struct {
	Epoch, Producer, Generation int64
	Topic                       uint64
	*changes
	term     *term  // in which it was written; nil: unknown
	writer   *node  // who had it first
	members  *entry // the last one before it that named the group's members
	earlier  *entry // the batch that was written before at the same place; nil: none was
	lostFrom *term  // whose commit a later leader gave up with it; nil: it is not lost
	Part     int32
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
	rising  []*entry                         // each that ended after all before it: nearly all do
	others  map[[2]uint64]*entry             // by chain and end
	batches map[place]*recorded.Grid[*entry] // by partition and offset: the latest one
	widest  int64                            // the most that a batch ends after its first offset
	origins map[origin]*origin
	free    []entry // they are allocated many at once
	none    changes
	found   []*entry // see batchesAt
}

func newCatalog(room int) catalog {
	return catalog{
		rising: make([]*entry, 0, room), others: make(map[[2]uint64]*entry),
		batches: make(map[place]*recorded.Grid[*entry]), origins: make(map[origin]*origin),
	}
}

// entries goes through all entries, in no order.
func (c *catalog) entries(yield func(int, *entry) bool) {
	for _, list := range [][]*entry{c.rising, slices.Collect(maps.Values(c.others))} {
		for i, x := range list {
			if !yield(i, x) {
				return
			}
		}
	}
}

// extend is append for a log. Logs that never lost an entry share their memory.
func (c *catalog) extend(log []*entry, x *entry) []*entry {
	if n := len(log); n < len(c.rising) && c.rising[n] == x && (n == 0 || &log[0] == &c.rising[0]) {
		return c.rising[: n+1 : n+1]
	}
	return append(log, x)
}

// intern returns the entry that an event tells of.
func (g *group) intern(n *node, e *histories.NodeEvent) *entry {
	key, i := [2]uint64{e.Chain, uint64(e.End)}, index(g.rising, e.End-1)
	if i < len(g.rising) && g.rising[i].End == e.End && g.rising[i].Chain == e.Chain {
		return g.rising[i]
	} else if x := g.others[key]; x != nil {
		return x
	}
	if len(g.free) == 0 {
		g.free = make([]entry, min(1+len(g.rising), 1024))
	}
	x := &g.free[0]
	g.free, *x = g.free[1:], entry{Time: e.Time, From: e.From, End: e.End, Offset: e.Offset, Last: e.Last, Sequence: int32(e.Sequence), Chain: e.Chain}
	o := origin{e.Epoch, e.Producer, e.Generation, e.Topic, &g.none, n.term, n, last(n.log).electorate(), nil, nil, e.Part}
	if e.Makes != 0 || e.Deletes != 0 || e.Name != "" || e.Voters != "" {
		o.changes = &changes{e.Makes, e.Deletes, e.Name, voters(e)}
	}
	if i == len(g.rising) {
		g.rising = append(g.rising, x)
	} else {
		g.others[key] = x
	}
	if g.writers[e.Epoch] == nil {
		g.writers[e.Epoch] = n
	}
	if e.Topic != 0 {
		grid := g.batches[partitionPlace(e.Topic, e.Part)]
		if grid == nil {
			grid = new(recorded.Grid[*entry])
			g.batches[partitionPlace(e.Topic, e.Part)] = grid
		}
		at := grid.At(x.Offset)
		o.earlier, *at = *at, x
		g.widest = max(g.widest, min(x.Last-x.Offset, math.MaxUint16)) // a file may say anything
	}
	g.share(x, o, nil)
	return x
}

// share gives an entry an origin, and says who has lost it.
func (c *catalog) share(x *entry, o origin, lostFrom *term) {
	o.lostFrom = lostFrom
	if x.origin = c.origins[o]; x.origin == nil {
		x.origin = new(o)
		c.origins[o] = x.origin
	}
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
