package contract

import (
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// recoveryGrace is how long (ns) a replication group may stay unavailable after a fault is healed:
// a node starts and reads its log, and waiting clients time out and retry.
const recoveryGrace = int64(2e9)

// maxPromotionNoteDelay is the longest time (ns) between a promotion taking effect and the history
// recording it.
const maxPromotionNoteDelay = int64(5e9)

// Outage describes the impact of a fault on one replication group.
type Outage struct {
	// Strike is the fault injection.
	Strike *histories.Strike
	// Led means that the fault may have affected the group's leader.
	Led bool
	// Struck is the number of members affected by this fault or concurrent ones, and Members is the
	// group's size. Both are 0 if the group's members were not recorded.
	Struck, Members int
	// Lately is the number of recently affected members: those that Struck counts, and those that
	// had a fault in the look-back window and may still be catching up.
	//
	// The window begins ten seconds before this fault. If this fault continues a series on the same
	// nodes, with gaps of at most ten seconds, it begins ten seconds before that series. It never
	// begins before the last time at which all nodes were recorded as healthy.
	Lately int
	// Again means that an affected node had another sustained fault in that window, which left it
	// running. The node may have mistaken healthy members for failed ones.
	Again bool
	// Handed means that the operator transferred leadership to an affected node in that window.
	Handed bool
}

// Silence returns the allowed write outages by partition: the periods in which faults may have
// prevented acknowledgements. The spans are unordered and may overlap.
func (p Promise) Silence(e *histories.Events) func(part int32) []Span {
	spans, groups := p.allowedOutages(e), len(e.Groups())
	return func(part int32) []Span {
		return slices.DeleteFunc(slices.Clone(spans), func(s Span) bool {
			return s.Group != AnyGroup && s.Group != histories.GroupOf(part, groups)
		})
	}
}

// Owed returns how long (ns) a partition should have been available between from and until, that
// is, the time outside its allowed outages. It returns 0 if a stall is allowed at until. e holds
// the events up to that time.
func (p Promise) Owed(e *histories.Events, part int32, from, until int64) int64 {
	soFar := *e
	soFar.Strikes = slices.Clone(e.Strikes)
	for i := range soFar.Strikes {
		if s := &soFar.Strikes[i]; !s.Healed() {
			s.To = until // even after a one-shot fault, the node is down until the heal
		}
	}
	e = &soFar
	resolved, _ := p.After(FactsOf(e))
	c := Case{Group: histories.GroupOf(part, len(e.Groups())), Began: from, Seen: until}
	if slices.ContainsFunc(resolved.permits, func(permit Permit) bool {
		return permit.Class == checker.Stall && permit.Covers(&c) && !permit.Spares(part) && until <= permit.Until
	}) {
		return 0
	}
	allowed := intervals.UnionOf(p.Silence(e)(part), func(s Span) intervals.Interval { return intervals.Between(s.From, s.Until) })
	return max(0, allowed.Uncovered(intervals.Between(from, until)))
}

// Unserved returns the allowed outages of a consumer group, whose offsets may be in any replication
// group. The spans are unordered and may overlap.
func (p Promise) Unserved(e *histories.Events) []Span {
	p.Silences = p.Offsets.Silences
	return p.allowedOutages(e)
}

// allowedOutages returns the periods in which replication groups may be unavailable: during a fault
// for which p.Silences returns true, and shortly afterward. After corruption, the outage lasts
// until the disk is replaced. After a rejected promotion (manual failover), it lasts until one
// succeeds, because the group may have no leader.
func (p Promise) allowedOutages(e *histories.Events) []Span {
	allowsOutage := p.Silences
	if allowsOutage == nil {
		allowsOutage = func(Outage) bool { return true }
	}
	var spans []Span
	add := func(group int, from, until int64) {
		if until < math.MaxInt64-recoveryGrace {
			until += recoveryGrace
		}
		spans = append(spans, Span{Group: group, From: from, Until: until})
	}
	for _, s := range e.Struck() {
		if s.Has(histories.SelectsClients) { // a blocked client sends nothing to any group
			add(AnyGroup, s.From, s.To)
		}
	}
	injections := slices.DeleteFunc(e.DisturbingNodes().Struck(), interceptedNothing)
	for i := range injections {
		injections[i].To += min(int64(p.Restarts), math.MaxInt64-injections[i].To)
	}
	groups := e.Groups()
	for i := range injections {
		s := &injections[i]
		until := s.To
		if s.Harm == histories.HarmBits {
			until = max(until, e.BitsUntil(s))
		}
		if (s.Harm == histories.HarmWrites || s.Has(histories.HangsDisk)) && p.Endures > 0 {
			spans = append(spans, Span{Group: AnyGroup, From: s.From, Until: s.From + int64(p.Endures)})
		}
		affectsAuxiliary := (p.NeedsHelpers || p.Silences == nil) && hasAuxiliaryNode(groups, s.Nodes)
		if affectsAuxiliary || len(groups) == 0 && allowsOutage(Outage{Strike: s, Led: true}) {
			add(AnyGroup, s.From, until)
		}
		for _, g := range slices.Sorted(maps.Keys(groups)) {
			from, last := int64(-1), int64(0) // bounds of the current run of unavailable intervals
			for _, interval := range splitAtOverlaps(e, injections, s) {
				o, affected := impactOnGroup(e, injections, &interval, g)
				unavailable := affected && allowsOutage(o)
				switch {
				case unavailable && from < 0:
					from = interval.From
				case !unavailable && from >= 0:
					add(g, from, last)
					from = -1
				}
				if last = interval.To; unavailable && last == s.To {
					add(g, from, max(until, leaderlessUntil(e, s, o, g)))
				}
			}
		}
	}
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Note == histories.NotePromote && n.Promote == nil {
			add(int(n.Part), n.Time, nextPromotionTime(e, n))
		}
	}
	return spans
}

