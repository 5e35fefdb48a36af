package histories

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The kinds of notes. A note is a history entry in which the harness records a cluster event. Its
// Op.F is Note, and its Op.Fault is one of these constants. A group is a replication group, and a
// promotion is a manual failover.
const (
	// NoteGroup records a replication group at the start of the workload: Op.Part is its number, and
	// Op.Node lists its members, leader first. If Op.Err is set, the group has no leader.
	NoteGroup = "group"
	// NoteLeader states, after the recovery, that Op.Node leads partition Op.Part.
	NoteLeader = "leader"
	// NotePromote records a promotion: Op.Part is the group, Op.Node the leader, and Op.Event has the
	// details. If Op.Err is set, the promotion was rejected.
	NotePromote = "promote"
	// NoteRefused records that a promotion in group Op.Part was rejected with Op.Err. It may be
	// retried immediately.
	NoteRefused = "refused"
	// NoteCaughtUp records that a node with a damaged disk has caught up with the log that its
	// leader had when the node restarted.
	NoteCaughtUp = "caught-up"
	// NoteWell records that every group was healthy during the workload, with no fault active.
	NoteWell = "well"
	// NoteSetting records that the system has acknowledged Event.Setting for the topic of partition
	// 0. A setting without a value means that the harness is about to request its removal.
	NoteSetting = "setting"
	// NoteLoad records the end of the load phase, in which clients run the workload while faults
	// are injected. Event.Load has its statistics.
	NoteLoad = "load"
	// NoteRecovery records that the cluster has recovered. If Op.Err is set, the recovery timed
	// out.
	NoteRecovery = "recovery"
	// NoteAway precedes a failed NoteRecovery, and records that Op.Node of group Op.Part does not
	// respond. Op.Event has the cause, and Op.Err the node's own reason, if any.
	NoteAway = "away"
	// NoteLags is like NoteAway, for a node that responds but has not caught up.
	NoteLags = "lags"
	// NoteUnwell records in Op.Err any other reason why group Op.Part is unhealthy. If the leader is
	// unavailable, Op.Node names it.
	NoteUnwell = "unwell"
	// NoteSeen records in Op.Effect the state of an existing cluster: reachable nodes, leaders and
	// in-sync replicas. No checker reads it.
	NoteSeen = "seen"
	// NoteTopicGone records that the healthy nodes Op.Node keep reporting partition Op.Part as
	// unknown. While they do, a final read of it is recorded as empty.
	NoteTopicGone = "topic-gone"
	// NoteTopicReplaced records that the topic of partition Op.Part was recreated under the same
	// name, although the workload did not delete it.
	NoteTopicReplaced = "topic-replaced"
	// NoteUserTopicGone records that a user's topic, which the user may delete at any time, is gone
	// or was replaced. Event.Age is the time since it was last seen.
	NoteUserTopicGone = "user-topic-gone"
	// NoteFaultsHalted records that no more faults are injected, because the nodes Op.Node did not
	// catch up.
	NoteFaultsHalted = "faults-halted"
	// NoteEpisode records the end of an episode, which is a numbered sequence of steps in the fault
	// plan. Event.Episode is its number. If Op.Err is set, the episode was skipped.
	NoteEpisode = "episode"
	// NoteWaitExpired records that episode Event.Episode continued without a state for which it had waited.
	// Op.Err names the step and the state.
	NoteWaitExpired = "wait-expired"
	// NoteDiskUnused records that the nodes Op.Node stored no message on the disks that faults affect.
	// Op.Err has the measurement.
	NoteDiskUnused = "disk-unused"
	// NoteInterrupted states that the run ended early. Err says what it was waiting for, if anything.
	NoteInterrupted = "interrupted"
	// NoteDoubt records in Op.Err why the environment may have destroyed more data than the
	// recorded faults account for.
	NoteDoubt = "doubt"
	// NoteHungCall names in Op.Err the methods of a user's client whose calls never returned.
	NoteHungCall = "hung-call"
	// NoteRejectedWrite records that a node, Op.Node, rejected a write which another node then acknowledged.
	// It first did so Event.Age earlier. Only a user's client without a status records it.
	NoteRejectedWrite = "rejected-write"
	// NoteNoSyncOverlap records that no write could overlap a slow sync, because ptrace was denied.
	NoteNoSyncOverlap = "no-sync-overlap"
	// NoteDeniedWrite quotes in Op.Err the first report of a node, Op.Node, that it could not write to
	// the host's files. The write happened at most Event.Age earlier.
	NoteDeniedWrite = "denied-write"
	// NoteOverload records that the test machine was overloaded for the preceding Event.Age.
	NoteOverload = "overload"
	// NoteBroken records in Op.Err that the test environment failed, so the run has no verdict.
	NoteBroken = "broken"
)

// Harm is the kind of data that a fault can destroy. It is one of four descriptions of an
// injection. Traits say how the fault acts, Outcome says whether it worked, and Op.Effect is the
// measured result as text.
type Harm string

