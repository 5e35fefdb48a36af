package experiment

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/report"
)

// withImpossible adds the checker of impossible states to the rules of a workload. It comes first,
// because a panic explains what else is found. Rules without any checker stay so: they must not
// lead to a valid run.
func withImpossible(judging func(contract.Terms) judge.Rules) func(contract.Terms) judge.Rules {
	return func(t contract.Terms) judge.Rules {
		r := judging(t)
		if len(r.Checkers) > 0 {
			r.Checkers = append([]checker.Checker{impossible.Checker{AcksShown: t.AckersServe || t.LinearReads}}, r.Checkers...)
		}
		return r
	}
}

// Failure identifies a failure across runs. Two runs have the same failure if the anomaly class,
// the violated invariant and any exemption are the same.
type Failure struct {
	Class     checker.Class `json:"class"`
	Rule      string        `json:"rule,omitempty"` // the violated invariant, such as "leader-completeness"
	Permitted bool          `json:"permitted"`
	Why       string        `json:"why,omitempty"` // the contract's reason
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

// failureIn is the weightiest failure of a verdict; false: it has none.
func failureIn(d *report.Document) (Failure, bool) {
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

// currentVerdict returns the verdict of a run, for comparing its failure with that of new runs. A
// permitted one is judged again, because another version may have given the reason in other words.
// So is one that was stored before invariants had names, or that a gate may have changed.
func (c Catalog) currentVerdict(ctx context.Context, path string) (*report.Document, error) {
	d, err := c.ReadVerdict(ctx, path, JudgeOptions{})
	if err != nil {
		return nil, err
	}
	unnamed := slices.ContainsFunc(d.Findings, func(f report.Finding) bool { return f.Class == checker.Invariant && f.Rule == "" })
	if d.Summary.Exit != judge.ExitPermitted && !unnamed && d.Summary.Gate == nil {
		return d, nil
	}
	if res, err := c.Judge(ctx, path, JudgeOptions{}); err == nil { // a replay reports a damaged history
		d = &res.Document
	}
	return d, nil
}

// shows says whether a verdict has a failure.
func shows(d *report.Document, want Failure) bool {
	return slices.ContainsFunc(d.Findings, func(f report.Finding) bool { return failureOf(&f) == want })
}

// sameFailure says whether a verdict has the weightiest failure of another one: of one without any,
// the same exit code.
func sameFailure(want, got *report.Document) bool {
	failure, ok := failureIn(want)
	if !ok {
		return want.Summary.Exit == got.Summary.Exit
	}
	return shows(got, failure)
}
