// Shows a report as text, Markdown and HTML, in the same words.

package memory

import (
	"cmp"
	_ "embed" // for the HTML template
	"fmt"
	"html/template"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/output/markup"
	"github.com/assay-project/assay/internal/output/text"
)

type list struct {
	Heading string
	Entries []Entry
}

func (r *Report) lists() []list {
	return []list{{"New", r.New}, {"Ongoing", r.Ongoing}, {"No longer seen", r.NoLongerSeen}}
}

// String returns the heading with the number of entries.
func (l list) String() string {
	if len(l.Entries) == 0 {
		return l.Heading + ": none"
	}
	return fmt.Sprintf("%s: %d", l.Heading, len(l.Entries))
}

func (r *Report) footnote() string {
	if r.Unlisted == 0 {
		return ""
	}
	return fmt.Sprintf("Not listed: %s last seen more than %d nights ago.", text.Count(r.Unlisted, "problem"), listedNights)
}

func date(t time.Time) string { return t.Format(time.DateOnly) }

var fullHash = regexp.MustCompile(`^([0-9a-f]{12})[0-9a-f]{28,}`)

func (m Mark) describe() string {
	s := date(m.Night)
	if m.Version != "" {
		s += ", version " + m.Version
	}
	if m.Commit != "" {
		s += ", commit " + fullHash.ReplaceAllString(m.Commit, "$1")
	}
	return s
}

func (e Entry) label() string {
	label := e.Status
	if e.Status == StatusReturned {
		label = "RETURNED AFTER A FIX"
	}
	if e.Accepted {
		label += ", accepted"
	}
	return label
}

// fact is a line of an entry, with optional literal lines below it.
type fact struct {
	Name, Text string
	Literal    []string
}

func (e Entry) facts() (all []fact) {
	add := func(name, value string, literal ...string) { all = append(all, fact{name, value, literal}) }
	rule := fmt.Sprintf("%s (%s, %s)", e.Rule, e.System, e.Mode)
	if len(e.Also) > 0 {
		rule += "; also seen as " + text.And(e.Also)
	}
	add("Rule", rule)
	if len(e.LedTo) > 0 {
		add("Led to", text.And(e.LedTo))
	}
	add("First seen", e.First.describe())
	if len(e.Counts) > 0 {
		var counts []string
		for _, c := range e.Counts {
			counts = append(counts, fmt.Sprint(c.Runs))
		}
		add("Failing runs per night", strings.Join(counts, ", ")+" (since "+date(e.Counts[0].Night)+")")
	}
	if evidence := e.describeEvidence(); evidence != "" {
		add("Last seen", e.Last.describe())
		add("Evidence", evidence)
	}
	if !e.LastWithout.Night.IsZero() {
		add("Last night without it", e.LastWithout.describe())
	}
	if len(e.Commits) > 0 {
		add("Commits since then", "", e.Commits...)
	}
	if e.Bisect != "" {
		add("Bisect", e.BisectNote, e.Bisect)
	} else if e.BisectNote != "" {
		add("Nothing to bisect", e.BisectNote)
	}
	return all
}

// describeEvidence says what the absence of a problem proves. It is empty for one that was seen.
func (e Entry) describeEvidence() string {
	clean := fmt.Sprintf("%s, the last on %s.", text.Count(e.CleanReruns, "clean rerun"), date(e.LastClean))
	if e.Skipped != "" {
		clean += " The latest attempt had no result: " + e.Skipped + "."
	}
	switch {
	case e.Status == StatusUntested:
		return "None, so the bug may still be there: " + cmp.Or(e.Skipped, "it has not been rerun since") + "."
	case e.Status == StatusFixed:
		return fmt.Sprintf("%s It passed the test of assay fixed on %s.", clean, e.Fixed.describe())
	case e.Status != StatusUnproven:
		return ""
	case e.Needed == 0:
		return clean + " Too few failures were measured for clean reruns to prove a fix."
	}
	return fmt.Sprintf("%s Proof of a fix takes at least %d.", clean, e.Needed)
}

// link returns the address of the report, or else of the CI run that has it, or "".
func (e Entry) link() string {
	if e.Report == "" {
		return e.URL
	}
	return (&url.URL{Path: e.Report}).String()
}

// pageLink is like Entry.link, but prefers the page beside a Markdown report. Older hunts wrote none.
func (r *Report) pageLink(e Entry) string {
	if stem, isMarkdown := strings.CutSuffix(e.Report, ".md"); isMarkdown && exists(filepath.Join(r.Dir, stem+".html")) {
		e.Report = stem + ".html"
	}
	return e.link()
}

// Text returns the report for a terminal.
func (r *Report) Text() string {
	var b strings.Builder
	line := func(s string) { b.WriteString(strings.TrimRight(text.Printable(s), " ") + "\n") }
	for _, warning := range r.Warnings {
		line("Warning: " + warning)
	}
	for _, l := range r.lists() {
		line(l.String())
		for _, e := range l.Entries {
			line(fmt.Sprintf("  %s (%s): %s", e.ID, e.label(), e.Title))
			for _, f := range e.facts() {
				line("    " + f.Name + ": " + f.Text)
				for _, literal := range f.Literal {
					line("      " + literal)
				}
			}
			if e.Report != "" {
				line("    Report: " + filepath.Join(r.Dir, e.Report))
			} else if e.URL != "" {
				line("    Report: " + e.URL)
			}
		}
	}
	if note := r.footnote(); note != "" {
		line(note)
	}
	return b.String()
}

// Markdown returns the report with second-level headings.
func (r *Report) Markdown() string {
	var b strings.Builder
	for _, warning := range r.Warnings {
		fmt.Fprintf(&b, "> **Warning:** %s\n\n", markup.EscapeMarkdown(warning))
	}
	for _, l := range r.lists() {
		fmt.Fprintf(&b, "## %s\n\n", l)
		for _, e := range l.Entries {
			b.WriteString(e.markdown() + "\n")
		}
	}
	if note := r.footnote(); note != "" {
		b.WriteString(note + "\n\n")
	}
	return b.String()
}

func (e Entry) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "**%s**: %s (`%s`)\n\n", e.label(), markup.EscapeMarkdown(e.Title), e.ID)
	for _, f := range e.facts() {
		fmt.Fprintf(&b, "- %s: %s", f.Name, markup.EscapeMarkdown(f.Text))
		if len(f.Literal) > 0 {
			b.WriteString(strings.ReplaceAll(strings.TrimSuffix(markup.CodeBlock(f.Literal...), "\n"), "\n", "\n  "))
		}
		b.WriteString("\n")
	}
	switch {
	case e.URL != "": // a CI summary cannot link to a file
		fmt.Fprintf(&b, "- Report: [%s](%s)\n", strings.TrimSpace(markup.EscapeMarkdown(e.Report)+" in the run's artifacts"), e.URL)
	case e.Report != "":
		fmt.Fprintf(&b, "- Report: [%s](%s)\n", markup.EscapeMarkdown(e.Report), e.link())
	}
	return b.String()
}

//go:embed report.html.tmpl
var htmlTemplate string

// HTML returns the report as a section of a page in the night's directory.
func (r *Report) HTML() template.HTML {
	page := template.Must(template.New("").Funcs(template.FuncMap{
		"lists": r.lists, "footnote": r.footnote, "label": Entry.label, "facts": Entry.facts, "link": r.pageLink, "join": strings.Join,
	}).Parse(htmlTemplate))
	var b strings.Builder
	if err := page.Execute(&b, r); err != nil {
		panic(err) // the template is fixed, and neither its functions nor the writer can fail
	}
	return template.HTML(b.String())
}
