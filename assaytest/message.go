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
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/testing/reprocmd"
	"github.com/assay-project/assay/report"
)

// lineWidth leaves room for the indentation and the file name that package testing adds.
const lineWidth = 88

func hasLostMessages(s *judge.Summary) bool {
	return slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == checker.LostWrite })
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

// addSummary adds the summary that `assay run` prints. suggest formats the ways to test more of the guarantee.
func (m *message) addSummary(d *report.Document, st *report.Stats, suggest func(judge.SpecChange) string, commands ...report.Setting) {
	var b strings.Builder
	_ = report.WriteSummary(&b, d, st, report.SummaryOptions{Suggest: suggest, Commands: commands}) // a Builder never fails
	*m = append(*m, strings.TrimSuffix(b.String(), "\n"))
}

// passMessage describes a result that passes the test.
func passMessage(t *testing.T, res *experiment.Result, suggest func(judge.SpecChange) string) string {
	d := res.Document
	d.Summary.Run = "" // it is usually removed
	m := message{fmt.Sprintf("assay: seed %d", d.Summary.Seed)}
	m.addSummary(&d, &res.Stats, suggest, report.Setting{Name: "Repeat", Value: reprocmd.Command(t, d.Summary.Seed)})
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

// failureMessage explains why a result fails the test, and how to repeat it.
func failureMessage(t *testing.T, o *options, out outcome) string {
	d := out.res.Document
	s := &d.Summary
	var m message
	m.addText(fmt.Sprintf("assay: seed %d: %s", s.Seed, strings.Join(failureReasons(o, out), "; ")))
	if panicked, ok := errors.AsType[*panicError](out.script.err); ok {
		m = append(m, panicked.stack)
	}
	if run, err := filepath.Abs(s.Run); err == nil { // go test runs in the directory of the package
		s.Run = run
	}
	if out.stopped != nil { // a stopped run is inconclusive for many reasons, which all follow from the stop
		s.Unknown = nil
	}
	commands := []report.Setting{{Name: "Repeat", Value: reprocmd.Command(t, s.Seed)}}
	if o.catalog.IsVirtual(s.Env) && out.stopped == nil && o.script == nil {
		replay := fmt.Sprintf("%s=%s go test -v %s", ReplayEnv, text.ShellWord(s.Run), reprocmd.Flags(t))
		commands = slices.Insert(commands, 0, report.Setting{Name: "Replay", Value: replay})
	}
	m.addSummary(&d, &out.res.Stats, o.suggestion(), commands...)
	return strings.Join(m, "\n")
}

// failureReasons says why the test fails, the most direct reason first. The summary has the evidence.
func failureReasons(o *options, out outcome) (reasons []string) {
	s := &out.res.Summary
	if out.script.err != nil {
		reasons = append(reasons, "the script failed: "+out.script.err.Error())
	}
	if out.stopped != nil {
		reasons = append(reasons, out.stopped.Error())
	}
	if s.WaitingFor != "" {
		reasons = append(reasons, "it was waiting for "+s.WaitingFor)
	}
	if unmet := unmetExpectation(o, s); unmet != "" && !out.script.aborted {
		reasons = append(reasons, unmet)
	}
	if s.Exit == judge.ExitPermitted && !slices.Contains(o.acceptedExits, s.Exit) && !o.expectsInvalid() {
		reasons = append(reasons, "the guarantee allows these anomalies; to accept them, pass assaytest.AllowPermitted()")
	}
	if len(reasons) == 0 {
		return []string{report.Headline(s)}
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
	case o.expectLoss && !hasLostMessages(s):
		return "no acknowledged message was lost, but the test has assaytest.ExpectLoss"
	case o.expectsInvalid() && s.Exit != judge.ExitInvalid:
		return "no guarantee was violated, but the test has assaytest.ExpectInvalid"
	case o.testedTooLittle(s):
		return "a part of the guarantee was not tested, but the test has assaytest.RequireTested"
	}
	return ""
}

// errorMessage explains why an experiment has no result.
func errorMessage(t *testing.T, c experiment.Catalog, spec *experiment.Spec, out outcome) string {
	var m message
	if out.stopped != nil {
		m.addText("assay: " + out.stopped.Error())
	}
	if out.script.err != nil {
		m.addText("the script failed: " + out.script.err.Error())
	}
	if out.err != nil {
		for line := range strings.Lines("assay: " + out.err.Error() + remedy(c, spec, out.err)) {
			m.addText(line)
		}
	}
	return strings.Join(append(m, "Repeat      "+reprocmd.Command(t, spec.Seed)), "\n")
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
