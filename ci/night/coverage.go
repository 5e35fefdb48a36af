package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/coverage"
)

// combination is a setting, a fault and a cluster state (such as a shrunken ISR) that occurred
// together in one swarm seed. A swarm seed is a run whose settings, load and faults are all chosen
// at random from its seed. An empty field matches anything.
type combination struct{ setting, fault, state string }

// coverageCounts counts the swarm seeds of one mode that covered each combination.
type coverageCounts struct {
	seeds            map[combination]int
	settings, faults map[string]bool
}

func (cc *coverageCounts) add(c *judge.Covered) {
	if c == nil {
		return
	}
	if cc.seeds == nil {
		*cc = coverageCounts{make(map[combination]int), make(map[string]bool), make(map[string]bool)}
	}
	for _, setting := range append([]string{""}, c.Settings...) {
		cc.settings[setting] = true
		cc.seeds[combination{setting: setting}]++
		for _, fault := range c.Faults {
			cc.faults[fault] = true
			cc.seeds[combination{setting, fault, ""}]++
		}
		for state, faults := range c.States {
			for _, fault := range append([]string{""}, faults...) {
				cc.seeds[combination{setting, fault, state}]++
			}
		}
	}
	delete(cc.settings, "")
}

// coverageReport lists the combinations that a mode's seeds did not cover. It considers only
// settings and faults that occurred in at least one seed. TestSwarmCoversEveryChoice checks that
// the swarm can choose all of them.
type coverageReport struct {
	Summary         string
	UnreachedStates []string
	StateGaps       []coverageGap // one for each state that was reached
	FaultGaps       []coverageGap // faults that were never combined with some setting
}

// coverageGap names a state or a fault, and lists the faults and settings that never occurred with
// it.
type coverageGap struct {
	Name             string
	Seeds            int
	Faults, Settings []string
}

// Coverage returns the mode's coverage report, or nil if no swarm seed ran.
func (t *modeTable) Coverage() *coverageReport {
	seeds := t.coverage.seeds
	if seeds == nil {
		return nil
	}
	settings, faults := slices.Sorted(maps.Keys(t.coverage.settings)), slices.Sorted(maps.Keys(t.coverage.faults))
	missing := func(all []string, keyFor func(string) combination) []string {
		return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return seeds[keyFor(s)] > 0 })
	}
	c, pairs, triples := &coverageReport{}, 0, 0
	for _, state := range coverage.States() {
		if seeds[combination{state: state}] == 0 {
			if slices.Contains(coverage.StatesIn(t.Mode), state) {
				c.UnreachedStates = append(c.UnreachedStates, coverage.Describe(state))
			}
			continue
		}
		c.StateGaps = append(c.StateGaps, coverageGap{
			Name: coverage.Describe(state), Seeds: seeds[combination{state: state}],
			Faults:   missing(faults, func(f string) combination { return combination{"", f, state} }),
			Settings: missing(settings, func(s string) combination { return combination{s, "", state} }),
		})
	}
	for _, fault := range faults {
		untested := missing(settings, func(s string) combination { return combination{s, fault, ""} })
		pairs += len(settings) - len(untested)
		if len(untested) > 0 {
			c.FaultGaps = append(c.FaultGaps, coverageGap{
				Name: fault, Seeds: seeds[combination{fault: fault}], Settings: untested,
			})
		}
	}
	for combo := range seeds {
		if combo.setting != "" && combo.fault != "" && combo.state != "" {
			triples++
		}
	}
	c.Summary = fmt.Sprintf("%d swarm seeds covered %d settings, %d faults, and %d of %d setting-fault pairs. "+
		"They reached %d states, and %d of %d setting-fault-state combinations.",
		seeds[combination{}], len(settings), len(faults), pairs, len(settings)*len(faults),
		len(c.StateGaps), triples, len(settings)*len(faults)*len(c.StateGaps))
	return c
}
