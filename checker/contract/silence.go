package contract

import (
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/histories"
)

// aftermath is how long a group may acknowledge nothing after a fault that silences it was healed:
// a node starts and reads its log, and clients that waited for it give up and ask again.
const aftermath = int64(2e9)

// handover is how long before it is noted a promote may have taken effect.
const handover = int64(5e9)

// catchUp is how long a node may need after a fault until it has what the others have.
const catchUp = int64(10e9)

// Outage is what a strike did to one replication group.
type Outage struct {
	Strike *histories.Strike
	// Led: it may have struck the leader of the group.
	Led bool
	// Struck is how many members of the group were struck, by it or by strikes that were on at the
	// same time; Members is how many there are. Both are 0 where no note tells who is in the group.
	Struck, Members int
	// Lately is Struck with the members that were struck in the ten seconds before, too: they may
	// still be catching up. Where those that are struck now had not been left alone for as long, it is
	// the ten seconds before that began.
	Lately int
}

// Silence returns when a partition may have acknowledged nothing, because of what was done to its
// group. The spans are in no order and may overlap.
func (p Promise) Silence(e *histories.Events) func(part int32) []Span {
	spans, groups := p.silences(e), len(e.Groups())
	return func(part int32) []Span {
		return slices.DeleteFunc(slices.Clone(spans), func(s Span) bool {
			return s.Group != AnyGroup && s.Group != histories.GroupOf(part, groups)
		})
	}
}

// silences returns when groups may have acknowledged nothing: while a strike is on that silences
// them, and for a moment after that. A flipped bit silences them until its node has another disk,
// and a refused promote until another one succeeds: nobody may lead.
func (p Promise) silences(e *histories.Events) []Span {
	silences := p.Silences
	if silences == nil {
		silences = func(Outage) bool { return true }
	}
	var spans []Span
	add := func(group int, from, until int64) {
		if until < math.MaxInt64-aftermath {
			until += aftermath
		}
		spans = append(spans, Span{Group: group, From: from, Until: until})
	}
	struck := e.Struck()
	groups := e.Groups()
	for i := range struck {
		s := &struck[i]
		until := s.To
		if s.Harm == histories.HarmBits {
			until = max(until, e.BitsUntil(s))
		}
		if len(groups) == 0 && silences(Outage{Strike: s, Led: true}) {
			add(AnyGroup, s.From, until)
		}
		for _, g := range slices.Sorted(maps.Keys(groups)) {
			from, last := int64(-1), int64(0) // of the pieces that silence the group one after the other
			for _, piece := range pieces(e, struck, s) {
				o, hit := outage(e, struck, &piece, g)
				quiet := hit && silences(o)
				switch {
				case quiet && from < 0:
					from = piece.From
				case !quiet && from >= 0:
					add(g, from, last)
					from = -1
				}
				if last = piece.To; quiet && last == s.To {
					add(g, from, max(until, untilPromote(e, s, o, g)))
				}
			}
		}
	}
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Note == histories.NotePromote && n.Promote == nil {
			add(int(n.Part), n.Time, promotedAfter(e, n))
		}
	}
	return spans
}

// lacks returns until when a node that was struck may lack what others have: until the strike was
// over or, where its disk was hurt, until it was seen to have caught up.
func lacks(e *histories.Events, s *histories.Strike, node string) int64 {
	if s.Harm != histories.HarmDisk && s.Harm != histories.HarmUnsynced && s.Harm != histories.HarmBits {
		return s.To
	}
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Note == histories.NoteCaughtUp && n.Node() == node && n.Time >= s.To {
			return n.Time
		}
	}
	return s.To
}

