// Package linear checks whether each partition is a linearizable append-only log. It finds
// stale-read and nonlinearizable anomalies. Package delivery reports duplicates.
//
// In the model, an acknowledged send appends its message, at its offset, at one instant between
// invocation and completion. A read returns the contents of the log at one such instant. An
// indeterminate or weakly acknowledged send may take effect at any time after its invocation, and
// so may a duplicate of a message. These count only if a read returned them. Incomplete reads are
// ignored. Offsets may have gaps, as in Kafka: only their order matters.
//
// Two algorithms decide whether an order exists, and must agree: an exact sweep in O(n log n)
// (sweep.go), and Porcupine, which gets the history in pieces (pieces.go). Porcupine also confirms
// and visualizes a window of operations around a violation.
//
// Anomalies come only from the operations whose linearizability the configuration guarantees. The
// result for all operations is in Result.Linearizability (whole.go).
//
// The package also has Porcupine's model of a register (register.go), with which the register
// workload cross-checks its own algorithm.
package linear

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/anishathalye/porcupine"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// DefaultPorcupineOps is the default of Config.PorcupineOps.
const DefaultPorcupineOps = 5000

// Config says what to check.
type Config struct {
	// ReadsUnderLoad also checks the polls during the workload. Set it if the configuration
	// guarantees linearizable reads. The final reads, which follow the faults, are always checked.
	ReadsUnderLoad bool
	// Counts is a filter that reports whether to check a poll, given its partition and the times of
	// its invocation and completion in ns. If it is nil, all polls are checked.
	Counts func(part int32, call, done int64) bool
	// StableLeader, if not nil, selects further polls to check, by the node that served them.
	StableLeader func(part int32, node string, call, done int64) bool
	// PorcupineOps limits the operations in one Porcupine search. A longer partition is checked in
	// pieces. Zero means DefaultPorcupineOps, and a negative value disables the cross-check.
	PorcupineOps int
}

// Checker checks linearizability.
//
// Result.Figures has the number of anomalies of each class, and:
//
//   - linear_ops: operations that were checked for anomalies
//   - porcupine_ops: operations that Porcupine checked as well
//   - porcupine_confirmed: violations that Porcupine confirmed in a window
type Checker struct {
	cfg      Config
	disabled rules // rules that a test has switched off
}

var (
	_ checker.Checker  = (*Checker)(nil)
	_ checker.Drawer   = (*Checker)(nil)
	_ checker.Follower = (*Checker)(nil)
)

// New returns the checker.
func New(cfg Config) *Checker {
	cfg.PorcupineOps = cmp.Or(cfg.PorcupineOps, DefaultPorcupineOps)
	return &Checker{cfg: cfg}
}

// Name implements checker.Checker.
func (*Checker) Name() string { return "linear" }

// FollowsLoss returns the classes that can be side effects of a loss: later reads lack messages
// that earlier ones returned.
func (*Checker) FollowsLoss() []checker.Class {
	return []checker.Class{checker.Nonlinearizable, checker.StaleRead}
}

// Check implements checker.Checker. The verdict is Unknown if no message was acknowledged. It is
// also Unknown if there is no read to check, unless log corruption prevented the reads and other
// replicas have every message. A Porcupine search that reaches its step limit does not change the
// verdict.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return checker.Result{Reason: err.Error(), Linearizability: unchecked(err.Error())}
	}
	cs := &checkState{run: run, checker: c, findings: finding.NewMessageSet(run)}
	reads, m := 0, &model{}
	var partial []*recorded.Part // those with operations that the verdict does not cover
	for p := range finding.UntilCanceled(ctx, &cs.findings, run.Parts) {
		m = c.buildAndSweep(run, p, guaranteedOperations, m.entries)
		reads += m.reads
		decided := cs.checkPartition(ctx, m)
		if m.countExempt() > 0 {
			partial = append(partial, p)
		} else {
			cs.addWholeResult(m, decided)
		}
	}
	if reads == 0 && !allSurviveOnOtherReplicas(run) {
		cs.findings.AddInconclusive("no final read, and no usable read during the workload")
	}
	cs.findings.SetMetric("linear_ops", float64(cs.ops))
	cs.findings.SetMetric("porcupine_ops", float64(cs.decided))
	cs.findings.SetMetric("porcupine_confirmed", float64(cs.confirmed))
	result := cs.findings.Result()
	cs.checkAllOperations(ctx, partial, m.entries)
	if result.Reason != "" {
		cs.whole.Add(unchecked(result.Reason))
	}
	result.Linearizability = cs.whole
	return result
}

