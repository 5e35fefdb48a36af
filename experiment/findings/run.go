package findings

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/fixed"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/output/text"
)

// A finding is a known bug or risky setting of a real system. It has two experiments, called sides:
// the bad side shows the problem, and the fixed side does not.
const (
	SideBad   = "bad"
	SideFixed = "fixed"
)

// Options configures how findings are run.
type Options struct {
	Program string // path of the assay executable
	Side    string // SideBad or SideFixed; "": both
	Seed    uint64 // the first seed
	Seeds   int    // runs per side
	Jobs    int    // concurrent runs
	Store   string // directory for the plans and the failing runs
	// Fetch downloads or builds a target's program before the runs, so that it can show progress.
	Fetch func(ctx context.Context, target string) error
	// Progress receives progress messages.
	Progress func(text string)
	// Recognize returns the findings that together explain every violation of a stored run, if there
	// are any. It may be nil.
	Recognize func(run string) []string
}

// Result is the outcome of running a finding.
type Result struct {
	Name string `json:"name"`
	// Exit is judge.ExitValid if each side that ran behaved as expected: the bad side reproduces
	// the finding not significantly less often than recorded, the fixed side never does, and there
	// are no Violations. Otherwise it is ExitInvalid, ExitUnknown or ExitError, and Why gives the
	// reason.
	Exit  int         `json:"exit"`
	Why   string      `json:"why,omitempty"`
	Bad   *fixed.Side `json:"bad,omitempty"`
	Fixed *fixed.Side `json:"fixed,omitempty"`
	// Violations are the forbidden anomalies that no finding explains.
	Violations []Violation `json:"violations,omitempty"`
	// KnownViolations are those that other findings explain.
	KnownViolations []Violation `json:"known_violations,omitempty"`
	// Chance is the p-value of the difference between the sides, or 0 if only one side ran.
	Chance float64 `json:"chance,omitempty"`
	// Story describes the first run that reproduced the finding, one line per step.
	Story  []string `json:"story"`
	WallMS int64    `json:"wall_ms"`
}

// Series returns the experiment of a side, ready to be run with many seeds. It writes the fault
// plan into the directory o.Store, where the command that repeats a run finds it later.
func (f *Finding) Series(side string, o *Options) (fixed.Series, error) {
	s := &f.Bad
	if side == SideFixed {
		s = &f.Fixed
	}
	flags := slices.Concat([]string{"--target", s.Target, "--store", o.Store}, strings.Fields(f.Run), strings.Fields(s.Run))
	plan := &s.Plan
	if plan.IsZero() {
		plan = &f.Plan
	}
	if !plan.IsZero() {
		file := filepath.Join(o.Store, "plans", f.Name+"-"+side+".yaml")
		if err := writePlan(file, plan); err != nil {
			return fixed.Series{}, fmt.Errorf("the plan of %s: %w", f.Name, err)
		}
		flags = append(flags, "--plan", file)
	}
	failure := fixed.Failure{Classes: f.Shows, Permitted: f.Permitted || f.Kind == KindSetting}
	return fixed.Series{Ref: s.String(), Program: o.Program, Flags: flags, Failure: failure, Jobs: o.Jobs}, nil
}

func writePlan(file string, plan *yaml.Node) error {
	plan.Style = 0 // a file that starts with a brace is read as JSON
	text, err := yaml.Marshal(plan)
	if err != nil {
		return err
	}
	return atomicfile.Write(file, text)
}

// Measure runs the sides of a finding. If ctx is canceled, it returns the partial result.
func (f *Finding) Measure(ctx context.Context, o *Options) *Result {
	start := time.Now()
	r := &Result{Name: f.Name, Story: []string{}}
	need, err := f.threshold(o.Seeds)
	if o.Side != SideFixed && err == nil {
		r.Bad, err = f.measureSide(ctx, SideBad, need.attempts, o, r)
	}
	if o.Side != SideBad && err == nil {
		r.Fixed, err = f.measureSide(ctx, SideFixed, o.Seeds, o, r)
	}
	if r.Bad != nil && r.Fixed != nil {
		r.Chance = fixed.Chance(r.Bad, r.Fixed)
	}
	switch {
	case r.Fixed != nil && r.Fixed.Failed > 0:
		r.Exit, r.Why = judge.ExitInvalid, fmt.Sprintf("%s shows it too, in %s", r.Fixed.Ref, r.Fixed.Failures[0].Run)
	case len(r.Violations) > 0:
		r.Exit, r.Why = judge.ExitInvalid, r.Violations[0].String()
	case ctx.Err() != nil:
		r.Exit, r.Why = judge.ExitUnknown, "interrupted"
	case err != nil:
		r.Exit, r.Why = judge.ExitError, judge.OneLine(err)
	default:
		r.Exit, r.Why = need.verdict(r)
	}
	r.WallMS = time.Since(start).Milliseconds()
	return r
}

