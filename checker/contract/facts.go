package contract

import (
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/histories"
)

// Facts holds the events of a run on which guarantees depend.
type Facts struct {
	Damages    []Damage
	Promotions []Promotion
	Strikes    []Strike
	// Members are the nodes of each group. Groups without a note are missing.
	Members map[int][]string
	// Operated means that a fault attempted a manual leader change, successfully or not.
	Operated bool
	// Doubts say why the environment may have destroyed more than Damages have.
	Doubts []string
	// Observations are the samples of each partition, oldest first.
	Observations map[int32][]histories.Observation
	// Assumed names the settings whose values were neither read from the system nor stated by the
	// user. A permit that rests on one of them is doubtful. See Through.
	Assumed []string
}

// Damage is a fault that may have destroyed a node's data, stopped it for good, or removed it.
type Damage struct {
	Harm histories.Harm // disk, unsynced, bits, writes, members
	// Unclear: it is unknown whether the node was removed.
	Unclear bool
	Node    string
	Group   int   // AnyGroup: no note says which
	Led     bool  // the node was, or may have been, the leader at the injection
	From    int64 // ns, time of the injection
	Over    int64 // ns, when the fault was healed and the node restarted; math.MaxInt64 if never
	Until   int64 // ns, when it had caught up again; math.MaxInt64 if it was not seen to
	// Mended is when (ns) a node with flipped bits got another disk. 0: never.
	Mended int64
	// Flushed holds each partition's flushed offset just before the injection, where known.
	Flushed map[int32]int64
	// Dropped is the measured data loss of a power failure, or nil if it was not measured.
	Dropped *histories.Dropped
}

// Bad returns when (ns) the node's disk was good again: at the heal or, for flipped bits, when it
// was replaced. math.MaxInt64: never.
func (d *Damage) Bad() int64 {
	switch {
	case d.Harm != histories.HarmBits:
		return d.Over
	case d.Mended == 0:
		return math.MaxInt64
	}
	return d.Mended
}

// DroppedNothing reports whether the damage is a power loss that was measured to leave the node's
// disk unchanged. That is no worse than a crash.
func (d *Damage) DroppedNothing() bool {
	return d.Harm == histories.HarmUnsynced && d.Dropped != nil && slices.Contains(d.Dropped.Nodes, d.Node) &&
		!slices.ContainsFunc(d.Dropped.Files, func(f histories.DroppedFile) bool { return f.Node == d.Node })
}

// LostUnflushed reports whether the damage is a power loss that may have dropped data.
func (d *Damage) LostUnflushed() bool { return d.Harm == histories.HarmUnsynced && !d.DroppedNothing() }

// Strike is the period in which one fault was active.
type Strike struct {
	From, Until int64 // ns; math.MaxInt64: it was not healed
	Nodes       []string
	Spares      bool // it ended no process
	Clean       bool // it let its processes stop by themselves
	Led         bool // one of its nodes led a group, or may have
	// Halfway: it asked for another leader, and ended with an error. One may lead all the same, for
	// whom there is no Promotion.
	Halfway bool
}

// Promotion is one promote that happened.
type Promotion struct {
	Group  int
	Leader string
	Epoch  int64
	Safe   bool // nothing acknowledged was left behind
	Forced bool
	Named  bool  // the operator chose the new leader
	Moved  bool  // another node led before
	From   int64 // ns, the start of the fault that requested the promotion
	Done   int64 // ns, when it was noted

	// These fields are not set any more.
	Had   map[int32]int64
	Older bool
}

// promoteTime bounds a promote after the load, with all its tries.
const promoteTime = int64(30e9)

// FactsOf returns the facts of a history's events. If no note tells the group of a node, the node
// may have been in any group, and may have led it.
func FactsOf(e *histories.Events) Facts {
	e = e.DisturbingNodes()
	r := reader{group: make(map[string][]int), leader: make(map[int]string)}
	r.facts.Members, r.facts.Observations = e.Groups(), e.Observations
	for _, name := range slices.Sorted(maps.Keys(e.Settings)) {
		if e.Assumed(name) {
			r.facts.Assumed = append(r.facts.Assumed, name)
		}
	}
	for i := range e.Strikes {
		s := &e.Strikes[i]
		r.facts.Strikes = append(r.facts.Strikes, Strike{
			From: s.From, Until: healed(s), Nodes: s.Nodes, Clean: s.Has(histories.StopsCleanly),
			Halfway: s.Harm == histories.HarmLeadership && s.Err != "" && !s.Missed,
			Spares:  sparesProcess(s),
		})
		r.facts.Operated = r.facts.Operated || s.Harm == histories.HarmLeadership && !s.Missed
	}
	next := 0
	for i := range e.Notes {
		n := &e.Notes[i]
		for ; next < len(e.Strikes) && e.Strikes[next].Inject < n.Index; next++ {
			r.strike(e, next)
		}
		r.note(e, n)
	}
	for ; next < len(e.Strikes); next++ {
		r.strike(e, next)
	}
	return r.facts
}

// sparesProcess reports whether a fault certainly ends no process.
func sparesProcess(s *histories.Strike) bool {
	if s.Has(histories.Crashes | histories.Restarts | histories.StopsCleanly) {
		return false
	}
	return s.Harm == histories.HarmLeadership || s.Harm == histories.HarmNone && !s.Instant
}

