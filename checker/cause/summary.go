// This file builds causes from diagnosed anomalies, and summarizes a whole run by cause.

package cause

import (
	"cmp"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/grouping"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/judge"
)

// Limits on the size of the result.
const (
	maxCauses        = 4
	maxExampleValues = 5 // per cause
)

// groupByAccount groups the explained anomalies of a list by their accounts. The largest group of the
// most frequent cause comes first.
func groupByAccount(list []*grouping.Member) (groups [][]*grouping.Member) {
	position, totals := make(map[*diagnosis.Explanation]int), countByName(list)
	for _, d := range list {
		if !d.IsExplained() {
			continue
		}
		i, known := position[d.Account]
		if !known {
			i, groups = len(groups), append(groups, nil)
			position[d.Account] = i
		}
		groups[i] = append(groups[i], d)
	}
	slices.SortStableFunc(groups, func(a, b []*grouping.Member) int { return cmp.Or(totals[b[0].Cause]-totals[a[0].Cause], len(b)-len(a)) })
	return groups
}

func countByName(list []*grouping.Member) map[string]int {
	totals := make(map[string]int)
	for _, d := range list {
		totals[d.Cause]++
	}
	return totals
}

// accountCause presents anomalies with one account as examples of the subject. Like the other builders
// of causes, it leaves the sentence without its period.
func accountCause(examples []*grouping.Member, subject wording.Anomalies) judge.Cause {
	first, ex := examples[0], examples[0].Account
	if records.IsEarlyAck(first.Anomaly) {
		return earlyAckCause(examples)
	}
	e := wording.Explained{Anomalies: subject, Account: &ex.Account, Examples: int64(len(examples)), From: first.From, Survivors: first.Survivors}
	e.Missed = first.Missed
	until := ex.LastEvent()
	for _, d := range examples {
		e.From, e.To, until = min(e.From, d.From), max(e.To, d.From), max(until, d.Until)
		if d.Survivors != e.Survivors {
			e.Survivors = ""
		}
		if d.WasRead {
			e.Read++
		}
	}
	return judge.Cause{
		Name: ex.Cause, Text: e.Sentence(), Class: subject.Class, Count: subject.Count, Part: first.Part, Values: exampleValues(examples),
		Nodes: append([]string{}, ex.Nodes...), Faults: records.Sorted(ex.Faults), FromMS: e.From / 1e6, ToMS: max(e.To, until) / 1e6,
		Remedy: ex.Remedy, Txns: first.Txns,
	}
}

// exampleValues returns the first messages of a list that are in the partition of its first anomaly.
func exampleValues(list []*grouping.Member) []int64 {
	values := []int64{}
	for _, d := range list {
		if d.Part == list[0].Part && len(d.Values) > 0 && len(values) < maxExampleValues {
			values = append(values, d.Values[0])
		}
	}
	return values
}

// explainedCause is accountCause with cautions and, if located, with the location and a server log line.
func (an *analyzer) explainedCause(examples []*grouping.Member, subject wording.Anomalies, located bool) judge.Cause {
	c, first := accountCause(examples, subject), examples[0]
	c.Caution = an.cautionsFor(c.Remedy)
	if !located {
		return c
	}
	if !an.HasCompleteTrace() || first.Ruling == judge.Forbidden || c.Name == NotKnown {
		an.timelines.Locate(&c, first.Anomaly)
	}
	if span := first.Account.LogSpan; span.Node != "" && an.system.Quote != nil {
		if c.LogLine = an.system.Quote(LogSpan(span)); c.LogLine != "" {
			c.LogNode = span.Node
		}
	}
	return c
}

// summarizeByCause adds up the anomalies of all incidents by cause, the most serious ruling first. Only
// causes of lost writes appear more than once.
func (an *analyzer) summarizeByCause(all []grouping.Member, withEarlyAcks bool) (causes []judge.Cause) {
	if an.OutOfTime() {
		return nil
	}
	s := causeSummary{analyzer: an, byKind: make(map[diagnosis.Category][]*grouping.Member)}
	for i := range all {
		if withEarlyAcks || !records.IsEarlyAck(all[i].Anomaly) {
			s.byKind[all[i].Category()] = append(s.byKind[all[i].Category()], &all[i])
		}
	}
	for _, ruling := range []judge.Ruling{judge.Forbidden, judge.Unspecified, judge.Allowed} {
		for _, c := range s.causesWith(ruling) {
			c.Text += "."
			switch i := slices.IndexFunc(causes, func(o judge.Cause) bool { return o.Name == c.Name }); {
			case i < 0 || c.Class == checker.LostWrite:
				causes = append(causes, c)
			case ruling == judge.Forbidden:
				causes[i].Repeats = append(causes[i].Repeats, c)
			}
		}
	}
	return causes[:min(len(causes), maxCauses)]
}

