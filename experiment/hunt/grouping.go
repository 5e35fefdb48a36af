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
	members  chain      // of all chains that belong to the group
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
}

// groupRun assigns the incidents of a run to existing or new groups. Unaccepted groups come first, and
// the most serious first among them.
func (k *knownFailures) groupRun(res *experiment.Result, failures []failure, existing []*Group, kind string) *grouping {
	gr := k.newGrouping(res, failures, existing, kind)
	// A control run's symptom is set aside, so that it takes no other failure of its incident into its group.
	gr.assignUnaccepted(res, slices.DeleteFunc(slices.Clone(gr.open), func(f *failure) bool { return gr.controlOf(f) != nil }))
	for _, f := range gr.open {
		if g := gr.controlOf(f); g != nil {
			gr.assign(chain{f}, g)
		}
	}
	gr.linkSymptoms(res)
	gr.assignAccepted()
	if !gr.hasEventLog {
		gr.noteAcceptedEvents()
	}
	return gr
}

// groupControl is like groupRun for a run without faults. One mistake, often in a client, gives such a run many
// symptoms, so all unaccepted ones share a group.
func (k *knownFailures) groupControl(res *experiment.Result, failures []failure, existing []*Group, kind string) *grouping {
	gr := k.newGrouping(res, failures, existing, kind)
	g := find(gr.groups, func(g *Group) bool {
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
			if !g.hadWithoutFaults(f) {
				g.controlSymptoms = append(g.controlSymptoms, f.withoutFaultType())
			}
		}
	}
	gr.assignAccepted()
	return gr
}

// controlOf returns the group of a control run whose symptom f repeats, or nil. Far larger damage may be
// another bug. An early acknowledgement has one ID after any fault, and stays with the losses that it caused.
func (gr *grouping) controlOf(f *failure) *Group {
	return find(gr.groups, func(g *Group) bool {
		isLargerDamage := f.damagesLog() && g.isFarLarger(f)
		return g.hadWithoutFaults(f) && !isLargerDamage && !f.isEarlyAck()
	})
}

// damagesLog reports whether a failure is one that a bad recovery can cause in a replica's log.
func (f *failure) damagesLog() bool {
	return f.Class.LacksMessages() || slices.Contains([]checker.Class{checker.Duplicate, checker.Phantom, checker.ReplicaDivergence}, f.Class)
}

func (g *Group) hadWithoutFaults(f *failure) bool {
	return slices.Contains(g.controlSymptoms, f.withoutFaultType())
}

func (s Symptom) withoutFaultType() Symptom {
	s.After = ""
	return s
}

func (k *knownFailures) newGrouping(res *experiment.Result, failures []failure, existing []*Group, kind string) *grouping {
	gr := &grouping{acceptance: k.accept(res, failures), groups: slices.Clone(existing), kind: kind}
	gr.stopped = res.Summary.Interrupted
	gr.hasEventLog = res.Recorded().NodeLog() != nil
	// A known bug must not count for the report of an unknown one that has its symptom.
	for _, own := range gr.bySymptom {
		isUnknownTwin := func(g *Group) bool { return g.ID == own.ID && !g.Accepted && len(g.Resembles) == 0 }
		if len(own.Resembles) > 0 && find(gr.groups, isUnknownTwin) != nil {
			own.ID += idSuffix(own.Resembles[0].Name)
		}
	}
	return gr
}

func (gr *grouping) assignAccepted() {
	for _, incident := range splitByIncident(gr.accepted) {
		gr.assign(incident, gr.withSameID(incident[0]))
	}
}

func (gr *grouping) assignUnaccepted(res *experiment.Result, failures []*failure) {
	chains := splitByIncident(failures)
	if gr.hasEventLog {
		chains = splitIntoChains(failures)
	}
	chains = joinEarlyAcks(chains)
	groupOf, originOf := make(map[*failure]*Group), make(origins)
	var consequences []chain
	for _, c := range chains {
		lead := c[0]
		g := gr.withSameID(lead)
		if g == nil && !gr.hasEventLog {
			g = gr.withSameFirstEvent(lead)
		}
		g = cmp.Or(g, gr.repeatedBy(c))
		if g == nil && gr.hasEventLog {
			originOf[lead] = gr.originOf(c, chains, originOf)
		} else if g == nil && lead.Class.IsLiveness() {
			originOf[lead] = originOfStall(res, lead, chains)
		}
		gr.placed = append(gr.placed, c...)
		if originOf[lead] != nil {
			consequences = append(consequences, c)
		} else {
			groupOf[lead] = gr.assign(c, g)
		}
	}
	for _, c := range consequences {
		gr.assign(c, groupOf[originOf.rootOf(c[0])])
	}
}

// originOfStall returns the failure that leads a stall's incident in the full analysis, such as a node's exit,
// or nil if the stall leads it.
func originOfStall(res *experiment.Result, stall *failure, chains []chain) (origin *failure) {
	own := stall.inFullAnalysis(res)
	if own != nil {
		own = cmp.Or(exitDuring(res, &res.Summary.Incidents[own.Incident-1]), own)
	}
	for _, c := range chains {
		other := c[0].inFullAnalysis(res)
		isSameIncident := own != nil && other != nil && other.Incident == own.Incident
		leads := origin == nil || origin.Class.IsLiveness() && !c[0].Class.IsLiveness()
		if isSameIncident && leads {
			origin = c[0]
		}
	}
	if origin == stall {
		return nil
	}
	return origin
}

