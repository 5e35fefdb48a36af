// This file turns each group of anomalies into a judge.Incident.

package cause

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/grouping"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

const (
	// maxLocated bounds the search for the first evidence, because each anomaly costs a pass over its
	// partition's reads. See firstOnset.
	maxLocated = 100
	// maxLocatedIncidents is the number of incidents that get a location and a server log line. Each
	// costs a pass over the server logs and over a partition's reads.
	maxLocatedIncidents = 32
	// maxSubjects is the number of keys and of transactions that an incident lists.
	maxSubjects = 10
)

// describeIncidents names, sorts and numbers the incidents.
func (an *analyzer) describeIncidents(g *grouping.Grouping) []judge.Incident {
	groups := g.Incidents
	if an.OutOfTime() {
		return nil
	}
	slices.SortStableFunc(groups, func(a, b *grouping.Incident) int {
		return cmp.Or(a.Ruling.Compare(b.Ruling), cmp.Compare(a.From, b.From))
	})
	an.assignUnlisted(groups)
	type described struct {
		judge.Incident
		group *grouping.Incident
	}
	all := make([]described, len(groups))
	for i, inc := range groups {
		if an.OutOfTime() {
			return nil
		}
		candidates := 0
		if i < maxLocatedIncidents {
			candidates = maxLocated / min(len(groups), maxLocatedIncidents)
		}
		all[i] = described{an.describeIncident(g, inc, candidates), inc}
	}
	// The first evidence can move the start of an incident.
	slices.SortStableFunc(all, func(a, b described) int { return cmp.Or(a.Ruling.Compare(b.Ruling), cmp.Compare(a.FromMS, b.FromMS)) })
	incidents := make([]judge.Incident, len(all))
	for i := range all {
		all[i].Number, all[i].group.Number = i+1, i+1
		incidents[i] = all[i].Incident
	}
	return incidents
}

// assignUnlisted gives the anomalies that a checker only counted to the incident with the last listed
// anomaly of their kind. Violations go to the last one of their own rule.
func (an *analyzer) assignUnlisted(groups []*grouping.Incident) {
	type key struct {
		diagnosis.Category
		rule string // empty: any
	}
	listed, last := make(map[key]int64), make(map[key]*grouping.Member)
	for _, inc := range groups {
		for _, d := range inc.Members {
			for _, k := range slices.Compact([]key{{d.Category(), ""}, {d.Category(), d.Rule}}) {
				if listed[k]++; last[k] == nil || d.From >= last[k].From {
					last[k] = d
				}
			}
		}
	}
	for i := range an.Judgement.Anomalies {
		anyRule := key{Category: diagnosis.CategoryOf(&an.Judgement.Anomalies[i])}
		remaining := an.Judgement.Anomalies[i].Count - listed[anyRule]
		assign := func(k key, n int64) {
			if n = min(n, remaining); n > 0 && last[k] != nil {
				last[k].Incident.Unlisted[k.Category] += n
				remaining -= n
			}
		}
		for n := range an.Judgement.Report.Results {
			for _, r := range an.Judgement.Report.Results[n].Result.Rules {
				k := key{anyRule.Category, r.Rule}
				assign(k, int64(r.Violated)-listed[k])
			}
		}
		assign(anyRule, remaining)
	}
}

