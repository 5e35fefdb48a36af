// Package replay reconstructs the state of replicated logs from node events: the leader terms, the
// in-sync replicas (ISR), and the entries on each replica. It checks nothing and knows no faults.
//
// The state has two layers. Leadership (roles, terms, ISR) is always tracked, and its size depends
// only on the number of elections. Log contents are tracked on request, at 64 bytes per entry.
// A Trace adds the lifetime of every copy, for causes and reports.
//
// There are two kinds of input. An event log is complete: it reports everything that a replica did
// since it was opened. An Observation is a sample taken from outside, and says nothing about the
// time between samples. Callers must not treat missing data as a fact: see Replica.Complete,
// Presence and Unknown. A real-time event log is complete except for its gaps: see Gap.
//
// A position counts bytes of log, an offset counts messages of a partition, and times are
// nanoseconds since the start of the run. All exported fields are read-only.
package replay

import (
	"iter"
	"slices"

	"github.com/assay-project/assay/histories"
)

// Detail selects how much a State tracks.
type Detail uint8

// Levels of detail.
const (
	Leadership Detail = iota // roles, terms, the ISR, and where each log starts and ends
	Contents                 // also the entries of each replica, and which are flushed or committed
)

// LogID identifies a replicated log: that of a topic partition or, if Topic is 0, the log that all
// partitions of the replication group Part share.
type LogID struct {
	Topic uint64
	Part  int32
}

// State is the state of all replicated logs after some input. It is not safe for concurrent use.
type State struct {
	Groups   []*Group // in order of first appearance
	Topics   Topics
	Restarts []Restart // in order of time

	detail       Detail
	groups       map[LogID]*Group
	shared       map[string]*Replica // by node, for nodes that have one log for all partitions
	processes    map[string]*process
	perPartition bool                              // some node has opened a log for a single partition
	found        map[string][]*histories.NodeEvent // NodeFound events that wait for their NodeOpened
	capacity     int                               // see Reserve
}

// Group is a replicated log with its replicas.
type Group struct {
	ID       LogID
	Replicas []*Replica // in order of first appearance
	// Bootstraps counts how often a group with elected leaders started from empty disks. Its epochs
	// start again each time.
	Bootstraps int
	Elects     bool    // votes or a controller choose the leaders, rather than an operator
	Terms      []*Term // in the order in which they began
	// Assignments are the controller's decisions in increasing order of version, each as it was
	// first seen. Every observed ISR adds one too.
	Assignments []*Assignment

	leaders map[int64]*Replica    // the first leader of each epoch
	byEpoch map[int64]*Assignment // the newest assignment of each epoch
	catalog
}

// Replica is one node's copy of a replicated log.
type Replica struct {
	Node  string
	Group *Group
	// Complete reports that the replica has an event log. Otherwise it was only observed, and a zero
	// field means "not observed".
	Complete bool
	Snapshot          // after the replica's last event
	Prev     Snapshot // before that event
	// Dropped are the entries that the last event took from the end of the log. Entries before
	// Start do not count as dropped by a log reset.
	Dropped Log
	// Resurrected reports that the last restart brought back entries that had been truncated.
	Resurrected bool

	process *process
	past    []pastLog
	flushed []positionRange // flushed ranges beyond Durable
}

// Snapshot is the state of a replica at one time. It is unrelated to Raft snapshots.
type Snapshot struct {
	Role
	Opened     int64 // time of the last start; 0: none
	LastEvent  int64 // time of the last event
	Start      int64 // position before which retention or a log reset removed the entries
	End        int64 // position of the log's end, as the node reported it
	DiskFailed bool  // a write or sync has failed since the last start

	// Log and Durable are tracked only at the Contents level of detail. Log includes the entries
	// before Start, if they are known.
	Log     Log
	Durable int64 // position up to which the log is flushed
}

// New returns an empty state.
func New(detail Detail) *State {
	return &State{
		detail:    detail,
		processes: make(map[string]*process),
		groups:    make(map[LogID]*Group),
		shared:    make(map[string]*Replica),
		found:     make(map[string][]*histories.NodeEvent),
	}
}

// Walk applies the events in order, and yields each with its replica after applying it. It omits
// those for which Apply returns nil. An event is valid only until the next one.
func (s *State) Walk(events Events) iter.Seq2[*Replica, *histories.NodeEvent] {
	return func(yield func(*Replica, *histories.NodeEvent) bool) {
		for _, e := range events.All {
			if r := s.Apply(e); r != nil && !yield(r, e) {
				return
			}
		}
	}
}

