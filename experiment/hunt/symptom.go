// Reduces the violations of a run to symptoms that are comparable across runs.

package hunt

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/serverlog"
	"github.com/assay-project/assay/report"
)

// Symptom identifies a group. It has no seed, version, node or time, so that hunts agree on it.
type Symptom struct {
	Target string `json:"target"`
	Mode   string `json:"mode"`
	// Workload is empty for stalls, for invariants and for the workloads that write to a log, because
	// workloads share those failures.
	Workload string        `json:"workload,omitempty"`
	Class    checker.Class `json:"class"`
	Detail   string        `json:"detail,omitempty"` // the violated rule, or the form of a loss or stall
	Cause    string        `json:"cause,omitempty"`  // if one is known
	After    string        `json:"after,omitempty"`  // the most destructive type of the preceding faults
}

// Details of losses, stalls and duplicates.
const (
	displaced    = "displaced" // also of a divergence or duplicate
	logStart     = "log-start"
	laterOffsets = "later-offsets"
	noRecovery   = "no-recovery"
	unavailable  = "unavailable"
	overlapping  = "overlapping" // a checker.Kind of the queue workload
)

var unsafeInID = regexp.MustCompile(`[^a-z0-9]+`)

// id must not change between releases, because users store it in --accept.
func (s Symptom) id() string {
	hash := sha256.Sum256([]byte(strings.Join([]string{s.Target, s.Mode, s.Workload, string(s.Class), s.Detail, s.Cause, s.After}, "\n")))
	return fmt.Sprintf("%s-%x", unsafeInID.ReplaceAllString(strings.ToLower(string(s.Class)), "-"), hash[:4])
}

func (s Symptom) title() string {
	title := map[string]string{
		displaced:    "a replica keeps older messages in place of acknowledged ones",
		logStart:     "acknowledged messages are lost from the start of a log",
		laterOffsets: "acknowledged messages are lost",
		noRecovery:   "the cluster does not recover",
		unavailable:  "the cluster is unavailable for too long",
		overlapping:  "two consumers receive the same message",
	}[s.Detail]
	ofClass := map[checker.Class]string{
		checker.LostWrite: "acknowledged writes are lost", checker.ReplicaDivergence: "replicas hold different messages",
		checker.Duplicate: "messages are duplicated", checker.Nonlinearizable: "operations are not linearizable",
		checker.Invariant: "a node violates the rule " + s.Detail,
	}[s.Class]
	title = cmp.Or(title, ofClass, strings.TrimSpace(string(s.Class)+" "+s.Detail))
	if s.Cause != "" {
		title += " (" + s.Cause + ")"
	}
	for _, t := range faultTypes() {
		if t.name == s.After {
			title += ", " + t.phrase
		}
	}
	if s.Workload != "" {
		title += " (" + s.Workload + " workload)"
	}
	return title
}

// findIn returns the failure of a rerun that repeats the symptom, or nil. The fault type may differ,
// because shrinking removes irrelevant faults. So may the cause if either is unknown. The class of
// a displaced message only depends on retries, and on whether its replica leads later.
func (s Symptom) findIn(res *experiment.Result) *failure {
	all := violationsOf(res)
	for i := range all {
		f := &all[i]
		if (f.Class == s.Class || s.Detail == displaced) && f.Detail == s.Detail && (f.Cause == s.Cause || f.Cause == "" || s.Cause == "") {
			return f
		}
	}
	return nil
}

// failure is a symptom with its evidence in one run.
type failure struct {
	Symptom
	faultType string // Symptom.After may be coarser
	anomaly   report.Finding
	cause     *judge.Cause // nil: the run has none for this class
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
	if l := f.location(); l != nil {
		return l.Nodes
	}
	return nil
}

// failuresOf returns a run's distinct failures, the most serious first. It leaves out the
// consequences of another failure in the same partition.
func failuresOf(res *experiment.Result) (all []failure) {
	violations := violationsOf(res)
	for i := range violations {
		f := &violations[i]
		explains := func(earlier failure) bool {
			return earlier.anomaly.Part == f.anomaly.Part && follows(&res.Summary, f.Class, earlier.Class) && !f.predates(res, &earlier)
		}
		same := func(other failure) bool { return other.Symptom == f.Symptom }
		if !slices.ContainsFunc(violations[:i], explains) && !slices.ContainsFunc(all, same) {
			all = append(all, *f)
		}
	}
	return all
}

// predates reports whether an interim scan showed f before the first evidence of a different failure.
func (f *failure) predates(res *experiment.Result, other *failure) bool {
	return f.anomaly.Kind == checker.Interim && f.Detail != other.Detail &&
		visibleAt(res, f).Truncate(time.Millisecond) < visibleAt(res, other).Truncate(time.Millisecond)
}

func follows(s *judge.Summary, class, origin checker.Class) bool {
	return class != origin && slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool {
		return a.Class == class && !a.Permitted && (a.Follows == origin || a.FollowsLoss && origin == checker.LostWrite)
	})
}

