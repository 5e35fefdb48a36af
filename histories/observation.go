package histories

import (
	"fmt"
	"slices"
)

// NoteObserved is the kind of history entry in which the harness records the results of querying
// the cluster: Event.Observations or Event.Settings. They are collected in the fields of Events
// with the same names, and not in Events.Notes.
const NoteObserved = "observed"

// Observation is a snapshot of one partition's leader, ISR and replica logs. It uses the same
// partition numbers and offsets as the history's ops. It is not atomic: each value was read at some
// time from Asked to Answered. An empty or nil field was not observed, so its value is unknown.
type Observation struct {
	Part     int32 `json:"part"`
	Asked    int64 `json:"asked"`    // request time, in ns since the start of the run
	Answered int64 `json:"answered"` // response time, in ns
	// Leader is the leader with the highest epoch that any node reported or, without epochs, the one
	// that last acknowledged a write. It may be out of date if only an isolated node responded: compare
	// the epochs.
	Leader     string `json:"leader,omitempty"`
	Leaderless bool   `json:"leaderless,omitempty"` // the system reported that there is no leader
	Epoch      *int64 `json:"epoch,omitempty"`      // the leader epoch, or Raft term
	// Terms lists the leader epochs whose start offset is known, oldest first. Those that an
	// earlier observation recorded are omitted.
	Terms    []TermStart  `json:"terms,omitempty"`
	Replicas []string     `json:"replicas,omitempty"` // the assigned replicas
	ISR      []string     `json:"isr,omitzero"`       // an ISR that was seen to be empty is not nil
	Logs     []ReplicaLog `json:"logs,omitempty"`     // the logs of the replicas that responded
}

// TermStart is the start offset of a leader epoch: when elected, its leader had no message at Start
// or beyond.
type TermStart struct {
	Epoch  int64  `json:"epoch"`
	Start  int64  `json:"start"`
	Leader string `json:"leader,omitempty"`
}

// ReplicaLog is the observed extent of one replica's log.
type ReplicaLog struct {
	Node string `json:"node"`
	End  int64  `json:"end"` // the log end offset
	// AtLeast marks End as a lower bound: it does not show that the replica lacks anything.
	AtLeast bool `json:"at_least,omitempty"`
	// Epoch is the leader epoch of the replica's last entry. It may be a later epoch, if the
	// replica's log is a prefix of the log of that epoch's leader. If Epoch is nil, the replica may
	// have diverged from the leader.
	Epoch   *int64 `json:"epoch,omitempty"`
	Start   *int64 `json:"start,omitempty"`   // the log start offset
	Flushed *int64 `json:"flushed,omitempty"` // all messages below this offset are on disk
	// Leads means that the node claimed to be the leader, possibly of an old epoch.
	Leads bool `json:"leads,omitempty"`
}

// Log returns the log of a node, or nil if it was not observed.
func (o *Observation) Log(node string) *ReplicaLog {
	if i := slices.IndexFunc(o.Logs, func(l ReplicaLog) bool { return l.Node == node }); i >= 0 {
		return &o.Logs[i]
	}
	return nil
}

// Leaders returns the node that the sample names as the leader, and the others that claimed to lead.
func (o *Observation) Leaders() (nodes []string) {
	if o.Leader != "" {
		nodes = append(nodes, o.Leader)
	}
	for _, l := range o.Logs {
		if l.Leads && l.Node != o.Leader {
			nodes = append(nodes, l.Node)
		}
	}
	return nodes
}

// IsOnlyClaim reports whether nothing is known of the node's log, except that the node claimed to lead.
func (l *ReplicaLog) IsOnlyClaim() bool { return l.Leads && l.AtLeast && l.End == 0 }

// Source says how the value of a setting is known.
type Source string

// Sources of a setting.
const (
	SourceRead    Source = "read"    // the system reported it
	SourceStated  Source = "stated"  // the user stated it, or assay configured it
	SourceAssumed Source = "assumed" // neither: the value is a guess
)

// EffectiveSetting is the value of a setting when the workload began.
type EffectiveSetting struct {
	Name   string `json:"name"` // as in --set
	Value  string `json:"value"`
	Source Source `json:"source"`
}

// Dropped is the unflushed data that a power loss destroyed.
type Dropped struct {
	// Nodes are those whose disks were measured. One that has no entry in Files lost nothing.
	Nodes []string      `json:"nodes,omitempty"`
	Files []DroppedFile `json:"files,omitempty"`
}

// DroppedFile is a file that a power loss changed.
type DroppedFile struct {
	Node  string `json:"node"`
	Path  string `json:"path"`  // relative to the node's disk
	Bytes int64  `json:"bytes"` // may be 0 if only a directory entry was lost
	// Parts are the partitions whose messages the file holds. If it is empty, the file may matter to
	// any partition, unless it is Unrelated.
	Parts     []int32 `json:"parts,omitempty"`
	Unrelated bool    `json:"unrelated,omitempty"` // no message depends on the file
	// Synced is the part of Bytes that had been synced. It was lost because the file's directory entry
	// had not been.
	Synced int64 `json:"synced,omitempty"`
}

// Of returns the changed files of a node that may matter to a partition, and whether the node's disk
// was measured. d may be nil.
func (d *Dropped) Of(node string, part int32) (files []DroppedFile, measured bool) {
	if d == nil {
		return nil, false
	}
	for _, f := range d.Files {
		if f.Node == node && !f.Unrelated && (len(f.Parts) == 0 || slices.Contains(f.Parts, part)) {
			files = append(files, f)
		}
	}
	return files, slices.Contains(d.Nodes, node)
}

// NewObservedNote returns the note that records the evidence in e.
func NewObservedNote(e Event) Op {
	op := NewNote(NoteObserved)
	op.Event = &e
	return op
}

// Assumed reports whether the value of a setting was recorded as a guess.
func (e *Events) Assumed(name string) bool { return e.Settings[name].Source == SourceAssumed }

// addEvidence collects the contents of a NoteObserved.
func (e *Events) addEvidence(event *Event) {
	if e.Observations == nil {
		e.Observations, e.Settings = make(map[int32][]Observation), make(map[string]EffectiveSetting)
	}
	for _, o := range event.Observations {
		observations := e.Observations[o.Part]
		pos := len(observations)
		for pos > 0 && observations[pos-1].Answered > o.Answered {
			pos--
		}
		e.Observations[o.Part] = slices.Insert(observations, pos, o)
	}
	for _, s := range event.Settings {
		e.Settings[s.Name] = s
	}
}

// checkEvidence returns an error if the evidence in e is malformed.
func (e *Event) checkEvidence() error {
	for _, o := range e.Observations {
		if o.Part < 0 || o.Asked < 0 || o.Answered < o.Asked {
			return fmt.Errorf("invalid observation of partition %d from %d to %d", o.Part, o.Asked, o.Answered)
		}
	}
	for _, s := range e.Settings {
		if s.Source != SourceRead && s.Source != SourceStated && s.Source != SourceAssumed {
			return fmt.Errorf("unknown source %q of setting %s (want read, stated or assumed)", s.Source, s.Name)
		}
	}
	return nil
}
