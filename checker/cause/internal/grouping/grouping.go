// Package grouping answers which anomalies are one incident. An anomaly joins an incident only on evidence: the loss
// that the judge linked it to, or the same event, message, transaction or replica. Without any, it joins
// only recurrences of itself.
//
// A loss joins the other losses of its event, whatever their rulings. Any other anomaly joins only an
// anomaly whose ruling is at least as serious, so an allowed loss never explains a violation.
package grouping

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// maxRecurrenceGap is the longest time between two anomalies that can be recurrences of each other, in
// ns.
const maxRecurrenceGap = int64(5 * time.Second)

// recurrence is equal for anomalies that differ only in their messages and times.
type recurrence struct {
	diagnosis.Category
	variant    checker.Kind
	rule, name string
	node       string
	period     int // the number of faults that were injected before it
}

// lostRun is equal for lost writes that one node acknowledged without a surviving write between them.
type lostRun struct {
	part      int32
	node      string
	survivors int // before them
}

// Grouping is the result of Of.
type Grouping struct {
	*records.Index
	failovers   *failover.Finder
	onsets      *onset.Finder
	Incidents   []*Incident
	occurrences map[diagnosis.Origin]*occurrence
	// The remaining fields index the anomalies that have been placed.
	byEvent     map[*occurrence][]*Incident
	Messages    map[int64]*Member // the first that names a value
	txns        map[int64]*Member
	fetches     map[int64]*Member // by the index of a witness that fetched a consumer group's offset
	withoutLoss map[int64]*Member // like Messages, for the anomalies that no loss explains
	divergences []*Member
	stopped     []*Member // their onsets have a stop
	lostRuns    map[lostRun]*Incident
	recurrences map[recurrence]*Member // the latest
}

// Of assigns every anomaly to an incident. The incidents are in no particular order.
func Of(all []Member, onsets *onset.Finder) *Grouping {
	g := &Grouping{
		Index: onsets.Index, failovers: onsets.Failovers, onsets: onsets, byEvent: make(map[*occurrence][]*Incident),
		Messages: make(map[int64]*Member, len(all)), txns: make(map[int64]*Member), fetches: make(map[int64]*Member),
		withoutLoss: make(map[int64]*Member),
		lostRuns:    make(map[lostRun]*Incident), recurrences: make(map[recurrence]*Member),
	}
	g.occurrences = g.occurrencesOf(all)
	var byRole [RoleStall + 1][]*Member
	var earlyAcks []*Member
	for i := range all {
		switch r := RoleOf(&all[i]); {
		case records.IsEarlyAck(all[i].Anomaly):
			earlyAcks = append(earlyAcks, &all[i])
		case all[i].SeenAs == nil:
			byRole[r] = append(byRole[r], &all[i])
		}
	}
	for _, list := range byRole {
		slices.SortStableFunc(list, func(a, b *Member) int { return cmp.Or(a.Ruling.Compare(b.Ruling), cmp.Compare(a.From, b.From)) })
		for _, d := range list {
			if g.OutOfTime() {
				return g
			}
			g.place(d)
		}
	}
	for i := range all {
		if d := &all[i]; d.SeenAs != nil {
			d.Incident = d.SeenAs.Incident
			d.Incident.Members = append(d.Incident.Members, d)
		}
	}
	g.placeEarlyAcks(earlyAcks) // last, because they can name every message and span the whole run
	return g
}

// newIncident adds an incident for an anomaly, which is not yet a member.
func (g *Grouping) newIncident(d *Member) *Incident {
	inc := &Incident{Ruling: d.Ruling, From: d.From, To: d.From, Began: histories.Never, Unlisted: make(map[diagnosis.Category]int64)}
	g.Incidents = append(g.Incidents, inc)
	return inc
}

