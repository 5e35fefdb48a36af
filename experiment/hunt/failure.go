// Maps the forbidden incidents of a run to failures, which have symptoms.

package hunt

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/earlyack"
	"github.com/assay-project/assay/internal/records/serverlog"
	"github.com/assay-project/assay/report"
)

// failure is a symptom with its evidence in one run.
type failure struct {
	Symptom
	faultType  string // Symptom.After may be coarser
	size       int64  // the violations in all of the run's incidents with this symptom
	incident   *judge.Incident
	anomaly    report.Finding
	cause      *judge.Cause // may be nil
	firstEvent firstEvent
	// aliases are less exact symptoms of a stopped node, whose IDs also accept the failure. See identifyStop.
	aliases []Symptom
}

// symptoms returns f's symptom, and then its aliases.
func (f *failure) symptoms() []Symptom { return append([]Symptom{f.Symptom}, f.aliases...) }

// isRecurrenceOf is like Symptom.isRecurrenceOf, but also takes the ID of an alias.
func (f *failure) isRecurrenceOf(id string) bool {
	return slices.ContainsFunc(f.symptoms(), func(s Symptom) bool { return s.isRecurrenceOf(id) })
}

// newFailure returns the failure of an anomaly. explainedBy completes its symptom.
func newFailure(res *experiment.Result, a *report.Finding) failure {
	return failure{incident: &res.Summary.Incidents[a.Incident-1], anomaly: *a, Symptom: Symptom{Class: a.Class, Detail: symptomDetail(res, a)}}
}

func (f *failure) identity() replay.Failure {
	rule, why := f.anomaly.Identity()
	return replay.Failure{Class: f.Class, Rule: rule, Why: why}
}

func (f *failure) location() *judge.Location {
	if f.cause == nil {
		return nil
	}
	return f.cause.Location
}

// nodes returns the nodes on which the failure was observed, if they are known.
func (f *failure) nodes() []string {
	if f.anomaly.Node != "" {
		return []string{f.anomaly.Node}
	}
	if l := cmp.Or(f.location(), f.incident.Cause.Location); l != nil {
		return l.Nodes
	}
	return nil
}

// incidentSize returns the number of anomalies of f's class and ruling in its incident.
func (f *failure) incidentSize() int64 {
	for _, a := range f.incident.Anomalies {
		if a.Class == f.Class && a.Ruling == f.ruling() {
			return a.Count
		}
	}
	return 0
}

// setSizes adds up the incidents of each symptom, because one unexplained loss can form several.
func setSizes(all []failure) {
	type key struct {
		Symptom
		incident *judge.Incident
	}
	counted, sizes := make(map[key]bool), make(map[Symptom]int64)
	for i := range all {
		if k := (key{all[i].Symptom, all[i].incident}); !counted[k] {
			counted[k] = true
			sizes[k.Symptom] += all[i].incidentSize()
		}
	}
	for i := range all {
		all[i].size = sizes[all[i].Symptom]
	}
}

// independentFailures returns the failures that must be accepted for a run to pass, the most serious
// first. The judge has traced every other violation to one of them.
func independentFailures(res *experiment.Result) []failure {
	return slices.DeleteFunc(allFailures(res), func(f failure) bool { return f.anomaly.IsConsequence })
}

// allFailures returns a failure for each class, detail, cause and partition of each incident's violations,
// the most serious class first. An incident can have several, so that accepting a divergence does not
// accept the loss that followed it. A loss has the same symptom whether or not a run proves that it
// was acknowledged early.
func allFailures(full *experiment.Result) (all []failure) {
	res := full.ByEvent()
	type key struct {
		Symptom
		incident      int
		part          int32
		cause         string
		isConsequence bool
		earlyAck      earlyack.Link
	}
	seen := make(map[key]bool)
	add := func(a *report.Finding) {
		f := newFailure(res, a)
		f.LastLine = f.lastLineIn(full)
		if k := (key{f.Symptom, a.Incident, a.Part, a.CauseName, a.IsConsequence, a.EarlyAck}); !seen[k] {
			seen[k] = true
			explained := f.withOwnCause(res)
			explained.After = cmp.Or(explained.undoingFaultTypeIn(full), explained.After)
			explained.identifyStop(res)
			explained.firstEvent = explained.firstEventIn(res.Recorded())
			all = append(all, explained)
		}
	}
	for i := range res.Summary.Incidents { // the anomaly that names an incident is its best example
		if inc := &res.Summary.Incidents[i]; inc.Ruling == judge.Forbidden && inc.Finding > 0 {
			add(&res.Findings[inc.Finding-1])
		}
	}
	for i := range res.Findings {
		if !res.Findings[i].Permitted {
			add(&res.Findings[i])
		}
	}
	setSizes(all)
	slices.SortStableFunc(all, func(a, b failure) int {
		return cmp.Or(falseFirst(a.isSecondaryStall(), b.isSecondaryStall()), a.Class.Weight()-b.Class.Weight(),
			falseFirst(a.hasMinorCause(), b.hasMinorCause()))
	})
	return all
}