// linkSymptoms extends Group.linked, also by the consequences that need no group of their own.
func (gr *grouping) linkSymptoms(res *experiment.Result) {
	for _, f := range allFailures(res) {
		explains := func(member *failure) bool { return member.incident == f.incident && member.canCause(f.Symptom) }
		for _, a := range gr.assignments {
			if slices.ContainsFunc(a.members, explains) && !slices.Contains(a.group.linked, f.Symptom) {
				a.group.linked = append(a.group.linked, f.Symptom)
			}
		}
	}
}

func (gr *grouping) withSameID(f *failure) *Group {
	return find(gr.groups, func(g *Group) bool { return g.ID == gr.bySymptom[f.Symptom].ID })
}

// find returns the first element that matches, or nil.
func find[T any](all []*T, matches func(*T) bool) *T {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i]
	}
	return nil
}

// findValue is like find, for a slice of values.
func findValue[T any](all []T, matches func(*T) bool) *T {
	for i := range all {
		if matches(&all[i]) {
			return &all[i]
		}
	}
	return nil
}

// repeatedBy returns the group whose first damage c repeats under another ID, or nil. That is never an
// accepted group, which would hide c.
func (gr *grouping) repeatedBy(c chain) *Group {
	lead, head := c[0], c.head()
	return find(gr.groups, func(g *Group) bool {
		if g.Accepted || g.Symptom.Mode != lead.Mode {
			return false
		}
		hasSameViolation := gr.hasEventLog && head.isViolation() && head.Symptom == g.head
		if g.isFarLarger(lead) { // only the same unsafe step links it to g; any loss leaves replicas incomplete
			return hasSameViolation && !inSet(incompleteReplicas, head.kind())
		}
		// The event log has linked these symptoms to g's bug, and a rerun may show any one of them alone.
		isLinked := gr.hasEventLog && gr.kind != kindSearch && slices.Contains(g.linked, lead.Symptom)
		return hasSameViolation || isLinked || gr.hasSameSymptom(lead, g) && g.hasFindingsOf(gr.bySymptom[lead.Symptom].Resembles)
	})
}

// hasSameSymptom allows for what varies among the failures of one plan: in one run, or in its reruns.
func (gr *grouping) hasSameSymptom(f *failure, g *Group) bool {
	s := f.Symptom
	// Without the preceding episodes, the same loss can hit the first messages of a log.
	if gr.kind == kindShrink && g.Symptom.Detail == detailLaterOffsets && s.Detail == detailLogStart {
		s.Detail = detailLaterOffsets
	}
	if gr.kind != kindSearch && g.Symptom.recursAs(s) || f.hasStopOf(g) {
		return true
	}
	a := gr.assignmentTo(g)
	return a != nil && f.repeatsLoss(a.failures[0])
}

// repeatsLoss reports whether f and another loss of its run differ only by chance: in whether a replica
// still had an older message, a node had restarted, or the evidence sufficed for a cause.
func (f *failure) repeatsLoss(first *failure) bool {
	areLosses := f.Class == checker.LostWrite && first.Class == checker.LostWrite
	beginAlike := f.incident.Class == first.incident.Class && (f.Detail == detailLogStart) == (first.Detail == detailLogStart)
	hasSameCause := (f.Cause == first.Cause || f.Cause == "") && f.Fate == first.Fate
	hasSameDiskFault := f.faultType == first.faultType || !affectsDisks(f.faultType) && !affectsDisks(first.faultType)
	return areLosses && beginAlike && hasSameCause && hasSameDiskFault
}

// hasFindingsOf reports whether g and a failure resemble a common finding, or both resemble none.
func (g *Group) hasFindingsOf(resembles []Resemblance) bool {
	isCommon := func(r Resemblance) bool { return slices.Contains(g.Resembles, r) }
	return len(resembles)+len(g.Resembles) == 0 || slices.ContainsFunc(resembles, isCommon)
}

// assign adds a chain to g, or to a new group if g is nil. It returns that group.
func (gr *grouping) assign(c chain, g *Group) *Group {
	f, opens := c[0], g == nil
	if opens {
		g = gr.bySymptom[f.Symptom]
		g.needsFullRuns = gr.stopped
		g.head, g.firstEvent = c.head().Symptom, f.firstEvent
		gr.groups = append(gr.groups, g)
	}
	g.noteFirstEvents(c)
	if isSameBug := f.Symptom == g.Symptom || f.firstEvent.identifiesBug(); isSameBug && !g.Accepted {
		gr.suggestAccepting(c, g)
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

// suggestAccepting adds the IDs of a chain to g.Accept. No group suggests the ID of another.
func (gr *grouping) suggestAccepting(c chain, g *Group) {
	for _, member := range c {
		if id := member.id(); !slices.Contains(g.Accept, id) {
			g.Accept = append(g.Accept, id)
		}
	}
	for _, suggesting := range gr.groups {
		suggesting.Accept = slices.DeleteFunc(suggesting.Accept, func(id string) bool {
			hasID := func(other *Group) bool { return other.Symptom.id() == id }
			return !hasID(suggesting) && slices.ContainsFunc(gr.groups, hasID)
		})
	}
}

// assignmentTo returns nil if the run has no failure in g so far.
func (gr *grouping) assignmentTo(g *Group) *assignment {
	return find(gr.assignments, func(a *assignment) bool { return a.group == g })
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
	ofClass := slices.DeleteFunc(slices.Clone(a.failures), func(f *failure) bool { return f.Class != a.failures[0].Class })
	return slices.MaxFunc(ofClass, func(x, y *failure) int { return int(cmp.Or(x.size-y.size, x.incidentSize()-y.incidentSize())) })
}
