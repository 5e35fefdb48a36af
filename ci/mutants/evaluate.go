package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
)

// The values of result.Status: how a mutant (a deliberate bug) was caught, or why it was not. The
// standard seeds are simulated runs with random faults, and a targeted run is written to expose one
// mutant. An equivalent mutant is harmless, so it cannot be caught.
const (
	byStandardSeeds = "battery"
	byTargetedRun   = "own run"
	byTest          = "test"
	missed          = "missed"
	equivalent      = "equivalent"
	broken          = "broken" // the patch does not apply, compile or run
)

// result is a mutant's row in the score.
type result struct {
	ID           string    `json:"id"`
	Breaks       string    `json:"breaks"`
	Source       string    `json:"source"`
	Expected     []string  `json:"expected,omitempty"`
	Status       string    `json:"how"`
	Seeds        int       `json:"seeds,omitempty"` // seeds tried, including the one that caught the mutant
	Seed         uint64    `json:"seed,omitempty"`  // the standard seed that caught the mutant
	Classes      []string  `json:"classes,omitempty"`
	Reason       string    `json:"why,omitempty"`
	Seconds      float64   `json:"seconds"`
	StandardRuns []outcome `json:"battery,omitempty"`
	TargetedRuns []outcome `json:"own,omitempty"`
	// Expectation is the Status that is recorded for the mutant.
	Expectation string `json:"expectation,omitempty"`
	// Survived means that nothing caught the mutant, although it has a recorded seed. This alone may
	// be chance.
	Survived bool `json:"survived,omitempty"`
	// Unexpected describes a problem with this result. If it is not empty, the command fails.
	Unexpected string `json:"unexpected,omitempty"`
	// BlackBox is the result without event logs. It is nil unless a run caught the mutant with them.
	BlackBox *blackBoxResult `json:"black_box,omitempty"`
}

// evaluate tries to catch a mutant, and compares the result with its expectation.
func (t *tool) evaluate(ctx context.Context, m *mutant) result {
	start := time.Now()
	r := result{ID: m.ID, Breaks: m.Breaks, Source: m.Source, Expected: m.Class, Expectation: m.expectation(), Status: missed}
	catch := t.catchWithRuns
	if m.isCheckerMutant() {
		catch = t.catchWithTests
	}
	if err := catch(ctx, m, &r); err != nil {
		r.Status, r.Reason, r.Unexpected = broken, err.Error(), err.Error()
	} else {
		r.explain(m)
	}
	r.Seconds = time.Since(start).Seconds()
	return r
}

func (t *tool) catchWithTests(ctx context.Context, m *mutant, r *result) error {
	test, err := t.tests.catchingTest(ctx, m)
	if test != "" {
		r.Status, r.Reason = byTest, test
	}
	return err
}

// attempt is one way to catch a broker mutant.
type attempt struct {
	seedSet
	status string // if it succeeds
}

// attempts returns the ways to catch a broker mutant, in the order in which they are tried.
func (t *tool) attempts(m *mutant) ([]attempt, error) {
	expected := m.expectation()
	expectedToSurvive := expected == missed || expected == equivalent
	if expectedToSurvive && m.Seed == 0 && !t.exhaustive {
		return nil, nil
	}
	standard := attempt{t.standardSet.withModeAndWorkload(m.modeAndWorkload()).startingWith(m.Seed), byStandardSeeds}
	if len(m.Run) == 0 {
		return []attempt{standard}, nil
	}
	set, err := m.targetedSeedSet(significanceAmong(t.allMutants).targetedSeeds())
	targeted := attempt{set, byTargetedRun}
	if t.exhaustive {
		return []attempt{standard, targeted}, err
	}
	// A targeted run is shorter than a standard one, and more likely to catch the mutant.
	recorded, others := standard, standard
	split := slices.Index(standard.seeds, m.Seed) + 1
	recorded.seeds, others.seeds = standard.seeds[:split], standard.seeds[split:]
	return []attempt{recorded, targeted, others}, err
}

func (t *tool) catchWithRuns(ctx context.Context, m *mutant, r *result) error {
	attempts, err := t.attempts(m)
	if err != nil {
		return err
	}
	shared, err := t.shared()
	if err != nil {
		return err
	}
	b := shared.getOrBuild(ctx, t.root, t.dir, m)
	if t.keepDir == "" {
		defer os.RemoveAll(b.dir)
	}
	if b.err != nil {
		return b.err
	}
	b.journal, b.checkBlackBox = t.journal, t.checkBlackBox
	unmodified := t.unmodifiedBroker(shared)
	for _, a := range attempts {
		runs, caught, err := t.runUntilCaught(ctx, &b, unmodified, a.seedSet)
		if err != nil {
			return err
		}
		if caught {
			r.BlackBox = t.catchAsBlackBox(ctx, &b, unmodified, a, runs)
		}
		if a.status == byStandardSeeds {
			runs = append(r.StandardRuns, runs...)
			r.StandardRuns = runs
		} else {
			r.TargetedRuns = runs
		}
		if caught {
			r.setCaught(a.status, runs)
			return nil
		}
	}
	runs := slices.Concat(r.StandardRuns, r.TargetedRuns)
	if len(runs) > 0 && !slices.ContainsFunc(runs, outcome.hasVerdict) {
		return errors.New("no run has a verdict: " + summarizeOutcomes(runs))
	}
	return nil
}

