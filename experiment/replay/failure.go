package replay

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

// Failure identifies a failure across runs. Two runs have the same failure if they agree on the
// anomaly class, the violated invariant and the exemption, if any. An exemption is a rule under
// which the configuration allows the anomaly.
type Failure struct {
	Class     checker.Class `json:"class"`
	Rule      string        `json:"rule,omitempty"` // the violated invariant, such as "leader-completeness"
	Permitted bool          `json:"permitted"`
	Why       string        `json:"why,omitempty"` // the reason for the exemption
}

// String returns the failure in one line.
func (f Failure) String() string {
	s := string(f.Class)
	if f.Rule != "" {
		s += " (" + f.Rule + ")"
	}
	if f.Permitted {
		s += ", allowed"
	}
	if f.Why != "" {
		s += ": " + f.Why
	}
	return s
}

func failureOf(f *report.Finding) Failure {
	failure := Failure{Class: f.Class, Permitted: f.Permitted}
	failure.Rule, failure.Why = f.Identity()
	return failure
}

// GatedNonlinearizable returns the failure of a run that violated no guarantee, but failed
// --fail-on nonlinearizable. Such a run may have no anomaly.
func GatedNonlinearizable() Failure {
	return Failure{Class: checker.Nonlinearizable, Permitted: true, Why: "fails --fail-on " + experiment.FailOnNonlinearizable}
}

func failedLinearizabilityGate(s *judge.Summary) bool {
	return s.Gate != nil && slices.ContainsFunc(s.Gate.Conditions, func(c judge.GateCondition) bool {
		return c.Name == experiment.LinearizabilityCondition && c.Status == judge.GateFailed
	})
}

// WorstFailure returns the most serious failure of a verdict, and false if there is none.
func WorstFailure(d *report.Document) (Failure, bool) {
	violatesGuarantee := len(d.Summary.Anomalies) > 0 && !d.Summary.Anomalies[0].Permitted
	if !violatesGuarantee && failedLinearizabilityGate(&d.Summary) {
		return GatedNonlinearizable(), true
	}
	if len(d.Summary.Anomalies) == 0 {
		return Failure{}, false
	}
	first := d.Summary.Anomalies[0]
	i := slices.IndexFunc(d.Findings, func(f report.Finding) bool {
		return f.Class == first.Class && f.Permitted == first.Permitted && f.Doubtful == first.Doubtful
	})
	if i < 0 {
		return Failure{Class: first.Class, Permitted: first.Permitted}, true
	}
	return failureOf(&d.Findings[i]), true
}

// CurrentVerdict returns the verdict of a run, for comparing its failure with that of new runs. A
// run with the verdict "permitted" is checked again, because another version may have worded the
// exemption differently. So is a run whose violated invariants have no names, or whose verdict
// --fail-on or --max-unavailable may have changed. Only a failed --fail-on nonlinearizable applies
// again, because it is a failure of its own.
func CurrentVerdict(ctx context.Context, c experiment.Catalog, path string) (*report.Document, error) {
	d, err := c.ReadVerdict(ctx, path, experiment.JudgeOptions{})
	if err != nil {
		return nil, err
	}
	unnamed := slices.ContainsFunc(d.Findings, func(f report.Finding) bool {
		return f.Class == checker.Invariant && f.Rule == ""
	})
	if d.Summary.Exit != judge.ExitPermitted && !unnamed && d.Summary.Gate == nil {
		return d, nil
	}
	var opts experiment.JudgeOptions
	if failedLinearizabilityGate(&d.Summary) {
		opts.Gate.FailOn = []string{experiment.FailOnNonlinearizable}
	}
	if res, err := c.Judge(ctx, path, opts); err == nil { // a replay reports a damaged history
		d = &res.Document
	}
	return d, nil
}

// IsIn reports whether a verdict contains the failure.
func (f Failure) IsIn(d *report.Document) bool {
	if f == GatedNonlinearizable() {
		return d.Summary.Linearizability.Result == checker.NotLinearizable
	}
	return slices.ContainsFunc(d.Findings, func(found report.Finding) bool { return failureOf(&found) == f })
}

// reproducesFailure reports whether got contains the most serious failure of want. If want has no
// failure, it compares the exit codes, and a history that is not linearizable must be so again.
func reproducesFailure(want, got *report.Document) bool {
	failure, ok := WorstFailure(want)
	if !ok {
		violates := func(d *report.Document) bool { return d.Summary.Linearizability.Result == checker.NotLinearizable }
		return want.Summary.Exit == got.Summary.Exit && (violates(got) || !violates(want))
	}
	return failure.IsIn(got)
}

// Witnesses returns the witnesses of each anomaly that matches the failure. Witnesses are the
// history indexes of the operations that prove an anomaly, such as an acknowledged send and the
// read that misses its message.
func (f Failure) Witnesses(d *report.Document) [][]int64 {
	if w := d.Summary.Linearizability.Witness; w != nil && f == GatedNonlinearizable() {
		return [][]int64{w.Witnesses}
	}
	var all [][]int64
	for i := range d.Findings {
		if failureOf(&d.Findings[i]) == f {
			all = append(all, d.Findings[i].Witnesses)
		}
	}
	return all
}
