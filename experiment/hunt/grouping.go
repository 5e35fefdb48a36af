// Decides which group each forbidden incident of a run opens or joins. Groups only arrange the
// reports: the open failures decide the exit code. It runs nothing and writes no files.

package hunt

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
)

// assignment links a run to one of its groups.
type assignment struct {
	group    *Group
	opens    bool
	members  []*failure // of all chains that belong to the group
	failures []*failure // the most serious one of each chain
}

// grouping holds the groups of one run's incidents.
type grouping struct {
	acceptance
	groups      []*Group // including those that the run opens
	kind        string   // of the run; see Occurrence.Kind
	stopped     bool     // the run ended early, so its sizes are only lower bounds
	assignments []*assignment
	placed      []*failure // those that have a group or an origin so far
	// An event log shows the violation that caused some damage. Without one, a violated invariant is
	// only a wrong response or a panic, which unrelated bugs can have in common.
	hasEventLog bool
	// relatedBefore has Group.related without the symptoms of this run.
	relatedBefore map[*Group][]Symptom
	// violatedAt has the time of the run's first violation of each invariant.
	violatedAt map[Symptom]int64
}

// groupRun assigns the incidents of a run to existing or new groups. Unaccepted groups come first, and
// the most serious first among them.
func (k *knownFailures) groupRun(res *experiment.Result, failures []failure, existing []*Group, kind string) *grouping {
	gr := k.newGrouping(res, failures, existing, kind)
	gr.assignUnaccepted(res, gr.open)
	gr.assignAccepted()
	return gr
}

// groupControl is like groupRun for a run without faults. One mistake, often in a client, gives such a run many
// symptoms, so all unaccepted ones share a group.
func (k *knownFailures) groupControl(res *experiment.Result, failures []failure, existing []*Group, kind string) *grouping {
	gr := k.newGrouping(res, failures, existing, kind)
	g := gr.find(func(g *Group) bool {
		if !g.WithoutFaults || g.Accepted {
			return false
		}
		sameMode, sameWorkload := g.Symptom.Mode == res.Summary.Mode, g.Reproducer.Workload == res.Summary.Workload
		recurs := slices.ContainsFunc(gr.open, func(f *failure) bool { return g.Symptom.recursAs(f.Symptom) })
		return sameMode && sameWorkload || recurs
	})
	for _, c := range joinEarlyAcks(splitByIncident(gr.open)) {
		g = gr.assign(c, cmp.Or(g, gr.withSameID(c[0])))
		for _, f := range c {
			g.addRelated([]Symptom{f.Symptom})
		}
	}
	gr.assignAccepted()
	return gr
}

func (k *knownFailures) newGrouping(res *experiment.Result, failures []failure, existing []*Group, kind string) *grouping {
	gr := &grouping{acceptance: k.accept(res, failures), groups: slices.Clone(existing), kind: kind}
	gr.stopped = res.Summary.Interrupted
	gr.hasEventLog = res.Recorded().NodeLog() != nil
	gr.relatedBefore = make(map[*Group][]Symptom)
	for _, g := range existing {
		gr.relatedBefore[g] = g.related
	}
	return gr
}

func (gr *grouping) assignAccepted() {
	for _, incident := range splitByIncident(gr.accepted) {
		gr.assign(incident, gr.withSameID(incident[0]))
	}
}

func (gr *grouping) assignUnaccepted(res *experiment.Result, failures []*failure) {
	gr.violatedAt = violationTimes(failures)
	chains := splitByIncident(failures)
	if gr.hasEventLog {
		chains = splitIntoChains(failures)
	}
	chains = joinEarlyAcks(chains)
	symptoms, groupOf, originOf := symptomsByIncident(res), make(map[*failure]*Group), make(origins)
	var consequences []chain
	for _, c := range chains {
		lead := c[0]
		g := cmp.Or(gr.withSameID(lead), gr.explaining(c))
		if g == nil {
			originOf[lead] = gr.originOf(res, c, chains, originOf)
		}
		gr.placed = append(gr.placed, c...)
		if originOf[lead] != nil {
			consequences = append(consequences, c)
			continue
		}
		isForeign := func(s Symptom) bool { return gr.hasEventLog && !c.covers(s) }
		var own []Symptom
		for _, incident := range splitByIncident(c) {
			own = append(own, symptoms[incident[0].incident]...)
		}
		own = slices.DeleteFunc(own, isForeign)
		groupOf[lead] = gr.assign(c, g)
		groupOf[lead].addRelated(own)
		if sameID := gr.withSameID(lead); sameID != nil {
			sameID.narrowRules(own)
		}
	}
	for _, c := range consequences {
		gr.assign(c, groupOf[originOf.rootOf(c[0])]).addRelated([]Symptom{c[0].Symptom})
	}
}

