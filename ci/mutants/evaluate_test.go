package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
)

// fakeTool returns a tool with five standard seeds, whose assay is a script. A run is named
// MUTANT/FLAG/SEED, and has a violation if its name matches the shell pattern.
func fakeTool(t *testing.T, violations string, all ...*mutant) *tool {
	t.Helper()
	dir := t.TempDir()
	shared := sharedBinary{binary: filepath.Join(dir, "assay"), includes: make(map[string]bool)}
	for _, m := range all {
		m.Class = []string{"lost-write"}
		shared.includes[m.ID] = true
	}
	script := `#!/bin/sh
for seed; do :; done
run=$ASSAY_MUTANT/$5/$seed
echo $run >>"$0.log"
case $run in
crashes/*|unmodified/crash/*) exit 2;;
` + violations + `) echo '{"run":"'$0.runs/$run'","verdict":"invalid","exit":3,"anomalies":[{"class":"lost-write"},{"class":"stall","permitted":true}]}'; exit 3;;
*) echo '{"run":"'$0.runs/$run'","verdict":"valid","exit":0}';;
esac
`
	require.NoError(t, os.WriteFile(shared.binary, []byte(script), 0o755))
	return &tool{
		root: dir, dir: dir, out: filepath.Join(dir, "score"), allMutants: all,
		standardSet: seedSet{flags: []string{"swarm"}, seeds: seedRange(1, 5)},
		shared:      func() (sharedBinary, error) { return shared, nil },
	}
}

// runFake evaluates all mutants, and returns the saved score and the names of the runs.
func runFake(t *testing.T, fake *tool) (s score, runs string, err error) {
	t.Helper()
	log := filepath.Join(fake.dir, "assay.log")
	require.NoError(t, writeFile(log, nil))
	err = fake.evaluateAll(t.Context(), fake.allMutants, io.Discard)
	require.NoError(t, series.ReadJSON(fake.out+".json", &s))
	b, readErr := os.ReadFile(log)
	require.NoError(t, readErr)
	return s, strings.Join(strings.Fields(string(b)), " "), err
}

func TestExpectationIsTriedFirst(t *testing.T) {
	targeted := []string{"--seed", "100", "plan"}
	for name, c := range map[string]struct {
		mutant                   mutant
		violations, status, runs string
	}{
		"recorded seed": {mutant{Seed: 4}, "m/*", byStandardSeeds, "m/swarm/4 unmodified/swarm/4"},
		"stale seed":    {mutant{Seed: 2}, "m/*/3", byStandardSeeds, "m/swarm/2 m/swarm/1 m/swarm/3 unmodified/swarm/3"},
		"targeted run":  {mutant{Run: targeted}, "m/*1", byTargetedRun, "m/plan/100 m/plan/101 unmodified/plan/101"},
		"stale seed and a targeted run": {
			mutant{Seed: 5, Run: targeted}, "m/plan/*", byTargetedRun,
			"m/swarm/5 m/plan/100 unmodified/plan/100",
		},
		"missed":     {mutant{Missed: "rare"}, "m/*", missed, ""},
		"equivalent": {mutant{Equivalent: "harmless"}, "m/*", equivalent, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c.mutant.ID = "m"
			s, runs, err := runFake(t, fakeTool(t, c.violations, &c.mutant))
			require.NoError(t, err)
			require.Equal(t, c.status, s.Results[0].Status)
			require.Equal(t, c.runs, runs)
		})
	}
}

func TestOneMutantCanFailTheCommand(t *testing.T) {
	for want, m := range map[string]*mutant{
		"nothing caught it: 5 valid":           {ID: "new"},
		"the checkers miss the bug":            {ID: "targeted", Run: []string{"plan"}},
		"no run has a verdict: 5 error":        {ID: "crashes", Seed: 1},
		"the unmodified broker has no verdict": {ID: "control", Run: []string{"crash"}},
		"it is not equivalent":                 {ID: "harmful", Equivalent: "harmless"},
	} {
		fake := fakeTool(t, "harmful/*|control/crash/*", m)
		fake.exhaustive = true
		_, _, err := runFake(t, fake)
		require.ErrorContains(t, err, want)
	}
}

