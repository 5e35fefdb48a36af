package table

import (
	"fmt"
	"io"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/report"
)

// lineFormat has these columns: row, system, lost messages, availability, latency and status.
const lineFormat = "%-21s %-9s %-10s %-20s %7s %s"

// Head writes the column headings of the table of data loss and availability.
func Head(w io.Writer) error {
	_, err := fmt.Fprintf(w, lineFormat+"\n", "row", "system", "lost", "availability", "latency", "status")
	return err
}

// Text writes a row, which is one acknowledgement level under one fault. It writes a line for each
// measured system (cell), and then the reason for the row's status.
func (r *Row) Text(w io.Writer) error {
	if r.Predicted != nil {
		return r.writePredictionText(w)
	}
	var b strings.Builder
	for i := range r.Cells {
		c, id, status := &r.Cells[i], r.ID, r.Status
		if i > 0 {
			id = ""
		}
		if i < len(r.Cells)-1 || status == Alone {
			status = ""
		}
		lost, availability := fmt.Sprintf("%d of %d", c.Lost, c.Acked), string(c.Service)
		switch c.Service {
		case NotMeasured:
			lost, availability = "-", "not measured"
		case FailsOver:
			availability += fmt.Sprintf(" in %.1f s", float64(c.FailoverMS)/1e3)
		case ServesOn:
			availability = "available, " + formatMillis(c.FaultUS)
			if c.PerSecond > 0 {
				lost, availability = fmt.Sprint(c.Lost), fmt.Sprintf("%d sends/s", c.PerSecond)
			}
		case Stops:
			availability += " until healed"
		}
		b.WriteString(strings.TrimRight(fmt.Sprintf(lineFormat, id, c.Target,
			lost, availability, formatMillis(c.CalmUS), status), " ") + "\n")
	}
	for i := range r.Cells {
		if c := &r.Cells[i]; c.Linearizable == checker.NotLinearizable && c.Lost == 0 {
			b.WriteString("    " + c.Target + " was not linearizable\n")
		}
	}
	for i := range r.Cells {
		if c := &r.Cells[i]; r.showsCopies && c.Service != NotMeasured {
			b.WriteString(formatRemark(c.Target + ": " + c.Acknowledgements.String()))
		}
	}
	if r.Reason != "" {
		b.WriteString(formatRemark(r.Reason))
	}
	for i := range r.Cells {
		if run := r.Cells[i].Run; run != "" {
			b.WriteString("    " + run + "\n")
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// formatRemark wraps and indents a text below a row.
func formatRemark(text string) string {
	return "    " + strings.Join(report.Wrap(text, 76), "\n    ") + "\n"
}

// formatMillis formats a latency, given in µs, as milliseconds with about two significant digits.
func formatMillis(us int64) string {
	switch {
	case us == 0:
		return "-"
	case us < 9950:
		return fmt.Sprintf("%.1f ms", float64(us)/1e3)
	}
	return fmt.Sprintf("%.0f ms", float64(us)/1e3)
}

// Text writes the table's footer: a legend, and the number of rows with each status.
func (t *Table) Text(w io.Writer) error {
	n := make(map[Status]int)
	for i := range t.Rows {
		n[t.Rows[i].Status]++
	}
	var counts []string
	for _, s := range []Status{Agree, Limit, Alone, Differ, Unknown, Error} {
		if n[s] > 0 {
			counts = append(counts, fmt.Sprintf(", %s: %d", s, n[s]))
		}
	}
	legend := "Latency is the median send latency before the fault. In sim, time is virtual."
	if len(t.Rows) > 0 && t.Rows[0].Predicted != nil {
		legend = "Each line is a run. Oldest is the age of the oldest lost message at the first fault."
	}
	_, err := fmt.Fprintf(w, "\n%s\nrows: %d%s (exit %d)\n", legend, len(t.Rows), strings.Join(counts, ""), t.Matrix().Exit())
	return err
}