func (gr *grouping) withSameID(f *failure) *Group {
	return gr.find(func(g *Group) bool { return g.ID == gr.bySymptom[f.Symptom].ID })
}

func (gr *grouping) find(matches func(*Group) bool) *Group {
	if i := slices.IndexFunc(gr.groups, matches); i >= 0 {
		return gr.groups[i]
	}
	return nil
}

// explaining returns the group of which an incident is another form, or nil. An accepted group explains
// nothing, so it cannot hide a symptom.
func (gr *grouping) explaining(incident []*failure) *Group {
	lead, violation := incident[0], firstViolation(incident)
	return gr.find(func(g *Group) bool {
		if g.Accepted || g.Symptom.Mode != lead.Mode {
			return false
		}
		// Faults decide which of a bug's early acknowledgements and losses a run can prove.
		if lead.isEarlyAck() && slices.ContainsFunc(incident, func(f *failure) bool { return f.isSameEarlyAckBug(g) }) {
			return true
		}
		if gr.isIndependent(violation, g) {
			return false
		}
		sharesRule := violation != nil && slices.Contains(g.related, violation.Symptom)
		if !gr.hasEventLog {
			sharesRule = sharesRule && lead.Class == checker.Invariant && gr.assignmentTo(g) != nil
		}
		if g.isFarLarger(lead) { // only the same unsafe step links it to g; any loss leaves replicas incomplete
			return sharesRule && !inSet(incompleteReplicas, violation.kind())
		}
		recurs := slices.ContainsFunc(gr.relatedBefore[g], func(s Symptom) bool { return gr.repeats(s, lead.Symptom) })
		return sharesRule || recurs || (violation == nil && gr.differsOnlyInForm(lead, g))
	})
}

// repeats reports whether a symptom of this run is an earlier one that its plan has caused again.
func (gr *grouping) repeats(earlier, s Symptom) bool {
	// Without the preceding episodes, the same loss can hit the first messages of a log.
	if gr.kind == kindShrink && earlier.Detail == detailLaterOffsets && s.Detail == detailLogStart {
		s.Detail = earlier.Detail
	}
	return gr.kind != kindSearch && earlier.recursAs(s)
}

// assign adds a chain to g, or to a new group if g is nil. It returns that group.
func (gr *grouping) assign(c chain, g *Group) *Group {
	f, opens := c[0], g == nil
	if opens {
		g = gr.bySymptom[f.Symptom]
		g.needsFullRuns = gr.stopped
		gr.groups = append(gr.groups, g)
	}
	if g.firstSizes[f.Class] == 0 && !gr.stopped {
		g.firstSizes[f.Class] = f.size
	}
	if a := gr.assignmentTo(g); a != nil {
		a.failures, a.members = append(a.failures, f), append(a.members, c...)
	} else {
		gr.assignments = append(gr.assignments, &assignment{group: g, opens: opens, failures: []*failure{f}, members: slices.Clone(c)})
	}
	return g
}

// assignmentTo returns nil if the run has no failure in g so far.
func (gr *grouping) assignmentTo(g *Group) *assignment {
	if i := slices.IndexFunc(gr.assignments, func(a *assignment) bool { return a.group == g }); i >= 0 {
		return gr.assignments[i]
	}
	return nil
}

func (g *Group) addRelated(symptoms []Symptom) {
	for _, s := range symptoms {
		if !slices.Contains(g.related, s) {
			g.related = append(g.related, s)
		}
	}
}

// A failure is far larger than another if it has farLargerFactor times as many violations, and at least
// minFarLargerSize.
const farLargerFactor, minFarLargerSize = 10, 50

// isFarLarger compares a failure with the group's first one of its class. How often an invariant is
// violated, or a write acknowledged early, says nothing about the damage.
func (g *Group) isFarLarger(f *failure) bool {
	first := g.firstSizes[f.Class]
	countsDamage := !f.isViolation() && !f.isEarlyAck()
	return countsDamage && first > 0 && f.size >= max(farLargerFactor*first, minFarLargerSize)
}

// largest returns the largest failure of the most serious class.
func (a *assignment) largest() *failure {
	largest := a.failures[0]
	for _, f := range a.failures {
		isLarger := cmp.Or(f.size-largest.size, f.incidentSize()-largest.incidentSize()) > 0
		if f.Class == largest.Class && isLarger {
			largest = f
		}
	}
	return largest
}
