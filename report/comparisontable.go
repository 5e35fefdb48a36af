package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// maxPartitionRows bounds how many partitions have a row of their own.
const maxPartitionRows = 6

// minCellWidth is the least room of a column, in which a verdict still fits.
const minCellWidth = 9

// muchLonger is by how many ms a gap has to be longer than the shortest one to be marked as worse.
const muchLonger = 1000

// cell is what a row has in one column.
type cell struct {
	text    string
	worse   bool   // than another column's, by so much that it matters
	head    bool   // it names the column
	verdict string // it is this one
}

// String is the text with its mark, for readers without colours.
func (c cell) String() string {
	if c.worse {
		return c.text + " *"
	}
	return c.text
}

// comparisonRow is a line of the table. A row without cells is a heading.
type comparisonRow struct {
	label string
	cells []cell
}

// row makes a row of the text of a figure for each column.
func (c *Comparison) row(label string, text func(col *Column) string) comparisonRow {
	r := comparisonRow{label: label}
	for i := range c.Columns {
		one := cell{text: "-"}
		if c.Columns[i].ran() {
			one.text = text(&c.Columns[i])
		}
		r.cells = append(r.cells, one)
	}
	return r
}

// ranked is a row of numbers of which less is better: those that are more than margin above the
// least are marked. A negative number is none.
func (c *Comparison) ranked(label string, margin int64, of func(col *Column) int64, text func(int64) string) comparisonRow {
	r := c.row(label, func(col *Column) string {
		if n := of(col); n >= 0 {
			return text(n)
		}
		return "-"
	})
	least := int64(-1)
	for i := range c.Columns {
		if n := of(&c.Columns[i]); c.Columns[i].ran() && n >= 0 && (least < 0 || n < least) {
			least = n
		}
	}
	for i := range c.Columns {
		r.cells[i].worse = c.Columns[i].ran() && of(&c.Columns[i]) > least+margin
	}
	return r
}

// rows are the figures, as a reader wants them: what was lost, what stopped, how fast it was.
func (c *Comparison) rows() []comparisonRow {
	var rows []comparisonRow
	if c.any(func(col *Column) int64 { return col.Acked + col.Weak }) {
		rows = append(rows, comparisonRow{label: "Messages"},
			c.row("  acknowledged", func(col *Column) string { return text.Thousands(col.Acked) }),
			c.ranked("  lost", 0, func(col *Column) int64 { return col.Lost }, text.Thousands[int64]),
			c.ranked("  duplicated", 0, func(col *Column) int64 { return col.Duplicate }, text.Thousands[int64]),
			c.row("  weakly acknowledged", func(col *Column) string { return text.Thousands(col.Weak) }))
		if c.any(func(col *Column) int64 { return col.WeakLost }) {
			rows = append(rows, c.row("    of which lost", func(col *Column) string { return text.Thousands(col.WeakLost) }))
		}
	}
	if others := c.others(); len(others) > 0 {
		rows = append(rows, comparisonRow{label: "Other anomalies"})
		for _, class := range others {
			rows = append(rows, c.ranked("  "+string(class), 0, func(col *Column) int64 { return col.counted(class) }, text.Thousands[int64]))
		}
	}
	rows = append(rows, comparisonRow{label: "Operations"},
		c.row("  ok", func(col *Column) string { return text.Thousands(col.Ops.OK) }),
		c.row("  rejected", func(col *Column) string { return text.Thousands(col.Ops.Fail) }),
		c.row("  indeterminate", func(col *Column) string { return text.Thousands(col.Ops.Info) }),
		c.row("  never sent", func(col *Column) string { return text.Thousands(col.Ops.Starved) }))
	return append(rows, c.service()...)
}

// service are the rows about time: gaps and latencies.
func (c *Comparison) service() []comparisonRow {
	length := func(n int64) string { return latency(ms(n)) }
	gaps, speeds := []comparisonRow{{label: "Longest gap between successes"}}, []comparisonRow{{label: "Latency, p50 / p99"}}
	for _, f := range c.loaded() {
		gaps = append(gaps, c.ranked("  "+f, muchLonger, func(col *Column) int64 { return col.function(f).LongestGapMS }, length))
		if f == histories.Send {
			gaps = append(gaps, c.partitions(length)...)
		}
		speeds = append(speeds, c.row("  "+f, func(col *Column) string {
			g := col.function(f)
			return latency(fromMS(g.P50MS)) + " / " + latency(fromMS(g.P99MS))
		}))
	}
	return append(gaps, speeds...)
}