// Apply updates the state with one event, and returns the event's replica. It returns nil if the
// log is not known: its topic was deleted, or the event precedes the log's first NodeOpened.
func (s *State) Apply(e *histories.NodeEvent) *Replica {
	s.Topics.add(e)
	if e.Kind == histories.NodeFound && s.detail == Contents {
		s.found[e.Node] = append(s.found[e.Node], new(*e))
	}
	r := s.replicaOf(e)
	if r == nil {
		return nil
	}
	r.Prev, r.Dropped, r.LastEvent = r.Snapshot, nil, e.Time
	if e.Kind == histories.NodeAppended && e.From == 0 && e.Voters != "" {
		r.Group.bootstrap()
	}
	if s.detail == Contents && r.Complete {
		s.applyContents(r, e)
	}
	s.trackProcess(r, e)
	r.applyBounds(e)
	r.applyRole(e)
	return r
}

// Group returns the group of a log, or nil if it has not appeared.
func (s *State) Group(id LogID) *Group { return s.groups[id] }

// Replica returns a node's replica, or nil if it has not appeared. The group may be nil.
func (g *Group) Replica(node string) *Replica {
	if g == nil {
		return nil
	}
	for _, r := range g.Replicas {
		if r.Node == node {
			return r
		}
	}
	return nil
}

// Nodes returns the node names of the replicas.
func (g *Group) Nodes() []string {
	names := make([]string, len(g.Replicas))
	for i, r := range g.Replicas {
		names[i] = r.Node
	}
	return names
}

func (s *State) replicaOf(e *histories.NodeEvent) *Replica {
	if r := s.shared[e.Node]; r != nil {
		return r
	}
	id := LogID{e.Topic, e.Part}
	if e.Topic == 0 {
		id.Part = e.Group
	}
	switch {
	case e.Topic == 0 && s.perPartition:
		return nil
	case e.Kind == histories.NodeOpened:
		r := s.group(id).replica(e.Node)
		r.Complete = true
		if e.Topic == 0 {
			s.shared[e.Node] = r
		} else {
			s.perPartition = true
		}
		return r
	case e.Kind == histories.NodeFound:
		return s.groups[id].Replica(e.Node)
	}
	return s.group(id).replica(e.Node)
}

// group is like Group, but creates a missing group.
func (s *State) group(id LogID) *Group {
	g := s.groups[id]
	if g == nil {
		g = &Group{ID: id, leaders: make(map[int64]*Replica), byEpoch: make(map[int64]*Assignment)}
		if s.detail == Contents {
			g.catalog = newCatalog(s.capacity)
		}
		s.groups[id] = g
		s.Groups = append(s.Groups, g)
	}
	return g
}

// Reserve sets the expected number of entries in each group. It only saves memory.
func (s *State) Reserve(entries int) { s.capacity = entries }

// replica is like Replica, but creates a missing replica.
func (g *Group) replica(node string) *Replica {
	r := g.Replica(node)
	if r == nil {
		r = &Replica{Node: node, Group: g}
		g.Replicas = append(g.Replicas, r)
	}
	return r
}

// bootstrap handles a group that starts from scratch, and so reuses its epochs. If every replica is
// empty, it forgets which node led and wrote in each epoch.
func (g *Group) bootstrap() {
	if slices.ContainsFunc(g.Replicas, func(r *Replica) bool { return r.End > 0 }) {
		return
	}
	g.Bootstraps++
	clear(g.leaders)
	clear(g.writers)
}

// applyBounds updates the log's start and end positions and the disk state, which need no log
// contents.
func (r *Replica) applyBounds(e *histories.NodeEvent) {
	switch e.Kind {
	case histories.NodeOpened:
		r.Opened, r.End, r.DiskFailed = e.Time, e.End, false
		if e.End < r.Start { // the disk was replaced
			r.Start = 0
		}
	case histories.NodeAppended:
		r.End = e.End
	case histories.NodeCut:
		r.End = min(r.End, e.End)
	case histories.NodeRemoved:
		r.Start = e.End
	case histories.NodeBegun:
		r.Start, r.End = e.End, e.End
	case histories.NodeFailed:
		r.DiskFailed = true
	}
}
