package main

import (
	"bytes"
	"embed"
	"errors"
	htmltemplate "html/template"
	"strings"
	"text/template"
	"time"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/report"
)

//go:embed summary.md.tmpl index.html.tmpl
var templates embed.FS

// words are what templates call.
func words() map[string]any {
	return map[string]any{
		"cell":       func(s string) string { return strings.NewReplacer("|", "\\|", "\n", " ", "<", "&lt;").Replace(s) },
		"join":       func(all []string) string { return strings.Join(all, ", ") },
		"list":       func(all []string) string { return strings.Join(all, "; ") },
		"number":     text.Thousands[int],
		"exemptions": exemptions,
		"says":       label,
		"round":      func(d time.Duration) time.Duration { return d.Round(time.Second) },
		"first":      func(n int, all []*finding) []*finding { return all[:min(n, len(all))] },
		"by":         func(f *finding) string { return f.command() },
		"ran":        trend.ran,
		"count":      func(t trend, k series.Outcome) int { return t.Counts[k] },
		"exit":       func(exit int) string { return label(series.OutcomeOf(exit)) },
	}
}

// label names an outcome in the summary.
func label(k series.Outcome) string {
	switch k {
	case series.Fail:
		return "guarantee violated"
	case series.Error:
		return "harness failed"
	}
	return string(k)
}

func (t trend) ran() int {
	n := 0
	for k, count := range t.Counts {
		if k != series.Skipped {
			n += count
		}
	}
	return n
}

// write puts the summary beside the results: for people, for a browser and for CI systems.
func (s *summary) write(to store) (markdown string, err error) {
	md, err := template.New("summary.md.tmpl").Funcs(words()).ParseFS(templates, "summary.md.tmpl")
	if err != nil {
		return "", err
	}
	page, err := htmltemplate.New("index.html.tmpl").Funcs(words()).ParseFS(templates, "index.html.tmpl")
	if err != nil {
		return "", err
	}
	var plain, html, junit bytes.Buffer
	if err := errors.Join(md.Execute(&plain, s), page.Execute(&html, s), report.WriteJUnit(&junit, s.junit())); err != nil {
		return "", err
	}
	return plain.String(), errors.Join(series.WriteFile(to.path("summary.md"), plain.Bytes()),
		series.WriteFile(to.path("index.html"), html.Bytes()), series.WriteFile(to.path("junit.xml"), junit.Bytes()))
}

// junit returns a test suite for each line of each table.
func (s *summary) junit() (all report.JUnitSuites) {
	for _, t := range s.Tables {
		for _, l := range t.Lines {
			suite := report.JUnitSuite{Name: t.Mode + ": " + l.What}
			for _, o := range l.all {
				message := strings.TrimPrefix(strings.Join(o.Classes, ", ")+": "+o.Why, ": ")
				suite.Add(o.Name, "", o.Kind.Status(), report.JUnitReason{Message: message, Details: o.command()})
			}
			all.Suites = append(all.Suites, suite)
		}
	}
	return all
}