// violationsOf returns a failure for each class, detail, partition and cause of a run's violations.
// Within a class, the examples that the causes describe come first.
func violationsOf(res *experiment.Result) []failure {
	type key struct {
		class     checker.Class
		detail    string
		part      int32
		explained bool
	}
	var all []failure
	seen, damage := make(map[key]bool), make(map[int32]*partitionDamage)
	add := func(a *report.Finding, c *judge.Cause, example bool) {
		detail := detailOf(res, a, damage)
		otherDamage := func(f failure) bool { return f.cause == c && f.Detail != detail }
		if c != nil && c.Name == cause.NotKnown && slices.ContainsFunc(all, otherDamage) {
			c = nil // its location is that of another event
		}
		if k := (key{a.Class, detail, a.Part, c != nil}); example || !seen[k] {
			seen[k], all = true, append(all, newFailure(res, a, detail, c))
		}
	}
	causes := causesOfViolations(res)
	for _, c := range causes {
		if j := slices.IndexFunc(res.Findings, func(a report.Finding) bool { return !a.Permitted && isExample(&a, c) }); j >= 0 {
			add(&res.Findings[j], c, true)
		}
	}
	for i := range res.Findings {
		a := &res.Findings[i]
		if !a.Permitted && !slices.ContainsFunc(causes, func(c *judge.Cause) bool { return len(c.Values) > 0 && isExample(a, c) }) {
			add(a, mainCause(&res.Summary, causes, a.Class), false)
		}
	}
	slices.SortStableFunc(all, func(a, b failure) int { return a.Class.Weight() - b.Class.Weight() })
	return all
}

func isExample(a *report.Finding, c *judge.Cause) bool {
	return a.Class == c.Class && a.Part == c.Part &&
		(len(a.Values) == 0 || len(c.Values) == 0 || slices.Contains(c.Values, a.Values[0]))
}

// causesOfViolations leaves out the causes of permitted anomalies.
func causesOfViolations(res *experiment.Result) (all []*judge.Cause) {
	for i := range res.Summary.Causes {
		c := &res.Summary.Causes[i]
		// Violations are listed first. The list is limited, so it may lack the example.
		if j := slices.IndexFunc(res.Findings, func(a report.Finding) bool { return isExample(&a, c) }); j < 0 || !res.Findings[j].Permitted {
			all = append(all, c)
		}
		for j := range c.Repeats {
			all = append(all, &c.Repeats[j])
		}
	}
	return all
}

// mainCause returns the cause for the violations of a class that are no cause's examples. It is nil
// if some have no cause, so that accepting a known cause does not accept them too. Losses always have
// one, if only not-known.
func mainCause(s *judge.Summary, causes []*judge.Cause, class checker.Class) (first *judge.Cause) {
	var explained int64
	for _, c := range causes {
		if c.Class == class {
			first, explained = cmp.Or(first, c), explained+c.Count
		}
	}
	if class != checker.LostWrite && slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool {
		return a.Class == class && !a.Permitted && a.Count > explained
	}) {
		return nil
	}
	return first
}

func newFailure(res *experiment.Result, a *report.Finding, detail string, c *judge.Cause) failure {
	s := &res.Summary
	f := failure{anomaly: *a, cause: c, Symptom: Symptom{Target: filepath.Base(s.Target), Mode: s.Mode, Class: a.Class, Detail: detail}}
	if len(res.Recorded().Sends) == 0 && a.Class != checker.Stall && a.Rule == "" {
		f.Workload = s.Workload
	}
	if a.Rule != "" { // more specific than any cause or fault
		return f
	}
	if c != nil && c.Name != cause.NotKnown {
		f.Cause = c.Name
	}
	if s.Env != experiment.EnvSim { // there, faults of all types precede every failure
		f.faultType = worstFaultType(precedingFaults(res, &f), setting(res, "disk") == "posix")
		f.After = groupedType(&f.Symptom, f.faultType)
	}
	return f
}

// detailOf returns Symptom.Detail. damage is a cache, by partition.
func detailOf(res *experiment.Result, a *report.Finding, damage map[int32]*partitionDamage) string {
	run := res.Recorded()
	if part := run.Part(a.Part); part != nil && damage[a.Part] == nil {
		damage[a.Part] = damageOf(run, part)
	}
	switch d, recovery := damage[a.Part], run.Events.Recovery(); {
	case a.Rule == "no-panic":
		return a.Rule + ": " + serverlog.Template(a.Detail)
	case a.Rule != "":
		return a.Rule
	case a.Class == checker.Stall && recovery != nil && slices.Contains(a.Witnesses, recovery.Index):
		return noRecovery
	case a.Class == checker.Stall:
		return unavailable
	case a.Class == checker.LostWrite && d != nil && len(a.Values) > 0:
		return cmp.Or(d.losses[a.Values[0]], laterOffsets)
	case (a.Class == checker.ReplicaDivergence || a.Class == checker.Duplicate) && d != nil && len(a.Offsets) > 0 && d.displaced[slices.Min(a.Offsets)]:
		return displaced
	case a.Class == checker.ReplicaDivergence:
		return "" // its kind only says which scan saw it
	}
	return string(a.Kind)
}

// setting returns the value that an option had in a run, or "".
func setting(res *experiment.Result, name string) string {
	if i := slices.IndexFunc(res.Settings, func(s report.Setting) bool { return s.Name == name }); i >= 0 {
		return res.Settings[i].Value
	}
	return ""
}
