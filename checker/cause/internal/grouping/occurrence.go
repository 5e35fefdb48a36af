// This file decides which events are one. Each partition has its own terms and rollbacks, but one fault
// can make many partitions fail over together.

package grouping

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// The longest times between two elections of one failover, in ns.
const (
	// oneDecision applies to elections in the event logs, whatever had deposed their previous leaders. A
	// controller elects the leaders of many partitions at once.
	oneDecision = int64(100 * time.Millisecond)
	// simultaneous applies if no fault explains the elections, and they depose the same node.
	simultaneous = int64(time.Second)
)

// occurrence is an event, with the facts that relate it to other events.
type occurrence struct {
	diagnosis.Origin
	parts   []int32
	last    *Member // the anomaly with the latest opening
	leader  string  // the new leader; empty if the event is no failover
	deposed string  // the last leader that had the messages
	// The event happened between earliest and at, in ns.
	earliest, at int64
	sampledTerm  int // for a rollback; see View.TermOf
	// electedAfter is the time of the last sample before a rollback's term, or 0 if it is unknown.
	electedAfter int64
	// followsOtherFault is set if another fault was injected between the trigger and a rollback.
	followsOtherFault bool
	// trigger is the fault that brought the event about, or nil. If an election was only sampled, it
	// may also have been any later fault up to lastSuspect.
	trigger, lastSuspect *histories.Strike
	// representative is the first of the occurrences that are one with this one. It stands for them all.
	representative *occurrence
}

// occurrencesOf returns the occurrence of each known event.
func (g *Grouping) occurrencesOf(all []Member) map[diagnosis.Origin]*occurrence {
	byEvent := make(map[diagnosis.Origin]*occurrence)
	var list []*occurrence
	for i := range all {
		d := &all[i]
		if !d.Origin.IsKnown() {
			continue
		}
		o := byEvent[d.Origin]
		if o == nil {
			o = &occurrence{Origin: d.Origin, last: d}
			byEvent[d.Origin], list = o, append(list, o)
		}
		o.parts = records.AppendNew(o.parts, d.Part)
		if d.Class.IsLoss() && !o.last.Class.IsLoss() || d.Class.IsLoss() == o.last.Class.IsLoss() && d.From > o.last.From {
			o.last = d
		}
	}
	for _, o := range list {
		g.findTrigger(o)
	}
	slices.SortStableFunc(list, func(a, b *occurrence) int { return cmp.Compare(a.at, b.at) })
	shareTriggerOfDecision(list)
	mergeOccurrences(list)
	return byEvent
}

// findTrigger sets the time, the nodes and the fault of an occurrence.
func (g *Grouping) findTrigger(o *occurrence) {
	switch {
	case o.Term != nil:
		g.dateElection(o)
	case o.Rollback != nil:
		g.dateRollback(o)
	default:
		o.at = max(o.last.From, o.last.Until, o.last.Account.LastEvent())
		if cited := o.last.Account.Faults; len(cited) > 0 {
			o.trigger = &g.Run.Events.Strikes[slices.Max(cited)]
			o.lastSuspect = o.trigger
		}
		return
	}
	during, onDeposed := timeline.Between(o.earliest-evidence.InjectionDelay, o.at), timeline.On(o.deposed)
	lately := timeline.Between(min(o.last.From, o.earliest)-records.SettleTime, o.at) // a fault may be healed before the election
	faults := g.Run.Timeline
	last := cmp.Or(faults.Last(during, onDeposed, records.MayDepose), faults.Last(during, timeline.Harming(histories.HarmLeadership)),
		faults.Last(lately, onDeposed, records.MayDepose), faults.Last(during, onDeposed))
	if last == nil {
		return
	}
	first := last
	if o.Rollback != nil {
		first = cmp.Or(faults.First(during, onDeposed, records.MayDepose), last)
		later := func(fault *histories.Strike) bool { return fault.From > first.From }
		o.followsOtherFault = faults.Any(timeline.Between(first.From, o.at), records.MayDepose, later)
	}
	o.trigger, o.lastSuspect = first, last
}

func (g *Grouping) dateElection(o *occurrence) {
	o.leader, o.at = o.Term.Leader.Node, o.Term.From
	o.deposed, o.earliest = g.writerOf(o.last), min(o.last.From, o.at)
	terms := o.Term.Leader.Group.Terms
	if i := slices.Index(terms, o.Term); i > 0 && terms[i-1].From > o.earliest {
		o.deposed, o.earliest = terms[i-1].Leader.Node, terms[i-1].From
	}
}

