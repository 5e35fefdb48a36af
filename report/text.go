package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Bounds of the width of wrapped lines, in columns. Longer lines are hard to read, and in shorter
// ones a table has no room.
const (
	minTextWidth = 60
	maxTextWidth = 110
)

// minLastColumn is what the last column of a table needs at least beside the others.
const minLastColumn = 24

// Terminal describes where a text is written to. The zero value is a file or a pipe.
type Terminal struct {
	Color bool // whether it shows colours
	Width int  // in columns; 0: not a terminal
}

// What is between the columns of a table, and where room is short.
const (
	columnGap = "   "
	narrowGap = "  "
)

// underIndent is where a last column begins that has lines of its own.
const underIndent = 6

// maxFaultLines bounds the list of faults on a terminal; the rest is in the HTML report.
const maxFaultLines = 24

// Text writes the summary of one run, for a terminal. Its last line is the command that runs the
// experiment again. st may be the zero Stats when there is no history to measure.
func Text(w io.Writer, d *Document, st *Stats, term Terminal) error {
	p := newPrinter(term)
	s := &d.Summary
	p.paragraph(0, notPromised(s))
	p.verdict(s)
	for _, warning := range notes(d) {
		p.lead("note:", p.style.bold("note:"), " "+warning)
	}
	p.unknown(s)
	p.anomalies(d)
	p.indented(functionRows("Operations", st), 1)
	p.gaps(st)
	p.staleness(d.Checkers)
	p.indented(ladderRows(s), 1)
	if droppedPart(&s.Ops) < muchDropped { // more than that is in the notes above
		p.paragraph(2, dropped(&s.Ops))
	}
	if d.Drawn != "" {
		p.line("")
		p.paragraph(0, d.Drawn)
	}
	p.faults(s.Faults)
	p.times(s)
	p.kept(d)
	if s.Reproduce != "" {
		p.again(s)
	}
	return p.flush(w)
}

// again prints the command that runs the same experiment again.
func (p *printer) again(s *judge.Summary) {
	how := "run it again, and it does the same:"
	if s.Inexact != "" {
		how = fmt.Sprintf("run it again; its course may differ in detail (%s):", s.Inexact)
	}
	p.line("")
	p.line("%s", p.style.dim(how))
	p.line("%s", s.Reproduce)
}

// printer collects lines.
type printer struct {
	b     strings.Builder
	style style
	width int // 0: no terminal
}

func newPrinter(term Terminal) *printer { return &printer{style: style(term.Color), width: term.Width} }

// textWidth is the width of wrapped text.
func (p *printer) textWidth() int {
	if p.width == 0 {
		return maxTextWidth
	}
	return min(max(p.width, minTextWidth), maxTextWidth)
}

// flush writes all lines to w.
func (p *printer) flush(w io.Writer) error {
	_, err := io.WriteString(w, p.b.String())
	return err
}

func (p *printer) line(format string, args ...any) {
	fmt.Fprintf(&p.b, format, args...)
	p.b.WriteByte('\n')
}

// paragraph writes wrapped text, indented. It writes nothing for an empty text.
func (p *printer) paragraph(indent int, text string) {
	for _, l := range Wrap(clean(text), p.textWidth()-indent) {
		p.line("%s%s", strings.Repeat(" ", indent), l)
	}
}

func (p *printer) section(title string) {
	p.line("")
	p.line("%s", p.style.bold(title))
}

func (p *printer) verdict(s *judge.Summary) {
	text := fmt.Sprintf(" (exit %d): %s", s.Exit, headline(s))
	if s.Interrupted && s.Verdict != "unknown" {
		text += "; the run was interrupted"
	}
	word := strings.ToUpper(s.Verdict)
	p.lead(word, p.style.verdict(s.Verdict, word), text)
}

// lead writes a paragraph whose first word is painted.
func (p *printer) lead(word, painted, rest string) {
	text := strings.Join(Wrap(clean(word+rest), p.textWidth()), "\n")
	p.line("%s%s", painted, strings.TrimPrefix(text, word))
}

