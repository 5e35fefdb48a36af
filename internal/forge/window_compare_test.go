// Comparing the verdicts on a forged history with and without event logs.

package forge

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/assay-project/assay/checker"
	judging "github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// comparison is a forged history, checked with event logs (inside) and without them (outside).
type comparison struct {
	base            *simulation
	edit            *edit
	op              *histories.Op // the completion at which the edit was applied, before the edit
	where           placement
	forged          *recorded.Run
	inside, outside judging.Judgement
}

// violations returns the anomalies that are forbidden with event logs, except for invariants.
func (c *comparison) violations() (all, ofClass []checker.Anomaly) {
	for _, a := range c.inside.Report.Anomalies() {
		if _, permitted, _ := c.inside.Exemption(&a); permitted || a.Class == checker.Invariant {
			continue
		}
		all = append(all, a)
		if a.Class == c.edit.class {
			ofClass = append(ofClass, a)
		}
	}
	return all, ofClass
}

// excuse returns why a violation does not count without event logs, or "" if it is forbidden or
// unspecified there.
func (c *comparison) excuse(a *checker.Anomaly) string {
	for _, b := range c.outside.Report.Anomalies() {
		if b.Class != a.Class || b.Part != a.Part || !slices.Equal(b.Values, a.Values) || !slices.Equal(b.Witnesses, a.Witnesses) {
			continue
		}
		why, permitted, doubtful := c.outside.Exemption(&b)
		if !permitted || doubtful {
			return ""
		}
		return fmt.Sprintf("excused by %q: %s", why.Name, why)
	}
	return "not reported"
}

// excusesAll reports whether there are violations, and none of them counts without event logs.
func (c *comparison) excusesAll(violations []checker.Anomaly) bool {
	return len(violations) > 0 && !slices.ContainsFunc(violations, func(a checker.Anomaly) bool { return c.excuse(&a) == "" })
}

// describe shows the first excused anomaly of each class.
func (c *comparison) describe(excused []checker.Anomaly) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s at op %d (%s, partition %d, %s), %s: invalid with event logs, %s without\nrun: %s",
		c.edit.name, c.op.Index, c.op.F, c.op.Part, histories.Seconds(c.op.Time), c.where, c.outside.Verdict(), c.base.manifest.Reproduce)
	shown := make(map[checker.Class]bool)
	for i := range excused {
		if a := &excused[i]; !shown[a.Class] && c.exceptionsFor(excused[i:i+1]) == nil {
			shown[a.Class] = true
			fmt.Fprintf(&b, "\n%s: %s\n\t%s", a.Class, a.Explanation, c.excuse(a))
		}
	}
	return b.String()
}

// Columns of a tally, besides the verdicts without event logs.
const (
	colForged    = "forged"
	colInvariant = "invariant only" // INVALID with event logs, but not compared
	colInside    = "INVALID inside" // the forged class is forbidden with event logs
	colOther     = "other class"    // only other classes are
	colMasked    = "masked"         // excused without event logs, but something else decides the verdict
	colExcepted  = "excepted"
	colFailed    = "failed"
)

// tally counts forged histories. A row is a class, a placement or an exception.
type tally map[cell]int

type cell struct{ row, column string }

func (n tally) add(c *comparison, column string) {
	for _, row := range []string{string(c.edit.class), string(c.where), "total"} {
		n[cell{row, column}]++
	}
}

func (n tally) String() string {
	columns := []string{colForged, colInvariant, colInside, colOther, "invalid", "unknown", "permitted", "valid", colMasked, colExcepted, colFailed}
	var rows []string
	for _, class := range excusableClasses() {
		rows = append(rows, string(class))
	}
	for _, where := range placements() {
		rows = append(rows, string(where))
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "invalid, unknown, permitted and valid are the verdicts without event logs\nclass\t%s\n", strings.Join(columns, "\t"))
	for _, row := range append(rows, "total") {
		fmt.Fprint(w, row)
		for _, column := range columns {
			fmt.Fprintf(w, "\t%d", n[cell{row, column}])
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // a strings.Builder does not fail
	for _, x := range exceptions() {
		fmt.Fprintf(&b, "exception %s, used %d times: %s\n", x.name, n[cell{x.name, colExcepted}], x.reason)
	}
	return b.String()
}
