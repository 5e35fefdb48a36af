package judge

// This file decides which anomalies follow from another. It changes no ruling. Incidents, reports and
// `assay hunt --accept` all use its result, so a violation is independent unless evidence links it.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Link relates an anomaly to others of its run. A violation is linked only to violations.
type Link struct {
	// Loss is a lost-write or rolled-back-read of the loss that explains the anomaly, or nil.
	Loss *checker.Anomaly
	// Follows is an anomaly of a more serious class that accounts for this one, or nil. It is that
	// loss, or another report about the same messages or response.
	Follows *checker.Anomaly

	ruling Ruling
}

// LinkOf returns the link of the i-th anomaly of Report.All.
func (j *Judgement) LinkOf(i int) Link {
	if i >= len(j.links) {
		return Link{}
	}
	return j.links[i]
}

// linkAnomalies sets the links and AnomalySummary.Follows.
func (j *Judgement) linkAnomalies() {
	if len(j.Anomalies) < 2 {
		return
	}
	all := slices.Collect(j.Report.All())
	j.links = make([]Link, len(all))
	withBranches := *j.facts
	withBranches.losses, withBranches.implyLoss = j.facts.losses.Branches(&j.Report), nil
	withBranches.lossConsequences = slices.Concat(j.facts.lossConsequences, onlyIfDeclared)
	index := messageIndex{run: j.facts.run, others: make(map[messageKey]*messageReports)}
	for i, a := range all {
		r := j.RulingOn(a)
		j.links[i] = Link{Loss: withBranches.lossBehind(a, r), ruling: r}
		if a.Class != checker.EarlyAck { // it can name every message, and accounts for no wrong response
			index.add(a, &j.links[i])
		}
	}
	for i, a := range all {
		if a.Class == checker.EarlyAck { // it precedes whatever else happened to its message
			continue
		}
		link := &j.links[i]
		if len(j.facts.run.Sends) == 0 && slices.Contains(j.facts.lossConsequences, a.Class) {
			link.Loss = index.lossOfWrite(a)
		}
		sameMessages := moreSerious(index.reportAbout(a, link.scope()), index.reportAbout(a, ofOtherDamage))
		if origin := moreSerious(link.Loss, sameMessages); moreSerious(a, origin) != a {
			link.Follows = origin
		}
	}
	j.linkWrongResponses(all)
	for i := range j.Anomalies {
		j.setFollows(&j.Anomalies[i], all)
	}
}

// RulingOn returns the ruling on an anomaly of the Report. The Judgement must come from Judge.
func (j *Judgement) RulingOn(a *checker.Anomaly) (r Ruling) {
	for i := range j.Anomalies {
		switch s := &j.Anomalies[i]; {
		case s.Class != a.Class:
		case r == "":
			r = RulingOf(s.Permitted, s.Doubtful)
		default: // the class has several rulings
			return Ruling(j.facts.decide(a).Status.String())
		}
	}
	return r
}

// setFollows names the least serious class from which a summary's anomalies follow, unless any of them
// is independent.
func (j *Judgement) setFollows(s *AnomalySummary, all []*checker.Anomaly) {
	var origin *checker.Anomaly
	unlisted, last := s.Count, 0
	for i, link := range j.links {
		if all[i].Class != s.Class || link.ruling != RulingOf(s.Permitted, s.Doubtful) {
			continue
		}
		if link.Follows == nil {
			return
		}
		if origin == nil || link.Follows.Class.Weight() > origin.Class.Weight() {
			origin = link.Follows
		}
		unlisted, last = unlisted-1, i
	}
	switch {
	case origin == nil:
	case unlisted > 0 && !s.Permitted: // the last one stands for those that their checker only counted
		j.links[last].Follows = nil
	default:
		s.Follows = origin.Class
	}
}

