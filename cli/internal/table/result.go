package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/report"
)

// Status says whether the cells of a row agree. A row is one acknowledgement level under one fault.
// It has a cell with the measurements of a real system, and another with those of the reference
// broker.
type Status string

// The statuses of a row.
const (
	Agree   Status = "agree"   // both systems have the same loss and availability outcomes
	Limit   Status = "limit"   // they differ by a known limitation that table.yaml lists
	Alone   Status = "alone"   // only one system was selected
	Differ  Status = "differ"  // an unexplained difference, or a violated guarantee
	Unknown Status = "unknown" // a cell is not measured
	Error   Status = "error"   // the harness failed
)

// Table is the output of `assay matrix --target ... --json`.
type Table struct {
	Rows []Row `json:"rows"`
}

// Row is the result for one acknowledgement level under one fault.
type Row struct {
	ID     string `json:"id"`
	Status Status `json:"status"`
	Reason string `json:"reason,omitempty"` // explains the status, or adds a remark
	Cells  []Cell `json:"cells"`            // the real system's cell comes first
	// Predicted is set in a row of Predictions, which has a cell for each seed.
	Predicted *contract.Risk `json:"predicted,omitempty"`

	showsCopies bool // Text prints each cell's Acknowledgements
}

// compare compares the cells of a row, and returns the result with its status.
func (r *rowSpec) compare(cells []Cell) Row {
	out := Row{ID: r.id, Cells: cells, showsCopies: r.fault.Copies}
	known, unexplained := r.classifyDifferences(cells)
	for i := range cells {
		if c := &cells[i]; c.Service == NotMeasured && out.Status != Error {
			out.Status, out.Reason = Unknown, c.Target+": "+c.Reason
			if c.Verdict == judge.VerdictName(judge.ExitError) {
				out.Status = Error
			}
		}
	}
	switch {
	case len(unexplained) > 0 && out.Status != Error:
		out.Status, out.Reason = Differ, strings.Join(unexplained, "; ")
	case out.Status != "":
	case len(cells) == 1 && len(known) == 0:
		out.Status = Alone
	default:
		out.Status = Agree
		for _, diff := range known {
			out.Reason = strings.TrimSpace(out.Reason + " " + diff.Why[0])
			if len(diff.Real) > 0 {
				out.Status = Limit
			}
		}
	}
	return out
}

// classifyDifferences returns the known differences that apply to a row's cells, and a description
// of each unexplained one.
func (r *rowSpec) classifyDifferences(cells []Cell) (known []*knownDifference, unexplained []string) {
	addDifference := func(c *Cell, outcome, description string) {
		i := slices.IndexFunc(r.file.Limits, func(diff knownDifference) bool {
			return slices.Contains(diff.Rows, r.id) && slices.Contains(diff.Real, outcome)
		})
		if i < 0 || c.Target == reference.Name {
			unexplained = append(unexplained, description)
		} else if diff := &r.file.Limits[i]; !slices.Contains(known, diff) {
			known = append(known, diff)
		}
	}
	for i := range cells {
		if c := &cells[i]; c.violatesGuarantees() {
			addDifference(c, outcomeInvalid, fmt.Sprintf("%s violated its guarantees: %v", c.Target, c.Anomalies))
		}
	}
	if len(cells) < 2 || cells[0].Service == NotMeasured || cells[1].Service == NotMeasured {
		return known, unexplained
	}
	for i, diff := range r.file.Limits {
		if len(diff.Real) == 0 && slices.Contains(diff.Rows, r.id) {
			known = append(known, &r.file.Limits[i])
		}
	}
	realOutcomes, referenceOutcomes := cells[0].outcomes(), cells[1].outcomes()
	for i := range realOutcomes {
		if realOutcomes[i] != referenceOutcomes[i] {
			addDifference(&cells[0], realOutcomes[i], fmt.Sprintf("%s %s, but the reference broker %s",
				cells[0].Target, describeOutcome(realOutcomes[i]), describeOutcome(referenceOutcomes[i])))
		}
	}
	return known, unexplained
}

// describeOutcome turns a label from Cell.outcomes into a verb phrase.
func describeOutcome(outcome string) string {
	phrases := map[string]string{
		outcomeLoses:     "loses messages",
		outcomeKeeps:     "loses nothing",
		string(ServesOn): "stays available",
	}
	return cmp.Or(phrases[outcome], outcome)
}

// Matrix converts the table to a report.Matrix, which computes the exit code and writes JUnit XML.
func (t *Table) Matrix() *report.Matrix {
	rowStatuses := map[Status]report.RowStatus{Differ: report.RowFail, Unknown: report.RowUnknown, Error: report.RowError}
	var rows []report.MatrixRow
	for _, r := range t.Rows {
		rows = append(rows, report.MatrixRow{
			ID: r.ID, Expected: string(Agree), Got: string(r.Status),
			Status: cmp.Or(rowStatuses[r.Status], report.RowPass), Reason: r.Reason,
		})
	}
	return report.NewMatrix("table", rows)
}

// Save writes a result into a directory, where Merge finds it.
func (s *Sheet) Save(t *Table, dir string) error { return s.choice.Shard.Save(dir, "table", t) }

// Merge fills the rows from the results that Save wrote, cell by cell, and compares them again. If
// a cell has several results, it uses the worst. It ignores results that were measured with other
// options or plans.
func (s *Sheet) Merge(dirs []string) (*Table, error) {
	stored, err := loadCells(dirs)
	if err != nil {
		return nil, err
	}
	t := new(Table)
	for i := range s.rows {
		r := &s.rows[i]
		var cells []Cell
		for _, spec := range s.choice.specs(r) {
			want := unmeasuredCell(&spec, "no shard has run it")
			worst := want
			for _, c := range stored[r.id] {
				same := c.Target == want.Target && c.Env == want.Env && c.Setup == want.Setup &&
					c.Version == cmp.Or(want.Version, c.Version)
				if same && (worst.Seeds == 0 || c.worseThan(&worst)) {
					worst = c
				}
			}
			cells = append(cells, worst)
		}
		t.Rows = append(t.Rows, r.compare(cells))
	}
	return t, nil
}

// loadCells reads the saved cells in dirs, keyed by row ID.
func loadCells(dirs []string) (map[string][]Cell, error) {
	shards, err := series.Load[Table](dirs, "table", "assay matrix --target")
	cells := make(map[string][]Cell)
	for _, s := range shards {
		for _, r := range s.Result.Rows {
			cells[r.ID] = append(cells[r.ID], r.Cells...)
		}
	}
	return cells, err
}
