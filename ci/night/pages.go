package main

import (
	"bytes"
	"embed"
	"encoding/xml"
	"errors"
	htmltemplate "html/template"
	"strings"
	"text/template"
	"time"
)

//go:embed summary.md.tmpl index.html.tmpl
var templates embed.FS

// words are what templates call.
func words() map[string]any {
	return map[string]any{
		"cell":  func(s string) string { return strings.NewReplacer("|", "\\|", "\n", " ", "<", "&lt;").Replace(s) },
		"join":  func(all []string) string { return strings.Join(all, ", ") },
		"list":  func(all []string) string { return strings.Join(all, "; ") },
		"says":  kind.says,
		"round": func(d time.Duration) time.Duration { return d.Round(time.Second) },
		"first": func(n int, all []*finding) []*finding { return all[:min(n, len(all))] },
		"by":    func(f *finding) string { return f.command() },
		"ran":   trend.ran,
		"count": func(t trend, k kind) int { return t.Counts[k] },
		"exit":  exitSays,
	}
}

func (k kind) says() string {
	switch k {
	case broken:
		return "contract broken"
	case failed:
		return "harness failed"
	}
	return string(k)
}

func exitSays(exit int) string {
	for _, k := range []kind{clean, unknown, broken} {
		if k.exit() == exit {
			return k.says()
		}
	}
	return failed.says()
}

func (t trend) ran() int {
	n := 0
	for k, count := range t.Counts {
		if k != skipped {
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
	var text, html bytes.Buffer
	if err := errors.Join(md.Execute(&text, s), page.Execute(&html, s)); err != nil {
		return "", err
	}
	cases, err := s.junit()
	return text.String(), errors.Join(err, writeFile(to.path("summary.md"), text.Bytes()),
		writeFile(to.path("index.html"), html.Bytes()), writeFile(to.path("junit.xml"), cases))
}

// A junitSuite is one line of a table. What broke a contract is a failure, what says nothing about
// the broker an error.
type junitSuite struct {
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Class   string       `xml:"classname,attr"`
	Name    string       `xml:"name,attr"`
	Failure *junitReason `xml:"failure"`
	Error   *junitReason `xml:"error"`
	Skipped *junitReason `xml:"skipped"`
}

type junitReason struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

func (s *summary) junit() ([]byte, error) {
	all := struct {
		XMLName xml.Name     `xml:"testsuites"`
		Suites  []junitSuite `xml:"testsuite"`
	}{}
	for _, t := range s.Tables {
		for _, l := range t.Lines {
			suite := junitSuite{Name: t.Mode + ": " + l.What, Tests: len(l.all), Failures: l.N(broken), Errors: l.N(unknown) + l.N(failed), Skipped: l.N(skipped)}
			for _, o := range l.all {
				suite.Cases = append(suite.Cases, testCase(suite.Name, &o))
			}
			all.Suites = append(all.Suites, suite)
		}
	}
	b, err := xml.MarshalIndent(all, "", " ")
	return append([]byte(xml.Header), b...), err
}

func testCase(class string, o *outcome) junitCase {
	c := junitCase{Class: class, Name: o.Name}
	why := &junitReason{Message: strings.TrimPrefix(strings.Join(o.Classes, ", ")+": "+o.Why, ": "), Text: o.command()}
	switch o.Kind {
	case clean, permitted:
	case skipped:
		c.Skipped = why
	case broken:
		c.Failure = why
	default:
		c.Error = why
	}
	return c
}