// partitions are the gaps of the first partitions that all columns have.
func (c *Comparison) partitions(length func(int64) string) []comparisonRow {
	var parts []int32
	for i := range c.Columns {
		for _, g := range c.Columns[i].Gaps {
			if !slices.ContainsFunc(c.Columns, func(col Column) bool { return col.ran() && col.gap(g.Part) < 0 }) {
				parts = append(parts, g.Part)
			}
		}
	}
	parts = slices.Compact(slices.Sorted(slices.Values(parts)))
	var rows []comparisonRow
	for _, part := range parts[:min(len(parts), maxPartitionRows)] {
		rows = append(rows, c.ranked(fmt.Sprintf("    partition %d", part), muchLonger, func(col *Column) int64 { return col.gap(part) }, length))
	}
	if more := len(parts) - maxPartitionRows; more > 0 {
		rows = append(rows, comparisonRow{label: fmt.Sprintf("    and %d more (see --json)", more)})
	}
	return rows
}

// columns writes the table.
func (p *printer) columns(c *Comparison) {
	verdict := comparisonRow{label: "Verdict"}
	for i := range c.Columns {
		verdict.cells = append(verdict.cells, cell{text: strings.ToUpper(c.Columns[i].Verdict), verdict: c.Columns[i].Verdict})
	}
	rows := append([]comparisonRow{verdict}, c.rows()...)
	labels := 0
	for _, r := range rows {
		if len(r.cells) > 0 {
			labels = max(labels, len(r.label))
		}
	}
	body := rows
	rows = append(c.headings(Width), body...)
	room, gap := p.textWidth()-labels, columnGap
	if lead(cellWidths(rows), gap) > room {
		gap = narrowGap
	}
	if lead(cellWidths(rows), gap) > room {
		room = max(room/len(c.Columns)-len(gap), minCellWidth)
		rows = append(c.headings(room), folded(body, room)...)
	}
	widths, marked := cellWidths(rows), false
	for _, r := range rows {
		line := fmt.Sprintf("%-*s", labels, r.label)
		for i, one := range r.cells {
			line += gap + p.style.cell(one) + strings.Repeat(" ", widths[i]-len([]rune(one.String())))
			marked = marked || one.worse
		}
		p.line("%s", strings.TrimRight(line, " "))
	}
	if marked {
		p.line("%s", p.style.dim("* clearly worse than another configuration"))
	}
}

// cellWidths returns how wide each column is. The first row has all cells.
func cellWidths(rows []comparisonRow) []int {
	widths := make([]int, len(rows[0].cells))
	for _, r := range rows {
		for i, one := range r.cells {
			widths[i] = max(widths[i], len([]rune(one.String())))
		}
	}
	return widths
}

// folded returns the rows with their latencies in two lines, where one has too little room.
func folded(rows []comparisonRow, room int) (out []comparisonRow) {
	for _, r := range rows {
		if !slices.ContainsFunc(r.cells, func(c cell) bool { return len(c.text) > room && strings.Contains(c.text, " / ") }) {
			out = append(out, r)
			continue
		}
		first, second := slices.Clone(r.cells), make([]cell, len(r.cells))
		for i := range first {
			if p50, p99, ok := strings.Cut(first[i].text, " / "); ok {
				first[i].text, second[i].text = p50+" /", p99
			}
		}
		out = append(out, comparisonRow{r.label, first}, comparisonRow{cells: second})
	}
	return out
}

// divided returns a word in parts that fit the room, if possible behind its signs.
func divided(word string, room int) (parts []string) {
	for len([]rune(word)) > room {
		part := string([]rune(word)[:room])
		if at := strings.LastIndexAny(part, "=.-,"); at > 0 {
			part = part[:at+1]
		}
		parts, word = append(parts, part), word[len(part):]
	}
	return append(parts, word)
}

// headings are the names of the columns, and below them their own options.
func (c *Comparison) headings(room int) []comparisonRow {
	var rows []comparisonRow
	for i := range c.Columns {
		lines := divided(c.Columns[i].Name, room)
		for _, o := range c.own(&c.Columns[i]) {
			lines = append(lines, divided(strings.ToValidUTF8(o, "?"), room)...)
		}
		for n, text := range lines {
			if n == len(rows) {
				rows = append(rows, comparisonRow{cells: make([]cell, len(c.Columns))})
			}
			rows[n].cells[i] = cell{text: text, head: true}
		}
	}
	return rows
}

// cell writes a cell as its meaning asks for.
func (s style) cell(c cell) string {
	switch {
	case c.text == "":
		return ""
	case c.head:
		return s.bold(c.text)
	case c.verdict != "":
		return s.verdict(c.verdict, c.text)
	case c.worse:
		return s.sgr("1;31", c.String())
	}
	return c.text
}
