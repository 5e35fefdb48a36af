package histories

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Never is the time, in ns, or the op index of something that did not happen.
const Never = math.MaxInt64

// DefaultRole is the role of a fault that is written without one. A role selects the nodes to
// affect, like "leader" in "kill:leader".
const DefaultRole = "one"

// SplitFault splits a fault as written on the command line: name[:role][/variant] or name[:role]@trigger.
// It returns a trigger as a part of the role, including the @, because a trigger also selects the node.
func SplitFault(spec string) (name, role, variant string) {
	if head, trigger, ok := strings.Cut(spec, "@"); ok {
		name, role, _ = strings.Cut(head, ":")
		return name, role + "@" + trigger, ""
	}
	head, variant, _ := strings.Cut(spec, "/")
	name, role, ok := strings.Cut(head, ":")
	if !ok {
		role = DefaultRole
	}
	return name, role, variant
}

// Strike is one recorded fault injection, together with the heal that ended it.
type Strike struct {
	Fault    string    // in command-line syntax, e.g. "wipe:leader"
	Name     string    // the fault type: "wipe"
	Role     string    // the node selector, such as "leader"; DefaultRole if omitted
	Shape    string    // the variant after the slash, such as "alone"
	Nodes    []string  // the affected nodes
	Harm     Harm      // the kind of data that the fault can destroy
	Traits   Traits    // how it acts: crashes a process, cuts links, ...
	Outcome  Outcome   // whether it took effect, was skipped or was rejected
	Scenario string    // the scenario that it is a step of; empty: none
	Episode  int       // the number of its step sequence in the fault plan; 0 if none
	Instant  bool      // a one-shot fault: see Event.Instant
	Number   int       // links the inject op to its heal op; 0 in history format 1
	Inject   int64     // index of the inject op
	Heal     int64     // index of the heal op; Unset if it was never healed
	From     int64     // time of the injection, in ns
	To       int64     // time of the heal, in ns; if unhealed, From for a one-shot fault, else Never
	Effect   string    // the measured result as text, such as "12 packets dropped"
	Err      string    // why the injection or the heal failed
	Missed   bool      // the injection failed or was skipped
	Unclear  bool      // the fault may or may not have removed nodes from their group
	Held     []Held    // replica states just before the injection; nil if not recorded
	Apart    *Apart    // the network partition that it caused; nil if not recorded
	Links    *Links    // the links that it cut; nil unless it was a partial network partition
	DiskStop *DiskStop // nil unless it waited for a disk step
	Dropped  *Dropped  // data destroyed by a power loss; nil if not measured

	ClockOffset int64 // ns by which it shifted wall clocks; 0 if not recorded

	Late []LateRequest // the requests that it delivered late
}

// ObservedFaultBase is below the numbers of all observed faults, and above those of injected faults.
const ObservedFaultBase = 1 << 30

// IsObserved reports whether the fault was inferred from the state of an existing cluster, and not
// injected.
func (s *Strike) IsObserved() bool { return s.Number > ObservedFaultBase }

// Healed reports whether a heal was recorded.
func (s *Strike) Healed() bool { return s.Heal != Unset }

// Parts reports whether the fault kept nodes a and b on different sides of a network partition
// throughout a period, in ns.
func (s *Strike) Parts(a, b string, from, to int64) bool {
	if s.Apart == nil || s.Apart.From >= from || s.Apart.To <= to || s.Unclear || s.Refused() {
		return false
	}
	x, y := slices.Contains(s.Nodes, a), slices.Contains(s.Nodes, b)
	return x != y || x && !s.Apart.Sides
}

// String describes the injection: "wipe n1 at 13.0s".
func (s *Strike) String() string {
	text := s.Name
	if len(s.Nodes) > 0 {
		text += " " + strings.Join(s.Nodes, ",")
	}
	return text + " at " + Seconds(s.From)
}

// Seconds formats a time in ns as seconds, with one to three decimals: "13.0s", "12.345s".
func Seconds(ns int64) string {
	s := fmt.Sprintf("%.3f", float64(ns)/1e9)
	for strings.HasSuffix(s, "0") && !strings.HasSuffix(s, ".0") {
		s = s[:len(s)-1]
	}
	return s + "s"
}

// Noted is one note: a cluster event that the harness recorded, such as a manual failover or the
// recovery after the faults.
type Noted struct {
	Note    string // NoteGroup, ...
	Index   int64
	Time    int64 // ns
	Part    int32 // the partition, or the group, that it is about
	Nodes   []string
	Promote *Promote       // set for a successful NotePromote
	Held    []Held         // for NotePromote: states of the responding replicas; nil if not recorded
	Load    *Load          // set for NoteLoad
	Cause   Cause          // set for NoteAway, NoteLags, NoteExit and a rejected NotePromote
	Setting string         // set for NoteSetting
	Version *VersionChange // set for NoteVersion
	Exit    *Exit          // set for NoteExit
	Age     int64          // set for NoteUserTopicGone, NoteDeniedWrite, NoteRejectedWrite and NoteOverload
	Episode int            // set for NoteEpisode and NoteWaitExpired
	Err     string

	// PossibleCauses is set in the notes of Events.Unwell. It has Cause or, if that was not recorded,
	// the causes that Err names.
	PossibleCauses []Cause
}