// lossBehind applies the table of consequences to the result of losses.List.Branches.
func (f *runFacts) lossBehind(found *checker.Anomaly, own Ruling) *checker.Anomaly {
	if found.Class == checker.LostWrite {
		return found
	}
	if loss := f.displacedBy(found); loss != nil {
		return loss
	}
	a := anomaly{Anomaly: found, runFacts: f}
	a.startTime, a.endTime = losses.Period(f.run, found)
	if a.Kind == checker.WithOffsets && len(a.Values) > 0 { // its records identify the loss
		a.Anomaly = new(*found)
		a.Kind = ""
	}
	if a.isOffsetConflict() { // it shows the loss itself, and so cannot precede it
		a.endTime = histories.Never
	}
	r := a.rulingFromLoss()
	if a.Class == checker.RolledBackRead || a.isOffsetConflict() {
		r = a.rulingFromLostRecord()
	}
	if r.Branch == nil || own == Forbidden && !a.provesViolationFollows(r) {
		return nil
	}
	return r.Branch.Report
}

// displacedBy returns the forbidden loss that a divergence became when its replica was elected, or nil.
func (f *runFacts) displacedBy(a *checker.Anomaly) *checker.Anomaly {
	if a.Class != checker.ReplicaDivergence || FormOf(f.run, a) == "" {
		return nil
	}
	b := f.losses.ExplainAt(a.Part, intervals.At(slices.Min(a.Offsets)), anyLoss).Branch
	if b == nil || b.Status != losses.Forbidden || FormOf(f.run, b.Report) != FormOf(f.run, a) {
		return nil
	}
	return b.Report
}

// provesViolationFollows rejects the matches that are only plausible.
func (a anomaly) provesViolationFollows(r ruling) bool {
	isProven := r.Status == losses.Allowed && r.Branch.Status == losses.Forbidden
	isLocated := len(a.Offsets) > 0 || a.involvesSends()
	if !isProven || !isLocated || a.isAlwaysViolation() || a.precedesLossOf(r.Branch) {
		return false
	}
	switch {
	case a.Class == checker.ReplicaDivergence, a.Class == checker.SkippedMessage: // they can also occur at offsets that the new log reuses
		return a.rulingFromLostRecord().Branch != nil
	case a.isOffsetConflict(): // the checker compares each message only with the first at its offset
		return !slices.ContainsFunc(a.Values, a.isMisplaced)
	}
	return true
}

// isOffsetConflict reports whether the anomaly is about two messages at one offset.
func (a anomaly) isOffsetConflict() bool {
	hasClass := a.Class == checker.InconsistentOffsets || a.Class == checker.Nonlinearizable
	return hasClass && len(a.Values) == 2 && len(a.Offsets) == 1
}

// precedesLossOf reports whether the anomaly is about a read from a node that still had the branch.
func (a anomaly) precedesLossOf(b *losses.Branch) bool {
	read := a.witnessedRead()
	if read == nil {
		return false
	}
	isInBranch := func(m histories.Message) bool {
		l := a.losses.LossOfRecord(a.Part, m.Offset, m.Value)
		return l != nil && l.Ruling.Branch == b
	}
	for i, offset := range a.Offsets[:min(len(a.Offsets), len(a.Values))] {
		isSkipped := !hasOffset(read.Msgs, offset) && isInBranch(histories.Message{Offset: offset, Value: a.Values[i]})
		continuesBranch := func(m histories.Message) bool { return m.Offset > offset && isInBranch(m) }
		if isSkipped && read.From <= offset && slices.ContainsFunc(read.Msgs, continuesBranch) {
			return true
		}
	}
	return read.Return == a.endTime && read.Return < b.HeldUntil[read.Node]
}

// isMisplaced reports whether a message was acknowledged at another offset than the anomaly's, and
// no retry after a loss explains that.
func (a anomaly) isMisplaced(value int64) bool {
	s := a.sendOf(value)
	if s == nil || s.Offset == histories.Unset || slices.Contains(a.Offsets, s.Offset) {
		return false
	}
	isLostAt := func(offset int64) bool { return a.losses.LossOfRecord(a.Part, offset, value) != nil }
	wasLost := isLostAt(s.Offset) || slices.ContainsFunc(a.Offsets, isLostAt)
	return !wasLost || !a.losses.MayRetry(value)
}

