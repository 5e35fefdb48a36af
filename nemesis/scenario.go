package nemesis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis/planfile"
	"github.com/assay-project/assay/nemesis/scenarios"
)

// This file adds scenarios to a swarm plan, the random fault schedule of one seed. A scenario is a
// named, scripted sequence of faults. A targeted scenario runs while no other fault is active,
// whereas a general one may overlap with other faults.

// scenario is a built-in scenario whose times are computed from the timeouts of the target (the
// system under test).
type scenario struct {
	*planfile.File
	steps []step
}

// step is one fault of a scenario or a fault pair.
type step struct {
	fault    string
	at       time.Duration // from the start of the scenario
	duration time.Duration
}

func stepsOf(f *planfile.File, t harness.Timeouts) (steps []step) {
	for _, s := range f.Plan(t).Strikes {
		steps = append(steps, step{s.Fault, s.At, s.For})
	}
	return steps
}

// endOf returns when the last of the steps is healed.
func endOf(steps []step) (end time.Duration) {
	for _, s := range steps {
		end = max(end, s.at+s.duration)
	}
	return end
}

// describeScenario lists the steps with their default times, so the text is the same for all
// targets.
func describeScenario(f *planfile.File) string {
	var texts []string
	for _, s := range stepsOf(f, harness.Timeouts{}) {
		texts = append(texts, fmt.Sprintf("%s at %v for %v", s.fault, s.at, s.duration))
	}
	return strings.Join(texts, ", ")
}

// Scenes returns a description of every scenario that a swarm plan can contain, such as "kill at 0s
// for 1s". SwarmConfig.Played gets the same texts. A plan has the scenarios' names in
// harness.Strike.Scenario.
func Scenes() []string {
	var texts []string
	for _, f := range slices.Concat(scenarios.ByFile()...) {
		texts = append(texts, describeScenario(f))
	}
	return distinct(texts)
}

// usableTimeouts returns the target's timeouts that a run is long enough to wait for. Scenarios use
// their default times for the others, and still test crashes and recovery that way.
func (c *SwarmConfig) usableTimeouts() harness.Timeouts {
	t := c.Timeouts
	if t.Election > c.Time/2 {
		t.Election = 0
	}
	if t.Lag > c.Time/2 {
		t.Lag = 0
	}
	return t
}

// The fractions by which a scenario may run faster or slower than written.
const (
	generalJitter  = 0.5
	targetedJitter = 0.25
)

// addTargeted adds a targeted scenario that starts at the given time, and returns when it ends.
func (b *swarmBuilder) addTargeted(sc *scenario, at time.Duration) time.Duration {
	from := len(b.plan.Strikes)
	total := b.addScenario(sc, at, targetedJitter)
	// With the same selection seed, all steps choose the same partition, and usually the same
	// follower.
	for i := from; i < len(b.plan.Strikes); i++ {
		b.plan.Strikes[i].Pick = b.plan.Strikes[from].Pick
	}
	return at + total + sc.Swarm.Settle
}

// addScenario adds a scenario's steps with all times multiplied by one random factor. It returns
// how long the scenario lasts.
func (b *swarmBuilder) addScenario(sc *scenario, at time.Duration, jitter float64) (total time.Duration) {
	factor, from := 1+jitter*(2*b.rng.Float64()-1), len(b.plan.Strikes)
	if endOf(sc.steps) > endOf(stepsOf(sc.File, harness.Timeouts{})) {
		// A slow target has time for only a few scenarios. A smaller factor would miss its timeouts,
		// and a larger one would waste the run.
		factor = 1
	}
	steps := b.substituteOutage(sc.steps)
	for _, s := range steps {
		offset, duration := time.Duration(factor*float64(s.at)), time.Duration(factor*float64(s.duration))
		total = max(total, offset+b.addFault(s.fault, at+offset, max(duration, time.Millisecond)))
	}
	added := b.plan.Strikes[from:]
	for i := range added {
		added[i].Scenario = sc.Name
	}
	if b.cfg.Played != nil && len(added) == len(steps) && slices.Equal(steps, sc.steps) {
		b.cfg.Played(describeScenario(sc.File))
	}
	b.addRestarts(from)
	return total
}
