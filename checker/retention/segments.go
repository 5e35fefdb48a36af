package retention

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/histories"
)

// offsetsTopic is the only compacted topic of a run. Its segments go whatever their age, and the
// last record of each key stays.
const offsetsTopic = "__consumer_offsets"

// logID names a replicated log: that of a group or, where each partition has its own, that one.
type logID struct {
	topic uint64
	part  int32 // without a topic: the group
}

// replica is one node's copy of a log.
type replica struct {
	node string
	log  logID
}

// disks is what the nodes' events say that their logs hold.
type disks struct {
	shared  map[string]logID                   // of the nodes that keep all partitions in one log
	entries map[replica][]*histories.NodeEvent // since the last removal, without gaps
	written map[uint64]int64                   // by chain: when the first node appended the entry, ns
	longest map[logID]int64                    // the highest end that any replica has had
	exempt  map[uint64]bool                    // topics that are deleted, or compacted
}

// segments judges each removal in the nodes' event logs by the real sizes and times of the entries.
// What clients sent gives only a generous bound of those.
func (c *retention) segments(set *finding.Set, asked trims) {
	d := disks{
		shared: make(map[string]logID), entries: make(map[replica][]*histories.NodeEvent),
		written: make(map[uint64]int64), longest: make(map[logID]int64), exempt: make(map[uint64]bool),
	}
	for _, e := range c.v.NodeLog().All(histories.NodeOpened, histories.NodeAppended, histories.NodeRemoved) {
		if e.Kind == histories.NodeOpened && e.Topic == 0 {
			d.shared[e.Node] = logID{part: e.Group}
		}
		if e.Kind == histories.NodeOpened {
			continue
		}
		id, ok := d.shared[e.Node]
		if !ok {
			id = logID{e.Topic, e.Part}
		}
		r := replica{e.Node, id}
		if e.Kind == histories.NodeAppended {
			d.append(r, new(*e))
			continue
		}
		x := d.remove(r, e)
		if x == nil {
			continue
		}
		age, behind := e.Time-d.written[x.Chain], d.longest[id]-x.End
		if !c.allows(age, behind) && x.Last >= asked.by(x.Part, e.Time) {
			set.Add(checker.Anomaly{
				Class: checker.Invariant, Part: -1, Witnesses: []int64{},
				Explanation: fmt.Sprintf("retention removes only what is old enough or has enough behind it: at %s %s removed offset %d of partition %d, which was %s old and had %d bytes behind it",
					histories.Seconds(e.Time), e.Node, x.Last, x.Part, histories.Seconds(age), behind),
			})
		}
	}
}

func (d *disks) append(r replica, e *histories.NodeEvent) {
	log := d.entries[r]
	for len(log) > 0 && log[len(log)-1].End != e.From { // it was cut, or begins elsewhere
		log = log[:len(log)-1]
	}
	d.entries[r], d.longest[r.log] = append(log, e), max(d.longest[r.log], e.End)
	if _, ok := d.written[e.Chain]; !ok {
		d.written[e.Chain] = e.Time
	}
	if e.Deletes != 0 {
		d.exempt[e.Deletes] = true
	}
	if e.Makes != 0 && e.Name == offsetsTopic {
		d.exempt[e.Makes] = true
	}
}

// remove returns the last batch that a removal takes from a topic that is not exempt; nil if there
// is none, or the entries are not known.
func (d *disks) remove(r replica, e *histories.NodeEvent) *histories.NodeEvent {
	log := d.entries[r]
	n := 1 + slices.IndexFunc(log, func(x *histories.NodeEvent) bool { return x.End == e.End && x.Chain == e.Chain })
	d.entries[r] = log[n:]
	for _, x := range slices.Backward(log[:n]) {
		if x.Last > 0 && !d.exempt[x.Topic] {
			return x
		}
	}
	return nil
}

// appended returns what the nodes' event logs say was appended to the logs of a partition's group.
func (c *retention) appended(part int32) *log {
	if c.stored == nil {
		c.stored = emptyLogs(c.groups)
		groups, seen := make(map[string]int32), make(map[uint64]bool)
		for _, e := range c.v.NodeLog().All(histories.NodeOpened, histories.NodeAppended) {
			if e.Kind == histories.NodeOpened {
				groups[e.Node] = e.Group
			} else if !seen[e.Chain] {
				seen[e.Chain] = true
				l := c.stored[histories.GroupOf(groups[e.Node], c.groups)]
				l.begun = append(l.begun, sum{e.Time, l.begun[len(l.begun)-1].bytes + e.End - e.From})
				l.over = l.begun
			}
		}
	}
	return c.stored[histories.GroupOf(part, c.groups)]
}