// interceptedNothing reports whether a fault targeted rare message types, and no such message was
// sent.
func interceptedNothing(s histories.Strike) bool {
	return s.Has(histories.SelectsRare) && s.Healed() && s.Err == "" && !s.Felt()
}

// hasAuxiliaryNode reports whether one of the nodes belongs to no replication group.
func hasAuxiliaryNode(groups map[int][]string, nodes []string) bool {
	members := slices.Concat(slices.Collect(maps.Values(groups))...)
	return slices.ContainsFunc(nodes, func(n string) bool { return !slices.Contains(members, n) })
}

// laggingUntil returns the time until which an affected node may lag: the end of the fault or,
// after disk damage, the time when it was seen to have caught up.
func laggingUntil(e *histories.Events, s *histories.Strike, node string) int64 {
	if !s.Harm.DestroysData() {
		return s.To
	}
	caughtUp := func(n histories.Noted) bool {
		return n.Note == histories.NoteCaughtUp && n.Node() == node && n.Time >= s.To
	}
	return max(s.To, search.First(e.Notes, caughtUp).Time)
}

// splitAtOverlaps splits a fault into intervals at the times when other faults begin or end, and
// when their nodes catch up. Faults that allow an outage only in combination then do so only while
// they overlap.
func splitAtOverlaps(e *histories.Events, injections []histories.Strike, s *histories.Strike) []histories.Strike {
	boundaries := []int64{s.From, s.To}
	for i := range injections {
		other := &injections[i]
		times := []int64{other.From, other.To, min(other.To, math.MaxInt64-timeline.CatchUpGrace) + timeline.CatchUpGrace}
		for _, n := range other.Nodes {
			times = append(times, laggingUntil(e, other, n))
		}
		for _, at := range times {
			if at > s.From && at < s.To {
				boundaries = append(boundaries, at)
			}
		}
	}
	slices.Sort(boundaries)
	boundaries = slices.Compact(boundaries)
	if len(boundaries) < 2 {
		return []histories.Strike{*s}
	}
	all := make([]histories.Strike, len(boundaries)-1)
	for i := range all {
		all[i] = *s
		all[i].From, all[i].To = boundaries[i]+min(int64(i), 1), boundaries[i+1]-1
	}
	all[len(all)-1].To = s.To
	return all
}

