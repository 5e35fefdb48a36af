package contract

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// aftermath is how long a group may stay silent after a fault is healed: a node starts and reads
// its log, and waiting clients time out and retry.
const aftermath = int64(2e9)

// handover is the longest time between a promote's effect and its note.
const handover = int64(5e9)

// Outage describes the impact of a fault on one replication group.
type Outage struct {
	Strike *histories.Strike
	// Led means that the fault may have affected the group's leader.
	Led bool
	// Struck counts the members affected by this fault or concurrent ones. Members counts all. Both
	// are 0 if the group's members were not recorded.
	Struck, Members int
	// Lately is Struck plus the members affected in the previous ten seconds, which may still be
	// catching up. If the currently affected nodes had no ten quiet seconds, the window extends back
	// from their earlier faults, but never past a note that all nodes were healthy.
	Lately int
	// Again: a lasting fault hit one of its victims in that time, too, and left it running. The victim
	// may have taken sound members for failed.
	Again bool
	// Handed: an operator handed the leadership to one of its victims in that time.
	Handed bool
}

// Silence returns when faults may have kept a partition from acknowledging. The spans are unordered
// and may overlap.
func (p Promise) Silence(e *histories.Events) func(part int32) []Span {
	spans, groups := p.silences(e), len(e.Groups())
	return func(part int32) []Span {
		return slices.DeleteFunc(slices.Clone(spans), func(s Span) bool {
			return s.Group != AnyGroup && s.Group != histories.GroupOf(part, groups)
		})
	}
}

// Owed returns for how much of a time, in ns, a partition had to acknowledge sends: no fault may
// have silenced it, and no stall is permitted at the end of that time. e has the events until then.
func (p Promise) Owed(e *histories.Events, part int32, from, until int64) int64 {
	going := *e
	going.Strikes = slices.Clone(e.Strikes)
	for i := range going.Strikes {
		if s := &going.Strikes[i]; !s.Healed() {
			s.To = until // the node of an instant is still away, too
		}
	}
	e = &going
	k, _ := p.After(FactsOf(e)) // a promise that fails permits nothing
	c := Case{Group: histories.GroupOf(part, len(e.Groups())), Began: from, Seen: until}
	if slices.ContainsFunc(k.permits, func(x Permit) bool { return x.Class == checker.Stall && x.Covers(&c) && until <= x.Until }) {
		return 0
	}
	spans := p.Silence(e)(part)
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	owed := int64(0)
	for _, s := range spans {
		owed, from = owed+max(0, min(s.From, until)-from), max(from, s.Until)
	}
	return owed + max(0, until-from)
}

// Unserved returns when faults may have kept a consumer group from being served. Its offsets may be
// in any replication group. The spans are unordered and may overlap.
func (p Promise) Unserved(e *histories.Events) []Span {
	p.Silences = p.Offsets.Silences
	return p.silences(e)
}