// isSecondaryStall reports whether f is a stall that followed a safety violation. It does not name the run.
func (f *failure) isSecondaryStall() bool {
	return f.Class == checker.Stall && f.incident.Class != f.Class
}

// hasMinorCause reports whether f lacks the main cause of its incident, after which a group is named.
func (f *failure) hasMinorCause() bool {
	return f.Class == f.incident.Cause.Class && f.cause != &f.incident.Cause
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// withOwnCause completes f with the cause of its own anomaly, because accepting an incident's most
// frequent cause must not accept the others. The incident or the run's summary supplies the location.
func (f *failure) withOwnCause(res *experiment.Result) failure {
	a, main := &f.anomaly, &f.incident.Cause
	isOwn := func(c *judge.Cause) bool {
		hasNoOwnCause := a.CauseName == "" || a.Rule != "" || a.Class == checker.Stall // only their incidents are explained
		return c.Class == a.Class && (c.Name == a.CauseName || hasNoOwnCause)
	}
	if isOwn(main) {
		return f.explainedBy(res, main)
	}
	for _, listed := range res.Summary.Causes {
		for _, c := range append([]judge.Cause{listed}, listed.Repeats...) {
			if isOwn(&c) && f.isCoveredBy(res, &c) {
				return f.explainedBy(res, &c)
			}
		}
	}
	if a.Class != checker.LostWrite && a.Class != main.Class {
		return f.explainedBy(res, nil)
	}
	span := &judge.Location{Intact: judge.Sighting{AtMS: f.incident.FromMS}, Damaged: judge.Sighting{AtMS: f.incident.ToMS}}
	return f.explainedBy(res, &judge.Cause{Name: a.CauseName, Class: a.Class, Text: a.CauseName, Location: cmp.Or(main.Location, span)})
}

// inFullAnalysis returns f's anomaly as the full analysis lists it, or nil. That has the proofs which symptoms omit.
func (f *failure) inFullAnalysis(res *experiment.Result) *report.Finding {
	own := judge.Fingerprint(&f.anomaly.Anomaly)
	return findValue(res.Findings, func(a *report.Finding) bool { return a.Class == f.Class && judge.Fingerprint(&a.Anomaly) == own })
}

// isCoveredBy reports whether a cause of the run's summary cites a violation of f's incident, or
// explains every violation of the class.
func (f *failure) isCoveredBy(res *experiment.Result, c *judge.Cause) bool {
	example := exampleOf(res, c)
	isPermitted := example != nil && example.Permitted
	isInIncident := example != nil && example.Incident == f.incident.Number
	return !isPermitted && (isInIncident || c.Count >= countViolations(&res.Summary, f.Class))
}

// exampleOf returns the first listed anomaly that a cause cites, or nil.
func exampleOf(res *experiment.Result, c *judge.Cause) *report.Finding {
	return findValue(res.Findings, func(a *report.Finding) bool {
		return a.Class == c.Class && len(a.Values) > 0 && slices.Contains(c.Values, a.Values[0])
	})
}

func countViolations(s *judge.Summary, class checker.Class) int64 {
	for i := range s.Anomalies {
		if a := &s.Anomalies[i]; a.Class == class && !a.Permitted {
			return a.Count
		}
	}
	return 0
}

// explainedBy returns f with a cause, which may be nil, and with the symptom that follows from it.
func (f *failure) explainedBy(res *experiment.Result, c *judge.Cause) failure {
	s, a := &res.Summary, &f.anomaly
	out := failure{incident: f.incident, anomaly: *a, cause: c}
	out.Symptom = Symptom{Target: filepath.Base(s.Target), Mode: s.Mode, Class: f.Class, Detail: f.Detail, LastLine: f.LastLine}
	if f.isEarlyAck() { // a workload or a fault only reveals it
		return out
	}
	if len(res.Recorded().Sends) == 0 && a.Class != checker.Stall && a.Rule == "" {
		out.Workload = s.Workload
	}
	if a.Rule != "" { // a violated invariant is more specific than any cause or fault
		return out
	}
	if c != nil && c.Name != cause.NotKnown {
		out.Cause = c.Name
	}
	out.Fate = out.fateIn(res)
	if out.Cause == cause.ConsumerOffline { // it needs no fault
		return out
	}
	if s.Env != experiment.EnvSim { // in a simulation, faults of all types precede every failure
		run, isPOSIX := res.Recorded(), settingValue(res, "disk") == "posix"
		out.faultType = worstFaultType(precedingFaults(res, &out), isPOSIX)
		out.After = faultTypeForGrouping(&out.Symptom, worstFaultType(out.ownPeriod(run).faults(run), isPOSIX))
	}
	return out
}

// undoingFaultTypeIn returns Symptom.After for a duplicate whose removal is known to have been undone, or "".
// Only the faults that undid it count, so that others of the same period do not change its ID.
func (f *failure) undoingFaultTypeIn(full *experiment.Result) string {
	if f.Class != checker.Duplicate || f.After == "" {
		return ""
	}
	own := f.inFullAnalysis(full)
	if own == nil || own.CauseName != cause.RemovalUndone {
		return ""
	}
	var faults []histories.Strike
	for _, i := range full.Summary.Incidents[own.Incident-1].Cause.Faults {
		faults = append(faults, full.Recorded().Events.Strikes[i])
	}
	return faultTypeForGrouping(&f.Symptom, worstFaultType(faults, false))
}

// fateIn returns Symptom.Fate. A loss has one wherever another loss can, so the ID of a run without
// a disk trace accepts no loss of a traced run.
func (f *failure) fateIn(res *experiment.Result) string {
	if f.Class != checker.LostWrite || f.anomaly.Permitted {
		return ""
	}
	if l := f.location(); l != nil && f.cause.Fates[l.Damaged.Node] != "" {
		return f.cause.Fates[l.Damaged.Node]
	}
	run := res.Recorded()
	if disktrace.Of(run.Whole()).WasAttempted() && run.NodeLog() == nil && len(run.Sends) > 0 {
		return "not-recognized"
	}
	return ""
}

// lastLineIn returns Symptom.LastLine. A node that hangs, or whose exit is no violation, has no other symptom.
func (f *failure) lastLineIn(full *experiment.Result) string {
	if f.Class != checker.Stall {
		return ""
	}
	if own := f.inFullAnalysis(full); own != nil && full.Summary.Incidents[own.Incident-1].Class == checker.Stall {
		return lineTemplate(full.Summary.Incidents[own.Incident-1].Cause.LastLine)
	}
	return ""
}

var dateWords = regexp.MustCompile(`\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|AM|PM)\b`)

// lineTemplate returns the words of a log line that are the same on every day.
func lineTemplate(line string) string {
	return serverlog.Template(dateWords.ReplaceAllString(line, ""))
}

// symptomDetail returns Symptom.Detail.
func symptomDetail(res *experiment.Result, a *report.Finding) string {
	run := res.Recorded()
	switch recovery := run.Events.Recovery(); {
	case a.Rule == exitRule:
		return a.Rule + ": " + exitDetail(a)
	case a.Rule != "":
		return a.Rule
	case a.Class == checker.Stall && recovery != nil && slices.Contains(a.Witnesses, recovery.Index):
		return detailNoRecovery
	case a.Class == checker.Stall:
		return detailUnavailable
	case a.Class == checker.EarlyAck: // its kind only says how it was proven
		return string(a.EarlyAck.Form)
	case a.Class == checker.ReplicaDivergence: // its kind only says which scan saw it
		return judge.FormOf(run, &a.Anomaly)
	}
	return cmp.Or(judge.FormOf(run, &a.Anomaly), string(a.Kind))
}

// settingValue returns the value that an option had in a run, or "".
func settingValue(res *experiment.Result, name string) string {
	if i := slices.IndexFunc(res.Settings, func(s report.Setting) bool { return s.Name == name }); i >= 0 {
		return res.Settings[i].Value
	}
	return ""
}
