package experiment

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment/coverage"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

// coverageOf returns the settings, faults and states that a run exercised.
func coverageOf(m *harness.Manifest, run *recorded.Run) *judge.Covered {
	c := &judge.Covered{Settings: []string{}, Faults: []string{}, States: coverage.Reached(run)}
	for _, s := range settingsOf(m) {
		if slices.Contains(m.Randomized, s.Name) {
			c.Settings = append(c.Settings, s.Name+"="+s.Value)
		}
	}
	for i := range run.Events.Strikes { // run.Strikes omits some, such as clock jumps
		if s := &run.Events.Strikes[i]; !s.Missed && !slices.Contains(c.Faults, s.Name) {
			c.Faults = append(c.Faults, s.Name)
		}
	}
	slices.Sort(c.Faults)
	c.Reached = nemesis.Reached(m.Plan, run.Events)
	// Predefined fault sequences can reach combinations of state and fault that the plan generator
	// does not list as reachable, so add those.
	c.Reachable = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.Reachable, c.Reached))))
	return c
}

// describeRandomSettings returns a one-line description of the settings that the seed chose.
func describeRandomSettings(m *harness.Manifest) string {
	var parts []string
	for _, s := range settingsOf(m) {
		if slices.Contains(m.Randomized, s.Name) {
			parts = append(parts, s.Name+" "+s.Value)
		}
	}
	if h := m.Plan.Hardware; h != nil {
		parts = append(parts, fmt.Sprintf("network latency %v to %v", roundToTwoDigits(h.LinkMin), roundToTwoDigits(h.LinkMax)))
		if h.Operator > 0 {
			parts = append(parts, fmt.Sprintf("%v extra latency for the admin client", roundToTwoDigits(h.Operator)))
		}
		for i, disk := range h.Disks {
			text := fmt.Sprintf("fsync of n%d %v to %v", i+1, roundToTwoDigits(disk.SyncMin), roundToTwoDigits(disk.SyncMax))
			if disk.StallEvery > 0 {
				text += " with stalls"
			}
			parts = append(parts, text)
		}
	}
	return "generated from seed " + strconv.FormatUint(m.Seed, 10) + ": " + strings.Join(parts, ", ")
}

// roundToTwoDigits rounds a duration to two significant digits.
func roundToTwoDigits(duration time.Duration) time.Duration {
	unit := time.Duration(1)
	for duration/unit >= 100 {
		unit *= 10
	}
	return duration.Round(unit)
}
