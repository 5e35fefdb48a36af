// Generates and reports fault plans that consist of episodes. An episode is a short series of fault
// injections (steps), timed from the episode's start and followed by a wait for the cluster to
// recover.

package experiment

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// usesEpisodes reports whether the random plans of --nemesis swarm and the built-in fault scenarios
// run as episodes. The steps of an upgrade have fixed times, so a run with an upgrade does not use
// episodes.
func (p *Prepared) usesEpisodes() bool {
	return !p.env.Virtual && p.Env != EnvExternal && p.UpgradeTo == ""
}

// episodePlan generates the swarm plan of a run in real time.
func (p *Prepared) episodePlan(swarm nemesis.SwarmConfig) (plan harness.Plan, err error) {
	cfg := nemesis.EpisodeConfig{SwarmConfig: swarm, Reached: p.Reached}
	if cfg.Timeouts, err = p.timeouts(); err != nil {
		return plan, err
	}
	if isExcluded := p.excludedExemptions(); isExcluded != nil {
		f := p.newForecast(cfg.Cluster)
		cfg.Admits = func(steps []harness.Strike) bool { return !f.mayAllow(recentEpisodes(steps), isExcluded) }
	}
	plan, p.reachable, err = p.faults.EpisodePlan(cfg)
	if p.workloadPerforms(histories.Dequeue) {
		nemesis.AddOfflineConsumers(&plan)
	}
	return plan, err
}

// recentEpisodes returns the steps of the latest episodes. In a long run, this limits the cost of
// predicting whether the target's guarantee covers the faults.
func recentEpisodes(steps []harness.Strike) []harness.Strike {
	const window = 24
	last := steps[len(steps)-1].Episode
	return steps[slices.IndexFunc(steps, func(s harness.Strike) bool { return s.Episode > last-window }):]
}

// withAbsoluteTimes converts episode-relative times to times from the start of the workload, with a
// recovery period between episodes. Injections of a plan without episodes are unchanged.
func withAbsoluteTimes(injections []harness.Strike) []harness.Strike {
	injections = slices.Clone(injections)
	var start, end time.Duration
	recovered := false // the episode has included its recovery period
	for i := range injections {
		s := &injections[i]
		if i > 0 && s.Episode != injections[i-1].Episode {
			start = end
			if !recovered {
				start += catchUpTime
			}
			recovered = false
		}
		if s.When != nil && s.When.Moment == harness.StateRecovered {
			recovered = true
			start += catchUpTime
		}
		s.At += start
		end = max(end, s.At+s.For)
	}
	return injections
}

// checkEpisodes rejects a given plan with episodes where they cannot run.
func (p *Prepared) checkEpisodes(plan harness.Plan) error {
	switch {
	case !plan.Episodic():
	case p.Env == EnvExternal:
		return errors.New("episodes extend faults until a state is observed, so they do not run on an existing cluster " +
			"or with --compose (want a plan with fixed times)")
	case p.UpgradeTo != "" && !slices.ContainsFunc(nemesis.FaultsOf(plan), isUpgrade):
		return errors.New("with --upgrade-to, a plan with episodes needs its own upgrade steps")
	}
	return nil
}

// trimUnstartedEpisodes removes the episodes that never started from a generated plan, so that a
// rerun has the same episodes however long they take.
func trimUnstartedEpisodes(plan harness.Plan, events *histories.Events) harness.Plan {
	last := 0
	for i := range events.Strikes {
		last = max(last, events.Strikes[i].Episode)
	}
	if plan.TimeLimit > 0 && last > 0 {
		plan.TimeLimit = 0
		plan.Strikes = slices.DeleteFunc(slices.Clone(plan.Strikes), func(s harness.Strike) bool { return s.Episode > last })
	}
	return plan
}

// reportEpisodes lists the episodes, and warns of those that did not take place. If no episode of a
// user-supplied plan took place, the run is inconclusive.
func (r *Result) reportEpisodes(plan *harness.Plan, writes map[int]judge.EpisodeWrites, generated bool) {
	s, expired := &r.Summary, make(map[int][]string)
	for i := range r.run.Events.Notes {
		n := &r.run.Events.Notes[i]
		if n.Note == histories.NoteWaitExpired {
			expired[n.Episode] = append(expired[n.Episode], n.Err)
		}
		if n.Note == histories.NoteFaultsHalted {
			r.Warnings = append(r.Warnings, "the faults and the load were ended, because "+n.Err)
		}
		first := slices.IndexFunc(plan.Strikes, func(s harness.Strike) bool { return s.Episode == n.Episode })
		if n.Note != histories.NoteEpisode || first < 0 {
			continue
		}
		e := judge.EpisodeRecord{
			Episode:   n.Episode,
			Scenario:  plan.Strikes[first].Scenario,
			TookPlace: n.Err == "",
			Reason:    n.Err,
			Expired:   strings.Join(expired[n.Episode], "; "),
			Writes:    writes[n.Episode],
		}
		s.Episodes = append(s.Episodes, e)
		name := fmt.Sprint("episode ", e.Episode)
		if e.Scenario != "" {
			name += " (scenario " + e.Scenario + ")"
		}
		if !e.TookPlace {
			r.Warnings = append(r.Warnings, name+" did not take place: "+e.Reason)
		}
	}
	tested := slices.ContainsFunc(s.Episodes, func(e judge.EpisodeRecord) bool { return e.TookPlace })
	if !generated && !tested && r.hasPassed() {
		r.MarkInconclusive(judge.ReasonNoFaultEffect, "no episode of the plan took place")
	}
}
