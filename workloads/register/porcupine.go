package register

// This file has Porcupine check each register a second time, and draw its anomalies.

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/histories"
)

var _ checker.Drawer = linearizabilityChecker{}

// crossCheck compares the register's anomalies with Porcupine's result, and counts the operations
// that Porcupine decided. It leaves out the reads that may be stale, unless they are anomalies even so.
func (r *register) crossCheck(ctx context.Context, search *linear.RegisterSearch) {
	ops := make([]linear.RegisterOp, 0, len(r.accesses))
	var checked int64
	for _, a := range r.accesses {
		isReported := func(anomaly checker.Anomaly) bool { return anomaly.Response == a.done.Index }
		if !a.mustBeCurrent && (!a.anomalous || !slices.ContainsFunc(r.anomalies, isReported)) {
			continue
		}
		if a.completedAs(histories.Fail) && !a.isMismatch {
			continue
		}
		ops = append(ops, linear.RegisterOp{Invoke: a.invoke, Done: a.done})
		if a.hasResult() {
			checked++
		}
	}
	verdict, l := search.Check(ctx, ops), &r.res.Linearizability
	if verdict == checker.Unknown {
		return
	}
	l.Porcupine += checked
	hasAnomaly := len(r.anomalies) > 0
	isDecided := hasAnomaly || r.undecided == ""
	if isDecided && hasAnomaly != (verdict == checker.Invalid) {
		l.Reason = cmp.Or(l.Reason, fmt.Sprintf("assay's search and Porcupine disagree about register %d, which is a bug in assay", r.key))
	}
}

// Visualize implements checker.Drawer. It draws the partition's first anomaly, or else the first
// violation among all operations.
func (c linearizabilityChecker) Visualize(ctx context.Context, h histories.Reader, part int32, w io.Writer) error {
	res := c.Check(ctx, h)
	candidates := res.Anomalies
	if witness := res.Linearizability.Witness; witness != nil {
		candidates = append(candidates, *witness)
	}
	i := slices.IndexFunc(candidates, func(a checker.Anomaly) bool { return a.Part == part })
	if i < 0 {
		return fmt.Errorf("drawing partition %d: its registers have no violation", part)
	}
	page := linear.VisualizeEach(ctx, h, candidates[i:i+1])[0]
	if page == nil {
		return fmt.Errorf("drawing partition %d: the violation involves too many operations", part)
	}
	if _, err := w.Write(page); err != nil {
		return fmt.Errorf("writing the linearizability visualization: %w", err)
	}
	return nil
}