func (f *Finding) measureSide(ctx context.Context, side string, attempts int, o *Options, r *Result) (*fixed.Side, error) {
	exp, err := f.Series(side, o)
	if err != nil {
		return nil, err
	}
	target := f.Fixed.Target
	if side == SideBad {
		target = f.Bad.Target
	}
	if !shiftsClocks(&f.Plan) { // otherwise the first run fetches the build that it needs
		if err := o.Fetch(ctx, target); err != nil {
			return nil, err
		}
	}
	exp.Ended = func(s *fixed.Side) {
		planned := o.Seeds
		if s.Conclusive() > planned {
			planned = attempts
		}
		o.Progress(fmt.Sprintf("%s, %s: %d of %d runs, %d reproduced the problem",
			f.Name, exp.Ref, s.Conclusive(), planned, s.Failed))
	}
	exp.Ended(&fixed.Side{})
	var invalid []*judge.Summary
	exp.Observe = func(s *judge.Summary) {
		if s.Exit == judge.ExitInvalid {
			invalid = append(invalid, s)
		}
	}
	runs, first, err := exp.Measure(ctx, o.Seed, o.Seeds, attempts)
	for _, v := range violations(side, f.expectedClasses(side, o, &exp.Failure, invalid), invalid) {
		if o.Recognize != nil {
			v.Resembles = o.Recognize(v.Run)
		}
		r.addViolation(v)
	}
	if err != nil {
		return nil, err
	}
	if first != nil && len(r.Story) == 0 {
		r.Story = describeRun(first, &exp.Failure)
	}
	return &runs, nil
}

// describeRun describes a run's faults, and its first anomaly that matches the finding.
func describeRun(s *judge.Summary, failure *fixed.Failure) (lines []string) {
	const maxFaults = 6
	for i, fault := range s.Faults {
		if i == maxFaults {
			lines = append(lines, fmt.Sprintf("and %d more faults", len(s.Faults)-i))
			break
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("at %.1f s: %s %s",
			float64(fault.AtMS)/1000, fault.Name, strings.Join(fault.Nodes, ", "))))
	}
	if i := slices.IndexFunc(s.Anomalies, failure.Counts); i >= 0 {
		a := &s.Anomalies[i]
		lines = append(lines, fmt.Sprintf("%d %s: %s", a.Count, a.Class, a.Explanation))
	}
	return lines
}

// Rates returns how often each side showed the finding, such as "2.10.20: stream gone in 9 of 10;
// 2.10.23: 0 of 10 (1 in 17,000 by chance)".
func (r *Result) Rates(symptom string) string {
	var sides []string
	for _, s := range []*fixed.Side{r.Bad, r.Fixed} {
		if s == nil {
			continue
		}
		prefix := ""
		if len(sides) == 0 {
			prefix = symptom + " in "
		}
		sides = append(sides, fmt.Sprintf("%s: %s%d of %d", s.Ref, prefix, s.Failed, s.Conclusive()))
	}
	text := strings.Join(sides, "; ")
	if r.Chance > 0 && r.Chance < 0.5+1e-9 { // one half may have a rounding error
		text += " (1 in " + formatRounded(1/r.Chance) + " by chance)"
	}
	return text
}

// formatRounded formats a number of at least 1 with two significant digits.
func formatRounded(x float64) string {
	unit := math.Pow(10, max(0, math.Floor(math.Log10(x))-1))
	if x >= 1e12 {
		return fmt.Sprintf("%.1e", x)
	}
	return text.Thousands(int64(math.Round(x/unit) * unit))
}