// place adds an anomaly to the incident that the strongest evidence points to, or to a new one.
func (g *Grouping) place(d *Member) {
	o := g.occurrences[d.Origin]
	inc := g.byEventOf(d, o)
	if inc == nil && d.Class != checker.LostWrite && (o == nil || !d.Class.IsLoss()) {
		inc = g.explaining(d)
	}
	isConsequence := inc != nil
	if inc == nil && o == nil {
		inc = g.recurring(d)
	}
	if inc == nil {
		inc = g.newIncident(d)
	}
	inc.addMember(d)
	if o != nil || !isConsequence || RoleOf(d) == RoleViolation {
		g.extend(inc, d, o)
	}
	if isConsequence && d.IsLiveness() {
		inc.To = max(inc.To, g.onsets.Of(d.Anomaly).FirstBad.At)
	}
	g.remember(d, o, isConsequence)
}

// extend adds the times, nodes and faults of an anomaly's own event to its incident.
func (g *Grouping) extend(inc *Incident, d *Member, o *occurrence) {
	inc.From, inc.To, inc.Began = min(inc.From, d.From), max(inc.To, d.From, d.Until), min(inc.Began, damageTime(d, o))
	inc.AddNodes(d.Node)
	if d.IsExplained() {
		inc.Add(d.Account.Citations)
		inc.To = max(inc.To, d.Account.LastEvent())
	}
	if o == nil {
		if d.Class.IsLoss() {
			inc.AddNodes(g.writerOf(d))
		}
		return
	}
	inc.From, inc.To = min(inc.From, o.at), max(inc.To, o.at)
	inc.AddNodes(o.deposed, o.leader)
	if o.trigger != nil && o.trigger == o.lastSuspect {
		inc.Faults = records.AppendNew(inc.Faults, records.FaultIndex(g.Run, o.trigger))
	}
}

// damageTime returns the earliest time at which an anomaly can have been visible, in ns. o may be nil.
func damageTime(d *Member, o *occurrence) int64 {
	if o == nil || o.trigger == nil {
		return d.From
	}
	return max(d.From, o.trigger.From)
}

// remember records a placed anomaly as evidence for later ones.
func (g *Grouping) remember(d *Member, o *occurrence, isConsequence bool) {
	if o != nil {
		g.byEvent[o.representative] = records.AppendNew(g.byEvent[o.representative], d.Incident)
	} else if !isConsequence || RoleOf(d) == RoleViolation {
		g.recurrences[g.recurrenceOf(d)] = d
		if run, ok := g.lostRunOf(d); ok {
			g.lostRuns[run] = d.Incident
		}
	}
	for _, value := range d.Values {
		if g.Messages[value] == nil {
			g.Messages[value] = d
		}
		if d.LinkedLoss == nil && g.withoutLoss[value] == nil {
			g.withoutLoss[value] = d
		}
	}
	if len(d.Txns) > 0 && g.txns[d.Txns[0]] == nil {
		g.txns[d.Txns[0]] = d
	}
	if d.Class == checker.OffsetRegress {
		for _, op := range g.WitnessedOps(d.Anomaly) {
			if op.F == histories.Committed {
				g.fetches[op.Index] = d
			}
		}
	}
	if d.Class == checker.ReplicaDivergence {
		g.divergences = append(g.divergences, d)
	}
	if d.IsLiveness() && g.stopOf(d) != nil {
		g.stopped = append(g.stopped, d)
	}
}

// byEventOf returns the incident of an anomaly's event, or nil. o may be nil.
func (g *Grouping) byEventOf(d *Member, o *occurrence) *Incident {
	if o == nil {
		return nil
	}
	return search.First(g.byEvent[o.representative], func(inc *Incident) bool { return d.Class.IsLoss() || inc.Ruling.Compare(d.Ruling) <= 0 })
}

// mayExplain reports whether the ruling of anchor, which may be nil, lets it explain d.
func mayExplain(anchor, d *Member) bool {
	return anchor != nil && anchor.Ruling.Compare(d.Ruling) <= 0
}