func (g *Grouping) dateRollback(o *occurrence) {
	s := cmp.Or(g.LostWriteOf(o.last.Anomaly), g.CompactedWriteOf(o.last.Anomaly))
	view := g.failovers.ViewOf(s.Part)
	o.leader, o.at, o.sampledTerm = o.Rollback.Leader, o.Rollback.To, view.TermOf(o.Rollback)
	o.deposed, o.earliest = g.writerOf(o.last), min(o.last.From, o.at)
	if sample := view.LastLeaderWith(s, o.Rollback); sample != nil {
		o.deposed, o.earliest = sample.Leader, sample.Asked
	}
	if o.sampledTerm < len(view.Terms) {
		if t := view.Terms[o.sampledTerm]; t.Leader == o.leader && t.NotBefore <= o.at {
			o.electedAfter = t.NotBefore
		}
	}
}

// writerOf returns the node that acknowledged, stored or served an anomaly's first message, or "".
func (g *Grouping) writerOf(d *Member) string {
	if d.IsExplained() && d.Account.Opening.Nodes != "" {
		return d.Account.Opening.Nodes.Names()[0]
	}
	if s := g.LostWriteOf(d.Anomaly); s != nil {
		return g.failovers.ViewOf(s.Part).WithAckingNode(s).Node
	}
	return ""
}

// shareTriggerOfDecision gives terms that began together the latest of their triggers. The list is in
// order of time.
func shareTriggerOfDecision(list []*occurrence) {
	terms := slices.DeleteFunc(slices.Clone(list), func(o *occurrence) bool { return o.Term == nil })
	for len(terms) > 0 {
		var latest *histories.Strike
		n := 0
		for ; n < len(terms) && terms[n].at-terms[0].at <= oneDecision; n++ {
			if t := terms[n].trigger; t != nil && (latest == nil || t.From > latest.From) {
				latest = t
			}
		}
		for _, o := range terms[:n] {
			o.trigger, o.lastSuspect = latest, latest
		}
		terms = terms[n:]
	}
}

// mergeOccurrences sets occurrence.representative in a list that is in order of time. Events are one if
// they have the same trigger, or else if they deposed the same leader at the same time.
func mergeOccurrences(list []*occurrence) {
	type key struct {
		trigger, lastSuspect *histories.Strike
		deposed              string
		inDoubt              bool
	}
	groups := make(map[key][][]*occurrence)
	for _, o := range list {
		k := key{trigger: o.trigger, lastSuspect: o.lastSuspect, inDoubt: o.InDoubt}
		if o.trigger == nil {
			k.deposed = o.deposed
		}
		i := slices.IndexFunc(groups[k], func(same []*occurrence) bool {
			together := o.trigger != nil || o.deposed != "" && o.mayCoincideWith(same[0])
			return together && !slices.ContainsFunc(same, o.isAnotherFailover)
		})
		if i < 0 {
			i, groups[k] = len(groups[k]), append(groups[k], nil)
		}
		groups[k][i] = append(groups[k][i], o)
		o.representative = groups[k][i][0]
	}
}

// mayCoincideWith reports whether a failover may have happened together with an earlier one. The time of
// a rollback is only an upper bound.
func (o *occurrence) mayCoincideWith(earlier *occurrence) bool {
	maybeEarlier := o.Rollback != nil && o.earliest <= earlier.at && o.leader == earlier.leader
	return maybeEarlier || o.at-earlier.at <= simultaneous
}

// isAnotherFailover reports whether an event is a different failover than an earlier one. Two terms of one
// partition always are. In another partition, a later election may be the result of a later fault.
func (o *occurrence) isAnotherFailover(other *occurrence) bool {
	if o.followsOtherFault && other.Rollback != nil && o.electedAfter >= other.at {
		return true
	}
	bothFailovers := o.leader != "" && other.leader != ""
	samePartition := slices.ContainsFunc(o.parts, func(p int32) bool { return slices.Contains(other.parts, p) })
	differentTerms := o.Term != nil && other.Term != nil || o.Rollback != nil && other.Rollback != nil && o.sampledTerm != other.sampledTerm
	return bothFailovers && samePartition && (differentTerms || o.leader != other.leader)
}
