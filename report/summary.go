package report

// This file lays out the summary of a run, which `assay run`, `assay check` and `go test` print. It fits on one
// screen. `assay show` prints the rest: see DetailsText.

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/text"
)

// The height of a summary, in lines. The seed that precedes it takes one more.
const (
	maxValidLines = 15
	maxOtherLines = 31
)

// labelWidth is the column at which the text of a field begins.
const labelWidth = 12

// SummaryOptions adapts a summary to the way in which its reader starts runs.
type SummaryOptions struct {
	Terminal Terminal
	// Suggest describes the change that would test more of the guarantee.
	Suggest func(judge.SpecChange) string
	// Commands repeat the run. Each has a label and a shell command.
	Commands []Setting
}

// Text writes the summary of one run for a terminal: the system, its guarantee, the faults, what they tested, the
// outcomes of the sends, the first incident, and how to repeat the run. The last line is the verdict. st may be
// the zero Stats when there is no history to measure.
func Text(w io.Writer, d *Document, st *Stats, term Terminal) error {
	o := SummaryOptions{Terminal: term, Suggest: judge.SpecChange.Flags}
	if d.Summary.Reproduce != "" {
		o.Commands = []Setting{{"Repeat", d.Summary.Reproduce}}
	}
	return WriteSummary(w, d, st, o)
}

// SeedsText is like Text, for the merged result of several seeds.
func SeedsText(w io.Writer, s *judge.Summary, term Terminal) error {
	return Text(w, &Document{Summary: *s}, &Stats{}, term)
}

// WriteSummary is like Text, with other suggestions and commands.
func WriteSummary(w io.Writer, d *Document, st *Stats, o SummaryOptions) error {
	p, s := NewPrinter(o.Terminal), &d.Summary
	p.start = s.Start
	parts := []part{
		p.field("System", systemWordings(d)...),
		p.field("Guarantee", guaranteeWordings(s)...),
		p.field("Faults", faultWordings(s)...),
		p.field("Seeds", seedsText(s)),
		p.field("Tested", TestedText(s.Tested)),
		p.field("Not tested", strings.Join(s.UntestedPhrases(o.Suggest), "; ")),
		p.field(writesLabel(s, st), outcomesText(s, st)),
		p.field("Outage", outagesText(s, st), ""),
		p.field("Errors", errorsText(s, st), ""),
		p.field("History", historyWordings(s)...),
		p.field("Strength", lowStrengthText(s)),
		p.field("Gate", gateText(s)),
		p.field("Reason", reasonWordings(s)...),
		p.field("Note", noteWordings(d, st)...),
	}
	parts = slices.Concat(parts, p.storyParts(d), p.evidenceParts(d, o.Commands))
	limit := maxOtherLines
	if s.Exit == judge.ExitValid {
		limit = maxValidLines
	}
	const verdictLines = 2
	for _, line := range fit(parts, limit-verdictLines) {
		p.Line("%s", line)
	}
	p.printNonValidSeeds(s)
	p.BlankLine()
	p.printVerdict(s, st)
	return p.Flush(w)
}

// A part of a summary has several forms, from the longest. Each form is a list of lines.
type part [][]string

// fit returns the lines of the parts. It shortens the parts in turn until they are within the limit, and then
// lengthens those for which that has made room.
func fit(parts []part, limit int) []string {
	chosen := make([]int, len(parts))
	lines := func() (all []string) {
		for i, forms := range parts {
			all = append(all, forms[min(chosen[i], len(forms)-1)]...)
		}
		return all
	}
	for form := 1; form <= shorterForms+1; form++ {
		for i := range parts {
			if len(lines()) > limit {
				chosen[i] = form
			}
		}
	}
	for form := shorterForms; form >= 0; form-- {
		for i, previous := range chosen {
			if chosen[i] = min(previous, form); len(lines()) > limit {
				chosen[i] = previous
			}
		}
	}
	return lines()
}

// shorterForms is the number of times that a part may be shortened before any line is left unwrapped.
const shorterForms = 2

// field returns a labelled text with its wordings, from the longest. An empty wording omits the field. As a
// last resort the shortest wording is not wrapped, so that nothing more is cut from it.
func (p *Printer) field(label string, wordings ...string) (forms part) {
	for form := range shorterForms + 1 {
		forms = append(forms, p.FieldLines(label, wordings[min(form, len(wordings)-1)]))
	}
	return append(forms, p.unwrappedField(label, wordings[len(wordings)-1]))
}

// FieldLines returns the lines of one field of a summary, or none if it has no content.
func (p *Printer) FieldLines(label, content string) (lines []string) {
	for _, line := range Wrap(text.Printable(content), p.TextWidth()-labelWidth) {
		lines, label = append(lines, p.unwrappedField(label, line)...), ""
	}
	return lines
}

// unwrappedField returns a field as one line, which suits a command or a path.
func (p *Printer) unwrappedField(label, content string) []string {
	if content == "" {
		return nil
	}
	padding := strings.Repeat(" ", max(1, labelWidth-len(label)))
	if label != "" {
		label = p.Style.bold(label)
	}
	return []string{fmt.Sprint(label, padding, text.Printable(content))}
}

// linesOf returns what a function prints, without the empty lines around it.
func (p *Printer) linesOf(write func(*Printer)) []string {
	q := &Printer{start: p.start, Style: p.Style, width: p.width}
	write(q)
	return strings.FieldsFunc(q.b.String(), func(r rune) bool { return r == '\n' })
}
