// The text that a test logs.

package assaytest

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/testing/reprocmd"
	"github.com/assay-project/assay/report"
)

// lineWidth leaves room for the indentation and the file name that package testing adds.
const lineWidth = 88

// maxExplainedIncidents limits the incidents that a failure message explains in full.
const maxExplainedIncidents = 3

// countAnomalies counts the anomalies of a class, whether or not they are allowed.
func countAnomalies(s *judge.Summary, class checker.Class) (n int64) {
	for i := range s.Anomalies {
		if a := &s.Anomalies[i]; a.Class == class {
			n += a.Count
		}
	}
	return n
}

// lostMessages counts the acknowledged messages that were lost.
func lostMessages(s *judge.Summary) int64 { return countAnomalies(s, checker.LostWrite) }

// totals returns text such as "1,831 acknowledged, 0 lost, 1 fault, linearizable (3,502
// operations)".
func totals(s *judge.Summary) string {
	parts := []string{text.Thousands(s.Strength.Acknowledged) + " acknowledged", text.Thousands(lostMessages(s)) + " lost"}
	if s.Strength.Acknowledged == 0 && s.Ops.OK > 0 { // the workload may have no messages
		parts[0] = text.Count(s.Ops.OK, "successful operation")
	}
	// These are losses for an application, even if the log has every acknowledged message.
	for _, class := range []checker.Class{checker.LostTransaction, checker.TornTransaction, checker.SkippedMessage} {
		if n := countAnomalies(s, class); n > 0 {
			parts = append(parts, text.Count(n, strings.ReplaceAll(string(class), "-", " ")))
		}
	}
	if loss := report.WeakLoss(&s.Messages); loss != "" {
		parts = append(parts, loss)
	}
	if s.Strength.Unread > 0 {
		parts = append(parts, text.Thousands(s.Strength.Unread)+" never read back")
	}
	faults := text.Count(len(s.Faults), "fault")
	ineffective := slices.DeleteFunc(slices.Clone(s.Faults), func(f judge.FaultRecord) bool { return f.Effect != "" })
	if len(ineffective) > 0 {
		faults += fmt.Sprintf(" (%d without effect)", len(ineffective))
	}
	return strings.Join(append(parts, faults, s.Linearizability.String()), ", ")
}

// message is a list of lines.
type message []string

// addText wraps a paragraph, with a hanging indent.
func (m *message) addText(paragraph string) {
	for i, line := range report.Wrap(paragraph, lineWidth) {
		if i > 0 {
			line = "  " + line
		}
		*m = append(*m, line)
	}
}

// addLine adds a value that must stay on one line, such as a path or a command.
func (m *message) addLine(label, value string) { *m = append(*m, label+": "+value) }

func (m *message) addOtherWorkloads(s *judge.Summary) {
	for _, other := range s.OtherWorkloads {
		m.addLine("the "+other.Workload+" workload", other.Verdict)
	}
}

// passMessage describes a result that passes the test. suggest formats the ways to test more promises.
func passMessage(s *judge.Summary, suggest func(judge.SpecChange) string) string {
	m := message{fmt.Sprintf("assay: seed %d: %s, %s", s.Seed, s.Verdict, totals(s)), s.Acknowledgements.String()}
	m = append(m, s.UntestedLines(suggest)...)
	m.addOtherWorkloads(s)
	return strings.Join(m, "\n")
}

// suggestion returns the function that formats a change to the test.
func (o *options) suggestion() func(judge.SpecChange) string {
	if o.script != nil {
		return func(c judge.SpecChange) string {
			if c.Nemesis == "" {
				return ""
			}
			return "a test without a script, with " + specFields(c)
		}
	}
	return specFields
}

