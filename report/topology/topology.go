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

// Topology holds the leader history and final replica state of each partition.
//
// The leaders come from the best available source: the nodes' own event logs, or else samples
// (partition states that the harness polled during the run), or else the notes that the harness
// wrote to the history at the start, at manual failovers and after the recovery. In a run without
// terms, acknowledgements replace both of the latter if they show more.
type Topology struct {
	Nodes      []string    // sorted by node number
	Groups     int         // replication groups; partition p is in group p mod Groups
	Partitions []Partition // the partitions that existed at the end, sorted by number
	End        int64       // time of the last operation, in ns
	ByNodes    bool        // the leaders come from the nodes' event logs
	Sampled    bool        // the leaders come from samples; if neither flag is set, from the harness's notes
	ByAcks     bool        // the leaders of some partitions are the nodes that acknowledged writes
	IsQueue    bool        // the only partition is a queue
	ISRChanges []ISRChange // only the changes seen in samples
}

// Partition is one partition with its leaders and replicas.
type Partition struct {
	Number   int32  // within the run, as in histories.Op.Part
	Topic    string // empty if the run has only one topic
	Group    int
	Leaders  []Leadership // in time order; nil if no leader is known
	Replicas []Replica    // one for each of Topology.Nodes
}

// Leadership is a period in which one node led a partition.
type Leadership struct {
	Node  string
	Epoch int64  // 0 if unknown
	From  int64  // ns
	To    int64  // ns; when the leader stepped down, was replaced or exited, or the run ended
	After string // the fault or promotion that preceded this leadership, if any
	// Rivals are the earlier leaders that went on acknowledging writes, in a split brain.
	Rivals string
}

// Role is the role of a node for a partition at the end of the run.
type Role uint8

// The roles.
const (
	Unknown      Role = iota // it was not recorded whether the node has a replica
	None                     // the node has no replica
	Leader                   // the partition's leader
	Follower                 // a follower without ISR information; its log end offset shows its lag
	InSync                   // a follower in the ISR
	NotInSync                // a follower outside the ISR
	Unresponsive             // the node did not respond after the faults, and its log was not read
)

// Replica is the replica of a partition on one node at the end of the run.
type Replica struct {
	Role Role
	End  int64 // the log end offset, or histories.Unset if it was not read
}

// Of returns the topology of a run.
func Of(run *recorded.Run) *Topology {
	state := replayLeadership(run)
	t := &Topology{Groups: max(len(run.Events.Groups()), 1), End: run.End(), IsQueue: run.IsQueue()}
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
		for _, part := range finalPartitions(run) {
			observeNotes(run, state, part, histories.GroupOf(part, t.Groups))
		}
	}
	t.fill(run, state)
	t.ISRChanges = isrChanges(observed, t.Partitions)
	return t
}

// fill adds the partitions and nodes. The state may come from event logs, samples or notes.
func (t *Topology) fill(run *recorded.Run, state *replay.State) {
	ev, ends, members := run.Events, logEndOffsets(run), run.Events.Groups()
	isr := make(map[int32]*replay.Assignment)
	for _, part := range finalPartitions(run) {
		p := Partition{Number: part, Topic: run.Topics[part], Group: histories.GroupOf(part, t.Groups)}
		logs := partitionLogs(run, state, &p)
		p.Leaders, isr[part] = leaderships(run, state, logs), finalISR(logs)
		if acting := actingLeaderships(run, part, p.Leaders); acting != nil {
			p.Leaders, t.ByAcks = acting, true
		}
		attributeLeaderChanges(p.Leaders, run, p.Group)
		t.Partitions = append(t.Partitions, p)
	}
	t.Nodes = t.replicaNodes(members, ends, state)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		leader := cmp.Or(ev.Leader(p.Number), p.finalLeader(t.End))
		last := lastSample(ev, p.Number)
		for _, n := range t.Nodes {
			replica := Replica{Role: replicaRole(n, leader, members[p.Group], isr[p.Number]), End: histories.Unset}
			if log := last.Log(n); log != nil && log.Leads && last.Epoch == nil || t.ByAcks && p.leadsAt(n, t.End) {
				replica.Role = Leader // a split brain has several
			} else if assigned := last.Replicas; assigned != nil && !slices.Contains(assigned, n) && n != leader {
				replica.Role = None
			}
			if end, ok := ends[replicaKey{p.Number, n}]; ok {
				replica.End = end
			}
			if replica.End != histories.Unset && (replica.Role == None || replica.Role == Unknown) {
				replica.Role = Follower // the node joined the replication group later
			}
			if replica.Role != None && replica.End == histories.Unset && isUnresponsive(ev, n) {
				replica.Role = Unresponsive
			}
			p.Replicas = append(p.Replicas, replica)
		}
	}
}

// isUnresponsive reports whether the cluster failed to recover because a node did not respond.
func isUnresponsive(ev *histories.Events, node string) bool {
	return slices.ContainsFunc(ev.Unwell(), func(n histories.Noted) bool { return n.Note == histories.NoteAway && n.Node() == node })
}

// replicaKey identifies one replica of a partition.
type replicaKey struct {
	part int32
	node string
}

// logEndOffsets returns each replica's log end offset, from a direct read of its log (a scan) or,
// failing that, from the last sample.
func logEndOffsets(run *recorded.Run) map[replicaKey]int64 {
	ends := make(map[replicaKey]int64)
	for part := range run.Events.Observations {
		for _, l := range lastSample(run.Events, part).Logs {
			if !l.IsOnlyClaim() {
				ends[replicaKey{part, l.Node}] = l.End
			}
		}
	}
	for i := range run.Reads {
		if r := &run.Reads[i]; r.F == histories.Scan {
			ends[replicaKey{r.Part, r.Node}] = r.HW
		}
	}
	return ends
}

// finalPartitions returns the partitions that existed at the end of the run: those whose leader was
// recorded after the recovery or, if the run ended earlier, those whose topic was not deleted.
func finalPartitions(run *recorded.Run) []int32 {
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

// finalLeader returns the leader at the end of the run, or "" if none is known.
func (p *Partition) finalLeader(end int64) string {
	if n := len(p.Leaders); n > 0 && p.Leaders[n-1].To == end {
		return p.Leaders[n-1].Node
	}
	return ""
}

func (p *Partition) leadsAt(node string, end int64) bool {
	return slices.ContainsFunc(p.Leaders, func(l Leadership) bool { return l.Node == node && l.To == end })
}

// replicaRole returns a node's role in a partition with the given leader. isr may be nil.
func replicaRole(node, leader string, members []string, isr *replay.Assignment) Role {
	switch {
	case node == leader:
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

// replicaNodes returns all nodes that have replicas, sorted by node number.
func (t *Topology) replicaNodes(members map[int][]string, ends map[replicaKey]int64, state *replay.State) []string {
	all := slices.Concat(slices.Collect(maps.Values(members))...)
	for key := range ends {
		all = append(all, key.node)
	}
	for _, g := range state.Groups {
		for _, r := range g.Replicas {
			if r.Complete || t.Sampled { // a controller opens no log
				all = append(all, r.Node)
			}
		}
	}
	for i := range t.Partitions {
		for _, l := range t.Partitions[i].Leaders {
			all = append(all, l.Node)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) }) // n2 before n10
	return slices.Compact(all)
}
