package view

import (
	"context"
	"fmt"
	"io"
	"strings"

	g "maragu.dev/gomponents"
	h "maragu.dev/gomponents/html"

	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// windowLimit is the most entries that the page lists around an anomaly.
const windowLimit = 200

// HTML writes the result as one page, with the service's log around each finding.
func (r *Recording) HTML(ctx context.Context, w io.Writer) error {
	s, messages := r.Result, r.Messages
	var findings g.Group
	for _, f := range s.findings() {
		q := r.IncidentWindow(f.Anomaly)
		q.Limit = windowLimit
		incident, err := r.Incident(ctx, f.Anomaly, q)
		if err != nil {
			return err
		}
		findings = append(findings, f.render(&incident.Window))
	}
	list := func(title string, items []string) g.Node {
		return g.If(len(items) > 0, report.Section(title, report.NoteList(items)))
	}
	verbatim := func(title, content string) g.Node {
		return g.If(content != "", report.Section(title, h.Pre(h.Class("cmd"), g.Text(content))))
	}
	return report.WritePage(w, report.HTMLDocument("assay: "+s.Verdict+", service test",
		report.VerdictHeader(s.Verdict, fmt.Sprint("exit ", s.Exit), s.headline(), report.DefinitionList("facts", []report.Setting{
			{Name: "service", Value: strings.Join(s.Command, " ")},
			{Name: "guarantee", Value: s.Guarantee},
			{Name: "seed", Value: fmt.Sprint(s.Seed)},
			{Name: "wall time", Value: report.FormatSeconds(report.Ms(s.WallMS))},
		})),
		h.Main(
			list("The harness failed", s.errorLines()),
			list("Inconclusive", s.undecided()),
			findings,
			list("Not tested", s.untestedLines()),
			verbatim("The service's last lines", strings.Join(s.LastLines, "\n")),
			g.If(len(messages) > 0, report.Section("Rounds", s.chart(messages), report.TableLayout("lrrl").SimpleTable(s.roundRows()))),
			list("Faults that never fired", s.unfiredFaultLines()),
			list("Notes", s.Notes),
			report.Section("Events", h.Details(h.Summary(g.Text("All faults, starts and exits")),
				report.TableLayout("rl").SimpleTable(eventRows(s.Events)))),
			verbatim("Reproduce", s.Reproduce))))
}

func (f *finding) render(w *report.Window) g.Node {
	command := fmt.Sprintf("assay show RUN --from %v --to %v", report.Ms(w.FromMS), report.Ms(w.ToMS))
	return report.Section(f.title(),
		h.P(g.Text(f.Story)),
		h.P(h.B(g.Text("Usual remedy: ")), g.Text(f.Remedy)),
		g.If(len(f.repeats) > 0, h.P(g.Text(f.repeatsText()))),
		h.H3(g.Text(w.Title())),
		h.Div(h.Class("entries service"), h.TabIndex("0"), h.Role("region"), h.Aria("label", "Events in time order"),
			g.Map(w.Entries, report.RenderEntry)),
		report.MutedParagraph(g.Text(strings.Join(w.Notes, " ")+" To list more: "), h.Code(g.Text(command))),
		g.Map(append([]Anomaly{*f.Anomaly}, f.repeats...), func(a Anomaly) g.Node {
			title := fmt.Sprintf("%d of %d IDs in round %s", len(a.IDs), a.Count, a.Round)
			return report.Disclosure(title, false, report.MutedParagraph(g.Text(strings.Join(a.IDs, " "))))
		}))
}

// chart renders histograms by send time, one for all inputs and one for each anomaly class.
// Vertical lines mark the start of each round, a phase of the test with at most one fault.
func (s *Result) chart(messages []Message) g.Node {
	const bins = 200
	length := s.WallMS + 1
	label := func(fraction float64) string { return text.Seconds(report.Ms(int64(fraction*float64(length))), 1) }
	var lines, marks g.Group
	for _, r := range s.Rounds {
		if s.isListed(&r) {
			left := h.Style(fmt.Sprintf("left:%.2f%%", 100*float64(r.StartMS)/float64(length)))
			lines = append(lines, h.Div(h.Class("cursor"), left))
			marks = append(marks, h.A(left, h.Title(r.Name), g.Text(fmt.Sprint(len(marks)+1))))
		}
	}
	bars := func(name, color string, class Class) g.Node {
		counts := make([]int64, bins)
		for _, m := range messages {
			if len(m.Events) > 0 && (class == "" || m.Class == class) {
				counts[m.Events[0].AtMS*bins/length]++
			}
		}
		return report.ChartRow(name, "plot bins "+color, report.HistogramBars(counts, label), lines)
	}
	rows := g.Group{report.ChartRow("round", "marks", marks), bars("inputs", "ok", "")}
	for _, a := range sumByClass(s.Anomalies) {
		color := "fail"
		if a.Permitted {
			color = "weak"
		}
		rows = append(rows, bars(hyphensToSpaces(a.Class), color, a.Class))
	}
	return g.Group{report.MutedParagraph(g.Text("Inputs by send time. Each row has its own scale.")), rows, report.HistogramAxis(label)}
}