// pieces divides the time of a strike where others begin and end, and where what those struck has
// caught up: what silences a group together does so while it is together.
func pieces(e *histories.Events, struck []histories.Strike, s *histories.Strike) []histories.Strike {
	cuts := []int64{s.From, s.To}
	for i := range struck {
		x := &struck[i]
		at := []int64{x.From, x.To, min(x.To, math.MaxInt64-catchUp) + catchUp}
		for _, n := range x.Nodes {
			at = append(at, lacks(e, x, n))
		}
		for _, at := range at {
			if at > s.From && at < s.To {
				cuts = append(cuts, at)
			}
		}
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	if len(cuts) < 2 {
		return []histories.Strike{*s}
	}
	all := make([]histories.Strike, len(cuts)-1)
	for i := range all {
		all[i] = *s
		all[i].From, all[i].To = cuts[i]+min(int64(i), 1), cuts[i+1]-1
	}
	all[len(all)-1].To = s.To
	return all
}

// untilPromote returns until when nobody may have led a group because of a strike: a leader that
// lost its disk comes back empty, and leads no more. Where operators promote, the group waits for
// the next promote. 0: the strike is no reason.
func untilPromote(e *histories.Events, s *histories.Strike, o Outage, group int) int64 {
	if s.Harm != histories.HarmDisk || !o.Led {
		return 0
	}
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Time >= s.From && n.Note == histories.NotePromote && n.Promote != nil && int(n.Part) == group {
			return n.Time
		}
	}
	return 0
}

// outage says what a strike did to a group, and whether it hit it at all. A strike without victims,
// such as a promote that chooses by itself, may be about any group.
func outage(e *histories.Events, struck []histories.Strike, s *histories.Strike, group int) (Outage, bool) {
	members := e.Groups()[group]
	in := func(n string) bool { return slices.Contains(members, n) }
	if len(s.Nodes) > 0 && !slices.ContainsFunc(s.Nodes, in) {
		return Outage{}, false
	}
	o := Outage{Strike: s, Members: len(members), Led: len(s.Nodes) == 0}
	for _, n := range s.Nodes {
		o.Led = o.Led || in(n) && mayLead(e, group, n, s)
	}
	hit, lately := make(map[string]bool), make(map[string]bool)
	since := unquiet(struck, s)
	for i := range struck {
		x := &struck[i]
		for _, n := range x.Nodes {
			if to := lacks(e, x, n); in(n) && x.From <= s.To && to >= since-catchUp {
				lately[n] = true
				if to >= s.From {
					hit[n] = true
				}
			}
		}
	}
	o.Struck, o.Lately = len(hit), len(lately)
	return o, true
}

// unquiet returns since when the nodes of a strike have not been left alone for long enough that
// others may have caught up from them.
func unquiet(struck []histories.Strike, s *histories.Strike) int64 {
	since := s.From
	for i := len(struck) - 1; i >= 0; i-- {
		x := &struck[i]
		if x.From < since && x.To >= since-catchUp && slices.ContainsFunc(x.Nodes, func(n string) bool { return slices.Contains(s.Nodes, n) }) {
			since, i = x.From, len(struck)
		}
	}
	return since
}

// mayLead reports whether a node may have led its group at some time while a strike was on. A group
// that lost its disks begins anew with the first of its members.
func mayLead(e *histories.Events, group int, node string, s *histories.Strike) bool {
	type term struct {
		leader      string
		from, until int64
	}
	terms := []term{{until: math.MaxInt64}}
	if members := e.Groups()[group]; len(members) > 0 {
		terms[0].leader = members[0]
	}
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Note == histories.NotePromote && n.Promote != nil && int(n.Part) == group {
			terms[len(terms)-1].until = n.Time
			terms = append(terms, term{n.Node(), n.Time - handover, math.MaxInt64})
		}
	}
	if slices.ContainsFunc(e.Strikes, func(x histories.Strike) bool { return x.Harm == histories.HarmDisk && x.From <= s.To }) {
		terms[0].until = math.MaxInt64
	}
	return slices.ContainsFunc(terms, func(t term) bool {
		return (t.leader == node || t.leader == "") && t.from <= s.To && t.until >= s.From
	})
}

// promotedAfter returns when the first promote after a refused one of the same group succeeded.
func promotedAfter(e *histories.Events, refused *histories.Noted) int64 {
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Index > refused.Index && n.Note == histories.NotePromote && n.Promote != nil && n.Part == refused.Part {
			return n.Time
		}
	}
	return math.MaxInt64
}