func (t *tool) unmodifiedBroker(shared sharedBinary) *builtMutant {
	return &builtMutant{
		mutant:         &mutant{ID: unmodifiedID},
		dir:            filepath.Join(t.dir, unmodifiedID),
		binary:         shared.binary,
		inSharedBinary: true,
		journal:        t.journal,
		checkBlackBox:  t.checkBlackBox,
	}
}

// runUntilCaught runs the seeds until one has a violation with the mutant, and none without it.
func (t *tool) runUntilCaught(ctx context.Context, b, unmodified *builtMutant, set seedSet) (runs []outcome, caught bool, err error) {
	for _, seed := range set.seeds {
		if ctx.Err() != nil {
			break
		}
		o := b.runSeed(ctx, set.flags, seed)
		runs = append(runs, o)
		if o.Exit != judge.ExitInvalid {
			continue
		}
		if caught, err := t.control.passes(ctx, unmodified, set.flags, seed); caught || err != nil {
			return runs, caught, err
		}
	}
	return runs, false, nil
}

// setCaught records that the last of the runs caught the mutant.
func (r *result) setCaught(status string, runs []outcome) {
	last := runs[len(runs)-1]
	r.Status, r.Seeds, r.Classes = status, len(runs), last.Classes
	if status == byStandardSeeds {
		r.Seed = last.Seed
	}
}

// explain fills in why a mutant was missed, and whether that alone is unexpected.
func (r *result) explain(m *mutant) {
	caught := r.Status != missed
	outcomes := summarizeOutcomes(slices.Concat(r.StandardRuns, r.TargetedRuns))
	switch expected := m.expectation(); {
	case caught && expected == equivalent:
		r.Unexpected = "it was caught, so it is not equivalent"
	case r.BlackBox != nil && r.BlackBox.Error != "":
		r.Unexpected = r.BlackBox.Error
	case caught:
	case expected == equivalent:
		r.Status, r.Reason = equivalent, m.Equivalent
	case expected == missed:
		r.Reason = m.Missed
	case expected == byTest:
		r.Unexpected = "no checker test fails"
	case expected == byStandardSeeds:
		r.Survived = true
		r.Reason = fmt.Sprintf("seed %d no longer catches it, nor does another: %s", m.Seed, outcomes)
		if !slices.ContainsFunc(r.StandardRuns, func(o outcome) bool { return o.Seed == m.Seed }) {
			r.Reason = fmt.Sprintf("its recorded seed %d was not tried, and no other catches it: %s", m.Seed, outcomes)
		}
	case expected == byTargetedRun && allPassed(r.TargetedRuns):
		// The targeted run is designed to expose the bug, so valid or permitted is a wrong verdict.
		r.Unexpected = "its targeted run ended with " + summarizeOutcomes(r.TargetedRuns) + ": the checkers miss the bug, or the run does not trigger it"
	default:
		r.Unexpected = "nothing caught it: " + outcomes
	}
	if r.Status == missed && r.Reason == "" {
		r.Reason = r.Unexpected
	}
}

// allPassed reports whether every run's verdict was valid or permitted.
func allPassed(all []outcome) bool {
	return !slices.ContainsFunc(all, func(o outcome) bool { return o.Exit != judge.ExitValid && o.Exit != judge.ExitPermitted })
}

// summarizeOutcomes counts outcomes: "38 valid, 2 permitted (lost-write)".
func summarizeOutcomes(all []outcome) string {
	names := map[int]string{0: "valid", 1: "error", 2: "unknown", 3: "violation", 4: "permitted", exitHung: "hung"}
	count, details := make(map[int]int), make(map[int][]string)
	for _, o := range all {
		count[o.Exit]++
		for _, c := range o.Permitted {
			if o.Exit == judge.ExitPermitted && !slices.Contains(details[o.Exit], c) {
				details[o.Exit] = append(details[o.Exit], c)
			}
		}
		if reason := o.Reason; reason != "" && len(details[o.Exit]) == 0 {
			details[o.Exit] = []string{reason}
		}
	}
	var parts []string
	for _, exit := range slices.Sorted(maps.Keys(count)) {
		part := fmt.Sprintf("%d %s", count[exit], names[exit])
		if len(details[exit]) > 0 {
			part += " (" + strings.Join(details[exit], ", ") + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}