// allSurviveOnOtherReplicas reports whether every partition in use is unreadable only because its
// leader's log is corrupt, while other replicas hold all its messages.
func allSurviveOnOtherReplicas(run *recorded.Run) bool {
	found := false
	for _, p := range run.Parts {
		if p.Over.Is() || len(p.Sends) == 0 {
			continue
		}
		if !run.Elsewhere(p) {
			return false
		}
		found = true
	}
	return found
}

// buildAndSweep builds and sweeps the model of one partition. One acknowledgement with a wrong
// offset makes all later reads look stale. So if the sweep finds violations, the model is rebuilt
// with each such acknowledgement as a single violation.
func (c *Checker) buildAndSweep(run *recorded.Run, p *recorded.Part, scope scope, buf []entry) *model {
	m := c.build(run, p, scope, buf, nil)
	m.sweep()
	if len(m.violations) == 0 {
		return m
	}
	if actualOffsets := findMovedSends(run, p); len(actualOffsets) > 0 {
		m = c.build(run, p, scope, m.entries, actualOffsets)
		m.sweep()
	}
	return m
}

// checkState is the state of one call of Check.
type checkState struct {
	run      *recorded.Run
	checker  *Checker
	findings finding.Set
	whole    checker.Linearizability

	ops, decided, confirmed int
	budgets                 [allOperations + 1]searchBudget // by scope
}

// maxConfirmed is the number of violations per partition that Porcupine confirms in a window. A
// sample is enough.
const maxConfirmed = 3

// checkPartition reports the violations of a swept model, and cross-checks it. It returns the
// number of operations that Porcupine decided.
func (cs *checkState) checkPartition(ctx context.Context, m *model) int {
	cs.ops += len(m.entries)
	cs.findings.Grow(len(m.violations))
	for i := range m.violations {
		viol := &m.violations[i]
		a := m.anomaly(viol)
		a.Witnesses = slices.Clone(viol.ops) // Add sorts them
		cs.findings.Add(a)
		if i >= maxConfirmed || cs.checker.cfg.PorcupineOps < 0 {
			continue
		}
		if m.proofWindow(viol).search(ctx) == porcupine.Illegal {
			cs.confirmed++
		}
	}
	decided, agrees := cs.crossCheck(ctx, m)
	if !agrees {
		cs.findings.AddInconclusive(disagreement(m))
	}
	cs.decided += decided
	return decided
}

// anomaly describes a violation, without its witnesses.
func (m *model) anomaly(viol *violation) checker.Anomaly {
	return checker.Anomaly{Class: viol.class, Part: m.part.ID, Values: viol.values, Offsets: viol.offsets, Explanation: m.describe(viol)}
}

// Visualize writes Porcupine's visualization of a partition to w, as a self-contained HTML page. It shows
// the first anomaly, or else the first violation among all operations, with the operations around it.
// Without a violation, it shows the whole partition if that is short enough, and otherwise returns
// an error.
func (c *Checker) Visualize(ctx context.Context, h histories.Reader, part int32, w io.Writer) error {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return fmt.Errorf("drawing partition %d: %w", part, err)
	}
	p := run.Part(part)
	if p == nil {
		return fmt.Errorf("drawing partition %d: the history has no operation on it", part)
	}
	m := c.buildAndSweep(run, p, guaranteedOperations, nil)
	if len(m.violations) > 0 {
		return m.contextWindow(&m.violations[0]).draw(w)
	}
	whole := c.buildAndSweep(run, p, allOperations, nil)
	switch proven := whole.provenViolations(); {
	case len(proven) > 0:
		return whole.contextWindow(earliest(proven)).draw(w)
	case len(m.entries) == 0:
		return fmt.Errorf("drawing partition %d: none of its operations is checked", part)
	case len(m.entries) > maxDrawnOps:
		return fmt.Errorf("drawing partition %d: no violation, and %d operations are too many to visualize", part, len(m.entries))
	}
	return m.fullWindow().draw(w)
}
