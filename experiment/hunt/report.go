// Writes report.md, the bug report for a group of failing runs with the same symptom. Its reader is
// a maintainer of the tested system who does not know assay.

package hunt

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// maxSteps limits the faults that a report lists. The last ones before the failure are kept.
const maxSteps = 25

func (h *hunter) writeReport(g *Group) error {
	var m markdown
	p := g.Reproducer
	m.linef("# %s: %s\n", h.result.systemName(), g.Title)
	m.linef("Found by assay, which runs clients against a cluster, injects faults, and checks the responses and replicas. "+
		"The failure occurred in %s. With the plan below: **%s**.", g.describeRuns(), p.describeRecurrence())
	for _, note := range g.notes() {
		m.linef("\n**Note:** %s.", strings.TrimSuffix(note, "."))
	}
	for _, r := range g.Resembles {
		m.linef("\nThe symptom resembles the known finding %s, but may have another cause: %s. %s", r.Name, r.Title, r.Source)
	}
	m.WriteString(p.evidence)
	m.writeReproduction(g)
	m.writeOccurrences(g)
	m.writeOtherSymptoms(g, h.result.Groups)
	return cmp.Or(atomicfile.Write(h.path(g.Report), []byte(m.String())), h.writePage(g, m.String()))
}

func (m *markdown) writeReproduction(g *Group) {
	p := g.Reproducer
	m.linef("\n## Reproduce\n\nRun this in the directory of this report. Nodes and times can differ between runs.")
	if g.isViolation() {
		m.linef("Exit code 3 means that this symptom recurred, and 2 that the run had only other violations or was inconclusive.")
	}
	m.codeBlock(p.Command)
	m.linef("\nResult of this command: %s. The runs that found or shrank the plan are not counted.", p.describeRecurrence())
	if lines := strings.Split(strings.TrimSpace(p.planText), "\n"); p.Faults <= maxSteps && len(lines) <= 2*maxSteps {
		m.linef("\n`plan.yaml`:")
		m.codeBlock(lines...)
	}
	if o := g.Original; o != nil {
		m.linef("\nThe plan before shrinking has %s; %s:", text.Count(o.Faults, "fault"), o.describeRecurrence())
		m.codeBlock(o.Command)
	} else {
		m.linef("\nThe plan was not shrunk: %s.", g.NotShrunk)
	}
	if g.Search != "" {
		m.linef("\nThis simulation found the failure:")
		m.codeBlock(g.Search)
	}
	m.linef("\nThe directory `%s` has the run that this report describes, with all server logs and the diagrams in `report.html`.", path.Base(p.Run))
	switch {
	case len(g.Accept) > 1:
		m.linef("This failure has shown %d symptoms. To accept them in later hunts, use `--accept %s`. Any other symptom below may be another bug.",
			len(g.Accept), strings.Join(g.Accept, ","))
	case g.isViolation():
		m.linef("To accept this symptom in later hunts, use `--accept %s`.", g.Symptom.id())
	case g.FailOn != "":
		m.linef("To accept this symptom in later hunts, use `--accept %s`.", g.ID)
	}
}

func (m *markdown) writeOccurrences(g *Group) {
	m.linef("\n## Failing runs\n\n| Run | Seed | Size | Directory | Largest incident |\n|---|---|---|---|---|")
	for _, o := range g.Occurrences {
		dir := "not kept"
		if o.Run != "" {
			dir = g.relativePath(o.Run)
		}
		m.linef("| %s | %d | %s | %s | %s |", o.Kind, o.Seed, o.describeSize(), dir, text.Shorten(o.Summary, 300))
	}
}

func (m *markdown) writeOtherSymptoms(g *Group, all []*Group) {
	if len(g.Also) > 0 {
		m.linef("\nOther symptoms of the same runs:\n")
	}
	for _, id := range slices.Sorted(maps.Keys(g.Also)) {
		if i := slices.IndexFunc(all, func(other *Group) bool { return other.Symptom.id() == id }); i >= 0 {
			m.linef("- `%s`: %s\n  - It has [its own report](../%s).", id, all[i].Title, all[i].Report)
		} else {
			m.linef("- `%s`: %s", id, g.Also[id])
		}
		for _, r := range g.AlsoResembles[id] {
			m.linef("  - It resembles the known finding %s: %s. %s", r.Name, r.Title, r.Source)
		}
	}
}

