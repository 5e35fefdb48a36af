package table

import (
	"fmt"
	"io"
	"strings"

	"github.com/assay-project/assay/report"
)

// predictionLineFormat has these columns: row, predicted size, lost messages, age of the oldest
// lost message, and status.
const predictionLineFormat = "%-42s %-16s %-13s %7s %s"

// PredictionHead writes the column headings of the table that compares predicted with measured data
// loss. Each row is one configuration in one failure scenario.
func PredictionHead(w io.Writer) error {
	_, err := fmt.Fprintf(w, predictionLineFormat+"\n", "row", "predicted", "lost", "oldest", "status")
	return err
}

// writePredictionText writes a line for each run.
func (r *Row) writePredictionText(w io.Writer) error {
	var b strings.Builder
	note := func(text string) {
		if text != "" {
			b.WriteString("    " + strings.Join(report.Wrap(text, 76), "\n    ") + "\n")
		}
	}
	id, status := r.ID, r.Status
	for i := range r.Cells {
		c := &r.Cells[i]
		size := (&prediction{risk: *r.Predicted}).effectiveRisk(c.Promoted).Size
		lost, oldest := fmt.Sprintf("%d of %d", c.Lost, c.Acked), "-"
		if c.Lost > 0 {
			oldest = fmt.Sprintf("%.1f s", float64(c.LostBeforeMS)/1e3)
		} else if c.Service == NotMeasured {
			lost = "not measured"
		}
		b.WriteString(strings.TrimRight(fmt.Sprintf(predictionLineFormat, id, size, lost, oldest, status), " ") + "\n")
		id, status = "", ""
		note(c.Reason)
		if c.violatesGuarantees() {
			note(fmt.Sprintf("the run is invalid, with the anomalies %v", c.Anomalies))
		}
		if len(c.Resembles) > 0 {
			note("it resembles " + strings.Join(c.Resembles, ", "))
		}
		if c.Run != "" {
			b.WriteString("    " + c.Run + "\n")
		}
	}
	if r.Reason != r.Cells[len(r.Cells)-1].Reason {
		note(r.Reason)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
