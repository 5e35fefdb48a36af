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

// RowStatus is what became of a row of the matrix.
type RowStatus string

// Statuses, from the one that decides a sum to the one that says least.
const (
	RowError       RowStatus = "error"       // the harness failed
	RowFail        RowStatus = "fail"        // the row is not as it has to be
	RowUnknown     RowStatus = "unknown"     // interrupted, or a checker could not decide
	RowPass        RowStatus = "pass"        // the runs showed what the row says
	RowUnsupported RowStatus = "unsupported" // this environment, or this machine, cannot run it
	RowTodo        RowStatus = "todo"        // nothing can run it yet
)

var rowStatuses = [...]RowStatus{RowError, RowFail, RowUnknown, RowPass, RowUnsupported, RowTodo}

// WorseRow returns the status that decides.
func WorseRow(a, b RowStatus) RowStatus {
	if slices.Index(rowStatuses[:], a) <= slices.Index(rowStatuses[:], b) {
		return a
	}
	return b
}

// MatrixRow is what became of a row of the matrix. Its fields are those of `assay matrix --json`.
type MatrixRow struct {
	ID         string    `json:"id"`
	What       string    `json:"what"`
	Expected   string    `json:"expected"`
	Got        string    `json:"got"`
	Status     RowStatus `json:"status"`
	Reason     string    `json:"reason"`      // why it did not pass; "" where it did
	Seeds      int       `json:"seeds"`       // that were run, of all cases
	FoundAfter int       `json:"found_after"` // seeds until all that must appear had appeared; 0: nothing must
	FailedSeed uint64    `json:"failed_seed"` // the one that was not as expected; 0: none, or not a single one
	WallMS     int64     `json:"wall_ms"`
	Runs       []string  `json:"runs"` // directories of the runs that were not as expected
}

// Matrix is what became of the matrix: the object of `assay matrix --json`.
type Matrix struct {
	Env         string      `json:"env"`
	Rows        []MatrixRow `json:"rows"`
	Pass        int         `json:"pass"`
	Fail        int         `json:"fail"`
	Unknown     int         `json:"unknown"`
	Error       int         `json:"error"`
	Unsupported int         `json:"unsupported"`
	Todo        int         `json:"todo"`
}

// NewMatrix counts the results of an environment.
func NewMatrix(env string, rows []MatrixRow) *Matrix {
	n := make(map[RowStatus]int)
	for i := range rows {
		n[rows[i].Status]++
	}
	s := &Matrix{Env: env, Rows: rows, Pass: n[RowPass], Fail: n[RowFail], Unknown: n[RowUnknown], Unsupported: n[RowUnsupported], Todo: n[RowTodo]}
	s.Error = len(rows) - s.Pass - s.Fail - s.Unknown - s.Unsupported - s.Todo // also a status that nobody knows
	return s
}

// Exit returns the exit code: 1 with an error, else 3 with a row that fails, else 2 with an unknown
// one or when nothing passed, else 0.
func (s *Matrix) Exit() int {
	switch {
	case s.Error > 0:
		return judge.ExitError
	case s.Fail > 0:
		return judge.ExitInvalid
	case s.Unknown > 0 || s.Pass == 0:
		return judge.ExitUnknown
	}
	return judge.ExitValid
}

// Text writes the row for a terminal: what it claims, what is expected, what came. Its id is only
// in the flag that runs a bad row again.
func (r *MatrixRow) Text(w io.Writer, term Terminal) error {
	const indent = 6
	p := newPrinter(term)
	verdict := map[RowStatus]string{RowPass: "valid", RowFail: "invalid", RowError: "error"}[r.Status]
	status := fmt.Sprintf("%-*s", indent-1, r.Status)
	claim := Wrap(clean(cmp.Or(r.What, r.ID)), p.textWidth()-len(status)-1)
	p.line("%s %s", p.style.verdict(cmp.Or(verdict, "unknown"), status), strings.Join(claim, "\n"+strings.Repeat(" ", indent)))
	if r.Status != RowUnsupported && r.Status != RowTodo {
		p.item(indent, "expected: "+r.Expected)
		p.item(indent, fmt.Sprintf("got: %s (%s, %.1f s)", r.Got, text.Count(int64(r.Seeds), "seed"), float64(r.WallMS)/1000))
	}
	p.item(indent, r.Reason)
	for _, run := range r.Runs {
		p.line("%*srun: %s", indent, "", clean(run))
	}
	if verdict != "valid" && r.Status != RowUnsupported && r.Status != RowTodo {
		p.line("%*srerun this row: --rows %s", indent, "", r.ID)
	}
	return p.flush(w)
}

// Text writes how many rows came to what.
func (s *Matrix) Text(w io.Writer) error {
	p := newPrinter(Terminal{})
	p.line("")
	p.paragraph(0, fmt.Sprintf("%s: %d pass, %d fail, %d unknown, %d error; %d unsupported in %s, %d todo",
		text.Count(int64(len(s.Rows)), "row"), s.Pass, s.Fail, s.Unknown, s.Error, s.Unsupported, s.Env, s.Todo))
	return p.flush(w)
}