// describeRun returns the sections of a report that describe one failing run.
func (su *setup) describeRun(res *experiment.Result, f *failure, spec *experiment.Spec) string {
	var m markdown
	summary, shown := f.asReported(res)
	var files fs.FS
	if res.Summary.Run != "" {
		files = os.DirFS(res.Summary.Run)
	}
	recording := report.NewRecording(&res.Document, res.Recorded(), files)
	recording.KnownLines = findings.LogTexts(f.Target)
	timeline := recording.Timeline(&shown.anomaly.Anomaly, shown.cause)
	m.writeActualResult(shown)
	m.writeDecisiveSteps(&timeline)
	m.writeOtherIncidents(summary, shown)
	m.linef("\n## Expected result\n\n%s", expectedBehavior(f, su.Meanings[string(f.Class)]))
	m.linef("\n## Steps\n\n1. Start %s with the settings below.", text.Count(spec.Nodes, "node"))
	for i := range su.catalog.Workloads {
		if w := &su.catalog.Workloads[i]; w.Name == spec.Workload {
			m.linef("2. Run %s at up to %s per second in total. Workload: %s.",
				text.Count(spec.Clients, "client"), text.Count(spec.Rate, "operation"), cmp.Or(w.Doc, w.Name))
		}
	}
	su.writeFaultSteps(&m, res, f)
	m.writeTimeline(&timeline, shown.anomaly.Explanation)
	m.writeLogExcerpts(&timeline, shown.cause)
	m.writeSettings(res, spec)
	return m.String()
}

// asReported returns f with the incident and the example that its report describes, and the summary that has this
// incident. Those are from the full analysis, unless it replaces a known cause with an early acknowledgement.
func (f *failure) asReported(res *experiment.Result) (*judge.Summary, *failure) {
	summary, shown, full := &res.ByEvent().Summary, *f, f.inFullAnalysis(res)
	if full == nil {
		return summary, &shown
	}
	incident := &res.Summary.Incidents[full.Incident-1]
	hasMainCause := f.cause == &f.incident.Cause
	if f.incident.Cause.Name == cause.NotKnown || hasMainCause && incident.Cause.Name != cause.EarlyAck {
		summary, shown.incident = &res.Summary, incident
		hasOtherCause := !hasMainCause && f.cause != nil && f.cause.Name != cause.NotKnown
		if incident.Cause.Class == f.Class && !hasOtherCause {
			shown.cause = &incident.Cause
		}
	}
	example := findValue(res.Findings, func(a *report.Finding) bool {
		isDescribed := shown.cause != nil && shown.cause.Describes(&a.Anomaly)
		return isDescribed && a.CauseName == full.CauseName && symptomDetail(res, a) == f.Detail
	})
	shown.anomaly = *cmp.Or(example, &f.anomaly)
	return summary, &shown
}

// affectedNodes returns the nodes on which f's own anomaly was observed, if they are known.
func (f *failure) affectedNodes() []string {
	if f.anomaly.Node != "" {
		return []string{f.anomaly.Node}
	}
	if l := f.location(); l != nil && f.cause.Describes(&f.anomaly.Anomaly) {
		return l.Nodes
	}
	return nil
}

// namesFault reports whether a symptom has the type of a fault, which may be irrelevant.
func (s Symptom) namesFault() bool {
	return !slices.Contains([]string{"", noFault, disksIntact}, s.After)
}

// neutralTitle is the title of a symptom for which no fault is proven to matter.
func (s Symptom) neutralTitle() string {
	if s.namesFault() {
		s.After = ""
	}
	return s.title()
}

// titleOf returns the title of one of g's symptoms.
func (g *Group) titleOf(s Symptom) string {
	if s == g.Symptom {
		return g.Title
	}
	return s.neutralTitle()
}

// provenTitle is the title of f's symptom, but names a type of fault only if a proven cause cites one.
// Symptom.After is the most destructive recent fault, which may be irrelevant.
func (f *failure) provenTitle(res *experiment.Result) string {
	s := f.Symptom
	_, shown := f.asReported(res)
	if shown.cause != nil && shown.cause.Name != s.Cause { // the full analysis has refuted the cause in the group's ID
		s.Cause = ""
	}
	citesFaults := shown.cause != nil && shown.cause.Name != cause.NotKnown && len(shown.cause.Faults) > 0
	if !s.namesFault() || !citesFaults {
		return s.neutralTitle()
	}
	var cited []histories.Strike
	for _, i := range shown.cause.Faults {
		cited = append(cited, res.Recorded().Events.Strikes[i])
	}
	s.After = worstFaultType(cited, settingValue(res, "disk") == "posix")
	return s.title()
}