// specFields returns a change as fields of an experiment.Spec.
func specFields(c judge.SpecChange) string {
	var fields []string
	if c.Env != "" {
		fields = append(fields, fmt.Sprintf("Env: %q", c.Env))
	}
	if c.Disk != "" {
		fields = append(fields, fmt.Sprintf(`Options: map[string]string{"disk": %q}`, c.Disk))
	}
	if c.Nemesis != "" {
		fields = append(fields, fmt.Sprintf("Nemesis: []string{%q}", c.Nemesis))
	}
	return strings.Join(fields, ", ")
}

// failureMessage explains why a result fails the test, and how to rerun it.
func failureMessage(t *testing.T, o *options, out outcome) string {
	s := &out.res.Summary
	var m message
	for i, cause := range failureCauses(o, out) {
		if i == 0 {
			cause = "Cause: " + cause
		}
		m.addText(cause)
	}
	verdict := fmt.Sprintf("%s (exit %d)", s.Verdict, s.Exit)
	if len(s.OtherWorkloads) > 0 {
		verdict += " in the " + s.Workload + " workload"
	}
	m.addLine("assay", verdict+", "+totals(s))
	if s.Acknowledgements.Total > 0 {
		m = append(m, s.Acknowledgements.String())
	}
	if o.requireTested || slices.Contains(s.Reasons, judge.ReasonUntested) {
		for _, line := range s.UntestedLines(o.suggestion()) {
			m.addText(line)
		}
	}
	m.addOtherWorkloads(s)
	if len(s.Anomalies) > 0 {
		m.addText("anomalies: " + anomalyCounts(s))
	}
	run, err := filepath.Abs(s.Run) // go test runs in the directory of the package
	if err != nil {
		run = s.Run
	}
	if len(s.Incidents) > 0 {
		m.addLine("evidence", cmp.Or(out.res.Program, "assay")+" show "+text.ShellWord(run)+" --incident 1")
	}
	if out.res.NoReport {
		m.addLine("saved to", run)
	} else {
		m.addLine("report", filepath.Join(run, histories.ReportFile))
	}
	m.addLine("rerun", reprocmd.Command(t, s.Seed))
	if o.catalog.IsVirtual(s.Env) && out.stopped == nil && o.script == nil {
		m.addText("A rerun may diverge. A replay retries until it gets the same failure:")
		m.addLine("replay", fmt.Sprintf("%s=%s go test -v %s", ReplayEnv, text.ShellWord(run), reprocmd.Flags(t)))
	}
	if s.Exit == judge.ExitPermitted && !slices.Contains(o.acceptedExits, s.Exit) && !o.expectsInvalid() {
		m.addText("The configuration allows these anomalies. To accept them, pass assaytest.AllowPermitted().")
	}
	if panicked, ok := errors.AsType[*panicError](out.script.err); ok {
		m = append(m, panicked.stack)
	}
	return strings.Join(m, "\n")
}

// failureCauses returns the paragraphs that explain a failure, the most direct one first.
func failureCauses(o *options, out outcome) (causes []string) {
	s := &out.res.Summary
	if out.script.err != nil {
		causes = append(causes, "the script failed: "+out.script.err.Error())
	}
	if s.Gate != nil {
		for _, c := range s.Gate.Conditions {
			if c.Status == judge.GateFailed {
				causes = append(causes, fmt.Sprintf("%s, which fails the condition %q", c.Detail, c.Name))
			}
		}
	}
	if out.stopped != nil {
		causes = append(causes, out.stopped.Error())
	} else { // a stopped run is inconclusive for many reasons, which all follow from the stop
		causes = append(causes, inconclusiveReasons(s)...)
	}
	if s.WaitingFor != "" {
		causes = append(causes, "it was waiting for "+s.WaitingFor)
	}
	if s.Error != "" {
		causes = append(causes, "the harness failed: "+s.Error)
	}
	if unmet := unmetExpectation(o, s); unmet != "" && !out.script.aborted {
		causes = append(causes, unmet)
	}
	return append(causes, anomalyCause(out.res)...)
}

