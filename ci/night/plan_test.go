package main

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/testing/trials"
)

// simulate schedules a nightly run without executing it. Each item takes the duration given for its
// stage.
func simulate(p *plan, durations map[string]time.Duration) results {
	done := make(results)
	for {
		it, ok := p.nextItem(done)
		if !ok {
			p.Finished = true
			return done
		}
		elapsed := durations[it.Stage]
		if budget, err := time.ParseDuration(it.flagValue("--budget")); err == nil {
			elapsed = min(elapsed, budget)
		}
		if it.Limit > 0 && elapsed > it.Limit {
			elapsed, it.Stopped = it.Limit, true
		}
		done[it.ID] = result{Item: it, Seconds: elapsed.Seconds(), Outcomes: []outcome{{ID: it.ID + ".1", Kind: series.Pass, Mode: it.mode()}}}
	}
}

// twoCoreDurations returns the item durations on the two-core machine that the stage estimates
// assume.
func twoCoreDurations(p *plan) map[string]time.Duration {
	return map[string]time.Duration{
		stageSim: 5*time.Second + 330*time.Second*p.Budget/fullBudget, stageDocker: 94 * time.Second, stageLinux: 100 * time.Second,
		stageMutants: 8 * time.Minute, stageSwarm: 91 * time.Second, stageSystems: p.Budget,
	}
}

func TestFullBudgetSkipsNothing(t *testing.T) {
	trials.Integration(t, "long sweep")
	p := &plan{Budget: fullBudget, Schedule: scheduleFor(fullBudget, 1), Shard: 1, Shards: 1, Seed: 20260301000000}
	done := simulate(p, twoCoreDurations(p))
	require.Empty(t, p.skippedWork(done))
	require.Equal(t, matrixParts, done.count(stageSim))
	require.Equal(t, matrixParts, done.count(stageDocker))
	require.Equal(t, matrixParts, done.count(stageLinux))
	require.Equal(t, mutantParts, done.count(stageMutants))
	require.Greater(t, done.count(stageSwarm)*seedsPerHunt, 2000)
	require.LessOrEqual(t, done.elapsed(""), p.Budget)
	require.Equal(t, []string{"--seeds", "200", "--seed", "20260301000000"}, done["matrix-sim-01"].Item.Args[5:])
}

func TestShortBudgetReportsSkippedWork(t *testing.T) {
	p := &plan{Budget: 5 * time.Minute, Shard: 1, Shards: 1, Seed: 20260301000000}
	done := simulate(p, twoCoreDurations(p))
	require.LessOrEqual(t, done.elapsed(""), p.Budget)
	require.Greater(t, done.count(stageSim), 5)
	require.Len(t, huntModes(), done.count(stageSwarm), "every mode is searched")
	skipped := p.skippedWork(done)
	require.Contains(t, skipped, "matrix in docker: 16 of 16 parts (out of time)")
	require.Contains(t, skipped, "mutants: 8 of 8 parts (out of time)")

	p = &plan{Budget: 30 * time.Second, Shard: 1, Shards: 1, Unavailable: map[string]string{stageDocker: "Docker is unavailable"}}
	skipped = p.skippedWork(simulate(p, twoCoreDurations(p)))
	require.Contains(t, skipped, "matrix in docker: 16 of 16 parts (Docker is unavailable)")
	require.True(t, slices.ContainsFunc(skipped, func(l string) bool { return strings.HasPrefix(l, "swarm: every seed of ") }), skipped)
}

func TestSlowStageLeavesTimeForTheOthers(t *testing.T) {
	p := &plan{Budget: 20 * time.Minute, Shard: 1, Shards: 1, Systems: []string{"nats"}}
	durations := make(map[string]time.Duration)
	for _, name := range []string{stageSystems, stageSim, stageDocker, stageLinux, stageMutants, stageSwarm} {
		durations[name] = time.Hour
	}
	done := simulate(p, durations)
	for name := range durations {
		require.Greater(t, done.elapsed(name), time.Minute, name)
	}
	require.LessOrEqual(t, done.elapsed(""), p.Budget)
}

// A stage's unused time carries over to later stages.
func TestUnusedTimeGoesToSwarm(t *testing.T) {
	allStages := &plan{Budget: time.Hour, Shard: 1, Shards: 1}
	fewerStages := &plan{Budget: time.Hour, Shard: 1, Shards: 1, Unavailable: map[string]string{stageDocker: "x", stageLinux: "x", stageMutants: "x"}}
	more, fewer := simulate(fewerStages, twoCoreDurations(allStages)), simulate(allStages, twoCoreDurations(allStages))
	require.Greater(t, more.count(stageSwarm), fewer.count(stageSwarm)+7)
	require.Greater(t, more.elapsed(""), 50*time.Minute)
}

func TestShardsPartitionWorkItems(t *testing.T) {
	runCounts := make(map[string]int)
	for shard := range 3 {
		p := &plan{Budget: time.Hour, Shard: shard + 1, Shards: 3, Seeds: 48 * seedsPerHunt, History: historyOf("run --seed 1", "run --seed 2", "run --seed 3")}
		for id := range simulate(p, map[string]time.Duration{}) {
			runCounts[id]++
		}
	}
	require.Len(t, runCounts, 3+3*matrixParts+mutantParts+48)
	for id, n := range runCounts {
		require.Equal(t, 1, n, id)
	}
}

// The intervals are those of Table 1 in R. G. Newcombe, "Two-sided confidence intervals for the
// single proportion", 1998, method 3.
func TestWilson(t *testing.T) {
	for _, c := range []struct {
		k, n      int
		low, high float64
	}{{81, 263, 0.2553, 0.3662}, {15, 148, 0.0624, 0.1605}, {0, 20, 0, 0.1611}, {1, 29, 0.0061, 0.1718}} {
		low, high := series.Wilson(c.k, c.n)
		require.LessOrEqual(t, math.Abs(low-c.low), 0.00005, c)
		require.LessOrEqual(t, math.Abs(high-c.high), 0.00005, c)
	}
}
