// This file decides which events are one. Each partition has its own terms and rollbacks, but one fault
// can make many partitions fail over together.

package cause

import (
	"cmp"
	"slices"
	"time"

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
	event
	parts   []int32
	last    *diagnosis // the anomaly with the latest opening
	leader  string     // the new leader; empty if the event is no failover
	deposed string     // the last leader that had the messages
	// The event happened between earliest and at, in ns.
	earliest, at int64
	sampledTerm  int // for a rollback; see partitionView.termOf
	// electedAfter is the time of the last sample before a rollback's term, or 0 if it is unknown.
	electedAfter int64
	// followsOtherFault is set if another fault was injected between the trigger and a rollback.
	followsOtherFault bool
	// trigger is the fault that brought the event about, or nil. If an election was only sampled, it
	// may also have been any later fault up to lastSuspect.
	trigger, lastSuspect *histories.Strike
	// same lists the occurrences that are one with this one. The first represents them all.
	same *[]*occurrence
}

func (o *occurrence) representative() *occurrence { return (*o.same)[0] }

// occurrencesOf returns the occurrence of each known event.
func (an *analyzer) occurrencesOf(all []diagnosis) map[event]*occurrence {
	byEvent := make(map[event]*occurrence)
	var list []*occurrence
	for i := range all {
		d := &all[i]
		if !d.event.isKnown() {
			continue
		}
		o := byEvent[d.event]
		if o == nil {
			o = &occurrence{event: d.event, last: d}
			byEvent[d.event], list = o, append(list, o)
		}
		o.parts = appendNew(o.parts, d.Part)
		if d.isLoss() && !o.last.isLoss() || d.isLoss() == o.last.isLoss() && d.at > o.last.at {
			o.last = d
		}
	}
	for _, o := range list {
		an.findTrigger(o)
	}
	slices.SortStableFunc(list, func(a, b *occurrence) int { return cmp.Compare(a.at, b.at) })
	shareTriggerOfDecision(list)
	mergeOccurrences(list)
	return byEvent
}

// findTrigger sets the time, the nodes and the fault of an occurrence.
func (an *analyzer) findTrigger(o *occurrence) {
	switch {
	case o.term != nil:
		an.dateElection(o)
	case o.rollback != nil:
		an.dateRollback(o)
	default:
		o.at = max(o.last.at, o.last.until, o.last.account.lastEvent())
		if cited := o.last.account.faults; len(cited) > 0 {
			o.trigger = &an.run.Events.Strikes[slices.Max(cited)]
			o.lastSuspect = o.trigger
		}
		return
	}
	during, onDeposed := timeline.Between(o.earliest-evidence.InjectionDelay, o.at), timeline.On(o.deposed)
	lately := timeline.Between(min(o.last.at, o.earliest)-settleTime, o.at) // a fault may be healed before the election
	faults := an.run.Timeline
	last := cmp.Or(faults.Last(during, onDeposed, mayDepose), faults.Last(during, timeline.Harming(histories.HarmLeadership)),
		faults.Last(lately, onDeposed, mayDepose), faults.Last(during, onDeposed))
	if last == nil {
		return
	}
	first := last
	if o.rollback != nil {
		first = cmp.Or(faults.First(during, onDeposed, mayDepose), last)
		later := func(fault *histories.Strike) bool { return fault.From > first.From }
		o.followsOtherFault = faults.Any(timeline.Between(first.From, o.at), mayDepose, later)
	}
	o.trigger, o.lastSuspect = &an.run.Events.Strikes[an.faultIndex(first)], &an.run.Events.Strikes[an.faultIndex(last)]
}

func (an *analyzer) dateElection(o *occurrence) {
	o.leader, o.at = o.term.Leader.Node, o.term.From
	o.deposed, o.earliest = an.writerOf(o.last), min(o.last.at, o.at)
	terms := o.term.Leader.Group.Terms
	if i := slices.Index(terms, o.term); i > 0 && terms[i-1].From > o.earliest {
		o.deposed, o.earliest = terms[i-1].Leader.Node, terms[i-1].From
	}
}

