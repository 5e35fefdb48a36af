package main

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	htmltemplate "html/template"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/output/markup"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/trends/memory"
	"github.com/assay-project/assay/internal/trends/stats"
	"github.com/assay-project/assay/report"
)

//go:embed summary.md.tmpl index.html.tmpl
var templates embed.FS

// templateFuncs returns the functions that the summary templates can call.
func templateFuncs(st store) map[string]any {
	return map[string]any{
		"cell":        markup.EscapeMarkdown,
		"falseAlarms": func() string { return fmt.Sprintf("1 night in %.0f", 1/stats.Night) },
		"join":        func(all []string) string { return strings.Join(all, ", ") },
		"list":        func(all []string) string { return strings.Join(all, "; ") },
		"number":      text.Thousands[int],
		"exemptions":  formatExemptions,
		"word":        text.ShellWord,
		"report":      st.reportIn,
		"says":        outcomeLabel,
		"round":       func(d time.Duration) time.Duration { return d.Round(time.Second) },
		"first":       func(n int, all []*problem) []*problem { return all[:min(n, len(all))] },
		"by":          func(p *problem) string { return p.rerunCommand() },
		"ran":         runCount,
		"count":       func(t memory.Night, k string) int { return t.Counts[k] },
		"exit":        func(exit int) string { return outcomeLabel(series.OutcomeOf(exit)) },
	}
}

// outcomeLabel names an outcome in the summary.
func outcomeLabel(k series.Outcome) string {
	switch k {
	case series.Fail:
		return "guarantee violated"
	case series.Error:
		return "harness failed"
	}
	return string(k)
}

func runCount(t memory.Night) int {
	n := 0
	for k, count := range t.Counts {
		if k != string(series.Skipped) {
			n += count
		}
	}
	return n
}

// write saves the summary next to the results as Markdown, HTML and JUnit XML, and returns the
// Markdown.
func (s *summary) write(st store) (markdown string, err error) {
	md, err := template.New("summary.md.tmpl").Funcs(templateFuncs(st)).ParseFS(templates, "summary.md.tmpl")
	if err != nil {
		return "", err
	}
	page, err := htmltemplate.New("index.html.tmpl").Funcs(templateFuncs(st)).ParseFS(templates, "index.html.tmpl")
	if err != nil {
		return "", err
	}
	var plain, html, junit bytes.Buffer
	if err := errors.Join(md.Execute(&plain, s), page.Execute(&html, s), report.WriteJUnit(&junit, s.junit())); err != nil {
		return "", err
	}
	return plain.String(), errors.Join(atomicfile.Write(st.path("summary.md"), plain.Bytes()),
		atomicfile.Write(st.path("index.html"), html.Bytes()), atomicfile.Write(st.path("junit.xml"), junit.Bytes()))
}

// junit returns a test suite with the answers, one with the jobs, and one for each row of each
// table. Suites with a violation come first.
func (s *summary) junit() report.JUnitSuites {
	answers, jobs := report.JUnitSuite{Name: "nightly run"}, report.JUnitSuite{Name: "jobs"}
	for _, a := range s.Answers() {
		answers.Add(a.Question, "", a.Kind.Status(), report.JUnitReason{Message: a.Text()})
	}
	for _, j := range s.Jobs {
		jobs.Add(j.Name, "", j.Kind().Status(), report.JUnitReason{Message: j.Result(), Details: j.Link()})
	}
	suites := []report.JUnitSuite{answers}
	if len(s.Jobs) > 0 {
		suites = append(suites, jobs)
	}
	for _, t := range s.Tables {
		for _, row := range t.Rows {
			suites = append(suites, row.junit(t.Mode))
		}
	}
	slices.SortStableFunc(suites[1:], func(a, b report.JUnitSuite) int { return b.Failures - a.Failures })
	return report.JUnitSuites{Suites: suites}
}

func (row *tableRow) junit(mode string) report.JUnitSuite {
	suite := report.JUnitSuite{Name: mode + ": " + row.Title}
	for _, o := range row.outcomes {
		kind := o.Kind
		if kind == series.Inconclusive { // the first answer fails if there are too many
			kind = series.Skipped
		}
		message := strings.TrimPrefix(strings.Join(o.Classes, ", ")+": "+o.Reason, ": ")
		suite.Add(o.Name, "", kind.Status(), report.JUnitReason{Message: message, Details: o.rerunCommand()})
	}
	return suite
}