// scope selects the anomalies that can account for another by naming its messages. A message that
// is lost can also be skipped or duplicated for an unrelated reason.
type scope int

const (
	ofAll         scope = iota
	ofLosses            // forbidden losses and their consequences
	ofOtherDamage       // the remaining violations
)

func (l *Link) scope() scope {
	switch {
	case l.ruling != Forbidden:
		return ofAll
	case l.Loss != nil:
		return ofLosses
	}
	return ofOtherDamage
}

// messageKey identifies a message by its partition and value.
type messageKey struct {
	part  int32
	value int64
}

// messageReports holds the most serious anomaly of each scope that names a message.
type messageReports [ofOtherDamage + 1]*checker.Anomaly

type messageIndex struct {
	run    *recorded.Run
	bySend recorded.Grid[messageReports]
	others map[messageKey]*messageReports // values that were not sent to that partition
}

func (m *messageIndex) at(part int32, value int64) *messageReports {
	if i := m.run.SendOf(value); i >= 0 && m.run.Sends[i].Part == part {
		return m.bySend.At(int64(i))
	}
	key := messageKey{part, value}
	if m.others[key] == nil {
		m.others[key] = new(messageReports)
	}
	return m.others[key]
}

func (m *messageIndex) add(a *checker.Anomaly, link *Link) {
	for _, value := range a.Values {
		reports := m.at(a.Part, value)
		reports[ofAll] = moreSerious(reports[ofAll], a)
		reports[link.scope()] = moreSerious(reports[link.scope()], a)
	}
}

// reportAbout returns the most serious anomaly that names one of a's messages, or nil. Each message
// of a forbidden skip is a violation in itself, and needs such a report.
func (m *messageIndex) reportAbout(a *checker.Anomaly, among scope) (found *checker.Anomaly) {
	needsAll := among != ofAll && a.Class == checker.PollSkip
	for _, value := range a.Values {
		report := m.at(a.Part, value)[among]
		if among == ofOtherDamage && report != nil && !canAccountFor(report.Class, a.Class) {
			report = nil
		}
		if needsAll && moreSerious(a, report) == a {
			return nil
		}
		found = moreSerious(found, report)
	}
	return found
}

// canAccountFor reports whether a violation can explain another that names the same message. That a
// reader missed a message does not misplace it in the log, and a misplaced message can still be read.
func canAccountFor(origin, effect checker.Class) bool {
	missed := []checker.Class{checker.SkippedMessage, checker.Unseen, checker.PollSkip}
	misplaced := []checker.Class{checker.Duplicate, checker.NonmonotonicSend, checker.NonmonotonicKey}
	if slices.Contains(missed, origin) {
		return !slices.Contains(misplaced, effect) && effect != checker.InconsistentOffsets && effect != checker.AbortedRead
	}
	return !slices.Contains(misplaced, origin) || !slices.Contains(missed, effect)
}

// lossOfWrite returns the loss of one of a's writes, in a run that has no sends and so no branches. An
// interim scan that still has lost writes is from before the loss.
func (m *messageIndex) lossOfWrite(a *checker.Anomaly) *checker.Anomaly {
	isLost := func(msg histories.Message) bool {
		report := m.at(a.Part, msg.Value)[ofLosses]
		return report != nil && report.Class == checker.LostWrite
	}
	if a.Kind == checker.Interim && len(a.Witnesses) > 0 {
		if scan := m.run.Op(slices.Max(a.Witnesses)); scan == nil || slices.ContainsFunc(scan.Msgs, isLost) {
			return nil
		}
	}
	return m.reportAbout(a, ofLosses)
}

// moreSerious prefers a if the classes are equally serious. Either anomaly may be nil.
func moreSerious(a, b *checker.Anomaly) *checker.Anomaly {
	if a != nil && b != nil && b.Class.Weight() < a.Class.Weight() {
		return b
	}
	return cmp.Or(a, b)
}
