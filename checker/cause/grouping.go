// This file groups anomalies into incidents. An anomaly joins an incident only on evidence: the loss
// that the judge linked it to, or the same event, message, transaction or replica. Without any, it joins
// only recurrences of itself.
//
// A loss joins the other losses of its event, whatever their rulings. Any other anomaly joins only an
// anomaly whose ruling is at least as serious, so an allowed loss never explains a violation.

package cause

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// maxRecurrenceGap is the longest time between two anomalies that can be recurrences of each other, in
// ns.
const maxRecurrenceGap = int64(5 * time.Second)

// incident is a set of anomalies that have one event in common.
type incident struct {
	number   int
	ruling   judge.Ruling
	members  []*diagnosis
	namesake *diagnosis     // the anomaly that it is named after
	unlisted map[kind]int64 // anomalies that a checker only counted
	citations
	parts    []int32
	from, to int64 // ns
	// began is the earliest time at which the damage can have been visible, in ns. It is later than from
	// if a fault destroyed messages that were acknowledged long before it.
	began int64
}

// role says how much an anomaly can explain. Anomalies are placed in this order.
type role int

const (
	roleLoss role = iota
	roleReadLoss
	roleViolation // of an invariant
	roleDivergence
	roleOther
	rolePanic
	roleStall
)

func roleOf(d *diagnosis) role {
	switch {
	case d.Class == checker.LostWrite:
		return roleLoss
	case d.Class == checker.RolledBackRead:
		return roleReadLoss
	case d.Class == checker.Stall, d.Class == checker.StuckGroup:
		return roleStall
	case d.Rule == panicRule:
		return rolePanic
	case d.Class == checker.Invariant:
		return roleViolation
	case d.Class == checker.ReplicaDivergence:
		return roleDivergence
	}
	return roleOther
}

// isLiveness reports whether an anomaly is a stall or a panic, rather than a safety violation.
func (d *diagnosis) isLiveness() bool { return roleOf(d) >= rolePanic }

// panicRule is the invariant that no node panics.
const panicRule = "no-panic"