// unknown lists what could not be decided; the first reason is in the headline when the verdict is
// Unknown.
func (p *printer) unknown(s *judge.Summary) {
	rest := s.Unknown
	if !s.Interrupted {
		rest = rest[min(1, len(rest)):]
	}
	rest = append(slices.Clone(rest), s.Incomplete...)
	if len(rest) == 0 {
		return
	}
	p.section("Not decided")
	for _, reason := range rest {
		p.paragraph(2, reason)
	}
}

func (p *printer) anomalies(d *Document) {
	if len(d.Summary.Anomalies) == 0 {
		return
	}
	p.section("What went wrong")
	above := make(map[checker.Class]bool) // what is excluded stands before its permitted cause
	for _, a := range ordered(d.Summary.Anomalies) {
		p.line("  %s x %s, %s", p.style.bold(string(a.Class)), group(a.Count), p.style.permitted(a.Permitted, a.Doubtful))
		n, f := d.first(&a)
		above[a.Class] = true
		if above[a.Follows] && f != nil && !d.Removed {
			p.paragraph(6, fmt.Sprintf("about the same messages as the %s above; in full with --anomaly %d", a.Follows, n))
			continue
		}
		if f == nil {
			p.paragraph(6, a.Explanation)
			continue
		}
		p.paragraph(6, f.Explanation)
		if f.Why != "" {
			p.paragraph(6, "contract: "+f.Why)
		}
		hint := ""
		if !d.Removed {
			hint = fmt.Sprintf("; in full with --anomaly %d", n)
		}
		if len(f.Witnesses) > 0 {
			p.paragraph(6, "witnesses: op "+joinFirst(f.Witnesses, 8)+hint)
		}
	}
}

// joinFirst lists the first items, and says how many more there are.
func joinFirst[T any](items []T, most int) string {
	var parts []string
	for _, item := range items[:min(len(items), most)] {
		parts = append(parts, fmt.Sprint(item))
	}
	text := strings.Join(parts, ", ")
	if len(items) > most {
		text += fmt.Sprintf(" and %d more", len(items)-most)
	}
	return text
}

// functionRows is a table of the operations by function. title is the first cell of its head.
func functionRows(title string, st *Stats) [][]string {
	rows := [][]string{{title, "ok", "weak", "info", "fail", "p50", "p90", "p99", "max"}}
	for i := range st.Functions {
		f := &st.Functions[i]
		row := []string{f.F, group(f.Ops.OK), group(f.Ops.Weak), group(f.Ops.Info), group(f.Ops.Fail), "-", "-", "-", "-"}
		if q := f.Latency; f.Ops.OK+f.Ops.Weak > 0 {
			row = append(row[:5], latency(q.P50), latency(q.P90), latency(q.P99), latency(q.Max))
		}
		rows = append(rows, row)
	}
	return rows
}

// indented writes an empty line, and a table whose rows are indented below its head. It writes
// nothing if there is no row below the head.
func (p *printer) indented(rows [][]string, rightFrom int) {
	if len(rows) < 2 {
		return
	}
	for _, row := range rows[1:] {
		row[0] = "  " + row[0]
	}
	p.line("")
	p.table(rows, rightFrom)
}

// table writes rows aligned, the first one bold; columns from rightFrom on are right-aligned. A
// left-aligned last column is wrapped; where the others leave it no room, it has lines of its own.
func (p *printer) table(rows [][]string, rightFrom int) {
	widths := columnWidths(rows)
	last := len(widths) - 1
	if last >= rightFrom {
		p.grid(rows, rightFrom)
		return
	}
	gap := columnGap
	if p.textWidth()-lead(widths[:last], gap) < minLastColumn {
		gap = narrowGap
	}
	start := lead(widths[:last], gap)
	under := p.textWidth()-start < minLastColumn
	if under {
		start = underIndent
	}
	for r, row := range rows {
		text, more := aligned(row[:last], widths, rightFrom, gap), Wrap(row[last], p.textWidth()-start)
		if len(more) > 0 && (!under || r == 0) { // the head of the column stays where there is none
			text += strings.Repeat(" ", lead(widths[:last], gap)-len([]rune(text))) + more[0]
			more = more[1:]
		}
		p.row(r == 0, text)
		for _, l := range more {
			p.line("%s%s", strings.Repeat(" ", start), l)
		}
	}
}