func (an *analyzer) dateRollback(o *occurrence) {
	s := cmp.Or(an.lostWriteOf(o.last.Anomaly), an.compactedWriteOf(o.last.Anomaly))
	view := an.viewOf(s.Part)
	o.leader, o.at, o.sampledTerm = o.rollback.Leader, o.rollback.To, view.termOf(o.rollback, an.run.Timeline)
	o.deposed, o.earliest = an.writerOf(o.last), min(o.last.at, o.at)
	if sample := view.lastLeaderWith(s, o.rollback); sample != nil {
		o.deposed, o.earliest = sample.Leader, sample.Asked
	}
	if o.sampledTerm < len(view.Terms) {
		if t := view.Terms[o.sampledTerm]; t.Leader == o.leader && t.NotBefore <= o.at {
			o.electedAfter = t.NotBefore
		}
	}
}

// mayDepose selects the faults that end a leader's term.
func mayDepose(fault *histories.Strike) bool {
	return endsProcess(fault) || fault.Has(histories.Freezes|histories.CutsNetwork)
}

// writerOf returns the node that acknowledged, stored or served an anomaly's first message, or "".
func (an *analyzer) writerOf(d *diagnosis) string {
	if d.isExplained() && d.account.Opening.Nodes != "" {
		return d.account.Opening.Nodes.Names()[0]
	}
	if s := an.lostWriteOf(d.Anomaly); s != nil {
		return an.viewOf(s.Part).WithAckingNode(s).Node
	}
	return ""
}

// shareTriggerOfDecision gives terms that began together the latest of their triggers. The list is in
// order of time.
func shareTriggerOfDecision(list []*occurrence) {
	terms := slices.DeleteFunc(slices.Clone(list), func(o *occurrence) bool { return o.term == nil })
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

// mergeOccurrences sets occurrence.same in a list that is in order of time. Events are one if they have
// the same trigger, or else if they deposed the same leader at the same time.
func mergeOccurrences(list []*occurrence) {
	type key struct {
		trigger, lastSuspect *histories.Strike
		deposed              string
		inDoubt              bool
	}
	groups := make(map[key][]*[]*occurrence)
	for _, o := range list {
		k := key{trigger: o.trigger, lastSuspect: o.lastSuspect, inDoubt: o.inDoubt}
		if o.trigger == nil {
			k.deposed = o.deposed
		}
		i := slices.IndexFunc(groups[k], func(same *[]*occurrence) bool {
			together := o.trigger != nil || o.deposed != "" && o.mayCoincideWith((*same)[0])
			return together && !slices.ContainsFunc(*same, o.isAnotherFailover)
		})
		if i < 0 {
			i, groups[k] = len(groups[k]), append(groups[k], new([]*occurrence))
		}
		o.same = groups[k][i]
		*o.same = append(*o.same, o)
	}
}

// mayCoincideWith reports whether a failover may have happened together with an earlier one. The time of
// a rollback is only an upper bound.
func (o *occurrence) mayCoincideWith(earlier *occurrence) bool {
	maybeEarlier := o.rollback != nil && o.earliest <= earlier.at && o.leader == earlier.leader
	return maybeEarlier || o.at-earlier.at <= simultaneous
}

// isAnotherFailover reports whether an event is a different failover than an earlier one. Two terms of one
// partition always are. In another partition, a later election may be the result of a later fault.
func (o *occurrence) isAnotherFailover(other *occurrence) bool {
	if o.followsOtherFault && other.rollback != nil && o.electedAfter >= other.at {
		return true
	}
	bothFailovers := o.leader != "" && other.leader != ""
	samePartition := slices.ContainsFunc(o.parts, func(p int32) bool { return slices.Contains(other.parts, p) })
	differentTerms := o.term != nil && other.term != nil || o.rollback != nil && other.rollback != nil && o.sampledTerm != other.sampledTerm
	return bothFailovers && samePartition && (differentTerms || o.leader != other.leader)
}