// recurrence is equal for anomalies that differ only in their messages and times.
type recurrence struct {
	kind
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

// grouping is the state of group.
type grouping struct {
	*analyzer
	incidents   []*incident
	occurrences map[event]*occurrence
	// The remaining fields index the anomalies that have been placed.
	byEvent     map[*occurrence][]*incident
	messages    map[int64]*diagnosis // the first that names a value
	txns        map[int64]*diagnosis
	fetches     map[int64]*diagnosis // by the index of a witness that fetched a consumer group's offset
	withoutLoss map[int64]*diagnosis // like messages, for the anomalies that no loss explains
	divergences []*diagnosis
	stopped     []*diagnosis // their onsets have a stop
	lostRuns    map[lostRun]*incident
	recurrences map[recurrence]*diagnosis // the latest
}

// group assigns every anomaly to an incident. The incidents are in no particular order.
func (an *analyzer) group(all []diagnosis) *grouping {
	g := &grouping{
		analyzer: an, occurrences: an.occurrencesOf(all), byEvent: make(map[*occurrence][]*incident),
		messages: make(map[int64]*diagnosis, len(all)), txns: make(map[int64]*diagnosis), fetches: make(map[int64]*diagnosis),
		withoutLoss: make(map[int64]*diagnosis),
		lostRuns:    make(map[lostRun]*incident), recurrences: make(map[recurrence]*diagnosis),
	}
	var byRole [roleStall + 1][]*diagnosis
	var earlyAcks []*diagnosis
	for i := range all {
		switch r := roleOf(&all[i]); {
		case isEarlyAck(all[i].Anomaly):
			earlyAcks = append(earlyAcks, &all[i])
		case all[i].seenAs == nil:
			byRole[r] = append(byRole[r], &all[i])
		}
	}
	for _, list := range byRole {
		slices.SortStableFunc(list, func(a, b *diagnosis) int { return cmp.Or(a.ruling.Compare(b.ruling), cmp.Compare(a.at, b.at)) })
		for _, d := range list {
			if an.outOfTime() {
				return g
			}
			g.place(d)
		}
	}
	for i := range all {
		if d := &all[i]; d.seenAs != nil {
			d.incident = d.seenAs.incident
			d.incident.members = append(d.incident.members, d)
		}
	}
	g.placeEarlyAcks(earlyAcks) // last, because they can name every message and span the whole run
	return g
}

// newIncident adds an incident for an anomaly, which is not yet a member.
func (g *grouping) newIncident(d *diagnosis) *incident {
	inc := &incident{ruling: d.ruling, from: d.at, to: d.at, began: histories.Never, unlisted: make(map[kind]int64)}
	g.incidents = append(g.incidents, inc)
	return inc
}

func (inc *incident) addMember(d *diagnosis) {
	d.incident, inc.members = inc, append(inc.members, d)
	if d.ruling.Compare(inc.ruling) < 0 {
		inc.ruling = d.ruling
	}
	if d.Part >= 0 {
		inc.parts = appendNew(inc.parts, d.Part)
	}
}

// place adds an anomaly to the incident that the strongest evidence points to, or to a new one.
func (g *grouping) place(d *diagnosis) {
	o := g.occurrences[d.event]
	inc := g.byEventOf(d, o)
	if inc == nil && d.Class != checker.LostWrite && (o == nil || !d.isLoss()) {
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
	if o != nil || !isConsequence || roleOf(d) == roleViolation {
		g.extend(inc, d, o)
	}
	if isConsequence && d.isLiveness() {
		inc.to = max(inc.to, g.onsetOf(d.Anomaly).firstBad.at)
	}
	g.index(d, o, isConsequence)
}

// extend adds the times, nodes and faults of an anomaly's own event to its incident.
func (g *grouping) extend(inc *incident, d *diagnosis, o *occurrence) {
	inc.from, inc.to, inc.began = min(inc.from, d.at), max(inc.to, d.at, d.until), min(inc.began, damageTime(d, o))
	inc.addNodes(d.Node)
	if d.isExplained() {
		inc.add(d.account.citations)
		inc.to = max(inc.to, d.account.lastEvent())
	}
	if o == nil {
		if d.isLoss() {
			inc.addNodes(g.writerOf(d))
		}
		return
	}
	inc.from, inc.to = min(inc.from, o.at), max(inc.to, o.at)
	inc.addNodes(o.deposed, o.leader)
	if o.trigger != nil && o.trigger == o.lastSuspect {
		inc.faults = appendNew(inc.faults, g.faultIndex(o.trigger))
	}
}

// damageTime returns the earliest time at which an anomaly can have been visible, in ns. o may be nil.
func damageTime(d *diagnosis, o *occurrence) int64 {
	if o == nil || o.trigger == nil {
		return d.at
	}
	return max(d.at, o.trigger.From)
}

// index records a placed anomaly as evidence for later ones.
func (g *grouping) index(d *diagnosis, o *occurrence, isConsequence bool) {
	if o != nil {
		g.byEvent[o.representative()] = appendNew(g.byEvent[o.representative()], d.incident)
	} else if !isConsequence || roleOf(d) == roleViolation {
		g.recurrences[g.recurrenceOf(d)] = d
		if run, ok := g.lostRunOf(d); ok {
			g.lostRuns[run] = d.incident
		}
	}
	for _, value := range d.Values {
		if g.messages[value] == nil {
			g.messages[value] = d
		}
		if d.loss == nil && g.withoutLoss[value] == nil {
			g.withoutLoss[value] = d
		}
	}
	if len(d.Txns) > 0 && g.txns[d.Txns[0]] == nil {
		g.txns[d.Txns[0]] = d
	}
	if d.Class == checker.OffsetRegress {
		for _, op := range g.witnessedOps(d.Anomaly) {
			if op.F == histories.Committed {
				g.fetches[op.Index] = d
			}
		}
	}
	if d.Class == checker.ReplicaDivergence {
		g.divergences = append(g.divergences, d)
	}
	if d.isLiveness() && g.stopOf(d) != nil {
		g.stopped = append(g.stopped, d)
	}
}

// byEventOf returns the incident of an anomaly's event, or nil. o may be nil.
func (g *grouping) byEventOf(d *diagnosis, o *occurrence) *incident {
	if o == nil {
		return nil
	}
	for _, inc := range g.byEvent[o.representative()] {
		if d.isLoss() || inc.ruling.Compare(d.ruling) <= 0 {
			return inc
		}
	}
	return nil
}

// mayExplain reports whether the ruling of anchor, which may be nil, lets it explain d.
func mayExplain(anchor, d *diagnosis) bool {
	return anchor != nil && anchor.ruling.Compare(d.ruling) <= 0
}

// explaining returns the incident of which an anomaly is a consequence, or nil.
func (g *grouping) explaining(d *diagnosis) *incident {
	switch roleOf(d) {
	case roleViolation:
		return g.violatedIn(d)
	case rolePanic, roleStall:
		return cmp.Or(g.withSameStop(d), g.stalledBy(d))
	}
	// A violation can name a lost message without following from the loss. A replica that diverged
	// earlier can cause a loss.
	isUnrelatedToLosses := d.ruling == judge.Forbidden && d.loss == nil && d.Class != checker.ReplicaDivergence
	messages, values := g.messages, d.Values
	if isUnrelatedToLosses {
		messages = g.withoutLoss
	} else if d.loss != nil {
		values = slices.Concat(values, d.loss.Values)
	}
	lastWitness := g.witnessSpan(d.Anomaly).until
	follows := func(anchor *diagnosis) bool { // a response cannot result from a later event
		return d.Class == checker.ReplicaDivergence || lastWitness >= damageTime(anchor, g.occurrences[anchor.event])
	}
	for _, value := range values {
		if anchor := messages[value]; mayExplain(anchor, d) && follows(anchor) {
			return anchor.incident
		}
	}
	for _, txn := range d.Txns {
		if anchor := g.txns[txn]; mayExplain(anchor, d) && (anchor.loss == nil || !isUnrelatedToLosses) {
			return anchor.incident
		}
	}
	for _, w := range d.Witnesses {
		if anchor := g.fetches[w]; d.Class == checker.Reprocessed && mayExplain(anchor, d) {
			return anchor.incident
		}
	}
	return nil
}

// only returns the only incident in a list. It returns nil if there are several, because the evidence
// is then ambiguous.
func only(candidates []*incident) *incident {
	if len(candidates) != 1 {
		return nil
	}
	return candidates[0]
}

// violatedIn returns the incident in which a node violated an invariant, or nil. The violation is about
// the response to a lost write, or else the node took part in the incident at that time.
func (g *grouping) violatedIn(d *diagnosis) *incident {
	for _, op := range g.witnessedOps(d.Anomaly) {
		for _, value := range op.Sent() {
			if anchor := g.messages[value]; mayExplain(anchor, d) {
				return anchor.incident
			}
		}
	}
	var candidates []*incident
	for _, inc := range g.incidents {
		during := d.at >= inc.began-evidence.InjectionDelay && d.at <= inc.to+evidence.InjectionDelay
		if during && inc.ruling.Compare(d.ruling) <= 0 && slices.Contains(inc.nodes, d.Node) && inc.concerns(d.Part) {
			candidates = append(candidates, inc)
		}
	}
	return only(candidates)
}

// concerns reports whether an incident may be about a partition, which is -1 if it is unknown.
func (inc *incident) concerns(part int32) bool {
	return part < 0 || len(inc.parts) == 0 || slices.Contains(inc.parts, part)
}

// stalledBy returns the incident that a stall or a panic followed, or nil. Either the replica had
// diverged or panicked before, or the stall began during the incident, on one of its nodes.
func (g *grouping) stalledBy(d *diagnosis) *incident {
	stall := g.onsetOf(d.Anomaly)
	if stall == nil {
		return nil
	}
	if anchor := g.divergenceBefore(d); mayExplain(anchor, d) {
		return anchor.incident
	}
	gone := g.topicGoneDuring(d.Anomaly)
	var candidates []*incident
	for _, inc := range g.incidents {
		first := inc.members[0]
		if roleOf(first) == roleStall || inc.ruling.Compare(d.ruling) > 0 || !inc.concerns(stall.part) {
			continue
		}
		during := stall.firstBad.at >= inc.began && max(stall.lastGood.at, stall.firstBad.at-stuckThreshold) <= inc.to
		stayedDown := roleOf(first) == rolePanic && roleOf(d) == roleStall && g.leftNodeDown(d, first.Node)
		if during && slices.Contains(inc.nodes, stall.firstBad.node) || stayedDown || gone != nil && first.event.topicGone != nil {
			candidates = append(candidates, inc)
		}
	}
	return only(candidates)
}

// leftNodeDown reports whether a stall is the failure to recover, and a node was then down.
func (g *grouping) leftNodeDown(stall *diagnosis, node string) bool {
	recovery := g.run.Events.Recovery()
	return recovery != nil && slices.Contains(stall.Witnesses, recovery.Index) && isAway(g.run.Events, node)
}

// divergenceBefore returns the most serious divergence of a replica before it stalled or panicked, or
// nil.
func (g *grouping) divergenceBefore(d *diagnosis) *diagnosis {
	stall := g.onsetOf(d.Anomaly)
	if stall == nil || stall.firstBad.node == "" {
		return nil
	}
	for _, anchor := range g.divergences {
		diverged := g.onsetOf(anchor.Anomaly)
		sameReplica := diverged != nil && diverged.firstBad.node == stall.firstBad.node && anchor.incident.concerns(d.Part)
		if sameReplica && diverged.lastGood.at <= stall.firstBad.at {
			return anchor
		}
	}
	return nil
}

// recurring returns the incident in which the same anomaly occurred just before, or nil.
func (g *grouping) recurring(d *diagnosis) *incident {
	if run, ok := g.lostRunOf(d); ok && g.lostRuns[run] != nil {
		return g.lostRuns[run]
	}
	previous := g.recurrences[g.recurrenceOf(d)]
	if previous != nil && (d.at-previous.at <= maxRecurrenceGap || d.name == WrongComparison) {
		return previous.incident
	}
	return nil
}

func (g *grouping) recurrenceOf(d *diagnosis) recurrence {
	r := recurrence{kind: d.kind(), variant: d.Kind, rule: d.Rule, name: d.name, node: d.Node}
	r.period = sort.Search(len(g.run.Strikes), func(i int) bool { return g.run.Strikes[i].From > d.at })
	switch {
	case d.name == WrongComparison: // one bug, whatever the expected value, the node and the faults
		r.kind, r.node, r.period = kind{checker.Nonlinearizable, d.ruling}, "", 0
	case d.isLoss():
		r.node = g.writerOf(d)
	case d.Class == checker.ReplicaDivergence && g.onsetOf(d.Anomaly) != nil:
		r.variant, r.node = "", g.onsetOf(d.Anomaly).firstBad.node // its kind only says which scan saw it
	}
	return r
}

func (g *grouping) lostRunOf(d *diagnosis) (_ lostRun, ok bool) {
	if d.Class != checker.LostWrite {
		return lostRun{}, false
	}
	w, ok := g.writeOf(d.Anomaly)
	return lostRun{w.part, w.node, g.survivorsSentBy(w.part, w.sentAt)}, ok
}
