// This file turns each group of anomalies into a judge.Incident.

package cause

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/fates"
	"github.com/assay-project/assay/checker/judge"
)

const (
	// maxLocatedIncidents is the number of incidents that get a location and a server log line. Each
	// costs a pass over the server logs and over a partition's reads.
	maxLocatedIncidents = 32
	// maxSubjects is the number of keys and of transactions that an incident lists.
	maxSubjects = 10
)

// describeIncidents names, sorts and numbers the incidents.
func (g *grouping) describeIncidents() []judge.Incident {
	groups := g.incidents
	if g.outOfTime() {
		return nil
	}
	slices.SortStableFunc(groups, func(a, b *incident) int { return cmp.Or(a.ruling.Compare(b.ruling), cmp.Compare(a.from, b.from)) })
	g.assignUnlisted(groups)
	type described struct {
		judge.Incident
		group *incident
	}
	all := make([]described, len(groups))
	for i, inc := range groups {
		if g.outOfTime() {
			return nil
		}
		candidates := 0
		if i < maxLocatedIncidents {
			candidates = maxLocated / min(len(groups), maxLocatedIncidents)
		}
		all[i] = described{g.describeIncident(inc, candidates), inc}
	}
	// The first evidence can move the start of an incident.
	slices.SortStableFunc(all, func(a, b described) int { return cmp.Or(a.Ruling.Compare(b.Ruling), cmp.Compare(a.FromMS, b.FromMS)) })
	incidents := make([]judge.Incident, len(all))
	for i := range all {
		all[i].Number, all[i].group.number = i+1, i+1
		incidents[i] = all[i].Incident
	}
	return incidents
}

// assignUnlisted gives the anomalies that a checker only counted to the incident with the last listed
// anomaly of their kind. Violations go to the last one of their own rule.
func (an *analyzer) assignUnlisted(groups []*incident) {
	type key struct {
		kind
		rule string // empty: any
	}
	listed, last := make(map[key]int64), make(map[key]*diagnosis)
	for _, inc := range groups {
		for _, d := range inc.members {
			for _, k := range slices.Compact([]key{{d.kind(), ""}, {d.kind(), d.Rule}}) {
				if listed[k]++; last[k] == nil || d.at >= last[k].at {
					last[k] = d
				}
			}
		}
	}
	for i := range an.judgement.Anomalies {
		anyRule := key{kind: kindOf(&an.judgement.Anomalies[i])}
		remaining := an.judgement.Anomalies[i].Count - listed[anyRule]
		assign := func(k key, n int64) {
			if n = min(n, remaining); n > 0 && last[k] != nil {
				last[k].incident.unlisted[k.kind] += n
				remaining -= n
			}
		}
		for n := range an.judgement.Report.Results {
			for _, r := range an.judgement.Report.Results[n].Result.Rules {
				k := key{anyRule.kind, r.Rule}
				assign(k, int64(r.Violated)-listed[k])
			}
		}
		assign(anyRule, remaining)
	}
}

// describeIncident summarizes a group. candidates is the number of its anomalies among which to search
// for the first evidence. If it is 0, the incident gets no location.
func (g *grouping) describeIncident(inc *incident, candidates int) judge.Incident {
	inc.namesake = g.earliestViolation(inc)
	cause := g.causeOfIncident(inc, candidates)
	cause.Fates = fatesIn(g.analyzer, inc, &cause)
	if l := cause.Location; l != nil && inc.namesake.isLiveness() {
		// A replica that has diverged is not intact, even while its log end offset keeps up.
		if d := g.divergenceBefore(inc.namesake); d != nil && d.at/1e6 < l.Intact.AtMS {
			l.Intact = g.onsetOf(d.Anomaly).lastGood.exportBound()
		}
	}
	out := judge.Incident{
		Ruling: inc.ruling, Class: inc.namesake.Class, Rule: inc.namesake.Rule, Anomalies: inc.countByKind(), Cause: cause,
	}
	inc.add(citations{cause.Nodes, cause.Faults})
	if cause.Location != nil && !inc.namesake.isExplained() {
		g.addFirstEvidence(inc, cause.Location)
	}
	g.addSubjects(inc, &out)
	out.FromMS, out.ToMS = inc.from/1e6, inc.to/1e6
	out.Parts, out.Nodes, out.Faults = sorted(inc.parts), sorted(inc.nodes), sorted(inc.faults)
	return out
}

// addFirstEvidence extends an incident without a proven cause to its first evidence. If only the final
// reads revealed the damage, it extends it to the next fault instead.
func (an *analyzer) addFirstEvidence(inc *incident, l *judge.Location) {
	inc.addNodes(l.Nodes...)
	if roleOf(inc.namesake) == rolePanic && l.Intact.AtMS > 0 { // the harness may notice a panic much later
		inc.from = min(inc.from, l.Intact.AtMS*1e6)
	}
	if damaged := l.Damaged.AtMS * 1e6; damaged <= an.run.LoadTo || inc.namesake.isLiveness() {
		inc.from, inc.to = min(inc.from, damaged), max(inc.to, damaged)
		return
	}
	for _, i := range l.Faults {
		if fault := &an.run.Events.Strikes[i]; fault.To >= inc.to {
			inc.to = max(inc.to, fault.From)
			return
		}
	}
}