// silences returns when groups may have acknowledged nothing: during a strike that silences them,
// and shortly after. After a flipped bit it lasts until the disk is replaced. After a refused
// promote it lasts until one succeeds, since nobody may lead.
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
	for _, s := range e.Struck() {
		if s.Has(histories.SelectsClients) { // a blocked client sends nothing to any group
			add(AnyGroup, s.From, s.To)
		}
	}
	struck := slices.DeleteFunc(e.DisturbingNodes().Struck(), tookNothing)
	for i := range struck {
		struck[i].To += min(int64(p.Restarts), math.MaxInt64-struck[i].To)
	}
	groups := e.Groups()
	for i := range struck {
		s := &struck[i]
		until := s.To
		if s.Harm == histories.HarmBits {
			until = max(until, e.BitsUntil(s))
		}
		if (s.Harm == histories.HarmWrites || s.Has(histories.HangsDisk)) && p.Endures > 0 {
			spans = append(spans, Span{Group: AnyGroup, From: s.From, Until: s.From + int64(p.Endures)})
		}
		helper := (p.NeedsHelpers || p.Silences == nil) && outside(groups, s.Nodes)
		if helper || len(groups) == 0 && silences(Outage{Strike: s, Led: true}) {
			add(AnyGroup, s.From, until)
		}
		for _, g := range slices.Sorted(maps.Keys(groups)) {
			from, last := int64(-1), int64(0) // of the consecutive pieces that silence the group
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

// tookNothing reports whether a strike waited for rare messages, and none came.
func tookNothing(s histories.Strike) bool {
	return s.Has(histories.SelectsRare) && s.Healed() && s.Err == "" && !s.Felt()
}

// outside reports whether one of the nodes is in no group.
func outside(groups map[int][]string, nodes []string) bool {
	members := slices.Concat(slices.Collect(maps.Values(groups))...)
	return slices.ContainsFunc(nodes, func(n string) bool { return !slices.Contains(members, n) })
}

// lacks returns until when a struck node may be behind: the end of the strike or, after disk
// damage, the time when it was seen to have caught up.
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

// pieces splits a strike's time where other strikes begin or end, and where their victims catch up.
// Strikes that silence a group only together do so only while they overlap.
func pieces(e *histories.Events, struck []histories.Strike, s *histories.Strike) []histories.Strike {
	cuts := []int64{s.From, s.To}
	for i := range struck {
		x := &struck[i]
		at := []int64{x.From, x.To, min(x.To, math.MaxInt64-timeline.CatchUpGrace) + timeline.CatchUpGrace}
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

// untilPromote returns until when a strike may have left a group without a leader; 0: it did not. A
// leader that lost its disk no longer leads, so the group waits for the operator's next promote.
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
// such as a promote that chooses by itself, may be about any group. So may one that cuts off
// clients.
func outage(e *histories.Events, struck []histories.Strike, s *histories.Strike, group int) (Outage, bool) {
	members := e.Groups()[group]
	in := func(n string) bool { return slices.Contains(members, n) }
	if len(s.Nodes) > 0 && !slices.ContainsFunc(s.Nodes, in) && !s.CutsClients() {
		return Outage{}, false
	}
	o := Outage{Strike: s, Members: len(members), Led: len(s.Nodes) == 0}
	for _, n := range s.Nodes {
		o.Led = o.Led || in(n) && mayLead(e, group, n, s)
	}
	hit, lately := make(map[string]bool), make(map[string]bool)
	since := unquiet(struck, s) - timeline.CatchUpGrace
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Note == histories.NoteWell && n.Time <= s.From {
			since = max(since, n.Time)
		}
	}
	for i := range struck {
		x := &struck[i]
		for _, n := range x.Nodes {
			if to := lacks(e, x, n); in(n) && x.From <= s.To && to >= since {
				lately[n] = true
				o.Again = o.Again || x.Inject != s.Inject && !x.Instant && !x.Stops() && slices.Contains(s.Nodes, n)
				o.Handed = o.Handed || x.Harm == histories.HarmLeadership && slices.Contains(s.Nodes, n)
				if to >= s.From {
					hit[n] = true
				}
			}
		}
	}
	o.Struck, o.Lately = len(hit), len(lately)
	return o, true
}

// unquiet returns since when a strike's nodes have been struck with no pause long enough for
// others to catch up from them.
func unquiet(struck []histories.Strike, s *histories.Strike) int64 {
	since := s.From
	for i := len(struck) - 1; i >= 0; i-- {
		x := &struck[i]
		if x.From < since && x.To >= since-timeline.CatchUpGrace && timeline.On(s.Nodes...)(x) {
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
	for i := range e.Notes {
		switch n := &e.Notes[i]; {
		case int(n.Part) != group:
		case n.Note == histories.NoteGroup && n.Err == "" && len(n.Nodes) > 0:
			terms[0].leader = n.Nodes[0]
		case n.Note == histories.NotePromote && n.Promote != nil:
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
