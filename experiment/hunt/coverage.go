// Tracks the settings, faults, scenarios, protocol states and server events that a hunt's search
// runs have covered. A scenario is a predefined sequence of faults.

package hunt

import (
	"cmp"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/coverage"
)

// Coverage counts the search runs that reached each item. An item with count 0 was attempted or
// possible, and never took place.
type Coverage struct {
	Settings     map[string]int `json:"settings"`
	Faults       map[string]int `json:"faults"`
	Scenarios    map[string]int `json:"scenarios"`
	States       map[string]int `json:"states"`       // from event logs, and those of a queue
	Combinations map[string]int `json:"combinations"` // pairs of an observed state and a fault
	Events       map[string]int `json:"events"`       // server events that the target declares
}

// Gap is a coverage item that the search never reached.
type Gap struct {
	Kind string `json:"kind"` // workload, scenario, fault, state, event or combination
	Mode string `json:"mode"`
	Name string `json:"name"`
	Why  string `json:"why,omitempty"`
}

const gapWorkload = "workload"

// String returns the gap in one line.
func (g Gap) String() string {
	s := g.Kind + " " + g.Name + " in " + g.Mode + " mode"
	if g.Why != "" {
		s += ": " + g.Why
	}
	return s
}

func newCoverage() Coverage {
	return Coverage{
		Settings: map[string]int{}, Faults: map[string]int{}, Scenarios: map[string]int{},
		States: map[string]int{}, Combinations: map[string]int{}, Events: map[string]int{},
	}
}

func addCounts(counts map[string]int, n int, names ...string) {
	for _, name := range names {
		counts[name] += n
	}
}

func (c *Coverage) add(s *judge.Summary, eventLogs bool) {
	for state, isReached := range s.QueueStates {
		if addCounts(c.States, 0, state); isReached {
			c.States[state]++
		}
	}
	if s.Covered == nil { // its faults were not chosen at random
		addCounts(c.Faults, 1, effectiveFaults(s)...)
		return
	}
	addCounts(c.Settings, 1, s.Covered.Settings...)
	addCounts(c.Faults, 1, s.Covered.Faults...)
	addCounts(c.Combinations, 0, s.Covered.Reachable...)
	addCounts(c.Combinations, 1, s.Covered.Reached...)
	if eventLogs {
		addCounts(c.States, 0, coverage.StatesIn(s.Mode)...)
		addCounts(c.States, 1, slices.Collect(maps.Keys(s.Covered.States))...)
	}
	for name, n := range s.Covered.Events {
		c.Events[name] += min(n, 1)
	}
	for i := range s.Faults {
		addCounts(c.Faults, 0, s.Faults[i].Name)
	}
	for name, occurred := range scenarioOutcomes(s) {
		addCounts(c.Scenarios, 0, name)
		if occurred {
			c.Scenarios[name]++
		}
	}
}

// effectiveFaults returns the distinct names of a run's faults that had a measured effect.
func effectiveFaults(s *judge.Summary) (names []string) {
	for i := range s.Faults {
		if f := &s.Faults[i]; f.Effect != "" && !slices.Contains(names, f.Name) {
			names = append(names, f.Name)
		}
	}
	return names
}

// scenarioOutcomes reports whether each scenario of a run occurred. A real-time run records that in
// s.Episodes. A scenario without such a record counts as having occurred if one of its faults had
// an effect.
func scenarioOutcomes(s *judge.Summary) map[string]bool {
	occurred := make(map[string]bool)
	for _, e := range s.Episodes {
		occurred[e.Scenario] = occurred[e.Scenario] || e.TookPlace
	}
	for i := range s.Faults {
		if f := &s.Faults[i]; f.Episode == 0 {
			occurred[f.Scenario] = occurred[f.Scenario] || f.Effect != ""
		}
	}
	delete(occurred, "")
	return occurred
}

// reachedCombinations returns how often each combination has been covered in a mode. The next run
// receives it as Spec.Reached.
func (r *Result) reachedCombinations(mode string) map[string]int {
	sum := make(map[string]int)
	for _, c := range r.Configurations {
		for name, n := range c.Coverage.Combinations {
			if c.Mode == mode && n > 0 {
				sum[name] += n
			}
		}
	}
	return sum
}

// reachedEvents returns the server events that were observed, each with its number of runs.
func (r *Result) reachedEvents() map[string]int {
	runs := make(map[string]int)
	for _, c := range r.Configurations {
		for name, n := range c.Coverage.Events {
			if n > 0 {
				runs[name] += n
			}
		}
	}
	return runs
}

func (r *Result) coverageGaps() []Gap {
	runs := make(map[Gap]int)
	for _, c := range r.Configurations {
		runs[Gap{Kind: gapWorkload, Mode: c.Mode, Name: c.Workload, Why: "no conclusive run"}] = c.Runs.conclusive()
		if c.FailsWithoutFaults {
			runs[Gap{Kind: gapWorkload, Mode: c.Mode, Name: c.Workload, Why: "it fails without faults, so it got none"}] = 0
		}
		for kind, counts := range map[string]map[string]int{
			"scenario": c.Coverage.Scenarios, "fault": c.Coverage.Faults,
			"state": c.Coverage.States, "combination": c.Coverage.Combinations, "event": c.Coverage.Events,
		} {
			for name, n := range counts {
				runs[Gap{Kind: kind, Mode: c.Mode, Name: coverage.Describe(name)}] += n
			}
		}
	}
	maps.DeleteFunc(runs, func(_ Gap, n int) bool { return n > 0 })
	gaps := slices.AppendSeq(append([]Gap{}, r.skipped...), maps.Keys(runs))
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.Mode, b.Mode), cmp.Compare(b.Kind, a.Kind), cmp.Compare(a.Name, b.Name))
	})
	return gaps
}
