package view

import (
	"fmt"
	"io"
	"slices"
	"time"

	g "maragu.dev/gomponents"
	h "maragu.dev/gomponents/html"

	"github.com/assay-project/assay/cli/internal/userlog"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// Limits on the HTML report for a user's logs.
const (
	maxExpandedRanges = 20 // per kind; the rest start collapsed
	maxPageEvents     = 200
)

// HTML writes the result of checking a user's logs as one page, without scripts or external
// resources. The user's text is escaped.
func HTML(w io.Writer, r *userlog.Result) error {
	return report.WritePage(w, report.HTMLDocument("assay: "+r.Verdict+", producer and consumer logs",
		report.VerdictHeader(r.Verdict, fmt.Sprint("exit ", r.Exit), headline(r), report.MutedParagraph(g.Text(r.Understood))),
		h.Main(
			report.Section("Timeline", timeline(r)),
			g.Map(userlog.Kinds(), func(k userlog.Kind) g.Node { return kindSection(r, k) }),
			g.If(len(r.Groups) > 1, report.Section("Consumer groups", report.TableLayout("hr").SimpleTable(groupRows(r)))),
			g.If(len(undecided(r)) > 0, report.Section("Inconclusive checks", report.NoteList(undecided(r)))),
			g.If(len(r.Notes) > 0, report.Section("Notes", report.NoteList(r.Notes))))))
}

func kindSection(r *userlog.Result, k userlog.Kind) g.Node {
	list, layout := r.List(k), timeLayout(r)
	if list.Count == 0 {
		return nil
	}
	var all []string
	for _, x := range rangesOfKind(r, k) {
		all = append(all, describeRange(&x, layout))
	}
	expanded, collapsed := all[:min(len(all), maxExpandedRanges)], all[min(len(all), maxExpandedRanges):]
	kind := describeKind(k)
	return report.Section(fmt.Sprintf("%s %s: %s", text.Thousands(list.Count), kind.name, kind.meaning),
		report.NoteList(expanded),
		g.If(len(collapsed) > 0, h.Details(h.Summary(g.Text(text.Count(int64(len(collapsed)), "more range"))),
			report.NoteList(collapsed))),
		g.If(list.Ranges > int64(len(all)),
			report.MutedParagraph(g.Textf("%s not shown.", text.Count(list.Ranges-int64(len(all)), "range")))))
}

// timeline renders one histogram for the sent messages and one for each kind of finding.
// Vertical lines mark the events.
func timeline(r *userlog.Result) g.Node {
	t, layout := &r.Timeline, timeLayout(r)
	length := t.To.Sub(t.From)
	if length < 10*time.Second {
		layout += ".000"
	}
	label := func(fraction float64) string {
		if t.From.IsZero() {
			return "line " + text.Thousands(1+int64(fraction*float64(t.Lines-1)))
		}
		return t.From.Add(time.Duration(fraction * float64(length))).Format(layout)
	}
	var lines, marks, legend g.Group
	for i, e := range r.Events[:min(len(r.Events), maxPageEvents)] {
		text := e.Time.Format(layout) + " " + e.What
		if t.From.IsZero() || e.Time.Before(t.From) || e.Time.After(t.To) {
			text += " (outside the timeline)"
		} else {
			left := h.Style(fmt.Sprintf("left:%.2f%%", 100*e.Time.Sub(t.From).Seconds()/length.Seconds()))
			lines = append(lines, h.Div(h.Class("cursor"), left))
			marks = append(marks, h.A(left, h.Title(text), g.Text(fmt.Sprint(i+1))))
		}
		legend = append(legend, report.ListItem(text))
	}
	bars := func(name, color string, counts []int64) g.Node {
		return report.ChartRow(fmt.Sprintf("%s (%s)", name, text.Thousands(slices.Max(counts))),
			"plot bins "+color, report.HistogramBars(counts, label), lines)
	}
	rows := g.Group{g.If(marks != nil, report.ChartRow("events", "marks", marks)), bars("sent", "ok", t.Sent)}
	colors := []string{"fail", "f1", "weak", "info", "f3", "f2", "f0"}
	for i, k := range userlog.Kinds() {
		if slices.Max(t.Found[k]) > 0 || k == userlog.Lost {
			rows = append(rows, bars(describeKind(k).name, colors[i], t.Found[k]))
		}
	}
	caption := "Messages by send time, from " + t.From.Format("2006-01-02 15:04:05 UTC-07:00") + "."
	if t.From.IsZero() {
		caption = "The sent messages have no timestamps, so they are plotted by line number."
	}
	return g.Group{report.MutedParagraph(g.Text(caption + " Each row has its own scale: the number is its maximum.")),
		rows, report.HistogramAxis(label), g.If(legend != nil, h.Ol(h.Class("notes"), legend))}
}