// leaderlessUntil returns the time until which a fault may have left a group without a leader, or 0
// if it did not. A leader that loses its disk also loses its role, so the group waits for the next
// promotion.
func leaderlessUntil(e *histories.Events, s *histories.Strike, o Outage, group int) int64 {
	if s.Harm != histories.HarmDisk || !o.Led {
		return 0
	}
	return search.First(e.Notes, func(n histories.Noted) bool {
		return n.Time >= s.From && n.Note == histories.NotePromote && n.Promote != nil && int(n.Part) == group
	}).Time
}

// impactOnGroup describes a fault's impact on a group, and reports whether it affected the group at
// all. A fault that names no nodes, such as a promotion that selects its own candidate, may affect
// any group. So may a fault that isolates clients.
func impactOnGroup(e *histories.Events, injections []histories.Strike, s *histories.Strike, group int) (Outage, bool) {
	members := e.Groups()[group]
	isMember := func(n string) bool { return slices.Contains(members, n) }
	if len(s.Nodes) > 0 && !slices.ContainsFunc(s.Nodes, isMember) && !s.CutsClients() {
		return Outage{}, false
	}
	mayLead := func(n string) bool { return isMember(n) && mayLeadDuring(e, group, n, s) }
	o := Outage{Strike: s, Members: len(members), Led: len(s.Nodes) == 0 || slices.ContainsFunc(s.Nodes, mayLead)}
	affected, recentlyAffected := make(map[string]bool), make(map[string]bool)
	since := continuousFaultsStart(injections, s) - timeline.CatchUpGrace
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Note == histories.NoteWell && n.Time <= s.From {
			since = max(since, n.Time)
		}
	}
	for i := range injections {
		other := &injections[i]
		for _, n := range other.Nodes {
			if to := laggingUntil(e, other, n); isMember(n) && other.From <= s.To && to >= since {
				recentlyAffected[n] = true
				o.Again = o.Again || other.Inject != s.Inject && !other.Instant && !other.Stops() && slices.Contains(s.Nodes, n)
				o.Handed = o.Handed || other.Harm == histories.HarmLeadership && slices.Contains(s.Nodes, n)
				if to >= s.From {
					affected[n] = true
				}
			}
		}
	}
	o.Struck, o.Lately = len(affected), len(recentlyAffected)
	return o, true
}

// continuousFaultsStart returns the start of the series of faults on s's nodes in which no gap was
// long enough for other replicas to catch up from them.
func continuousFaultsStart(injections []histories.Strike, s *histories.Strike) int64 {
	since := s.From
	for i := len(injections) - 1; i >= 0; i-- {
		other := &injections[i]
		if other.From < since && other.To >= since-timeline.CatchUpGrace && timeline.On(s.Nodes...)(other) {
			since, i = other.From, len(injections)
		}
	}
	return since
}

// mayLeadDuring reports whether a node may have been its group's leader at any time during a fault.
// A group that lost its disks restarts with its first member as the leader.
func mayLeadDuring(e *histories.Events, group int, node string, s *histories.Strike) bool {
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
			terms = append(terms, term{n.Node(), n.Time - maxPromotionNoteDelay, math.MaxInt64})
		}
	}
	if slices.ContainsFunc(e.Strikes, func(other histories.Strike) bool {
		return other.Harm == histories.HarmDisk && other.From <= s.To
	}) {
		terms[0].until = math.MaxInt64
	}
	return slices.ContainsFunc(terms, func(t term) bool {
		return (t.leader == node || t.leader == "") && t.from <= s.To && t.until >= s.From
	})
}

// nextPromotionTime returns the time of the group's first successful promotion after a rejected
// one, or math.MaxInt64 if there is none.
func nextPromotionTime(e *histories.Events, rejected *histories.Noted) int64 {
	for i := range e.Notes {
		if n := &e.Notes[i]; n.Index > rejected.Index && n.Note == histories.NotePromote && n.Promote != nil &&
			n.Part == rejected.Part {
			return n.Time
		}
	}
	return math.MaxInt64
}
