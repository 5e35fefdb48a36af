package report

import (
	"fmt"
	"io"
	"slices"
	"time"

	g "maragu.dev/gomponents"
	h "maragu.dev/gomponents/html"

	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/userlog"
)

// What the page of a user's logs shows at most.
const (
	maxOpenRanges = 20 // of a kind; the others are folded away
	maxPageEvents = 200
)

// LogsHTML writes what was found in a user's logs as one page, without scripts or external
// resources. The user's text is escaped.
func LogsHTML(w io.Writer, r *userlog.Result) error {
	return write(w, frame("assay: "+r.Verdict+", producer and consumer logs",
		header(r.Verdict, fmt.Sprint("exit ", r.Exit), logsHeadline(r), remark(g.Text(r.Understood))),
		h.Main(
			section("Timeline", logsTimeline(r)),
			g.Map(userlog.Kinds(), func(k userlog.Kind) g.Node { return kindSection(r, k) }),
			g.If(len(r.Groups) > 1, section("Consumer groups", columns("hr").plain(groupRows(r)))),
			g.If(len(r.Notes) > 0, section("Notes", noteList(r.Notes))))))
}

func listItem(text string) g.Node { return h.Li(g.Text(text)) }

func kindSection(r *userlog.Result, k userlog.Kind) g.Node {
	list, clock := r.List(k), clockOf(r)
	if list.Count == 0 {
		return nil
	}
	var all []string
	for _, x := range rangesOf(r, k) {
		all = append(all, rangeSentence(&x, clock))
	}
	open, rest := all[:min(len(all), maxOpenRanges)], all[min(len(all), maxOpenRanges):]
	name, meaning := kindWords(k)
	return section(fmt.Sprintf("%s %s: %s", text.Thousands(list.Count), name, meaning),
		noteList(open),
		g.If(len(rest) > 0, h.Details(h.Summary(g.Text(text.Count(int64(len(rest)), "more range"))), noteList(rest))),
		g.If(list.Ranges > int64(len(all)), remark(g.Textf("%s not shown.", text.Count(list.Ranges-int64(len(all)), "range")))))
}

// logsTimeline has a row of bars for the sent messages and for each kind, with the events across.
func logsTimeline(r *userlog.Result) g.Node {
	t, clock := &r.Timeline, clockOf(r)
	length := t.To.Sub(t.From)
	if length < 10*time.Second {
		clock += ".000"
	}
	label := func(part float64) string {
		if t.From.IsZero() {
			return "line " + text.Thousands(1+int64(part*float64(t.Lines-1)))
		}
		return t.From.Add(time.Duration(part * float64(length))).Format(clock)
	}
	var lines, marks, legend, ticks g.Group
	for i, e := range r.Events[:min(len(r.Events), maxPageEvents)] {
		text := e.Time.Format(clock) + " " + e.What
		if t.From.IsZero() || e.Time.Before(t.From) || e.Time.After(t.To) {
			text += " (outside the timeline)"
		} else {
			left := h.Style(fmt.Sprintf("left:%.2f%%", 100*e.Time.Sub(t.From).Seconds()/length.Seconds()))
			lines = append(lines, h.Div(h.Class("cursor"), left))
			marks = append(marks, h.A(left, h.Title(text), g.Text(fmt.Sprint(i+1))))
		}
		legend = append(legend, listItem(text))
	}
	bars := func(name, colour string, counts []int64) g.Node {
		return chartRow(fmt.Sprintf("%s (%s)", name, text.Thousands(slices.Max(counts))), "plot bins "+colour, binBars(counts, label), lines)
	}
	rows := g.Group{g.If(marks != nil, chartRow("events", "marks", marks)), bars("sent", "ok", t.Sent)}
	colours := []string{"fail", "f1", "weak", "info", "f3", "f2", "f0"}
	for i, k := range userlog.Kinds() {
		if name, _ := kindWords(k); slices.Max(t.Found[k]) > 0 || k == userlog.Lost {
			rows = append(rows, bars(name, colours[i], t.Found[k]))
		}
	}
	const parts = 4
	for i := range parts + 1 {
		ticks = append(ticks, h.Span(h.Style(fmt.Sprintf("left:%d%%", 100*i/parts)), g.Text(label(float64(i)/parts))))
	}
	about := "Messages by send time, from " + t.From.Format("2006-01-02 15:04:05 UTC-07:00") + "."
	if t.From.IsZero() {
		about = "The sent messages have no timestamps, so they are plotted by line number."
	}
	return g.Group{remark(g.Text(about + " Each row has its own scale: the number is its maximum.")), rows, chartRow("", "xaxis ends", ticks), g.If(legend != nil, h.Ol(h.Class("notes"), legend))}
}

// binBars draws counts. A count of 1 stays visible beside any other.
func binBars(counts []int64, label func(part float64) string) (bars g.Group) {
	most, n := slices.Max(counts), float64(len(counts))
	for i, c := range counts {
		if c > 0 {
			style := fmt.Sprintf("left:%.3f%%;width:%.3f%%;height:%.1f%%", 100*float64(i)/n, 100/n, max(100*float64(c)/float64(most), 6))
			bars = append(bars, h.I(h.Style(style), h.Title(text.Count(c, "message")+" from "+label(float64(i)/n))))
		}
	}
	return bars
}