func expectedBehavior(f *failure, meaning string) string {
	switch why := cmp.Or(f.anomaly.Why, "it makes no such promise"); {
	case f.anomaly.Doubtful:
		return "The guarantee neither allows nor forbids this: " + why + "."
	case f.anomaly.Permitted:
		return "The guarantee allows this: " + why + "."
	case f.anomaly.Statement != "":
		return "This always holds: " + f.anomaly.Statement + "."
	case f.Class == checker.LostWrite:
		return "Every acknowledged write stays readable. With these settings, none of the faults below may lose one."
	case f.Class == checker.ReplicaDivergence:
		return "All replicas hold the same message at each committed offset."
	case f.Detail == detailOverlapping:
		return "A delivered message is not redelivered while its consumer still has time to acknowledge it."
	case f.Class == checker.Duplicate && f.Workload == "queue":
		return "A message is not redelivered after the system has confirmed its acknowledgement."
	case f.Detail == detailNoRecovery:
		return "After all faults have ended, every partition gets a leader and every replica catches up."
	}
	if meaning != "" {
		meaning = " Its definition: " + meaning
	}
	return fmt.Sprintf("With these settings and faults, no %s anomaly occurs.%s", f.Class, meaning)
}

func formatSeconds(ms int64) string { return text.Seconds(time.Duration(ms)*time.Millisecond, 2) }

// maxOtherIncidents limits the incidents that a report mentions besides its own.
const maxOtherIncidents = 3

func (m *markdown) writeActualResult(f *failure) {
	m.linef("\n## Actual result\n\nThe servers are n1, n2 and so on, and a \"process\" is a client. " +
		"An \"op\" is a line of the recorded history. Times count from the start of the run.\n")
	namesIncident := f.incident.Cause.Class == f.Class
	if namesIncident {
		m.linef("- **Summary:** %s", f.incident.Cause.Text)
	} else {
		m.linef("- **Summary:** %s", f.anomaly.Explanation)
		m.linef("- **Part of this incident:** %s", f.incident.Cause.Text)
	}
	if c := f.cause; c != nil && c.Class == f.incident.Cause.Class && c.Name != f.incident.Cause.Name {
		m.linef("- **This report is about another cause in that incident:** %s", c.Text)
	}
	m.linef("- **Affected nodes:** %s", cmp.Or(text.And(f.affectedNodes()), "the evidence does not single out a node"))
}

func (m *markdown) writeOtherIncidents(s *judge.Summary, f *failure) {
	var others []string
	for i := range s.Incidents {
		if inc := &s.Incidents[i]; inc.Ruling == judge.Forbidden && inc.Number != f.incident.Number {
			others = append(others, inc.Cause.Text)
		}
	}
	if len(others) > 0 {
		m.linef("")
	}
	for _, sentence := range others[:min(len(others), maxOtherIncidents)] {
		m.linef("- Also in this run: %s", sentence)
	}
	if omitted := len(others) - maxOtherIncidents; omitted > 0 {
		m.linef("- `report.html` has %s.", text.Count(omitted, "more forbidden incident"))
	}
}

// describeLastStep describes how a run ended. recovery is nil if the run ended before the recovery
// phase finished.
func describeLastStep(recovery *histories.Noted, interrupted bool) string {
	switch {
	case recovery == nil:
		return "The run ended early, before the recovery and the final reads."
	case interrupted:
		return "End all faults, and wait for the cluster to recover. The run was then interrupted."
	}
	return "End all faults, wait for the cluster to recover, and read all data back."
}

// writeFaultSteps lists the faults that took place before the failure was visible.
func (su *setup) writeFaultSteps(m *markdown, res *experiment.Result, f *failure) {
	var steps []*judge.FaultRecord
	later, visible := 0, f.firstDamage(res.Recorded()).seen/nsPerMS
	for i := range res.Summary.Faults {
		switch fault := &res.Summary.Faults[i]; {
		case res.Recorded().Events.Strikes[i].Missed:
		case fault.AtMS > visible:
			later++
		default:
			steps = append(steps, fault)
		}
	}
	number := 3
	if earlier := len(steps) - maxSteps; earlier > 0 {
		m.linef("%d. Inject the first %s of `plan.yaml`.", number, text.Count(earlier, "fault"))
		steps, number = steps[earlier:], number+1
	}
	used := make(map[string]bool)
	for i, fault := range steps {
		used[fault.Name] = true
		when := "At " + formatSeconds(fault.AtMS)
		if fault.HealedMS > fault.AtMS {
			when = "From " + formatSeconds(fault.AtMS) + " to " + formatSeconds(fault.HealedMS)
		}
		nodes := cmp.Or(text.And(fault.Nodes), "the cluster")
		if fault.Links != nil {
			nodes = fault.Links.String()
		}
		m.linef("%d. %s: **%s %s** (%s). Effect: %s.", number+i, when, fault.Name, nodes, fault.Name+":"+fault.Target, describeEffect(fault))
	}
	m.linef("%d. %s", number+len(steps), describeLastStep(res.Recorded().Events.Recovery(), res.Summary.Interrupted))
	if later > 0 {
		m.linef("\nThe run had %s after the failure was already visible.", text.CountOf(later, "more fault", "more faults"))
	}
	if len(steps) > 0 {
		su.writeFaultLegend(m, res, used)
	}
}

