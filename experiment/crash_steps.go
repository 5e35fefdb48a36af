// Runs with --nemesis swarm/crash-steps, which learn the kinds of disk step and crash at each.

package experiment

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/internal/steplearn"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/crashsteps"
	"github.com/assay-project/assay/nemesis"
)

const (
	// crashRate is the default load of episodes that wait for disk steps. Snapshots need many writes.
	crashRate = 120
	// crashEpisodesPerRun limits the length of one run of a series.
	crashEpisodesPerRun = 8
)

// hasCrashEpisodes reports whether the spec selects episodes that crash at disk steps.
func (s *Spec) hasCrashEpisodes() bool {
	return slices.ContainsFunc(s.Nemesis, func(variant string) bool {
		return variant == nemesis.SwarmCrashSteps || crashsteps.IsName(strings.TrimPrefix(variant, nemesis.Swarm+"/"))
	})
}

// runCrashSteps makes a first run, and continues with the episodes that each run suggests. It
// returns the first run that does not pass, or else the last with the most severe verdict.
func (r Resolved) runCrashSteps(ctx context.Context, hooks Hooks) (*Result, error) {
	res, err := r.runOnce(ctx, hooks)
	if err != nil {
		return res, err
	}
	r.Options = steplearn.SameOptions(r.Options, &res.Summary, Drawable())
	series := crashSeries{result: res}
	for series.learn(res); series.result.hasPassed() && len(series.queue) > 0; {
		if r.Nemesis = series.nextVariants(r); len(r.Nemesis) == 0 {
			continue
		}
		next, err := r.runOnce(ctx, hooks)
		if err != nil {
			return next, err
		}
		series.record(r.Nemesis, next)
		series.learn(next)
	}
	return series.finish(), nil
}

func (r *Result) hasPassed() bool {
	return !r.Summary.Interrupted && (r.Summary.Exit == judge.ExitValid || r.Summary.Exit == judge.ExitPermitted)
}

// crashSeries is the progress of runCrashSteps.
type crashSeries struct {
	result           *Result // stands for the runs so far
	learner          steplearn.Learner
	queue            []crashsteps.Episode
	tested, untested []string // names of episodes
}

func (s *crashSeries) learn(res *Result) {
	s.queue = append(s.queue, s.learner.Learn(res.Recorded())...)
}

// nextVariants takes episodes from the queue, and returns those that the guarantee covers.
func (s *crashSeries) nextVariants(spec Resolved) (variants []string) {
	for _, name := range mapSlice(crashsteps.NextRun(s.queue, crashsteps.Episode.Name, crashEpisodesPerRun), crashsteps.Episode.Name) {
		s.queue = slices.DeleteFunc(s.queue, func(e crashsteps.Episode) bool { return e.Name() == name })
		spec.Nemesis = append(slices.Clip(variants), nemesis.Swarm+"/"+name)
		if episodes, err := spec.DecisiveEpisodes(); err == nil && episodes[len(episodes)-1].Omitted != "" {
			s.untested = append(s.untested, name)
		} else { // the run reports an error
			variants = spec.Nemesis
		}
	}
	return variants
}

// record adds a run with some variants.
func (s *crashSeries) record(variants []string, res *Result) {
	for _, variant := range variants {
		name := strings.TrimPrefix(variant, nemesis.Swarm+"/")
		wasTested := func(e judge.EpisodeRecord) bool {
			return e.Scenario == name && e.TookPlace && e.Writes.Exempt == 0 && e.Writes.Protected > 0
		}
		if slices.ContainsFunc(res.Summary.Episodes, wasTested) && !steplearn.SkippedCrash(res.Recorded(), name) {
			s.tested = append(s.tested, name)
		} else {
			s.untested = append(s.untested, name)
		}
	}
	hidesAnomalies := s.result.Summary.Exit == judge.ExitPermitted && res.Summary.Exit == judge.ExitValid
	saysNothing := len(res.Summary.Anomalies) == 0 && steplearn.OnlyMissedSteps(&res.Summary, res.Gaps)
	// A server that needs an operator after a wipe has no first start to test.
	isWipeSurvey := slices.Equal(variants, []string{nemesis.Swarm + "/" + crashsteps.Episode{Situation: crashsteps.FirstStart}.Name()})
	needsReplacement := isWipeSurvey && res.Summary.Exit == judge.ExitPermitted
	if !hidesAnomalies && !saysNothing && !needsReplacement {
		s.result = res
	}
}

// finish returns the result of the series. A pass says what it has tested.
func (s *crashSeries) finish() *Result {
	res := s.result
	if !res.hasPassed() {
		return res
	}
	if len(s.tested) == 0 {
		res.MarkInconclusive(judge.ReasonNoFaultEffect, "no crash at a disk step was tested")
	} else {
		res.Warnings = append(res.Warnings, fmt.Sprintf("this is one run of a series, which passed %s: %s",
			text.Count(len(s.tested), "crash step"), strings.Join(s.tested, ", ")))
	}
	if len(s.untested) > 0 {
		res.Warnings = append(res.Warnings,
			"these crash steps were not completed, or the guarantee allows a loss in them: "+strings.Join(s.untested, ", "))
	}
	if !s.learner.SawCompaction() {
		res.Warnings = append(res.Warnings, steplearn.NoCompaction)
	}
	return res
}
