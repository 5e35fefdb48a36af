package histories

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The notes of the harness: the Fault of an op whose F is Note.
const (
	// NoteGroup states one replication group at the start of the load: Op.Part is its number,
	// Op.Node its members, the leader first. With Op.Err, nobody leads it.
	NoteGroup = "group"
	// NoteLeader states, after the recovery, that Op.Node leads partition Op.Part.
	NoteLeader = "leader"
	// NotePromote states a promote that happened: Op.Part is the group, Op.Node the leader,
	// Op.Event has the rest. With Op.Err it was refused.
	NotePromote = "promote"
	// NoteRefused states that a promote in group Op.Part was refused, with Op.Err. It may be tried
	// again at once.
	NoteRefused = "refused"
	// NoteCaughtUp states that a node with a damaged disk has caught up: it has everything that its
	// leader had when the node came back.
	NoteCaughtUp = "caught-up"
	// NoteWell states that every group was seen to be well under load, with no fault on.
	NoteWell = "well"
	// NoteSetting states that the system has acknowledged a setting for the topic of partition 0:
	// Op.Event has it. Without a value, the harness is about to ask for its removal.
	NoteSetting = "setting"
	// NoteLoad states that the load is over; Op.Event has its figures.
	NoteLoad = "load"
	// NoteRecovery states that the cluster has recovered. With Op.Err, it did not within the time
	// limit.
	NoteRecovery = "recovery"
	// NoteAway states, before a NoteRecovery with an error, that Op.Node of group Op.Part does not
	// answer. Op.Event has the cause, and Op.Err the reason that the node gave, if any.
	NoteAway = "away"
	// NoteLags states the same of a node that answers, and has not caught up.
	NoteLags = "lags"
	// NoteUnwell states any other reason why group Op.Part is not well, in Op.Err.
	NoteUnwell = "unwell"
	// NoteSeen states in Op.Effect what the nodes of a cluster that others run have said: who answers,
	// who leads, and who is in sync. No checker reads it.
	NoteSeen = "seen"
	// NoteInterrupted states that the run ended early.
	NoteInterrupted = "interrupted"
	// NoteDoubt states, in Op.Err, why the environment may have destroyed more than its faults say.
	NoteDoubt = "doubt"
	// NoteBroken states, in Op.Err, that the environment has broken. The run says nothing about the
	// system.
	NoteBroken = "broken"
)

// Harm says what a fault can destroy. Each strike records it, so checkers need no list of faults.
type Harm string

// The zero Harm means: not recorded. Only format 1 has such ops, and there the name of the fault
// implies the harm.
const (
	HarmNone     Harm = "none"     // nothing: kill, pause, partition, ...
	HarmUnsynced Harm = "unsynced" // bytes and directory entries that were not synced: power
	HarmDisk     Harm = "disk"     // everything on the disk: wipe
	HarmBits     Harm = "bits"     // bits of the log, its end, or a file beside it: corrupt
	// HarmWrites destroys no stored data, but the disk refuses writes, syncs or reads, and the node
	// may stop using it: fsync, full, unreadable.
	HarmWrites Harm = "writes"
	// HarmLeadership moves the leadership: replicas drop what the new leader lacks: promote.
	HarmLeadership Harm = "leadership"
	// HarmMembers takes the node out of its group, so messages have fewer copies: remove.
	HarmMembers Harm = "members"
)

// harms are all that can be recorded.
var harms = [...]Harm{HarmNone, HarmUnsynced, HarmDisk, HarmBits, HarmWrites, HarmLeadership, HarmMembers}

// Known reports whether h can be recorded.
func (h Harm) Known() bool { return slices.Contains(harms[:], h) }

// UnmarshalText implements encoding.TextUnmarshaler. An unknown value is an error: a checker that
// took it for harmless would report a permitted loss as a broken promise.
func (h *Harm) UnmarshalText(b []byte) error {
	if !Harm(b).Known() {
		return fmt.Errorf("unknown harm %q (want one of %q)", b, harms)
	}
	*h = Harm(b)
	return nil
}

// Event has the details of an op of the nemesis or the harness. Ops of clients have none.
type Event struct {
	// Strike, from 1, is the number that an injection and its heal share.
	Strike int `json:"strike,omitempty"`
	// Harm is what the fault of an injection can destroy.
	Harm Harm `json:"harm,omitempty"`
	// Traits say what the fault of an injection does.
	Traits Traits `json:"traits,omitempty"`
	// Scenario names the scenario that an injection is a step of. It is for reports only.
	Scenario string `json:"scenario,omitempty"`
	// Outcome is the result of the fault. A heal records it; so does an injection whose result is
	// already known.
	Outcome Outcome `json:"outcome,omitempty"`
	// Instant marks an injection that is over at once and needs no heal, such as a promote.
	Instant bool `json:"instant,omitempty"`
	// Promote is what a NotePromote states.
	Promote *Promote `json:"promote,omitempty"`
	// Held is what replicas had: with an injection, the members of the struck groups just before
	// the strike; with a NotePromote, the nodes that answered the promote. Nodes that did not
	// answer are missing. nil: not recorded.
	Held []Held `json:"held,omitempty"`
	// Load is what a NoteLoad states.
	Load *Load `json:"load,omitempty"`
	// Apart, with a heal, says which nodes its strike had separated. nil: unknown.
	Apart *Apart `json:"apart,omitempty"`
	// Cause is why the node of a NoteAway or NoteLags is not well, or why a NotePromote was refused.
	Cause Cause `json:"cause,omitempty"`
	// Setting is what a NoteSetting states, as name=value.
	Setting string `json:"setting,omitempty"`
	// Dropped, with a heal, is what its power loss destroyed. nil: not measured.
	Dropped *Dropped `json:"dropped,omitempty"`

	// The remaining fields belong to a NoteObserved.
	Observations []Observation      `json:"observations,omitempty"`
	Settings     []EffectiveSetting `json:"settings,omitempty"`
}