// describeIncident summarizes a group. candidates is the number of its anomalies among which to search
// for the first evidence. If it is 0, the incident gets no location.
func (an *analyzer) describeIncident(g *grouping.Grouping, inc *grouping.Incident, candidates int) judge.Incident {
	inc.Namesake = an.earliestViolation(inc)
	cause := an.causeOfIncident(inc, candidates)
	cause.Fates = an.fatesIn(inc, &cause)
	if l := an.failovers.QueueLossOf(inc.Namesake.Anomaly); cause.Name != RemovalUndone && (l == nil || l.MayFollowFault) {
		cause.Text = wording.WithDiskSteps(cause.Text, diskStepsBefore(an.Run, &cause))
	}
	if l := cause.Location; l != nil && inc.Namesake.IsLiveness() {
		// A replica that has diverged is not intact, even while its log end offset keeps up.
		if d := g.DivergenceBefore(inc.Namesake); d != nil && d.From/1e6 < l.Intact.AtMS {
			l.Intact = an.onsets.Of(d.Anomaly).LastGood.ExportBound()
		}
	}
	out := judge.Incident{
		Ruling: inc.Ruling, Class: inc.Namesake.Class, Rule: inc.Namesake.Rule, Anomalies: countByKind(inc), Cause: cause,
	}
	if hasServers := len(an.Logs) > 0; hasServers && candidates > 0 {
		out.Restarts = an.restartsOf(inc, &cause)
	}
	inc.Add(diagnosis.Citations{Nodes: cause.Nodes, Faults: cause.Faults})
	if cause.Location != nil && records.IsEarlyAck(inc.Namesake.Anomaly) { // its cause cites none of the active faults
		inc.Add(diagnosis.Citations{Faults: cause.Location.Faults})
	}
	if cause.Location != nil && !inc.Namesake.IsExplained() {
		an.addFirstEvidence(inc, cause.Location)
	}
	an.addSubjects(inc, &out)
	out.FromMS, out.ToMS = inc.From/1e6, inc.To/1e6
	out.Parts, out.Nodes, out.Faults = records.Sorted(inc.Parts), records.Sorted(inc.Nodes), records.Sorted(inc.Faults)
	return out
}

// diskStepsBefore returns the crashes at disk steps that led up to a cause: those of the episode with its last
// fault, until that fault.
func diskStepsBefore(run *recorded.Run, c *judge.Cause) (crashes []*histories.Strike) {
	var last *histories.Strike
	if len(c.Faults) > 0 {
		last = &run.Events.Strikes[slices.Max(c.Faults)]
	} else if l := c.Location; l != nil && l.Damaged.AtMS*1e6 <= run.LoadTo { // a final read does not date the damage
		last = run.Timeline.Last(timeline.Until(l.Damaged.AtMS * 1e6))
	}
	for i := range run.Events.Strikes {
		s := &run.Events.Strikes[i]
		if last == nil || s.DiskStop == nil || s.From > last.From {
			continue
		}
		if sameEpisode := s.Episode != 0 && s.Episode == last.Episode; sameEpisode || s.From == last.From {
			crashes = append(crashes, s)
		}
	}
	return crashes
}

// addFirstEvidence extends an incident without a proven cause to its first evidence. If only the final
// reads revealed the damage, it extends it to the next fault instead.
func (an *analyzer) addFirstEvidence(inc *grouping.Incident, l *judge.Location) {
	inc.AddNodes(l.Nodes...)
	if grouping.RoleOf(inc.Namesake) == grouping.RolePanic && l.Intact.AtMS > 0 { // the harness may notice a panic much later
		inc.From = min(inc.From, l.Intact.AtMS*1e6)
	}
	if damaged := l.Damaged.AtMS * 1e6; damaged <= an.Run.LoadTo || inc.Namesake.IsLiveness() {
		inc.From, inc.To = min(inc.From, damaged), max(inc.To, damaged)
		return
	}
	for _, i := range l.Faults {
		if fault := &an.Run.Events.Strikes[i]; fault.To >= inc.To {
			inc.To = max(inc.To, fault.From)
			return
		}
	}
}

// earliestViolation returns the anomaly after which an incident is named. Among those with the
// incident's ruling, it prefers the ones that can cause others, and then the earliest.
func (an *analyzer) earliestViolation(inc *grouping.Incident) (first *grouping.Member) {
	if acks := inc.EarlyAcks(); len(acks) > 0 {
		return firstViolation(acks)
	}
	var firstRank grouping.Role
	var firstAt int64
	for _, d := range inc.Members {
		rank, at := grouping.RoleOf(d), d.From
		switch {
		case d.Ruling != inc.Ruling, d.SeenAs != nil:
			continue
		case rank == grouping.RoleLoss:
			at = max(at, inc.Began)
		case rank == grouping.RoleViolation:
			rank = grouping.RoleLoss
		case rank == grouping.RoleDivergence && an.onsets.Of(d.Anomaly) != nil:
			rank, at = grouping.RoleLoss, an.onsets.Of(d.Anomaly).FirstBad.At
		}
		if first == nil || cmp.Or(cmp.Compare(rank, firstRank), cmp.Compare(at, firstAt)) < 0 ||
			rank == firstRank && at == firstAt && d.Class.Weight() < first.Class.Weight() {
			first, firstRank, firstAt = d, rank, at
		}
	}
	return first
}