// grid writes rows aligned, as table does, and wraps nothing.
func (p *printer) grid(rows [][]string, rightFrom int) {
	widths := columnWidths(rows)
	for r, row := range rows {
		p.row(r == 0, aligned(row, widths, rightFrom, columnGap))
	}
}

func columnWidths(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], len([]rune(cell)))
		}
	}
	return widths
}

func (p *printer) row(head bool, text string) {
	text = strings.TrimRight(text, " ")
	if head {
		text = p.style.bold(text)
	}
	p.line("%s", text)
}

// lead is how wide columns are, with the gaps after them.
func lead(widths []int, gap string) int {
	n := 0
	for _, w := range widths {
		n += w + len(gap)
	}
	return n
}

// aligned joins the cells of a row.
func aligned(row []string, widths []int, rightFrom int, gap string) string {
	var b strings.Builder
	for i, cell := range row {
		pad := strings.Repeat(" ", widths[i]-len([]rune(cell)))
		if i >= rightFrom {
			cell = pad + cell
		} else {
			cell += pad
		}
		b.WriteString(cell + gap)
	}
	return b.String()
}

// opLine writes an op, and wraps it where there is a terminal; elsewhere an op is one line, for
// grep. paint may be nil.
func (p *printer) opLine(op *histories.Op, text string, paint func(string) string) {
	if paint == nil {
		paint = func(s string) string { return s }
	}
	lead := fmt.Sprintf("%s  op %-7d ", stamp(op), op.Index)
	lines := []string{text}
	if p.width > 0 {
		lines = Wrap(text, max(p.width-len(lead), minLastColumn))
	}
	for i, l := range lines {
		if i > 0 {
			lead = strings.Repeat(" ", len(lead))
		}
		p.line("%s", paint(lead+l))
	}
}

func (p *printer) gaps(st *Stats) {
	p.paragraph(2, st.Topics)
	for i := range st.Functions {
		if f := &st.Functions[i]; f.Gap.Length() > 0 {
			p.line("  longest %s", gapText(f))
			if f.F == histories.Send {
				p.partitions(st.Parts, f.Gap.Length())
			}
		}
	}
}

func gapText(f *FunctionStats) string {
	return fmt.Sprintf("time without an ok %s: %s, from %s to %s", f.F, latency(f.Gap.Length()), seconds(f.Gap.From), seconds(f.Gap.To))
}

// partitions lists the longest times without an ok send to each partition where some of them
// stopped while others went on.
func (p *printer) partitions(all []PartGap, together time.Duration) {
	const (
		long = time.Second // shorter ones come by chance
		most = 12          // partitions
	)
	var parts []string
	stopped := false
	for _, g := range all {
		stopped = stopped || g.Gap.Length() >= max(long, 4*together)
		parts = append(parts, fmt.Sprintf("%d: %s", g.Part, latency(g.Gap.Length())))
	}
	if n := len(parts) - most; n > 0 {
		parts = append(parts[:most], fmt.Sprintf("and %d more", n))
	}
	if stopped {
		p.paragraph(2, "longest time without an ok send by partition: "+strings.Join(parts, ", "))
	}
}

