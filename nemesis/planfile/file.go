// Package planfile parses the plan format of docs/plans.md, in which users' plans and the built-in
// scenarios are written. It does not know which faults exist: nemesis.Set.Check validates those.
package planfile

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Timeouts that apply when neither the target (the system under test) nor the file states them.
// They are the reference broker's defaults.
const (
	defaultElection = time.Second
	defaultLag      = 3 * time.Second
)

// File is a parsed plan whose times may still depend on the target's timeouts.
type File struct {
	Name  string            // the scenario name that reports show; may be empty
	Why   string            // what the plan tests
	Needs []harness.Feature // cluster features that the plan needs to be meaningful
	Swarm Swarm

	defaults         harness.Timeouts
	plan             harness.Plan
	injections, load []timing // parallel to plan.Strikes and plan.Load; empty for a plan from a run's manifest
}

// Swarm says how --nemesis swarm schedules a built-in scenario. It has no effect on --plan.
type Swarm struct {
	Weight   int             // relative frequency; at least 1
	Boost    harness.Feature // the weight doubles on a cluster with this feature
	Targeted bool            // it runs between quiet periods, while no other fault is active
	Lossy    bool            // it also runs in seeds that avoid faults that may lose data
	Settle   time.Duration   // time without new faults after a targeted scenario
}

// timing holds the keys "at" and "for" of one list entry.
type timing struct {
	line       int
	at, length duration
}

// Plan returns the plan for a target with the given timeouts, with the injections in file order.
// The file's defaults replace timeouts that are zero.
func (f *File) Plan(t harness.Timeouts) harness.Plan {
	t.Election, t.Lag = cmp.Or(t.Election, f.defaults.Election), cmp.Or(t.Lag, f.defaults.Lag)
	p := f.plan
	p.Strikes, p.Load = slices.Clone(p.Strikes), slices.Clone(p.Load)
	for i, e := range f.injections {
		s := &p.Strikes[i]
		s.At, s.For, s.Scenario = e.at.resolve(t), e.length.resolve(t), cmp.Or(s.Scenario, f.Name)
	}
	for i, e := range f.load {
		p.Load[i].At, p.Load[i].For = e.at.resolve(t), e.length.resolve(t)
	}
	return p
}

// Steps describes each injection with its times as written, such as "kill at 1s for 2 election".
func (f *File) Steps() (all []string) {
	for i, e := range f.injections {
		all = append(all, fmt.Sprintf("%s at %s for %s", f.plan.Strikes[i].Fault, e.at.text, e.length.text))
	}
	return all
}

// Assumed lists the defaults on which the result of Plan depends, such as "election = 1s".
func (f *File) Assumed(t harness.Timeouts) (all []string) {
	var usesElection, usesLag bool
	for _, e := range slices.Concat(f.injections, f.load) {
		usesElection = usesElection || e.at.election+e.length.election > 0
		usesLag = usesLag || e.at.lag+e.length.lag > 0
	}
	if usesElection && t.Election == 0 {
		all = append(all, fmt.Sprintf("%s = %v", election, f.defaults.Election))
	}
	if usesLag && t.Lag == 0 {
		all = append(all, fmt.Sprintf("%s = %v", lag, f.defaults.Lag))
	}
	return all
}

// DependsOnTarget reports whether the plan has relative times or needs features.
func (f *File) DependsOnTarget() bool {
	return len(f.Needs) > 0 || len(f.Assumed(harness.Timeouts{})) > 0
}

// AtStrike prefixes an error with the line of the injection at index i, if the line is known.
func (f *File) AtStrike(i int, err error) error {
	if i >= len(f.injections) {
		return err
	}
	return fmt.Errorf("line %d: %w", f.injections[i].line, err)
}