// Node returns the node that the note is about; empty if there is none.
func (n *Noted) Node() string { return strings.Join(n.Nodes, ",") }

// Events holds the faults and notes of a history.
type Events struct {
	Strikes []Strike // the fault injections, in history order
	Notes   []Noted  // in history order

	// The remaining fields collect the NoteObserved notes.
	Observations map[int32][]Observation     // by partition, in order of Answered
	Settings     map[string]EffectiveSetting // by name

	unwell []Noted // the result of Unwell
}

// EventReader builds the Events of a history incrementally. It skips client ops. The zero value is
// ready to use.
type EventReader struct {
	events   Events
	unhealed []int // indexes into events.Strikes, in ascending order

	injectOutcomes []Outcome // for each injection, the outcome that its inject op recorded, if any
}

// EventsOf reads the events of a history.
func EventsOf(h Reader) *Events {
	var r EventReader
	for op := range h.Ops() {
		r.Add(op)
	}
	return r.Events()
}

// Events returns the events collected so far. The next Add may change them.
func (r *EventReader) Events() *Events { return &r.events }

// Add processes the next op of the history.
func (r *EventReader) Add(op *Op) {
	if op.Process != NemesisProcess {
		return
	}
	e := eventWithDefaults(op)
	switch op.F {
	case Inject:
		r.addInjection(op, e)
	case Heal:
		r.addHeal(op, e)
	case Note:
		if op.Fault == NoteObserved {
			r.events.addEvidence(&e)
			return
		}
		if op.Fault == NoteRecovery {
			r.events.unwell = r.events.reasonsForFailedRecovery(op.Err)
		}
		r.events.Notes = append(r.events.Notes, Noted{
			Note: op.Fault, Index: op.Index, Time: op.Time, Part: op.Part,
			Nodes: nodesOf(op), Promote: e.Promote, Held: e.Held, Load: e.Load, Exit: e.Exit,
			Err: op.Err, Cause: e.Cause, Setting: e.Setting, Version: e.Version, Age: e.Age, Episode: e.Episode,
		})
	}
}

func (r *EventReader) addInjection(op *Op, e Event) {
	r.unhealed = append(r.unhealed, len(r.events.Strikes))
	r.events.Strikes = append(r.events.Strikes, strikeOf(op, e))
	r.injectOutcomes = append(r.injectOutcomes, e.Outcome)
}

// strikeOf returns the unhealed injection that an inject op and its event describe.
func strikeOf(op *Op, e Event) Strike {
	s := Strike{
		Fault: op.Fault, Nodes: nodesOf(op), Harm: e.Harm, Instant: e.Instant, Traits: e.Traits,
		Scenario: e.Scenario, Episode: e.Episode, Links: e.Links, DiskStop: e.DiskStop,
		Number: e.Strike, Inject: op.Index, Heal: Unset, From: op.Time, To: Never,
		Outcome: e.Outcome, Effect: op.Effect, Err: op.Err, Missed: op.Err != "" || e.Outcome == OutcomeSkipped, Held: e.Held,
	}
	s.Outcome = outcomeOrDefault(&s)
	s.Name, s.Role, s.Shape = SplitFault(op.Fault)
	if s.Traits.Has(SelectsClients) && !strings.Contains(op.Fault, ":") {
		s.Role = "all" // the default for faults that target client requests
	}
	if s.Instant {
		s.To = s.From
	}
	return s
}

// addHeal ends the injection that has the heal's number. A repeated heal has no effect.
func (r *EventReader) addHeal(op *Op, e Event) {
	if e.Strike == 0 {
		r.addFormat1Heal(op)
		return
	}
	r.healFirstMatch(op, func(s *Strike) bool { return s.Number == e.Strike })
}

// healFirstMatch ends the earliest unhealed injection that matches, and reports whether there was
// one.
func (r *EventReader) healFirstMatch(op *Op, match func(*Strike) bool) bool {
	pos := slices.IndexFunc(r.unhealed, func(i int) bool { return match(&r.events.Strikes[i]) })
	if pos < 0 {
		return false
	}
	r.markHealed(pos, op)
	return true
}

// markHealed ends the injection r.unhealed[pos] with the heal op.
func (r *EventReader) markHealed(pos int, op *Op) {
	s := &r.events.Strikes[r.unhealed[pos]]
	s.Heal, s.To, s.Outcome = op.Index, op.Time, r.injectOutcomes[r.unhealed[pos]]
	r.unhealed = slices.Delete(r.unhealed, pos, pos+1)
	if op.Event != nil {
		s.Apart, s.Outcome = op.Event.Apart, cmp.Or(op.Event.Outcome, s.Outcome)
		s.Dropped = op.Event.Dropped
		s.ClockOffset = op.Event.ClockOffset
		if op.Event.Late != nil {
			s.Late = op.Event.Late.Requests
		}
	}
	s.Effect, s.Err = cmp.Or(op.Effect, s.Effect), cmp.Or(op.Err, s.Err)
	if s.Outcome = outcomeOrDefault(s); s.Outcome == OutcomeIndeterminate {
		s.Unclear, s.Harm = true, HarmMembers
	}
}