// inconclusiveReasons returns why the verdict is unknown. It omits the rows of the verification
// matrix that an exemption cites.
func inconclusiveReasons(s *judge.Summary) (reasons []string) {
	for _, reason := range s.Unknown {
		for i := range s.Anomalies {
			reason = strings.ReplaceAll(reason, " ("+s.Anomalies[i].Exemption.Rows+")", "")
		}
		reasons = append(reasons, reason)
	}
	return reasons
}

// unmetExpectation describes a conclusive run that went better than the options expect, or returns
// "".
func unmetExpectation(o *options, s *judge.Summary) string {
	inconclusive := s.Exit == judge.ExitUnknown || s.Exit == judge.ExitError
	unexpectedViolation := s.Exit == judge.ExitInvalid && !o.expectsInvalid()
	switch {
	case inconclusive, unexpectedViolation:
		return ""
	case o.expectLoss && lostMessages(s) == 0:
		return "no acknowledged message was lost, but the test has assaytest.ExpectLoss"
	case o.expectsInvalid() && s.Exit != judge.ExitInvalid:
		return "no guarantee was violated, but the test has assaytest.ExpectInvalid"
	case o.testedTooLittle(s):
		return "a promise was not tested, but the test has assaytest.RequireTested"
	}
	return ""
}

// anomalyCause explains the anomalies that decide the verdict, as far as the run's records allow.
func anomalyCause(res *experiment.Result) []string {
	s := &res.Summary
	switch incidents := report.IncidentParagraphs(s, maxExplainedIncidents); {
	case len(incidents) > 0:
		return incidents
	case len(res.Findings) > 0:
		return []string{string(res.Findings[0].Class) + ": " + res.Findings[0].Explanation}
	case s.Exit == judge.ExitInvalid && s.Linearizability.Witness != nil: // only a gate objects to it
		return []string{"witness: " + s.Linearizability.Witness.Explanation}
	}
	return nil
}

// anomalyCounts returns text such as "4 lost-write (forbidden), 2 stale-read (allowed)".
func anomalyCounts(s *judge.Summary) string {
	var counts []string
	for i := range s.Anomalies {
		a, status := &s.Anomalies[i], "forbidden"
		switch {
		case a.Doubtful:
			status = "unspecified"
		case a.Permitted:
			status = "allowed"
		}
		counts = append(counts, fmt.Sprintf("%s %s (%s)", text.Thousands(a.Count), a.Class, status))
	}
	return strings.Join(counts, ", ")
}

// errorMessage explains why an experiment has no result.
func errorMessage(t *testing.T, c experiment.Catalog, spec *experiment.Spec, out outcome) string {
	var m message
	if out.stopped != nil {
		m.addText("Cause: " + out.stopped.Error())
	}
	if out.script.err != nil {
		m.addText("the script failed: " + out.script.err.Error())
	}
	if out.err != nil {
		for line := range strings.Lines("assay: " + out.err.Error() + remedy(c, spec, out.err)) {
			m.addText(line)
		}
	}
	m.addLine("rerun", reprocmd.Command(t, spec.Seed))
	return strings.Join(m, "\n")
}

// remedy returns what to append to an error about an unknown name, so that it says what to write.
func remedy(c experiment.Catalog, spec *experiment.Spec, err error) string {
	unknown, ok := errors.AsType[*usage.NameError](err)
	if !ok {
		return ""
	}
	var catalogHint string
	isTarget := unknown.Name == spec.Target || strings.HasPrefix(spec.Target, unknown.Name+"@")
	if hasRealSystems := c.ParseTarget != nil; isTarget && !hasRealSystems {
		catalogHint = "\nFor a real system or a target file, pass assaytest.With(systems.Catalog()) " +
			"and import github.com/assay-project/assay/systems."
	}
	return cmp.Or(usage.Suggestion(unknown.Name, unknown.Valid), catalogHint)
}
