package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/text"
)

// ComparisonText writes a comparison for a terminal: losses and outages, a table with a column for
// each configuration, the reasons for their verdicts, and last the overall verdict.
func ComparisonText(w io.Writer, c *Comparison, term Terminal) error {
	p := newPrinter(term)
	for _, text := range []string{c.losses(), c.copies(), c.stops(), c.conditions()} {
		p.paragraph(0, text)
	}
	p.line("")
	p.columns(c)
	p.section("Reasons")
	for i := range c.Columns {
		p.basis(c, &c.Columns[i])
	}
	p.gap()
	p.again(&judge.Summary{Reproduce: c.Reproduce, Inexact: c.Inexact})
	p.gap()
	p.overall(c)
	return p.flush(w)
}

// overall writes the worst verdict. A comparison with allowed losses exits 0, but is not called valid.
func (p *printer) overall(c *Comparison) {
	worst, each := c.Exit, make([]string, len(c.Columns))
	for i := range c.Columns {
		col := &c.Columns[i]
		worst, each[i] = judge.WorseExit(worst, col.Exit), col.Name+": "+col.Verdict
	}
	p.verdictLine(judge.VerdictName(worst), c.Exit, strings.Join(each, ", "))
}

// each joins what is said of every column that has anything to say.
func (c *Comparison) each(say func(col *Column) string) string {
	var parts []string
	for i := range c.Columns {
		if c.Columns[i].ran() {
			parts = append(parts, c.Columns[i].Name+" "+say(&c.Columns[i]))
		}
	}
	return strings.Join(parts, "; ")
}

// any reports whether a number is not 0 in some column.
func (c *Comparison) any(of func(col *Column) int64) bool {
	return slices.ContainsFunc(c.Columns, func(col Column) bool { return of(&col) != 0 })
}

// losses says who lost what; "" where nobody sends.
func (c *Comparison) losses() string {
	if !c.any(func(col *Column) int64 { return col.Acked }) {
		return ""
	}
	what := " acknowledged messages" // said once
	return c.each(func(col *Column) string {
		phrase := fmt.Sprintf("lost %s of %s%s", orNone(col.Lost), text.Thousands(col.Acked), what)
		what = ""
		if col.WeakLost > 0 {
			phrase += fmt.Sprintf(", and %s of %s that were weakly acknowledged", text.Thousands(col.WeakLost), text.Thousands(col.Weak))
		}
		return phrase
	})
}

// copies says who stored messages twice; "" where nobody did.
func (c *Comparison) copies() string {
	if !c.any(func(col *Column) int64 { return col.Duplicate }) {
		return ""
	}
	return c.each(func(col *Column) string { return "duplicated " + orNone(col.Duplicate) })
}

func orNone(n int64) string {
	if n == 0 {
		return "none"
	}
	return text.Thousands(n)
}

// stops says how long each did not serve, by what the load does first: send, if it sends.
func (c *Comparison) stops() string {
	all := c.loaded()
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf("longest time without a successful %s: ", all[0]) +
		c.each(func(col *Column) string { return latency(ms(col.function(all[0]).LongestGapMS)) })
}

// conditions says what was the same for all.
func (c *Comparison) conditions() string {
	text := "all configurations ran the same workload and faults: " + strings.ReplaceAll(c.Nemesis, ",", ", ")
	if c.Nemesis == "none" {
		text = "all configurations ran the same workload, without faults"
	}
	if len(c.LeftOut) > 0 {
		text += "; faults omitted because some configurations do not support them: " + strings.Join(c.LeftOut, ", ")
	}
	return text
}

// basis says in a few words what the verdict of a column rests on, and where to look.
func (p *printer) basis(c *Comparison, col *Column) {
	phrase := headline(&col.Summary)
	switch {
	case col.Verdict == "valid":
		phrase = "no anomalies"
	case col.Verdict == "permitted" && col.Why != "":
		first := ordered(col.Anomalies)[0]
		phrase = fmt.Sprintf("%s x %s: %s", first.Class, text.Thousands(first.Count), exemptionText(col.exemption, col.Why))
	}
	p.item(2, fmt.Sprintf("%s: %s, %s", col.Name, col.Verdict, phrase))
	if len(col.Causes) > 0 {
		p.paragraph(4, col.Causes[0].Text)
	}
	if run := col.toSee(); run != "" {
		p.line("    %s show %s --anomaly 1", cmp.Or(c.Program, "assay"), run)
	}
}

// toSee is the first run with an anomaly; "" where there is none.
func (c *Column) toSee() string {
	if len(c.Seeds) == 0 && len(c.Anomalies) > 0 {
		return c.Run
	}
	for i := range c.Seeds {
		if len(c.Seeds[i].Anomalies) > 0 {
			return c.Seeds[i].Run
		}
	}
	return ""
}
