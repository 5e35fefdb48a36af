package view

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// Text writes the result of testing a user's Kafka application, for a terminal. The last line is
// the verdict.
func (s *Result) Text(w io.Writer, term report.Terminal) error {
	p := report.NewPrinter(term)
	p.IndentedTable(s.roundRows(), 4)
	p.List("Faults that never fired", s.unfiredFaultLines())
	if len(s.LastLines) > 0 {
		p.Section("The service's last lines")
	}
	for _, line := range s.LastLines {
		p.Line("  %s", text.Printable(line))
	}
	p.List("Inconclusive", s.undecided())
	for _, f := range s.findings() {
		printAnomaly(p, f.Anomaly)
		p.Paragraph(2, f.repeatsText())
		p.Line("  The log around it: assay show %s --incident %d", text.ShellWord(s.Run), f.number)
	}
	p.List("Not tested", s.untestedLines())
	p.List("The harness failed", s.errorLines())
	p.List("Notes", s.Notes)
	p.BlankLine()
	p.Line("Report: %s", filepath.Join(s.Run, histories.ReportFile))
	p.Line("Logs:   %s", filepath.Join(s.Run, histories.NodesDir))
	if len(s.failures()) > 0 {
		p.Line("Repeat the failing round:\n%s", s.Reproduce)
	}
	p.BlankLine()
	p.PrintVerdictLine(s.Verdict, s.Exit, s.headline())
	return p.Flush(w)
}

func printAnomaly(p *report.Printer, a *Anomaly) {
	p.Section(text.Printable(a.title()))
	p.Paragraph(2, a.Story)
	p.Paragraph(2, "Usual remedy: "+a.Remedy)
}

// MessageText writes the timeline of one message that was sent to the application. If the result
// uses that message as the example of an anomaly, the anomaly's explanation comes first.
func (s *Result) MessageText(w io.Writer, m *Message, term report.Terminal) error {
	p := report.NewPrinter(term)
	for _, a := range s.Anomalies {
		if a.Example == m.ID {
			printAnomaly(p, &a)
		}
	}
	title := fmt.Sprintf("%s, sent in round %s: %s", m.ID, m.Round, text.Count(m.Outputs, "output"))
	if m.Class != "" {
		title += " (" + hyphensToSpaces(m.Class) + ")"
	}
	p.Section(text.Printable(title))
	p.IndentedTable(s.timeline(m), 2)
	return p.Flush(w)
}

// WriteText writes the anomaly's explanation and its window, for a terminal.
func (in *Incident) WriteText(w io.Writer, term report.Terminal) error {
	p := report.NewPrinter(term)
	printAnomaly(p, in.Incident)
	p.BlankLine()
	p.PrintWindow(&in.Window)
	return p.Flush(w)
}