// earliestViolation returns the anomaly after which an incident is named. Among those with the
// incident's ruling, it prefers the ones that can cause others, and then the earliest.
func (an *analyzer) earliestViolation(inc *incident) (first *diagnosis) {
	if acks := inc.earlyAcks(); len(acks) > 0 {
		return firstViolation(acks)
	}
	var firstRank role
	var firstAt int64
	for _, d := range inc.members {
		rank, at := roleOf(d), d.at
		switch {
		case d.ruling != inc.ruling, d.seenAs != nil:
			continue
		case rank == roleLoss:
			at = max(at, inc.began)
		case rank == roleViolation:
			rank = roleLoss
		case rank == roleDivergence && an.onsetOf(d.Anomaly) != nil:
			rank, at = roleLoss, an.onsetOf(d.Anomaly).firstBad.at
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
func (an *analyzer) causeOfIncident(inc *incident, candidates int) judge.Cause {
	if isEarlyAck(inc.namesake.Anomaly) {
		return an.causeOfEarlyIncident(inc, candidates > 0)
	}
	ofClass := func(class checker.Class) (all []*diagnosis) {
		for _, d := range inc.members {
			if d.kind() == (kind{class, inc.ruling}) && d.seenAs == nil {
				all = append(all, d)
			}
		}
		return all
	}
	subject, violations := ofClass(inc.namesake.Class), ofClass(checker.Invariant)
	if inc.namesake.Class == checker.Invariant {
		subject = ofClass(checker.LostWrite)
	}
	var c judge.Cause
	examples := groupByAccount(subject)
	switch {
	case len(examples) > 0 && (examples[0][0].name != NotKnown || inc.namesake.Class != checker.Invariant):
		c = an.explainedCause(examples[0], inc.asSubject(subject), candidates > 0)
		if len(violations) > 0 {
			c.Text += mentionFirstViolation(violations)
		}
		c.Text += mentionExceptions(subject, c.Name)
	case inc.namesake.Class == checker.Invariant:
		c = an.violationCause(inc.namesake, int64(len(violations))+inc.unlisted[inc.namesake.kind()], candidates > 0)
	default:
		c = an.unexplainedCause(subject, inc.asSubject(subject), candidates)
	}
	c.Text += "."
	return c
}

// fatesIn returns the value of judge.Cause.Fates for the cause of an incident.
func fatesIn(an *analyzer, inc *incident, c *judge.Cause) map[string]string {
	i := slices.IndexFunc(inc.members, func(d *diagnosis) bool {
		return d.Class == checker.LostWrite && len(c.Values) > 0 && slices.Contains(d.Values, c.Values[0])
	})
	if i < 0 || an.trace != nil {
		return nil
	}
	s := an.lostWriteOf(inc.members[i].Anomaly)
	if s == nil {
		return nil
	}
	copies := fates.Of(an.run, s, (c.ToMS+1)*1e6)
	if copies == nil {
		return nil
	}
	names := make(map[string]string)
	for _, node := range an.viewOf(s.Part).replicas {
		names[node] = copies[node].Fate.String()
	}
	return names
}

// asSubject returns the subject of a sentence about all of an incident's anomalies of one kind.
func (inc *incident) asSubject(list []*diagnosis) wording.Anomalies {
	subject := anomaliesOf(list[0].Class, len(list))
	subject.AtLeast = inc.unlisted[list[0].kind()] > 0
	return subject
}

// mentionExceptions says how many anomalies of a list the named cause does not explain. One failover
// can lose messages for different reasons.
func mentionExceptions(list []*diagnosis, name string) string {
	others := make(map[string]int)
	unproven := 0
	for _, d := range list {
		proven := NotKnown // d.name may be only that of the message's rollback
		if d.isExplained() {
			proven = d.name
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
func (inc *incident) countByKind() (counts []judge.IncidentAnomalies) {
	for _, d := range inc.members {
		i := slices.IndexFunc(counts, func(c judge.IncidentAnomalies) bool { return d.kind() == kind{c.Class, c.Ruling} })
		if i < 0 {
			unlisted := inc.unlisted[d.kind()]
			i, counts = len(counts), append(counts, judge.IncidentAnomalies{Class: d.Class, Ruling: d.ruling, Count: unlisted, Unlisted: unlisted})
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
func (an *analyzer) addSubjects(inc *incident, out *judge.Incident) {
	const maxInspected = 100
	for _, d := range append([]*diagnosis{inc.namesake}, inc.members[:min(len(inc.members), maxInspected)]...) {
		isNamesake := d.kind() == inc.namesake.kind()
		for op := range evidence.Witnesses(an.run, d.Witnesses) {
			if op.Key > 0 && len(out.Keys) < maxSubjects {
				out.Keys = appendNew(out.Keys, op.Key)
			}
		}
		if isNamesake && roleOf(d) == roleStall {
			inc.to = max(inc.to, an.witnessSpan(d.Anomaly).until)
		}
		for _, number := range d.Txns {
			if txn := an.run.Txn(number); txn != nil && len(out.Txns) < maxSubjects {
				out.Txns = appendNew(out.Txns, number)
				if isNamesake {
					an.addTransaction(inc, txn)
				}
			}
		}
	}
}

// unanalyzed returns an analysis that has one incident for each class and ruling.
func unanalyzed(j *judge.Judgement, all []diagnosis, reason string) Analysis {
	result := Analysis{Incidents: Unanalyzed(j.Anomalies, reason), diagnoses: all, messages: make(map[int64]*diagnosis)}
	result.Causes = []judge.Cause{result.Incidents[0].Cause}
	groups := make(map[kind]*incident)
	for i := range j.Anomalies {
		groups[kindOf(&j.Anomalies[i])] = &incident{number: i + 1}
	}
	for i := range all {
		d := &all[i]
		d.incident, d.account = groups[d.kind()], nil
		d.incident.namesake = cmp.Or(d.incident.namesake, d)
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
		ruling := kindOf(s).ruling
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