// explaining returns the incident of which an anomaly is a consequence, or nil.
func (g *Grouping) explaining(d *Member) *Incident {
	switch RoleOf(d) {
	case RoleViolation:
		return g.violatedIn(d)
	case RolePanic, RoleStall:
		return cmp.Or(g.withSameStop(d), g.stalledBy(d))
	}
	// A violation can name a lost message without following from the loss. A replica that diverged
	// earlier can cause a loss.
	isUnrelatedToLosses := d.Ruling == judge.Forbidden && d.LinkedLoss == nil && d.Class != checker.ReplicaDivergence
	messages, values := g.Messages, d.Values
	if isUnrelatedToLosses {
		messages = g.withoutLoss
	} else if d.LinkedLoss != nil {
		values = slices.Concat(values, d.LinkedLoss.Values)
	}
	lastWitness := g.WitnessSpan(d.Anomaly).To
	follows := func(anchor *Member) bool { // a response cannot result from a later event
		return d.Class == checker.ReplicaDivergence || lastWitness >= damageTime(anchor, g.occurrences[anchor.Origin])
	}
	for _, value := range values {
		if anchor := messages[value]; mayExplain(anchor, d) && follows(anchor) {
			return anchor.Incident
		}
	}
	for _, txn := range d.Txns {
		if anchor := g.txns[txn]; mayExplain(anchor, d) && (anchor.LinkedLoss == nil || !isUnrelatedToLosses) {
			return anchor.Incident
		}
	}
	for _, w := range d.Witnesses {
		if anchor := g.fetches[w]; d.Class == checker.Reprocessed && mayExplain(anchor, d) {
			return anchor.Incident
		}
	}
	return nil
}

// only returns the only incident in a list. It returns nil if there are several, because the evidence
// is then ambiguous.
func only(candidates []*Incident) *Incident {
	if len(candidates) != 1 {
		return nil
	}
	return candidates[0]
}

// violatedIn returns the incident in which a node violated an invariant, or nil. The violation is about
// the response to a lost write, or else the node took part in the incident at that time.
func (g *Grouping) violatedIn(d *Member) *Incident {
	for _, op := range g.WitnessedOps(d.Anomaly) {
		for _, value := range op.Sent() {
			if anchor := g.Messages[value]; mayExplain(anchor, d) {
				return anchor.Incident
			}
		}
	}
	var candidates []*Incident
	for _, inc := range g.Incidents {
		during := d.From >= inc.Began-evidence.InjectionDelay && d.From <= inc.To+evidence.InjectionDelay
		if during && inc.Ruling.Compare(d.Ruling) <= 0 && slices.Contains(inc.Nodes, d.Node) && inc.concerns(d.Part) {
			candidates = append(candidates, inc)
		}
	}
	return only(candidates)
}

// stalledBy returns the incident that a stall or a panic followed, or nil. Either the replica had
// diverged or panicked before, or the stall began during the incident, on one of its nodes.
func (g *Grouping) stalledBy(d *Member) *Incident {
	stall := g.onsets.Of(d.Anomaly)
	if stall == nil {
		return nil
	}
	isSplitBrain := func(inc *Incident) bool {
		return inc.Members[0].Cause == diagnosis.SplitBrain && inc.To >= stall.LastGood.At
	}
	if inc := search.Last(g.Incidents, isSplitBrain); stall.IsSplitBrain && inc != nil && inc.Ruling.Compare(d.Ruling) <= 0 {
		return inc
	}
	if anchor := g.DivergenceBefore(d); mayExplain(anchor, d) {
		return anchor.Incident
	}
	gone := g.TopicGoneDuring(d.Anomaly)
	var candidates []*Incident
	for _, inc := range g.Incidents {
		first := inc.Members[0]
		if RoleOf(first) == RoleStall || inc.Ruling.Compare(d.Ruling) > 0 || !inc.concerns(stall.Part) {
			continue
		}
		during := stall.FirstBad.At >= inc.Began && max(stall.LastGood.At, stall.FirstBad.At-onset.StuckThreshold) <= inc.To
		stayedDown := RoleOf(first) == RolePanic && RoleOf(d) == RoleStall && g.leftNodeDown(d, first.Node)
		if during && slices.Contains(inc.Nodes, stall.FirstBad.Node) || stayedDown || gone != nil && first.Origin.TopicGone != nil {
			candidates = append(candidates, inc)
		}
	}
	return only(candidates)
}