// causeSummary is the state of summarizeByCause.
type causeSummary struct {
	*analyzer
	byKind       map[diagnosis.Category][]*grouping.Member
	lossReported bool // once set, the consequences of a loss are omitted
}

// causesWith returns the causes of the anomalies with one ruling. An anomaly that the evidence does not
// explain is reported only if it is a loss, or if there is no other cause to report.
func (s *causeSummary) causesWith(ruling judge.Ruling) (causes []judge.Cause) {
	var unexplained *judge.AnomalySummary
	for i := range s.Judgement.Anomalies {
		a := &s.Judgement.Anomalies[i]
		isIncluded := diagnosis.CategoryOf(a).Ruling == ruling && len(s.byKind[diagnosis.CategoryOf(a)]) > 0
		if !isIncluded || a.Class == checker.Invariant || s.lossReported && diagnosis.FollowsLoss(a.Class) {
			continue
		}
		found := s.causesOf(a)
		causes = append(causes, found...)
		if len(found) == 0 && (!s.lossReported || a.Follows == "") && (unexplained == nil || s.onlyFollowedSafetyViolations(unexplained)) {
			unexplained = a
		}
	}
	violations := s.byKind[diagnosis.Category{Class: checker.Invariant, Ruling: ruling}]
	switch {
	case len(violations) > 0 && len(causes) > 0 && causes[0].Name != NotKnown:
		causes[0].Text += mentionFirstViolation(violations)
	case len(violations) > 0:
		c := s.violationCause(firstViolation(violations), int64(s.Judgement.Report.Count(checker.Invariant)), true)
		c.Count = int64(len(violations))
		causes = slices.Insert(causes, 0, c)
	case len(causes) == 0 && unexplained != nil:
		subject := wording.Anomalies{Class: unexplained.Class, Count: unexplained.Count}
		causes = append(causes, s.unexplainedCause(s.byKind[diagnosis.CategoryOf(unexplained)], subject, maxLocated))
	}
	return causes
}

// onlyFollowedSafetyViolations reports whether some anomalies are stalls, and each belongs to the
// incident of a safety violation with the same ruling.
func (s *causeSummary) onlyFollowedSafetyViolations(a *judge.AnomalySummary) bool {
	return !slices.ContainsFunc(s.byKind[diagnosis.CategoryOf(a)], func(d *grouping.Member) bool {
		return !d.IsLiveness() || d.Incident.Ruling != d.Ruling || d.Incident.Namesake.IsLiveness()
	})
}

// causesOf returns one cause for each name that the anomalies of a summary have, the most frequent
// first.
func (s *causeSummary) causesOf(a *judge.AnomalySummary) (causes []judge.Cause) {
	list := slices.Clone(s.byKind[diagnosis.CategoryOf(a)])
	subject := wording.Anomalies{Class: a.Class, AtLeast: a.Count > int64(len(list))}
	if a.Class != checker.LostWrite {
		list = slices.DeleteFunc(list, func(d *grouping.Member) bool { return !d.IsExplained() || d.Account.Loss && s.lossReported })
	}
	if a.Class == checker.EarlyAck && len(list) > 0 {
		c := earlyAckCause(list)
		s.timelines.Locate(&c, firstViolation(list).Anomaly)
		return []judge.Cause{c}
	}
	totals := countByName(list)
	unproven := slices.DeleteFunc(slices.Clone(list), func(d *grouping.Member) bool { return d.IsExplained() || d.Cause != NotKnown })
	for _, examples := range groupByAccount(list) {
		name := examples[0].Cause
		if totals[name] == 0 || name == NotKnown && len(examples) < len(unproven) {
			continue
		}
		subject.Count, totals[name] = int64(totals[name]), 0
		causes = append(causes, s.explainedCause(examples, subject, true))
		s.lossReported = s.lossReported || examples[0].Account.Loss
	}
	if subject.Count = int64(totals[NotKnown]); subject.Count > 0 {
		causes, s.lossReported = append(causes, s.unexplainedCause(unproven, subject, maxLocated)), true
	}
	slices.SortStableFunc(causes, func(a, b judge.Cause) int { return cmp.Compare(b.Count, a.Count) })
	return causes
}

// cautionsFor returns the warnings that accompany the settings of a remedy. A line that several
// settings share appears once.
func (an *analyzer) cautionsFor(remedy string) string {
	var all []string
	for setting := range strings.FieldsSeq(remedy) {
		for line := range strings.SplitSeq(an.system.Remedies.Cautions[setting], "\n") {
			if line != "" && !slices.Contains(all, line) {
				all = append(all, line)
			}
		}
	}
	return strings.Join(all, " ")
}