// healed returns when a strike was healed, ns; math.MaxInt64 if it was not.
func healed(s *histories.Strike) int64 {
	if s.Healed() {
		return s.To
	}
	return math.MaxInt64
}

// reader collects Facts.
type reader struct {
	facts  Facts
	group  map[string][]int // node -> groups
	leader map[int]string   // group -> node
}

func (r *reader) note(e *histories.Events, n *histories.Noted) {
	switch {
	case n.Note == histories.NoteGroup:
		g := int(n.Part)
		for i, node := range n.Nodes {
			if i == 0 && n.Err == "" {
				r.leader[g] = node
			}
			if !slices.Contains(r.group[node], g) {
				r.group[node] = append(r.group[node], g)
			}
		}
	case n.Note == histories.NotePromote && n.Promote != nil:
		r.promotion(e, n)
	case n.Note == histories.NoteDoubt:
		r.facts.Doubts = append(r.facts.Doubts, n.Err)
	case n.Note == histories.NoteCaughtUp:
		for i := range r.facts.Damages {
			if d := &r.facts.Damages[i]; d.Node == n.Node() && d.Until == math.MaxInt64 {
				d.Until = n.Time
			}
		}
	}
}

// strike takes a strike, after the notes before it.
func (r *reader) strike(e *histories.Events, i int) {
	s := &e.Strikes[i]
	r.facts.Strikes[i].Led = slices.ContainsFunc(s.Nodes, func(n string) bool {
		return len(r.group[n]) == 0 || slices.ContainsFunc(r.group[n], func(g int) bool { return r.led(s, n, g) })
	})
	r.damage(e, s)
}

// led reports whether a node of a strike may have led a group. The notes alone cannot rule that out:
// a promotion whose last response was lost has no note.
func (r *reader) led(s *histories.Strike, node string, group int) bool {
	leader, known := r.leader[group]
	return !known || leader == node || s.Has(histories.TargetsLeader)
}

// damage notes what a strike did to each node, in each of its groups.
func (r *reader) damage(e *histories.Events, s *histories.Strike) {
	switch s.Harm {
	case histories.HarmDisk, histories.HarmUnsynced, histories.HarmBits, histories.HarmWrites, histories.HarmMembers:
	default:
		return
	}
	if s.Missed || s.Refused() {
		return
	}
	for _, n := range s.Nodes {
		var flushed map[int32]int64
		for _, h := range s.Held {
			if h.Node == n {
				flushed = put(flushed, h.Part, h.Flushed)
			}
		}
		mended := int64(0)
		if until := e.BitsOf(s, n); s.Harm == histories.HarmBits && until != histories.Never {
			mended = until
		}
		groups := r.group[n]
		if len(groups) == 0 {
			groups = []int{AnyGroup}
		}
		for _, g := range groups {
			r.facts.Damages = append(r.facts.Damages, Damage{
				Harm: s.Harm, Node: n, Group: g, Led: r.led(s, n, g), From: s.From, Over: healed(s), Until: math.MaxInt64, Mended: mended, Flushed: flushed,
				Unclear: s.Unclear, Dropped: s.Dropped,
			})
		}
	}
	for g := range r.leader {
		if r.facts.empty(g, s.From) {
			delete(r.leader, g) // the group starts again with its configured leader
		}
	}
}

// empty reports whether all disks of a group were lost at the same time.
func (f *Facts) empty(group int, at int64) bool {
	members := f.Members[group]
	lost := func(node string) bool {
		return slices.ContainsFunc(f.Damages, func(d Damage) bool {
			return d.Node == node && d.Group == group && d.Harm == histories.HarmDisk && d.From <= at && d.Until >= at
		})
	}
	return len(members) > 0 && !slices.ContainsFunc(members, func(n string) bool { return !lost(n) })
}

func (r *reader) promotion(e *histories.Events, n *histories.Noted) {
	p := Promotion{
		Group: int(n.Part), Leader: n.Node(), Epoch: n.Promote.Epoch, Safe: n.Promote.Safe, Forced: n.Promote.Forced,
		Named: n.Promote.Named, Moved: r.leader[int(n.Part)] != n.Node(), From: asked(e, n), Done: n.Time,
	}
	r.facts.Promotions = append(r.facts.Promotions, p)
	for i := range r.facts.Damages { // a promoted node that is down by now was struck as the leader
		if d := &r.facts.Damages[i]; d.Node == p.Leader && d.Group == p.Group && d.From >= p.Done-handover && d.Over > p.Done {
			d.Led = true
		}
	}
	r.leader[p.Group] = p.Leader
}

// put sets a position in a map, and makes the map if it is nil.
func put(m map[int32]int64, part int32, at int64) map[int32]int64 {
	if m == nil {
		m = make(map[int32]int64)
	}
	m[part] = at
	return m
}

// asked returns a time before a promote was requested: the start of the earliest strike that was
// on. If none was on, the operator requested it after the load.
func asked(e *histories.Events, n *histories.Noted) int64 {
	for i := range e.Strikes {
		s := &e.Strikes[i]
		if s.Inject < n.Index && (!s.Healed() || s.Heal > n.Index) {
			return s.From
		}
	}
	return max(0, n.Time-promoteTime)
}
