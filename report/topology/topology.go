// Package topology extracts each partition's leader history and final replica state from a recorded
// run.
//
// It works for every replication mode, finds no anomalies, and reports unrecorded state as unknown.
package topology

import (
	"cmp"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// Topology says who led each partition, and what each replica has.
type Topology struct {
	Nodes      []string    // in the order of their numbers
	Groups     int         // replication groups; partition p is in group p mod Groups
	Partitions []Partition // that there were in the end, by number
	End        int64       // ns: the last op
	ByNodes    bool        // the leaders come from the nodes' event logs
	Sampled    bool        // they come from observations; with neither, from the harness's notes
	ISRChanges []ISRChange // observed ones only
}

// Partition is one partition with its leaders and replicas.
type Partition struct {
	Number   int32  // within the run, as in histories.Op.Part
	Topic    string // empty where there is one topic only
	Group    int
	Leaders  []Leadership // in their order; nil: nobody knows of any
	Replicas []Replica    // one for each of Topology.Nodes
}

// Leadership is a period in which one node led a partition.
type Leadership struct {
	Node  string
	Epoch int64  // 0: unknown
	From  int64  // ns
	To    int64  // ns: when another one led, its process ended, or the run did
	After string // the fault, or the promote, after which it began to lead; empty: none
}

// Role is the role of a node for a partition at the end of the run.
type Role uint8

// The roles.
const (
	Unknown   Role = iota // nobody recorded whether it has a replica
	None                  // it has no replica
	Leader                //
	Follower              // of a group; whether it has everything is seen from its end
	InSync                // a follower that the controllers count as in sync
	NotInSync             // a follower that they do not
)

// Replica is the replica of a partition on one node at the end of the run.
type Replica struct {
	Role Role
	End  int64 // the offset at which its log ends; histories.Unset: it was not read
}

// Of returns the topology of a run.
func Of(run *recorded.Run) *Topology {
	state := replayLeadership(run)
	t := &Topology{Groups: max(len(run.Events.Groups()), 1), End: run.End()}
	for _, g := range state.Groups {
		t.ByNodes = t.ByNodes || hasLeadership(g)
		if g.ID.Topic == 0 {
			t.Groups = max(t.Groups, int(g.ID.Part)+1)
		}
	}
	observed := replay.Observed(run.Events)
	switch {
	case t.ByNodes:
	case slices.ContainsFunc(observed.Groups, hasLeadership):
		state, t.Sampled = observed, true
	default:
		notedLeaders(run, state, t.Groups)
	}
	t.fill(run, state)
	t.ISRChanges = isrChanges(observed, t.Partitions)
	return t
}

// fill adds the partitions and nodes. The state may come from event logs or from observations.
func (t *Topology) fill(run *recorded.Run, state *replay.State) {
	ev, ends, members := run.Events, endsOf(run), run.Events.Groups()
	isr := make(map[int32]*replay.Assignment)
	for _, part := range alive(run) {
		p := Partition{Number: part, Topic: run.Topics[part], Group: histories.GroupOf(part, t.Groups)}
		logs := logsOf(run, state, &p)
		p.Leaders, isr[part] = leaderships(run, state, logs), finalISR(logs)
		explain(p.Leaders, run, p.Group)
		t.Partitions = append(t.Partitions, p)
	}
	t.Nodes = t.nodes(members, ends, state)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		lead := cmp.Or(ev.Leader(p.Number), p.last(t.End))
		for _, n := range t.Nodes {
			replica := Replica{Role: role(n, lead, members[p.Group], isr[p.Number]), End: histories.Unset}
			if assigned := lastSample(ev, p.Number).Replicas; assigned != nil && !slices.Contains(assigned, n) && n != lead {
				replica.Role = None
			}
			if end, ok := ends[copyOf{p.Number, n}]; ok {
				replica.End = end
			}
			if replica.End != histories.Unset && (replica.Role == None || replica.Role == Unknown) {
				replica.Role = Follower // it joined its group later
			}
			p.Replicas = append(p.Replicas, replica)
		}
	}
}

// copyOf is a replica of a partition.
type copyOf struct {
	part int32
	node string
}

// endsOf returns where the log of each replica ends, by its scan or else by the last sample.
func endsOf(run *recorded.Run) map[copyOf]int64 {
	ends := make(map[copyOf]int64)
	for part := range run.Events.Observations {
		for _, l := range lastSample(run.Events, part).Logs {
			ends[copyOf{part, l.Node}] = l.End
		}
	}
	for i := range run.Reads {
		if r := &run.Reads[i]; r.F == histories.Scan {
			ends[copyOf{r.Part, r.Node}] = r.HW
		}
	}
	return ends
}

// alive returns the partitions that there were in the end: those whose leader was noted after the
// recovery or, if the run did not get there, those of topics that nobody deleted.
func alive(run *recorded.Run) []int32 {
	noted := make(map[int32]bool)
	for i := range run.Events.Notes {
		if n := &run.Events.Notes[i]; n.Note == histories.NoteLeader {
			noted[n.Part] = true
		}
	}
	if len(noted) > 0 {
		return slices.Sorted(maps.Keys(noted))
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(run.Topics)), func(part int32) bool {
		return run.Part(part) != nil && run.Part(part).Over.Is()
	})
}

// last returns who led when the run ended; empty: nobody, or nobody knows.
func (p *Partition) last(end int64) string {
	if n := len(p.Leaders); n > 0 && p.Leaders[n-1].To == end {
		return p.Leaders[n-1].Node
	}
	return ""
}

// role returns what a node is for a partition that lead leads. isr may be nil.
func role(node, lead string, members []string, isr *replay.Assignment) Role {
	switch {
	case node == lead:
		return Leader
	case isr != nil && isr.InSync(node):
		return InSync
	case isr != nil:
		return NotInSync
	case slices.Contains(members, node):
		return Follower
	case members != nil:
		return None
	}
	return Unknown
}

// nodes returns all nodes that have replicas, in the order of their numbers.
func (t *Topology) nodes(members map[int][]string, ends map[copyOf]int64, state *replay.State) []string {
	all := make(map[string]bool)
	for _, group := range members {
		for _, n := range group {
			all[n] = true
		}
	}
	for at := range ends {
		all[at.node] = true
	}
	for _, g := range state.Groups {
		for _, r := range g.Replicas {
			if r.Complete || t.Sampled { // a controller opens no log
				all[r.Node] = true
			}
		}
	}
	for i := range t.Partitions {
		for _, l := range t.Partitions[i].Leaders {
			all[l.Node] = true
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) // n2 before n10
	})
}