func TestViolationOfUnmodifiedBrokerFailsAndCatchesNothing(t *testing.T) {
	fake := fakeTool(t, "*/2|a/*/3", &mutant{ID: "a", Seed: 2}, &mutant{ID: "b", Seed: 2})
	fake.jobs = 2
	s, runs, err := runFake(t, fake)
	require.EqualError(t, err, "the unmodified broker violates its guarantee: assay run swarm --seed 2")
	require.Equal(t, []string{"run swarm --seed 2"}, s.Violations)
	require.Equal(t, uint64(3), s.Results[0].Seed)
	require.Equal(t, []string{"lost-write"}, s.Results[0].Classes)
	require.Equal(t, missed, s.Results[1].Status)
	require.Equal(t, 1, strings.Count(runs, "unmodified/swarm/2"))
}

func TestOnlyManySurvivorsFail(t *testing.T) {
	var all []*mutant
	for i := range 8 {
		all = append(all, &mutant{ID: fmt.Sprint(i), Seed: 1})
	}
	s, _, err := runFake(t, fakeTool(t, "[1-7]/*", all...))
	require.NoError(t, err)
	require.True(t, s.Results[0].Survived)
	require.Equal(t, 1, s.Missed)

	_, _, err = runFake(t, fakeTool(t, "[4-7]/*", all...))
	require.ErrorContains(t, err, "detection has regressed: 4 of 8 mutants")
}

func TestRefreshRecordsTheCatchingSeeds(t *testing.T) {
	fake := fakeTool(t, "stale/*/3|targeted/*/2|missed/*/5",
		&mutant{ID: "missed", Missed: "rare"}, &mutant{ID: "stale", Seed: 1},
		&mutant{ID: "survivor", Seed: 1}, &mutant{ID: "targeted", Run: []string{"plan"}})
	fake.exhaustive, fake.recordSeeds = true, true
	fake.standardSet.seeds = seedRange(1, standardSeedCount)
	_, _, err := runFake(t, fake)
	require.NoError(t, err)
	b, err := os.ReadFile(filepath.Join(fake.patchDir(), seedsFile))
	require.NoError(t, err)
	require.Equal(t, seedsHeader+"missed 5\nstale 3\ntargeted 2\n", string(b))
}

// cancelingWriter cancels a context when the first result is printed.
type cancelingWriter context.CancelFunc

func (cancel cancelingWriter) Write(b []byte) (int, error) {
	cancel()
	return len(b), nil
}

func TestInterruptedRunContinuesWithTheSameInputs(t *testing.T) {
	dir := t.TempDir()
	plan := filepath.Join(dir, "plan.json")
	require.NoError(t, writeFile(plan, []byte("first")))
	start := func(violations string) *tool {
		fake := fakeTool(t, violations, &mutant{ID: "a", Seed: 1}, &mutant{ID: "b", Run: []string{"plan"}, plan: plan})
		fake.journal = &journal{dir: dir}
		return fake
	}
	fake := start("?/*")
	ctx, cancel := context.WithCancel(t.Context())
	require.EqualError(t, fake.evaluateAll(ctx, fake.allMutants, cancelingWriter(cancel)), "interrupted")
	var s score
	require.NoError(t, series.ReadJSON(fake.out+".json", &s))
	require.Equal(t, []string{"b"}, s.Skipped)

	newRuns := func(violations string) string {
		_, runs, err := runFake(t, start(violations))
		require.NoError(t, err)
		return runs
	}
	require.Equal(t, "b/plan/1 unmodified/plan/1", newRuns("?/*"))
	require.Empty(t, newRuns("?/*"))
	require.NoError(t, writeFile(plan, []byte("second")))
	require.Equal(t, "b/plan/1 unmodified/plan/1", newRuns("?/*"), "another plan")
	require.Contains(t, newRuns("[ab]/*"), "a/swarm/1", "another binary")
}
