// Adapts a simulation's fault plan to a run in real time. Each change adds a warning to the run. In
// particular, only a simulation supports triggers, which start or end a fault at a node event such
// as becoming the leader.

package experiment

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// minRealTimeGap is the minimum time between two injections or heals in real time. With less, they
// may be reordered, and a fault may end before it has affected any packet.
const minRealTimeGap = 100 * time.Millisecond

// adaptPlanToRealTime removes or replaces the parts of a plan that only a simulation supports.
func (p *Prepared) adaptPlanToRealTime() {
	warn := func(format string, args ...any) { p.warnings = append(p.warnings, fmt.Sprintf(format, args...)) }
	if p.plan.Hardware != nil {
		p.plan.Hardware = nil
		warn("the plan sets network and disk latencies, which only a simulation supports: this run ignored them")
	}
	if !p.catalog.IsVirtual(p.Plan.Env) || p.plan.Episodic() {
		return
	}
	p.plan.Patient = false // its stall timeouts apply only to simulated nodes
	if p.plan.Load != nil {
		p.plan.Load = nil
		warn("the plan limits the load to short windows, which only a simulation supports: this run had continuous load")
	}
	if p.Plan.Timed != nil {
		p.plan.Strikes = p.Plan.Timed.Strikes
		warn("the plan has triggers, which only a simulation supports: " +
			"this run injected faults at the times recorded in the simulation, and may have missed the triggering events")
	}
	if injections, end := spreadInjections(p.plan.Strikes, p.Time); end > p.Time {
		warn("the plan has steps that are too short for real time: "+
			"this run extended each to at least %v, and took %v instead of %v", minRealTimeGap, end, p.Time)
		p.plan.Strikes, p.Time = injections, end
	}
}

// spreadInjections moves injections and heals at least minRealTimeGap apart, and also returns the
// new end time of the workload. Their order is preserved, and simultaneous events remain
// simultaneous.
func spreadInjections(injections []harness.Strike, end time.Duration) ([]harness.Strike, time.Duration) {
	times := []time.Duration{0, end}
	for _, s := range injections {
		if s.After == 0 { // the others keep their delay after the injection that they follow
			times = append(times, s.At, s.At+s.For)
		}
	}
	slices.Sort(times)
	times = slices.Compact(times)
	moved := make(map[time.Duration]time.Duration)
	for i := 1; i < len(times); i++ {
		moved[times[i]] = moved[times[i-1]] + max(minRealTimeGap, times[i]-times[i-1])
	}
	injections = slices.Clone(injections)
	for i, s := range injections {
		if s.After == 0 {
			injections[i].At, injections[i].For = moved[s.At], moved[s.At+s.For]-moved[s.At]
		}
	}
	return injections, moved[times[len(times)-1]]
}

// timedPlan returns the plan of a recorded run with its triggers replaced by the times at which
// they fired, for PlanFile.Timed. It returns nil if the plan needs no such conversion, or the run
// has no history.
func timedPlan(set *nemesis.Set, run *histories.Run) (*harness.Plan, error) {
	m, err := readManifest(run)
	if m == nil {
		return nil, err
	}
	if m.Plan.Episodic() || !slices.ContainsFunc(m.Plan.Strikes, func(s harness.Strike) bool { return hasTrigger(set, &s) }) {
		return nil, nil
	}
	h, _, err := histories.ReadFile(run.Recorded(histories.HistoryFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil // it ended before it recorded anything
	}
	if err != nil {
		return nil, err
	}
	return &harness.Plan{Seed: m.Plan.Seed, Quiet: m.Plan.Quiet, Strikes: replaceTriggersWithTimes(set, &m.Plan, recorded.Of(h))}, nil
}

// hasTrigger reports whether a node event starts or ends an injection.
func hasTrigger(set *nemesis.Set, s *harness.Strike) bool {
	spec, err := set.Parse(s.Fault)
	return s.When != nil || s.Until != nil || err == nil && spec.Moment != ""
}

// replaceTriggersWithTimes returns a plan's injections with each trigger replaced by the time at
// which it fired in the run. It omits injections whose trigger never fired.
func replaceTriggersWithTimes(set *nemesis.Set, plan *harness.Plan, run *recorded.Run) []harness.Strike {
	// The history does not record when the workload began. Estimate that time from the fact that
	// nothing happened earlier than planned.
	start := time.Duration(run.LoadFrom)
	if len(plan.Load) > 0 {
		start -= plan.Load[0].At
	}
	injected := make(map[int]*histories.Strike) // by index in the plan
	for i := range run.Events.Strikes {
		if s := &run.Events.Strikes[i]; s.Number >= 1 && s.Number <= len(plan.Strikes) && !s.Missed {
			injected[s.Number-1] = s
			start = min(start, time.Duration(s.From)-plan.Strikes[s.Number-1].At)
		}
	}
	all := []harness.Strike{}
	for i, s := range plan.Strikes {
		if hasTrigger(set, &s) || s.After != 0 {
			actual := injected[i]
			if actual == nil {
				continue
			}
			if s.Until != nil && actual.Healed() {
				s.For = max(1, time.Duration(actual.To-actual.From))
			}
			s.Fault, s.At, s.After, s.When, s.Until =
				replaceTriggerWithRole(set, s.Fault), time.Duration(actual.From)-start, 0, nil, nil
		}
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b harness.Strike) int { return cmp.Compare(a.At, b.At) })
	return all
}

// replaceTriggerWithRole rewrites a triggered fault to target the role that the triggering node
// has. For example, kill@led becomes kill:leader.
func replaceTriggerWithRole(set *nemesis.Set, fault string) string {
	spec, err := set.Parse(fault)
	if err != nil || spec.Moment == "" {
		return fault
	}
	role := map[harness.Moment]string{
		harness.MomentLed: nemesis.RoleLeader, harness.MomentAsked: nemesis.RoleLeader, harness.MomentAlone: nemesis.RoleLeader,
		harness.MomentCut: nemesis.RoleFollower, harness.MomentBegun: nemesis.RoleFollower,
	}[spec.Moment]
	if _, err := set.Parse(spec.Name + ":" + role); err != nil {
		return spec.Name
	}
	return spec.Name + ":" + role
}
