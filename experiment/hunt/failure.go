// Maps the forbidden incidents of a run to failures, which have symptoms.

package hunt

import (
	"cmp"
	"path/filepath"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/serverlog"
	"github.com/assay-project/assay/report"
)

// failure is a symptom with its evidence in one run.
type failure struct {
	Symptom
	faultType string // Symptom.After may be coarser
	size      int64  // the violations in all of the run's incidents with this symptom
	incident  *judge.Incident
	anomaly   report.Finding
	cause     *judge.Cause // of the incident's anomalies of this class; nil if there is none
	isUncited bool         // see addUncitedCauses
	repeats   []failure    // the same symptom in the incident's other partitions
}

// newFailure returns the failure of an anomaly. explainedBy completes its symptom.
func newFailure(res *experiment.Result, a *report.Finding) failure {
	return failure{incident: &res.Summary.Incidents[a.Incident-1], anomaly: *a, Symptom: Symptom{Class: a.Class, Detail: symptomDetail(res, a)}}
}

func (f *failure) identity() experiment.Failure {
	rule, why := f.anomaly.Identity()
	return experiment.Failure{Class: f.Class, Rule: rule, Why: why}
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

// incidentSize returns the number of violations of f's class in its incident.
func (f *failure) incidentSize() int64 {
	for _, a := range f.incident.Anomalies {
		if a.Class == f.Class && a.Ruling == judge.Forbidden {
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

// symptomsByIncident returns all symptoms of a run, including consequences.
func symptomsByIncident(res *experiment.Result) map[*judge.Incident][]Symptom {
	all := make(map[*judge.Incident][]Symptom)
	for _, f := range allFailures(res) {
		all[f.incident] = append(all[f.incident], f.Symptom)
	}
	return all
}

// independentFailures returns a failure for each symptom of each incident, the most serious first. It
// leaves out the consequences of another failure in the same incident or partition.
func independentFailures(res *experiment.Result) (all []failure) {
	failures := allFailures(res)
	for i := range failures {
		f := &failures[i]
		explains := func(earlier failure) bool {
			if f.anomaly.Kind == checker.WithinResponse && earlier.incident != f.incident {
				return false // no other event makes a response contradict itself
			}
			isRelated := earlier.incident == f.incident || earlier.anomaly.Part == f.anomaly.Part
			return isRelated && isConsequence(&res.Summary, f.Class, earlier.Class) && !f.predates(res, &earlier)
		}
		same := func(other failure) bool { return other.incident == f.incident && other.Symptom == f.Symptom }
		switch first := slices.IndexFunc(all, same); {
		case slices.ContainsFunc(failures[:i], explains):
		case first < 0:
			all = append(all, *f)
		case all[first].anomaly.Part != f.anomaly.Part:
			all[first].repeats = append(all[first].repeats, *f)
		}
	}
	// A stall that followed a safety violation does not name the run.
	rank := func(f failure) int {
		if f.Class == checker.Stall && f.incident.Class != f.Class {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b failure) int { return rank(a) - rank(b) })
	return all
}

// predates reports whether f's incident was over before that of a different failure began, or a scan of
// the replicas in the middle of the run showed f before the first evidence of that failure.
func (f *failure) predates(res *experiment.Result, other *failure) bool {
	// A replica that diverged earlier can cause a loss.
	needsEarlierLoss := other.Class == checker.LostWrite && f.Class != checker.ReplicaDivergence
	if needsEarlierLoss && !f.incident.Unanalyzed && f.incident.ToMS < other.incident.FromMS {
		return true
	}
	return f.anomaly.Kind == checker.Interim && f.Detail != other.Detail &&
		visibleAt(res, f).Truncate(time.Millisecond) < visibleAt(res, other).Truncate(time.Millisecond)
}

func isConsequence(s *judge.Summary, class, origin checker.Class) bool {
	return class != origin && slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool {
		return a.Class == class && !a.Permitted && (a.Follows == origin || (a.FollowsLoss && origin == checker.LostWrite))
	})
}

// allFailures returns a failure for each class, detail and partition of each incident's violations,
// the most serious class first. An incident can have several, so that accepting a divergence does not
// accept the loss that followed it.
func allFailures(res *experiment.Result) (all []failure) {
	type key struct {
		incident int
		class    checker.Class
		detail   string
		part     int32
	}
	seen := make(map[key]bool)
	add := func(a *report.Finding) {
		f := newFailure(res, a)
		k := key{a.Incident, a.Class, f.Detail, a.Part}
		if seen[k] {
			return
		}
		seen[k] = true
		if f.incident.Cause.Class == a.Class {
			all = append(all, f.explainedBy(res, &f.incident.Cause))
		} else {
			all = append(all, f.explainedBy(res, f.causeInSummary(res)))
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
	all = append(all, minorityCauses(res)...)
	all = addUncitedCauses(res, all)
	setSizes(all)
	slices.SortStableFunc(all, func(a, b failure) int { return a.Class.Weight() - b.Class.Weight() })
	return all
}

// minorityCauses returns a failure for each cause in the run's summary whose example is in an incident
// with another cause. An incident has only its most frequent proven cause, and accepting that one must
// not accept the others, or the violations that nothing explains.
func minorityCauses(res *experiment.Result) (all []failure) {
	for i := range res.Summary.Causes {
		c := &res.Summary.Causes[i]
		a := exampleOf(res, c)
		if a == nil || a.Permitted {
			continue
		}
		if inc := &res.Summary.Incidents[a.Incident-1]; inc.Cause.Class == c.Class && inc.Cause.Name != c.Name {
			f := newFailure(res, a)
			all = append(all, f.explainedBy(res, c))
		}
	}
	return all
}

// addUncitedCauses adds the causes of each incident and partition that are still missing, because the run's
// summary has only a few causes, with one example each. They take the location of their incident.
func addUncitedCauses(res *experiment.Result, all []failure) []failure {
	for i := range res.Findings {
		a := &res.Findings[i]
		if a.Permitted || a.Rule != "" || a.CauseName == "" {
			continue
		}
		inc := &res.Summary.Incidents[a.Incident-1]
		isDiagnosed := a.Class == checker.LostWrite || a.Class == inc.Cause.Class
		hasCause := func(f failure) bool {
			isSamePlace := f.incident == inc && f.anomaly.Part == a.Part
			return isSamePlace && f.Class == a.Class && cmp.Or(f.Cause, cause.NotKnown) == a.CauseName
		}
		if !isDiagnosed || slices.ContainsFunc(all, hasCause) {
			continue
		}
		span := &judge.Location{Intact: judge.Sighting{AtMS: inc.FromMS}, Damaged: judge.Sighting{AtMS: inc.ToMS}}
		c := &judge.Cause{Name: a.CauseName, Class: a.Class, Text: a.CauseName, Location: cmp.Or(inc.Cause.Location, span)}
		f := newFailure(res, a)
		f = f.explainedBy(res, c)
		f.isUncited = true
		all = append(all, f)
	}
	return all
}

// exampleOf returns the first listed anomaly that a cause cites, or nil.
func exampleOf(res *experiment.Result, c *judge.Cause) *report.Finding {
	for i := range res.Findings {
		if a := &res.Findings[i]; a.Class == c.Class && len(a.Values) > 0 && slices.Contains(c.Values, a.Values[0]) {
			return a
		}
	}
	return nil
}

// causeInSummary returns the cause that the run's summary gives for f, or nil. That cause must cite a
// message of f's incident, or explain every violation of the class: accepting a known cause must not
// accept unexplained violations too.
func (f *failure) causeInSummary(res *experiment.Result) *judge.Cause {
	violations := countViolations(&res.Summary, f.Class)
	for _, listed := range res.Summary.Causes {
		for _, c := range append([]judge.Cause{listed}, listed.Repeats...) {
			if c.Class != f.Class {
				continue
			}
			example := exampleOf(res, &c)
			isPermitted := example != nil && example.Permitted
			isInIncident := example != nil && example.Incident == f.incident.Number
			if !isPermitted && (isInIncident || c.Count >= violations) {
				return &c
			}
		}
	}
	return nil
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
	out.Symptom = Symptom{Target: filepath.Base(s.Target), Mode: s.Mode, Class: f.Class, Detail: f.Detail}
	if len(res.Recorded().Sends) == 0 && a.Class != checker.Stall && a.Rule == "" {
		out.Workload = s.Workload
	}
	if a.Rule != "" { // a violated invariant is more specific than any cause or fault
		return out
	}
	if c != nil && c.Name != cause.NotKnown {
		out.Cause = c.Name
	}
	if s.Env != experiment.EnvSim { // in a simulation, faults of all types precede every failure
		out.faultType = worstFaultType(precedingFaults(res, &out), settingValue(res, "disk") == "posix")
		out.After = faultTypeForGrouping(&out.Symptom, out.faultType)
	}
	return out
}

// symptomDetail returns Symptom.Detail.
func symptomDetail(res *experiment.Result, a *report.Finding) string {
	run := res.Recorded()
	switch recovery := run.Events.Recovery(); {
	case a.Rule == "no-panic":
		return a.Rule + ": " + serverlog.Template(a.Detail)
	case a.Rule != "":
		return a.Rule
	case a.Class == checker.Stall && recovery != nil && slices.Contains(a.Witnesses, recovery.Index):
		return detailNoRecovery
	case a.Class == checker.Stall:
		return detailUnavailable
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
