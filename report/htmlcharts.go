package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	g "maragu.dev/gomponents"
	h "maragu.dev/gomponents/html"

	"github.com/assay-project/assay/report/topology"
)

const (
	laneHeight  = 26 // pixels from one lane of faults to the next
	maxLeadRows = 40 // rows of leaders on the page
	hues        = 6  // colours of the style sheet, for faults and for nodes
)

func (p *page) hasCharts() bool { return len(p.Stats.Seconds) > 0 && p.Stats.End > 0 }

// chartSection shows the run over time. All its rows have the same time axis.
func (p *page) chartSection() g.Node {
	st := p.Stats
	key := g.Group{}
	for _, t := range classes {
		key = append(key, keyEntry(t.String(), t.String()))
	}
	for i, f := range st.load() {
		key = append(key, keyEntry("of "+functionClass(i), "p99 of "+f.F+", per second"))
	}
	lanes, marks := faultLanes(p.Summary.Faults, st.End), marksOf(p.groups, st.End)
	bands := slices.Concat(lanes...)
	shades := g.Map(bands, func(b band) g.Node {
		return h.I(h.Class("shade "+numbered("h", b.Hue)), h.Style(spanning(b.Began, b.Ended)))
	})
	laneClass := "lanes"
	if len(bands) > manyFaults {
		laneClass += " crowded"
	}
	leaders, nodeKey := p.leaderRows(g.If(len(bands) <= manyFaults, shades)) // a zoom moves them all
	return section("Timeline", h.ID("charts"),
		p.tools(),
		h.P(h.Class("key"), key),
		h.Div(h.ID("axis"), g.If(st.End > 10*time.Minute, h.Class("long")), h.TabIndex("0"), h.Role("group"), h.Aria("label", "Charts over time"), h.Aria("describedby", "keys"),
			plotRow("latency", latencyChart(p.run, p.ops, st), shades),
			plotRow("ops per second", throughputChart(st), shades),
			g.If(len(lanes) > 0, chartRow("faults", laneClass, h.Style(fmt.Sprintf("height:%dpx;", len(lanes)*laneHeight)), g.Map(bands, faultBand))),
			leaders,
			g.If(len(marks) > 0, chartRow("anomalies", "marks", g.Map(marks, anomalyMark))),
			chartRow("", "xaxis", g.Map(timeTicks(st.End), func(t tick) g.Node { return h.Span(h.Style(placed("left", t.At)), g.Text(t.Label)) }))),
		g.If(len(bands) > 0, faultKey(bands)),
		nodeKey,
		h.P(h.ID("keys"), h.Class("key js"), g.Text("Zoom: wheel, + or -. Pan: drag, ← or →. Reset: 0. Select an operation: click, n or p. Search: /.")),
		h.Div(h.ID("tip"), g.Attr("hidden")))
}

// tools are what the scripts work with. They are hidden where no script runs.
func (p *page) tools() g.Node {
	button := func(key, label, text string) g.Node {
		return h.Button(h.Data("key", key), h.Title(label), h.Aria("label", label), g.Text(text))
	}
	return h.Div(h.Class("js"),
		h.Div(h.Class("tools"),
			h.Div(button("+", "Zoom in", "+"), button("-", "Zoom out", "−"), button("ArrowLeft", "Earlier", "←"), button("ArrowRight", "Later", "→"), button("0", "Show all", "All")),
			h.Span(h.ID("range")),
			h.Form(h.ID("search"), h.Role("search"),
				h.Input(h.Type("search"), h.Placeholder("message value"), h.Aria("label", "Message value"), h.AutoComplete("off")), h.Button(g.Text("Find")))),
		h.Div(h.ID("found"), h.Aria("live", "polite")),
		h.Div(h.ID("picked"), h.Aria("live", "polite")))
}

// placed is a style with a length in percent of the drawing.
func placed(property string, percent float64) string {
	return property + ":" + strconv.FormatFloat(percent, 'f', -1, 64) + "%;"
}

// spanning is the style of something on the time axis, in percent of the run. The style sheet finds
// its place from that and from the zoom.
func spanning(from, to float64) string {
	return "--a:" + strconv.FormatFloat(from, 'f', -1, 64) + ";--b:" + strconv.FormatFloat(to, 'f', -1, 64) + ";"
}

func keyEntry(class, text string) g.Node { return h.Span(h.Class(class), g.Text(text)) }

// hint ends a key with a link to another section.
func hint(text, to, link string) g.Node {
	return h.Span(h.Class("hint"), g.Text(text), h.A(h.Href(to), g.Text(link)))
}

// cursor is the line that follows the pointer.
func cursor() g.Node { return h.I(h.Class("cursor"), g.Attr("hidden")) }

func chartRow(label, class string, content ...g.Node) g.Node {
	return h.Div(h.Class("row"), h.Div(h.Class("ylabel"), g.Text(label)), h.Div(h.Class(class), g.Group(content)))
}

// plotRow draws a chart over the shades of the faults.
func plotRow(title string, c chart, shades g.Node) g.Node {
	return chartRow(title, "plot",
		g.Map(c.YTicks, func(t tick) g.Node {
			at := h.Style(placed("bottom", t.At))
			return g.Group{h.I(h.Class("gridline"), at), h.Span(h.Class("ytick"), at, g.Text(t.Label))}
		}),
		shades,
		h.SVG(g.Attr("viewBox", fmt.Sprintf("0 0 %d %d", chartW, chartH)), g.Attr("preserveAspectRatio", "none"), h.Aria("hidden", "true"),
			g.Map(c.Layers, func(l layer) g.Node { return g.El("path", h.Class(l.Class), g.Attr("d", l.Path)) })),
		cursor())
}