// Struck returns the injections that took place.
func (e *Events) Struck() []Strike {
	return slices.DeleteFunc(slices.Clone(e.Strikes), func(s Strike) bool { return s.Missed })
}

// BitsUntil returns when, in ns, a fault's corruption was removed by a later, healed wipe of the
// affected disks. It returns Never if the corruption remains or the nodes are unknown.
func (e *Events) BitsUntil(corruption *Strike) int64 {
	if len(corruption.Nodes) == 0 {
		return Never
	}
	until := int64(0)
	for _, n := range corruption.Nodes {
		until = max(until, e.BitsOf(corruption, n))
	}
	return until
}

// BitsOf returns when a fault's corruption was removed from one node. See BitsUntil.
func (e *Events) BitsOf(corruption *Strike, node string) int64 {
	for i := range e.Strikes {
		if s := &e.Strikes[i]; s.Harm == HarmDisk && !s.Missed && s.Inject > corruption.Inject && slices.Contains(s.Nodes, node) {
			return s.To
		}
	}
	return Never
}

// Recovery returns the last note about the recovery; nil if there is none.
func (e *Events) Recovery() *Noted {
	return e.lastNote(func(n *Noted) bool { return n.Note == NoteRecovery })
}

// FirstRecovery returns the index of the first note about the recovery, or Never if there is none. The probes
// and the final reads follow it.
func (e *Events) FirstRecovery() int64 {
	if i := slices.IndexFunc(e.Notes, func(n Noted) bool { return n.Note == NoteRecovery }); i >= 0 {
		return e.Notes[i].Index
	}
	return Never
}

// Load returns the note that ends the load phase, in which clients run the workload while faults
// are injected. It returns nil if there is none, as in older histories.
func (e *Events) Load() *Noted {
	return e.lastNote(func(n *Noted) bool { return n.Note == NoteLoad && n.Load != nil })
}

// LoadOver returns the index of the note that ends the load phase, or Never if there is none. Ops
// that were invoked later are not part of the load. In an older history, the first recovery note
// ends the phase.
func (e *Events) LoadOver() int64 {
	for i := range e.Notes {
		if n := e.Notes[i].Note; n == NoteLoad || n == NoteRecovery {
			return e.Notes[i].Index
		}
	}
	return Never
}

// Leader returns the leader of a partition according to the latest note, or "" if there is none.
func (e *Events) Leader(part int32) string {
	n := e.lastNote(func(n *Noted) bool { return n.Note == NoteLeader && n.Part == part })
	if n == nil {
		return ""
	}
	return n.Node()
}

// LeaderAt returns the leader of a replication group according to the latest note before the op at
// index, or "" if there is none. It misses leader changes that have no note, such as elections.
func (e *Events) LeaderAt(group int, index int64) string {
	leader := ""
	for i := range e.Notes {
		n := &e.Notes[i]
		if n.Index < index && int(n.Part) == group && len(n.Nodes) > 0 &&
			(n.Note == NoteGroup && n.Err == "" || n.Note == NotePromote && n.Promote != nil) {
			leader = n.Nodes[0]
		}
	}
	return leader
}

// Interrupted reports whether the run ended early.
func (e *Events) Interrupted() bool {
	return e.lastNote(func(n *Noted) bool { return n.Note == NoteInterrupted }) != nil
}

// TopicGone reports whether a partition has a NoteTopicGone.
func (e *Events) TopicGone(part int32) bool {
	return e.lastNote(func(n *Noted) bool { return n.Note == NoteTopicGone && n.Part == part }) != nil
}

// Broken returns why the environment broke during the run; empty if it did not.
func (e *Events) Broken() string {
	if n := e.lastNote(func(n *Noted) bool { return n.Note == NoteBroken }); n != nil {
		return n.Err
	}
	return ""
}

// DeniedWrite returns the NoteDeniedWrite, or nil if there is none.
func (e *Events) DeniedWrite() *Noted {
	return e.lastNote(func(n *Noted) bool { return n.Note == NoteDeniedWrite })
}

// Groups returns the members of each replication group according to the latest notes.
func (e *Events) Groups() map[int][]string {
	groups := make(map[int][]string)
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Note == NoteGroup {
			groups[int(n.Part)] = n.Nodes
		}
	}
	return groups
}

func (e *Events) lastNote(match func(*Noted) bool) *Noted {
	for i := len(e.Notes) - 1; i >= 0; i-- {
		if match(&e.Notes[i]) {
			return &e.Notes[i]
		}
	}
	return nil
}

// nodesOf returns the nodes that a nemesis op lists, or nil if it lists none.
func nodesOf(op *Op) []string {
	if op.Node == "" {
		return nil
	}
	return strings.Split(op.Node, ",")
}

// GroupOf returns the replication group of a partition: partition p is in group p mod groups.
func GroupOf(part int32, groups int) int {
	if groups <= 1 || part < 0 {
		return 0
	}
	return int(part) % groups
}