func describeEffect(fault *judge.FaultRecord) string {
	effect := cmp.Or(fault.Effect, fault.Err, "none measured")
	for _, node := range fault.Nodes {
		effect = strings.ReplaceAll(effect, node+": "+node+" ", node+" ")
	}
	return text.Shorten(effect, 400)
}

func (su *setup) writeFaultLegend(m *markdown, res *experiment.Result, used map[string]bool) {
	m.linef("\nThe faults work as follows. A stopped node is started again when its fault ends.\n")
	injections := res.Recorded().Strikes
	if i := slices.IndexFunc(injections, func(s histories.Strike) bool { return used[s.Name] && s.Traits.Has(histories.Repairs) }); i >= 0 {
		m.linef("- **%s**: restart a corrupted node with an empty disk, as an operator would", injections[i].Name)
	}
	for i := range su.catalog.Faults {
		if kind := &su.catalog.Faults[i]; used[kind.Name] {
			m.linef("- **%s**: %s", kind.Name, kind.Doc)
		}
	}
}

func (m *markdown) writeDecisiveSteps(t *cause.Timeline) {
	if steps := report.DecisiveSteps(t); len(steps) > 0 {
		m.linef("\n## Key steps for %s\n\nThese are observations. An earlier one need not be the cause.", t.Subject)
		m.writeSteps(steps)
	}
}

// writeTimeline follows the explanation of an anomaly with its timeline. It leaves the servers' lines to
// writeLogExcerpts.
func (m *markdown) writeTimeline(t *cause.Timeline, explanation string) {
	m.linef("\n## Timeline\n\n**Example:** %s", explanation)
	steps := slices.DeleteFunc(slices.Clone(t.Steps), func(s cause.Step) bool { return s.Kind == cause.StepLog })
	if len(steps) == 0 {
		return
	}
	m.linef("\nThis is what the run recorded about %s. Each operation is listed at the time of its response.", t.Subject)
	m.writeSteps(steps)
	if t.Omitted > 0 {
		m.linef("\nThe timeline omits %s, far from the key steps.", text.Count(t.Omitted, "more step"))
	}
}

func (m *markdown) writeSteps(steps []cause.Step) {
	m.linef("\n| Time | Observation |\n|---|---|")
	for _, s := range steps {
		m.linef("| %s | %s |", formatSeconds(s.At/1e6), s.Text)
	}
}

// writeLogExcerpts quotes the log entries of a timeline, and that of its cause, which may be nil.
func (m *markdown) writeLogExcerpts(t *cause.Timeline, c *judge.Cause) {
	var lines []string
	if c != nil && c.LogLine != "" {
		lines = append(lines, c.LogNode+" logged: "+c.LogLine)
	}
	for _, s := range t.Steps {
		if s.Kind == cause.StepLog {
			lines = append(lines, formatSeconds(s.At/1e6)+": "+s.Text)
		}
	}
	m.linef("\n## Log excerpts")
	if len(lines) == 0 {
		m.linef("\nNo server log line was linked to this failure.")
		return
	}
	m.codeBlock(lines...)
}

func (m *markdown) writeSettings(res *experiment.Result, spec *experiment.Spec) {
	s := &res.Summary
	m.linef("\n## Version and settings\n\nSystem: %s, in %s mode and the %s environment. The settings include those of the clients and the disks.",
		strings.TrimSpace(s.Target+" "+s.Version), s.Mode, s.Env)
	var lines []string
	if spec.Program != "" {
		lines = append(lines, "program="+spec.Program)
	}
	for _, setting := range res.Settings {
		if !slices.Contains([]string{"interval", "check-timeout", "target"}, setting.Name) {
			lines = append(lines, setting.Name+"="+setting.Value)
		}
	}
	m.codeBlock(lines...)
	if settingValue(res, "disk") == "posix" {
		m.linef("\nWith `disk=posix`, a power loss keeps only what POSIX guarantees: a new file can vanish unless its directory was synced.")
	}
	for _, warning := range res.Warnings {
		m.linef("\nNote: %s", warning)
	}
}