// staleness says how far behind the polls were, where they were, and how long messages with keys
// waited.
func (p *printer) staleness(checkers []CheckerNote) {
	for i := range checkers {
		if behind, missed := checkers[i].Figures["stalest_poll_ms"], checkers[i].Figures["stalest_poll_messages"]; behind > 0 {
			p.line("  the stalest poll missed %s acknowledged up to %s before it", count(int64(missed), "message"), latency(time.Duration(behind*1e6)))
		}
		if wait := checkers[i].Figures["longest_key_wait_ms"]; wait > 0 {
			p.line("  longest time until a message with a key was acknowledged, with all its tries: %s", latency(time.Duration(wait*1e6)))
		}
	}
}

func (p *printer) faults(faults []judge.FaultRecord) {
	rows := [][]string{{"Faults", "target", "nodes", "at", "lasted", "ok/tried", "effect"}}
	for i := range faults[:min(len(faults), maxFaultLines)] {
		rows = append(rows, faultRow(&faults[i]))
	}
	p.indented(rows, len(rows[0]))
	if len(faults) > maxFaultLines {
		p.line("  and %d more, in the report", len(faults)-maxFaultLines)
	}
}

// faultRow has a fault's name, target, nodes, time, length, ok of tried ops, and effect.
func faultRow(f *judge.FaultRecord) []string {
	return []string{
		f.Name, cmp.Or(f.Target, "-"), cmp.Or(nodeList(f.Nodes), "-"), seconds(ms(f.AtMS)), lasted(f),
		group(f.OK) + "/" + group(f.Tried), clean(effectText(f)),
	}
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// lasted is how long a fault was on; an instant has no length.
func lasted(f *judge.FaultRecord) string {
	if f.HealedMS < 0 {
		return "to the end"
	}
	if f.HealedMS <= f.AtMS {
		return "-"
	}
	return seconds(ms(f.HealedMS - f.AtMS))
}

func effectText(f *judge.FaultRecord) string {
	switch {
	case f.Err != "" && f.Effect != "":
		return f.Effect + "; error: " + f.Err
	case f.Err != "":
		return "error: " + f.Err
	case f.Effect == "" && f.HealedMS < 0:
		return "not known: the run ended first"
	case f.Effect == "":
		return "none"
	}
	return f.Effect
}

func nodeList(nodes []string) string { return strings.Join(nodes, ",") }

func (p *printer) times(s *judge.Summary) {
	if s.VirtualMS == 0 && s.WallMS == 0 {
		return
	}
	p.line("")
	text := fmt.Sprintf("took %s", seconds(ms(s.WallMS)))
	if s.Env == "sim" && s.VirtualMS > 0 {
		text = fmt.Sprintf("%s of virtual time in %s", seconds(ms(s.VirtualMS)), seconds(ms(s.WallMS)))
	}
	if name := system(s); name != "" {
		text = fmt.Sprintf("%s, mode %s, in %s: %s", clean(name), clean(s.Mode), clean(s.Env), text)
	}
	p.line("%s, judged in %s", text, seconds(ms(s.CheckMS)))
}

// kept says where the run is and what to do with it.
func (p *printer) kept(d *Document) {
	run := d.Summary.Run
	switch {
	case run == "":
	case d.Removed:
		p.line("nothing to look at, so the run was not kept (--keep always keeps it)")
	default:
		what := "report.html, history.jsonl"
		if d.NoReport {
			what = "history.jsonl"
		}
		p.line("kept in %s (%s)", run, what)
		if len(d.Findings) > 0 {
			p.line("look closer: %s show %s %s", d.program(), run, showFlags(d))
		}
	}
}

// showFlags proposes the anomaly that is listed first, and the first message that one names.
func showFlags(d *Document) string {
	first := 0
	for _, a := range ordered(d.Summary.Anomalies) {
		n, f := d.first(&a)
		if first = cmp.Or(first, n); f != nil && len(f.Values) > 0 {
			return fmt.Sprintf("--anomaly %d   or --message %d", first, f.Values[0])
		}
	}
	return fmt.Sprintf("--anomaly %d", max(first, 1))
}