// The zero Harm means "not recorded". That occurs only in format 1, where the fault's name implies
// its impact. Each comment below ends with example faults.
const (
	HarmNone     Harm = "none"     // nothing: kill, pause, partition, ...
	HarmUnsynced Harm = "unsynced" // bytes and directory entries that were not synced: power
	HarmDisk     Harm = "disk"     // everything on the disk: wipe
	HarmBits     Harm = "bits"     // log contents, the log's tail or a metadata file: corrupt
	// HarmWrites destroys no stored data, but writes, syncs or reads fail, and the node may mark the
	// disk as failed: fsync, full, unreadable.
	HarmWrites Harm = "writes"
	// HarmLeadership changes the leader, and replicas truncate entries that it lacks: promote.
	HarmLeadership Harm = "leadership"
	// HarmMembers removes the node from its group, so messages have fewer replicas: remove.
	HarmMembers Harm = "members"
)

// knownHarms lists the valid values of Harm.
var knownHarms = [...]Harm{HarmNone, HarmUnsynced, HarmDisk, HarmBits, HarmWrites, HarmLeadership, HarmMembers}

// Known reports whether h is one of the constants above.
func (h Harm) Known() bool { return slices.Contains(knownHarms[:], h) }

// UnmarshalText implements encoding.TextUnmarshaler. An unknown value is an error: treating it as
// harmless would report an allowed loss as a violation.
func (h *Harm) UnmarshalText(b []byte) error {
	if !Harm(b).Known() {
		return fmt.Errorf("unknown harm %q (want one of %q)", b, knownHarms)
	}
	*h = Harm(b)
	return nil
}

// Event holds the details of a note, or of an op of the nemesis (the fault injector): an injection,
// or the heal that ends it. Client ops have none.
type Event struct {
	// Strike is the injection number, from 1. It links an injection to its heal.
	Strike int `json:"strike,omitempty"`
	// Harm is the kind of data that the fault can destroy.
	Harm Harm `json:"harm,omitempty"`
	// Traits say how the fault acts, such as by crashing a process or cutting network links.
	Traits Traits `json:"traits,omitempty"`
	// Scenario names the scenario that an injection is a step of. It is for reports only.
	Scenario string `json:"scenario,omitempty"`
	// Episode is the injection's episode, which is a numbered entry of the fault plan, from 1. It
	// is for reports only.
	Episode int `json:"episode,omitempty"`
	// Outcome says whether the fault took effect. A heal records it; so does an injection whose
	// result is already known.
	Outcome Outcome `json:"outcome,omitempty"`
	// Instant marks a one-shot fault that needs no heal, such as a promotion.
	Instant bool `json:"instant,omitempty"`
	// Promote holds the details of a NotePromote.
	Promote *Promote `json:"promote,omitempty"`
	// Held holds replica states: of the affected groups just before an injection, or of the nodes that
	// responded to a promotion. Unresponsive nodes are omitted. It is nil if not recorded.
	Held []Held `json:"held,omitempty"`
	// Load holds the details of a NoteLoad.
	Load *Load `json:"load,omitempty"`
	// Apart, on a heal, describes the network partition. It is nil if unknown.
	Apart *Apart `json:"apart,omitempty"`
	// Links, on an injection, are the only links that a partial network partition cuts.
	Links *Links `json:"links,omitempty"`
	// DiskStop, on an injection, is the disk step for which the fault waited.
	DiskStop *DiskStop `json:"disk_stop,omitempty"`
	// Cause is why the node of a NoteAway or NoteLags is unhealthy, or why a promotion was rejected.
	Cause Cause `json:"cause,omitempty"`
	// Setting holds the name=value of a NoteSetting.
	Setting string `json:"setting,omitempty"`
	// Age is the time in ns since the last check that did not find what the note records, unless the note
	// defines it otherwise.
	Age int64 `json:"age_ns,omitempty"`
	// Version holds the details of a NoteVersion.
	Version *VersionChange `json:"version,omitempty"`
	// Exit holds the details of a NoteExit.
	Exit *Exit `json:"exit,omitempty"`
	// Dropped, on a heal, is the data that a power loss destroyed. It is nil if not measured.
	Dropped *Dropped `json:"dropped,omitempty"`
	// ClockOffset, on a heal, is how far the nodes' wall clocks were ahead, in ns. It may be negative.
	ClockOffset int64 `json:"clock_offset,omitempty"`
	// Late, on a heal, has the requests that the fault delivered late. It is nil if there were none.
	Late *Deliveries `json:"late,omitempty"`

	// The remaining fields belong to a NoteObserved.
	Observations []Observation      `json:"observations,omitempty"`
	Settings     []EffectiveSetting `json:"settings,omitempty"`
}

// Apart is a period in which the affected nodes were certainly partitioned from the others: no
// request between the two sides completed within it.
type Apart struct {
	From int64 `json:"from"` // ns since the start of the run, when the fault had taken effect
	To   int64 `json:"to"`   // ns, when its heal began
	// Sides means that the affected nodes could still reach each other. Otherwise each was isolated.
	Sides bool `json:"sides,omitempty"`
}