// leftNodeDown reports whether a stall is the failure to recover, and a node was then down.
func (g *Grouping) leftNodeDown(stall *Member, node string) bool {
	recovery := g.Run.Events.Recovery()
	return recovery != nil && slices.Contains(stall.Witnesses, recovery.Index) && records.IsAway(g.Run.Events, node)
}

// DivergenceBefore returns the most serious divergence of a replica before it stalled or panicked, or
// nil.
func (g *Grouping) DivergenceBefore(d *Member) *Member {
	stall := g.onsets.Of(d.Anomaly)
	if stall == nil || stall.FirstBad.Node == "" {
		return nil
	}
	return search.First(g.divergences, func(anchor *Member) bool {
		diverged := g.onsets.Of(anchor.Anomaly)
		sameReplica := diverged != nil && diverged.FirstBad.Node == stall.FirstBad.Node && anchor.Incident.concerns(d.Part)
		return sameReplica && diverged.LastGood.At <= stall.FirstBad.At
	})
}

// recurring returns the incident in which the same anomaly occurred just before, or nil.
func (g *Grouping) recurring(d *Member) *Incident {
	if run, ok := g.lostRunOf(d); ok && g.lostRuns[run] != nil {
		return g.lostRuns[run]
	}
	previous := g.recurrences[g.recurrenceOf(d)]
	if previous != nil && (d.From-previous.From <= maxRecurrenceGap || d.Cause == diagnosis.WrongComparison || g.isLostWithoutFault(d)) {
		return previous.Incident
	}
	return nil
}

func (g *Grouping) recurrenceOf(d *Member) recurrence {
	r := recurrence{Category: d.Category(), variant: d.Kind, rule: d.Rule, name: d.Cause, node: d.Node}
	r.period = sort.Search(len(g.Run.Strikes), func(i int) bool { return g.Run.Strikes[i].From > d.From })
	switch {
	case d.Cause == diagnosis.WrongComparison: // one bug, whatever the expected value, the node and the faults
		r.Class, r.node, r.period = checker.Nonlinearizable, "", 0
	case g.isLostWithoutFault(d): // as at a length limit
		r.name, r.node, r.period = "", "", 0
	case d.Class.IsLoss():
		r.node = g.writerOf(d)
	case d.Class == checker.ReplicaDivergence && g.onsets.Of(d.Anomaly) != nil:
		r.variant, r.node = "", g.onsets.Of(d.Anomaly).FirstBad.Node // its kind only says which scan saw it
	}
	return r
}

func (g *Grouping) isLostWithoutFault(d *Member) bool {
	return g.failovers.IsLostWithoutFault(d.Anomaly) && g.MayUseProof()
}

func (g *Grouping) lostRunOf(d *Member) (_ lostRun, ok bool) {
	if w := g.WriteOf(d.Anomaly); w != nil && d.Class == checker.LostWrite {
		return lostRun{w.Part, w.Node, g.SurvivorsSentBy(w.Part, w.Call)}, true
	}
	return lostRun{}, false
}

func (g *Grouping) stopOf(d *Member) *exits.Stop {
	if o := g.onsets.Of(d.Anomaly); o != nil {
		return o.Stop
	}
	return nil
}

// withSameStop returns the incident of the stop that an anomaly reports or results from, or nil. Failed
// starts are one stop if they are one node's, because every later fault and the recovery try again, or if
// one fault made several nodes fail with the same words.
func (g *Grouping) withSameStop(d *Member) *Incident {
	own := g.stopOf(d)
	if own == nil {
		return nil
	}
	for _, earlier := range g.stopped {
		s := g.stopOf(earlier)
		bothFailedToStart := s.Kind == own.Kind && s.Kind == exits.FailedStart
		haveSameDamage := s.Fault != nil && s.Fault == own.Fault && serverlog.Template(s.LastLine) == serverlog.Template(own.LastLine)
		isRepeat := bothFailedToStart && (s.Note.Node() == own.Note.Node() || haveSameDamage && g.MayUseProof())
		if (s == own || isRepeat) && mayExplain(earlier, d) {
			return earlier.Incident
		}
	}
	return nil
}