// causeOfIncident explains the anomalies that an incident is named after. A violated invariant is told
// together with the loss that it led to, if that is explained.
func (an *analyzer) causeOfIncident(inc *grouping.Incident, candidates int) judge.Cause {
	if records.IsEarlyAck(inc.Namesake.Anomaly) {
		return an.causeOfEarlyIncident(inc, candidates > 0)
	}
	ofClass := func(class checker.Class) []*grouping.Member {
		return inc.MembersWith(func(d *grouping.Member) bool { return d.Class == class && d.Ruling == inc.Ruling && d.SeenAs == nil })
	}
	subject, violations := ofClass(inc.Namesake.Class), ofClass(checker.Invariant)
	if inc.Namesake.Class == checker.Invariant {
		subject = ofClass(checker.LostWrite)
	}
	var c judge.Cause
	examples := groupByAccount(subject)
	switch {
	case len(examples) > 0 && (examples[0][0].Cause != NotKnown || inc.Namesake.Class != checker.Invariant):
		c = an.explainedCause(examples[0], subjectIn(inc, subject), candidates > 0)
		c.Text += mentionFirstViolation(violations) + mentionExceptions(subject, c.Name)
	case inc.Namesake.Class == checker.Invariant:
		c = an.violationCause(inc.Namesake, int64(len(violations))+inc.Unlisted[inc.Namesake.Category()], candidates > 0)
	default:
		c = an.unexplainedCause(subject, subjectIn(inc, subject), candidates)
	}
	c.Text += "."
	return c
}

// fatesIn returns the value of judge.Cause.Fates for the cause of an incident.
func (an *analyzer) fatesIn(inc *grouping.Incident, c *judge.Cause) map[string]string {
	i := slices.IndexFunc(inc.Members, func(d *grouping.Member) bool {
		return d.Class == checker.LostWrite && len(c.Values) > 0 && slices.Contains(d.Values, c.Values[0])
	})
	if i < 0 || an.Trace != nil {
		return nil
	}
	s := an.LostWriteOf(inc.Members[i].Anomaly)
	if s == nil {
		return nil
	}
	copies := fates.Of(an.Run, s, (c.ToMS+1)*1e6)
	if copies == nil {
		return nil
	}
	names := make(map[string]string)
	for _, node := range an.failovers.ViewOf(s.Part).Replicas {
		names[node] = copies[node].Fate.String()
	}
	return names
}

// subjectIn returns the subject of a sentence about all of an incident's anomalies of one kind.
func subjectIn(inc *grouping.Incident, list []*grouping.Member) wording.Anomalies {
	subject := anomaliesOf(list[0].Class, len(list))
	subject.AtLeast = inc.Unlisted[list[0].Category()] > 0
	return subject
}

// mentionExceptions says how many anomalies of a list the named cause does not explain. One failover
// can lose messages for different reasons.
func mentionExceptions(list []*grouping.Member, name string) string {
	others := make(map[string]int)
	unproven := 0
	for _, d := range list {
		proven := NotKnown // d.Cause may be only that of the message's rollback
		if d.IsExplained() {
			proven = d.Cause
		}
		switch proven {
		case name:
		case NotKnown:
			unproven++
		default:
			others[proven]++
		}
	}
	return wording.Exceptions(anomaliesOf(list[0].Class, len(list)), others, unproven)
}

func anomaliesOf(class checker.Class, n int) wording.Anomalies {
	return wording.Anomalies{Class: class, Count: int64(n)}
}

// countByKind counts anomalies by class and ruling, in the order of a summary.
func countByKind(inc *grouping.Incident) (counts []judge.IncidentAnomalies) {
	for _, d := range inc.Members {
		i := slices.IndexFunc(counts, func(c judge.IncidentAnomalies) bool { return d.Class == c.Class && d.Ruling == c.Ruling })
		if i < 0 {
			unlisted := inc.Unlisted[d.Category()]
			i, counts = len(counts), append(counts, judge.IncidentAnomalies{Class: d.Class, Ruling: d.Ruling, Count: unlisted, Unlisted: unlisted})
		}
		counts[i].Count++
	}
	slices.SortStableFunc(counts, func(a, b judge.IncidentAnomalies) int {
		return cmp.Or(a.Ruling.Compare(b.Ruling), a.Class.Weight()-b.Class.Weight())
	})
	return counts
}