// DiskStop says where a node's disk had stopped when a fault crashed the node. A step is an operation and
// a path, such as "rename=snapshot.tmp".
type DiskStop struct {
	Node   string `json:"node"`
	After  string `json:"after"`            // the last step that took effect
	Before string `json:"before,omitempty"` // the next step, if the node had begun one
	// Others are the further nodes whose disks were seen to have stopped after the same step.
	Others []string `json:"others,omitempty"`
}

// Nodes returns Node and Others.
func (s *DiskStop) Nodes() []string { return append([]string{s.Node}, s.Others...) }

// Links describes a partial network partition: it cuts the link from each node of From to each node of To, and
// the reverse unless the fault has CutsOneWay. The injection lists the nodes of both sides. It records no Apart,
// because the remaining nodes reach both sides and may relay between them.
type Links struct {
	From []string `json:"from"`
	To   []string `json:"to"`
}

// String returns a label such as "n1,n2 from n4".
func (l *Links) String() string {
	return strings.Join(l.From, ",") + " from " + strings.Join(l.To, ",")
}

// Load holds the statistics of a finished load phase that cannot be derived from its ops.
type Load struct {
	Invoked int64 `json:"invoked"` // ops that the history should have; 0: not counted
	Starved int64 `json:"starved"` // ops that were due, but never invoked: every process was busy
	Done    bool  `json:"done"`    // the workload ran out of ops before the time limit
}

// Held is the state of one replica of a partition. Its positions are exclusive end offsets.
type Held struct {
	Node      string `json:"node"`
	Part      int32  `json:"part"`
	Flushed   int64  `json:"flushed"`   // synced to the disk: it survives a power loss
	Committed int64  `json:"committed"` // the high watermark, as known to this replica
	End       int64  `json:"end"`       // the log end offset
	// Epoch is the epoch of the replica's last entry. If two logs differ, the higher epoch wins.
	Epoch int64 `json:"epoch"`
}

// validate returns an error if h is incomplete or its offsets are impossible.
func (h *Held) validate() error {
	switch {
	case h.Node == "":
		return errors.New("a replica state has no node")
	case h.Part < 0:
		return fmt.Errorf("the replica state of %s has the negative partition %d", h.Node, h.Part)
	case h.Flushed < 0 || h.Committed < 0 || h.Epoch < 0:
		return fmt.Errorf("the replica state of %s has a negative position in partition %d", h.Node, h.Part)
	case h.Flushed > h.End || h.Committed > h.End:
		return fmt.Errorf("%s has a position past the log end of partition %d: flushed %d, committed %d, end %d",
			h.Node, h.Part, h.Flushed, h.Committed, h.End)
	}
	return nil
}

// Promote is the result of a promotion.
type Promote struct {
	Epoch  int64 `json:"epoch"`
	Safe   bool  `json:"safe"`   // no acknowledged message can have been lost
	Forced bool  `json:"forced"` // an operator accepted that messages may be lost
	// Named means that the operator chose the leader. Otherwise the leader must have the longest log
	// among the nodes that responded.
	Named bool `json:"named,omitempty"`
}

// describe returns a readable summary of p: "epoch 3, leader n2, safe".
func (p Promote) describe(leader string) string {
	safety := "unsafe"
	switch {
	case p.Safe:
		safety = "safe"
	case p.Forced:
		safety = "forced"
	}
	return fmt.Sprintf("epoch %d, leader %s, %s", p.Epoch, leader, safety)
}

// newNemesisOp returns a nemesis or harness op whose index and time are not set yet.
func newNemesisOp(f, fault string, nodes ...string) Op {
	op := New(Info, NemesisProcess, f)
	op.Fault, op.Node = fault, strings.Join(nodes, ",")
	return op
}

// NewInject returns the op that records a fault injection on the given nodes. fault uses the
// command-line syntax.
func NewInject(fault string, e Event, nodes ...string) Op {
	op := newNemesisOp(Inject, fault, nodes...)
	op.Event = &e
	return op
}

// NewHeal returns the op that heals the injection with the given number.
func NewHeal(fault string, injection int, nodes ...string) Op {
	op := newNemesisOp(Heal, fault, nodes...)
	op.Event = &Event{Strike: injection}
	return op
}

// NewNote returns the op that records a note about the given nodes.
func NewNote(note string, nodes ...string) Op { return newNemesisOp(Note, note, nodes...) }

// NewGroupNote returns a NoteGroup. The leader must be the first of members.
func NewGroupNote(group int, members ...string) Op {
	op := NewNote(NoteGroup, members...)
	op.Part = int32(group)
	return op
}

// NewLoadNote returns the note that ends the load phase.
func NewLoadNote(l Load) Op {
	op := NewNote(NoteLoad)
	op.Event = &Event{Load: &l}
	return op
}

// NewPromoteNote returns the note of a successful promotion, with the replica states of the nodes
// that responded. Its Effect describes the promotion as text.
func NewPromoteNote(group int, leader string, p Promote, held ...Held) Op {
	op := NewNote(NotePromote, leader)
	op.Part, op.Effect, op.Event = int32(group), p.describe(leader), &Event{Promote: &p, Held: held}
	return op
}