func faultBand(b band) g.Node {
	class := "band " + numbered("h", b.Hue)
	if b.Instant {
		class += " instant"
	}
	return h.A(h.Class(class), h.Href(numbered("#fault", b.Number)), h.Title(b.Title),
		h.Style(spanning(b.Began, b.Ended)+fmt.Sprintf("top:%dpx;", b.Lane*laneHeight+3)),
		h.B(g.Textf("%d", b.Number)), h.Span(g.Text(b.Name)),
		g.If(b.Nodes != "", g.Group{g.Text(" "), h.Span(g.Text(b.Nodes))}))
}

// faultKey names the colours of the bands, since a narrow band shows only its number.
func faultKey(bands []band) g.Node {
	var key g.Group
	named := make(map[string]bool)
	for _, b := range bands {
		if !named[b.Name] {
			named[b.Name], key = true, append(key, keyEntry(numbered("h", b.Hue), b.Name))
		}
	}
	return h.P(h.Class("key faults"), key, hint("numbers refer to the ", "#faults", "fault table"))
}

func anomalyMark(m mark) g.Node {
	class := g.If(m.Invalid, h.Class("invalid"))
	return g.Group{
		g.Map(m.Ticks, func(at float64) g.Node { return h.I(class, h.Style(spanning(at, at))) }),
		h.A(class, h.Href(numbered("#anomaly", m.Number)), h.Style(spanning(m.Ticks[0], m.At)), h.Title(m.Title), g.Textf("%d", m.Count)),
	}
}

// leaderRows draws who led when, and returns the key of the nodes' colours with it.
func (p *page) leaderRows(shades g.Node) (rows, key g.Node) {
	t, led := p.Topology, make(map[string]bool)
	all := t.Rows()
	if len(all) == 0 {
		return nil, nil
	}
	hue := func(node string) string { return numbered("n", slices.Index(t.Nodes, node)%hues) }
	drawn := g.Map(all[:min(len(all), maxLeadRows)], func(r topology.Row) g.Node {
		bars := g.Map(r.Leaders, func(l topology.Leadership) g.Node {
			led[l.Node] = true
			return leaderBar(&l, hue(l.Node), p.Stats.End)
		})
		label := strings.ReplaceAll(partsText(r.Parts), " to ", "\u00a0to\u00a0") // wraps only between ranges
		return h.Div(h.Class("row led"), h.Div(h.Class("ylabel"), g.Text(label)), h.Div(h.Class("plot"), shades, bars, cursor()))
	})
	names := g.Map(t.Nodes, func(n string) g.Node { return g.If(led[n], keyEntry(hue(n), n+" leads")) })
	return g.Group{h.P(h.Class("ylabel leds"), g.Text("leader by partition")), drawn},
		h.P(h.Class("key faults nodes"), names, hint("partitions with the same leaders share a row; see the ", "#replicas", "final replica state"))
}

func leaderBar(l *topology.Leadership, class string, end time.Duration) g.Node {
	from, to := time.Duration(l.From), time.Duration(l.To)
	title := fmt.Sprintf("%s led from %s to %s", l.Node, seconds(from), seconds(to))
	if l.Epoch > 0 {
		title += fmt.Sprintf(", in epoch %d", l.Epoch)
	}
	if l.After != "" {
		title += ", after " + l.After
	}
	return h.B(h.Class(class), h.Style(spanning(percent(from, end), min(percent(to, end), 100))), h.Title(title), g.Text(l.Node))
}

// hover is the data of the scripts.
type hover struct {
	End     int64    `json:"end"`     // ms
	Seconds [][5]any `json:"seconds"` // ok, weak, info, fail, latencies
	Faults  [][3]any `json:"faults"`  // from ms, to ms, text
	Span    int64    `json:"span"`    // us: the length of the time axis
	Scale   [2]int64 `json:"scale"`   // us: the ends of the latency axis
	Program string   `json:"program"`
	Ops     string   `json:"ops"` // a carried, packed
}

func (p *page) hover() hover {
	st := p.Stats
	told := hover{End: st.End.Milliseconds(), Seconds: [][5]any{}, Faults: [][3]any{}}
	lo, hi := decades(st)
	told.Span, told.Scale, told.Program = st.End.Microseconds(), [2]int64{lo.Microseconds(), hi.Microseconds()}, p.program()
	for i, s := range st.Seconds {
		var latencies []string
		for _, f := range st.load() {
			if l := f.Seconds[i]; l.P50 > 0 {
				latencies = append(latencies, fmt.Sprintf("%s: p50 %s, p99 %s", f.F, latency(l.P50), latency(l.P99)))
			}
		}
		told.Seconds = append(told.Seconds, [5]any{s.Ops.OK, s.Ops.Weak, s.Ops.Info, s.Ops.Fail, strings.Join(latencies, "\n")})
	}
	for _, f := range p.Summary.Faults {
		text := strings.TrimSpace(f.Name+" "+nodeList(f.Nodes)) + ": " + effectText(&f)
		told.Faults = append(told.Faults, [3]any{f.AtMS, healedAt(&f, st.End), text})
	}
	return told
}