// addSubjects lists the first keys and transactions of an incident. A transaction also contributes its
// partitions, nodes and lifetime, and a stall its duration.
func (an *analyzer) addSubjects(inc *grouping.Incident, out *judge.Incident) {
	const maxInspected = 100
	for _, d := range append([]*grouping.Member{inc.Namesake}, inc.Members[:min(len(inc.Members), maxInspected)]...) {
		isNamesake := d.Category() == inc.Namesake.Category()
		for op := range evidence.Witnesses(an.Run, d.Witnesses) {
			if op.Key > 0 && len(out.Keys) < maxSubjects {
				out.Keys = records.AppendNew(out.Keys, op.Key)
			}
		}
		if isNamesake && grouping.RoleOf(d) == grouping.RoleStall {
			inc.To = max(inc.To, an.WitnessSpan(d.Anomaly).To)
		}
		for _, number := range d.Txns {
			if txn := an.Run.Txn(number); txn != nil && len(out.Txns) < maxSubjects {
				out.Txns = records.AppendNew(out.Txns, number)
				if isNamesake {
					an.addTransaction(inc, txn)
				}
			}
		}
	}
}

// unanalyzed returns an analysis that has one incident for each class and ruling.
func unanalyzed(j *judge.Judgement, reason string) Analysis {
	all := grouping.NewMembers(j, diagnosis.List(j))
	result := Analysis{Incidents: Unanalyzed(j.Anomalies, reason), diagnoses: all, messages: make(map[int64]*grouping.Member)}
	result.Causes = []judge.Cause{result.Incidents[0].Cause}
	groups := make(map[diagnosis.Category]*grouping.Incident)
	for i := range j.Anomalies {
		groups[diagnosis.CategoryOf(&j.Anomalies[i])] = &grouping.Incident{Number: i + 1}
	}
	for i := range all {
		d := &all[i]
		d.Incident = groups[d.Category()]
		d.Incident.Namesake = cmp.Or(d.Incident.Namesake, d)
		for _, value := range d.Values {
			if result.messages[value] == nil || d.Class == checker.LostWrite {
				result.messages[value] = d
			}
		}
	}
	return result
}

// Unanalyzed returns one incident for each summary, for anomalies that cannot be traced to their
// events. reason says why not, as a clause that follows "The run has 3 lost-write, and".
func Unanalyzed(anomalies []judge.AnomalySummary, reason string) []judge.Incident {
	all := make([]judge.Incident, len(anomalies))
	for i := range anomalies {
		s := &anomalies[i]
		ruling := diagnosis.CategoryOf(s).Ruling
		all[i] = judge.Incident{
			Number: i + 1, Ruling: ruling, Class: s.Class, Unanalyzed: true, Parts: []int32{}, Nodes: []string{}, Faults: []int{},
			Anomalies: []judge.IncidentAnomalies{{Class: s.Class, Ruling: ruling, Count: s.Count}},
			Cause: judge.Cause{
				Name: NotKnown, Class: s.Class, Count: s.Count, Part: -1, Values: []int64{}, Nodes: []string{}, Faults: []int{},
				Text: wording.Unanalyzed(wording.Anomalies{Class: s.Class, Count: s.Count}, reason) + ".",
			},
		}
	}
	return all
}

// addTransaction adds a transaction's lifetime and partitions to an incident, with the nodes that served
// it and the faults that were active meanwhile. The nodes are its coordinators and the leaders of its
// partitions.
func (an *analyzer) addTransaction(inc *grouping.Incident, txn *recorded.Txn) {
	from, to := txn.First.Call, txn.First.Call
	for _, step := range []recorded.Step{txn.First, txn.Commit, txn.End} {
		inc.AddNodes(step.Node)
		if step.Is() && step.Return != histories.Never {
			to = max(to, step.Return)
		}
	}
	for _, i := range txn.Sends {
		s := &an.Run.Sends[i]
		inc.Parts = records.AppendNew(inc.Parts, s.Part)
		inc.AddNodes(an.failovers.ViewOf(s.Part).WithAckingNode(s).Node)
	}
	inc.From, inc.To = min(inc.From, from), max(inc.To, to)
	for fault := range an.Run.Timeline.All(timeline.Between(from, to)) {
		inc.Faults = records.AppendNew(inc.Faults, records.FaultIndex(an.Run, fault))
	}
}