// Apart is a time in which the nodes of a strike were certainly cut off from the others: no message
// between them was both sent and answered in it.
type Apart struct {
	From int64 `json:"from"` // ns since the start of the run, when the fault had taken effect
	To   int64 `json:"to"`   // ns, when its heal began
	// Sides: the nodes of the strike could still reach each other. Otherwise each of them was
	// isolated.
	Sides bool `json:"sides,omitempty"`
}

// Load has the figures of a finished load that the ops do not show.
type Load struct {
	Invoked int64 `json:"invoked"` // ops that the history should have; 0: not counted
	Starved int64 `json:"starved"` // ops that were due, but never invoked: every process was busy
	Done    bool  `json:"done"`    // the workload ran out of ops before the time was over
}

// Held is what one replica of one partition had at a moment. Its positions are offsets: the replica
// had everything below them.
type Held struct {
	Node      string `json:"node"`
	Part      int32  `json:"part"`
	Flushed   int64  `json:"flushed"`   // synced to the disk: it survives a power loss
	Committed int64  `json:"committed"` // committed, as far as this replica knew
	End       int64  `json:"end"`       // of its log
	// Epoch is that of the last entry of the replica's log. If two logs differ, the one with the
	// greater epoch wins.
	Epoch int64 `json:"epoch"`
}

// check says what cannot be true of h.
func (h *Held) check() error {
	switch {
	case h.Node == "":
		return errors.New("a replica state has no node")
	case h.Part < 0:
		return fmt.Errorf("the replica state of %s has the negative partition %d", h.Node, h.Part)
	case h.Flushed < 0 || h.Committed < 0 || h.Epoch < 0:
		return fmt.Errorf("the replica state of %s has a negative position in partition %d", h.Node, h.Part)
	case h.Flushed > h.End || h.Committed > h.End:
		return fmt.Errorf("%s has a position past the log end of partition %d: flushed %d, committed %d, end %d", h.Node, h.Part, h.Flushed, h.Committed, h.End)
	}
	return nil
}

// Promote is the result of a promote.
type Promote struct {
	Epoch  int64 `json:"epoch"`
	Safe   bool  `json:"safe"`   // no acknowledged message can have been lost
	Forced bool  `json:"forced"` // an operator accepted that messages may be lost
	// Named: the operator chose the leader. Otherwise the leader must be the node with the longest
	// log among those that answered.
	Named bool `json:"named,omitempty"`
}

// text is Promote for people: "epoch 3, leader n2, safe".
func (p Promote) text(leader string) string {
	word := "unsafe"
	switch {
	case p.Safe:
		word = "safe"
	case p.Forced:
		word = "forced"
	}
	return fmt.Sprintf("epoch %d, leader %s, %s", p.Epoch, leader, word)
}

// newEvent returns an op of the harness without index and time.
func newEvent(f, fault string, nodes ...string) Op {
	op := New(Info, NemesisProcess, f)
	op.Fault, op.Node = fault, strings.Join(nodes, ",")
	return op
}

// NewInject returns the op of an injection of a fault, in the spelling of the command line, at
// nodes.
func NewInject(fault string, e Event, nodes ...string) Op {
	op := newEvent(Inject, fault, nodes...)
	op.Event = &e
	return op
}

// NewHeal returns the op that ends a strike, given by its number.
func NewHeal(fault string, strike int, nodes ...string) Op {
	op := newEvent(Heal, fault, nodes...)
	op.Event = &Event{Strike: strike}
	return op
}

// NewNote returns the op of a note about nodes.
func NewNote(note string, nodes ...string) Op { return newEvent(Note, note, nodes...) }

// NewGroupNote returns the note of a group whose leader comes first among its members.
func NewGroupNote(group int, members ...string) Op {
	op := NewNote(NoteGroup, members...)
	op.Part = int32(group)
	return op
}

// NewLoadNote returns the note that the load is over.
func NewLoadNote(l Load) Op {
	op := NewNote(NoteLoad)
	op.Event = &Event{Load: &l}
	return op
}

// NewPromoteNote returns the note of a promote that happened, with what the nodes that answered it
// held. Its Effect says the same in words.
func NewPromoteNote(group int, leader string, p Promote, held ...Held) Op {
	op := NewNote(NotePromote, leader)
	op.Part, op.Effect, op.Event = int32(group), p.text(leader), &Event{Promote: &p, Held: held}
	return op
}
