package main

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/matrix"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/trends/memory"
)

func rotatingStages() []string { return []string{stageSim, stageDocker, stageLinux, stageMutants} }

// newNight returns the plan of a shard, with the seed that the workflow would give it.
func newNight(day int, budget time.Duration, shard series.Shard, before memory.History) *plan {
	p := planForDay(day, before)
	p.Budget, p.Seed, p.Shard, p.Shards = budget, uint64(day+1)*1_000_000, shard.Index, shard.Count
	p.Schedule = scheduleFor(budget, shard.Count)
	return p
}

func onlyShard() series.Shard { return series.Shard{Index: 1, Count: 1} }

// shortDurations returns item durations at which a run of 30 minutes interrupts a part of each stage.
func shortDurations() map[string]time.Duration {
	return map[string]time.Duration{
		stageKnown: time.Hour, stageSim: 50 * time.Second, stageDocker: 90 * time.Second, stageLinux: 47 * time.Second,
		stageMutants: 150 * time.Second, stageSwarm: time.Hour,
	}
}

func TestShortNightMostlySearches(t *testing.T) {
	var withFailure memory.History
	withFailure.Add(memory.Night{StartTime: firstNight.AddDate(0, 0, -1)}, fakeObservation(&workItem{}, true, false))
	for _, before := range []memory.History{{}, withFailure} {
		p := newNight(0, 30*time.Minute, onlyShard(), before)
		done := simulate(p, shortDurations())
		require.Equal(t, len(before.Problems), done.count(stageKnown))
		require.Greater(t, done.elapsed(stageSwarm), 17*time.Minute)
		require.LessOrEqual(t, done.elapsed(""), p.Budget)
		for _, stage := range rotatingStages() {
			require.Greater(t, done.elapsed(stage), time.Minute, stage)
		}
	}
}

func TestWorkflowShardsFinishEveryPart(t *testing.T) {
	counts := make(map[string]int)
	for i := range 4 {
		p := newNight(0, 5*time.Hour, series.Shard{Index: i + 1, Count: 4}, memory.History{})
		durations := twoCoreDurations(p)
		durations[stageSwarm] = maxHuntBudget
		for _, r := range simulate(p, durations) {
			require.False(t, r.Item.Stopped, r.Item.ID)
			counts[r.Item.Stage]++
		}
	}
	delete(counts, stageSwarm)
	require.Equal(t, map[string]int{stageSim: matrixParts, stageDocker: matrixParts, stageLinux: matrixParts, stageMutants: mutantParts}, counts)
}

// Each night finishes at least one part of each stage, and interrupts the next.
func TestShortNightsFinishEveryPartInTurn(t *testing.T) {
	for _, shards := range []int{1, 3} {
		var history memory.History
		finished := make(map[string]bool)
		for day := range (shortMatrixParts + shards - 1) / shards {
			tonight := make(results)
			for i := range shards {
				p := newNight(day, 30*time.Minute, series.Shard{Index: i + 1, Count: shards}, history)
				for id, r := range simulate(p, shortDurations()) {
					require.NotContains(t, tonight, id, "two shards ran it")
					tonight[id] = r
					if r.Item.Stage != stageSwarm && !r.Item.Stopped {
						finished[id] = true
					}
				}
			}
			history.Add(memory.Night{StartTime: firstNight.AddDate(0, 0, day)}, tonight.observations("")...)
			history.Nights = history.Nights[max(0, len(history.Nights)-2):] // for speed
		}
		require.Len(t, finished, 3*shortMatrixParts+shortMutantParts)
	}
}

func TestPartThatNeverFitsDoesNotStopTheRotation(t *testing.T) {
	var history memory.History
	started, firstMutants := make(map[string]bool), make(map[int]bool)
	for day := range shortMutantParts {
		p := newNight(day, 30*time.Minute, onlyShard(), history)
		p.Unavailable = map[string]string{stageSim: "x", stageDocker: "x", stageLinux: "x"}
		done := simulate(p, map[string]time.Duration{stageMutants: time.Hour, stageSwarm: time.Hour})
		require.Equal(t, 1, done.count(stageMutants))
		for id, r := range done {
			if r.Item.Stage != stageMutants {
				continue
			}
			start, err := strconv.Atoi(r.Item.flagValue("-start"))
			require.NoError(t, err)
			started[id], firstMutants[start%16] = true, true
		}
		history = *p.historyAfter(done)
	}
	require.Len(t, started, shortMutantParts)
	require.Greater(t, len(firstMutants), 8, "parts of 16 mutants must begin with different ones")
}

func TestSeedSelectsTheFirstPartWithoutAHistory(t *testing.T) {
	first := make(map[string]bool)
	for day := range 10 {
		it, _ := newNight(day, time.Hour, onlyShard(), memory.History{}).nextItem(nil)
		first[it.ID] = true
	}
	require.Greater(t, len(first), 5)
}

func TestShortNightRunsEachRowAlone(t *testing.T) {
	for _, env := range []string{stageSim, stageDocker, stageLinux} {
		rows, err := matrix.Rows(env)
		require.NoError(t, err)
		require.Equal(t, shortMatrixParts, len(rows), "set shortMatrixParts to the number of rows")
	}
}

func TestCommandLineSelectsTheSchedule(t *testing.T) {
	bin := fakeBinaries(t)
	for shard, want := range map[string]schedule{"1/23": scheduleShort, "1/24": scheduleFull} {
		out := store(t.TempDir())
		require.Zero(t, runToExit(t, nightlyCommand(t.Context(), bin, t.TempDir(), "--budget", "15m", "--shard", shard, "--out", string(out))))
		p, _, err := out.load()
		require.NoError(t, err)
		require.Equal(t, want, p.Schedule)
	}
}

// --resume and --merge find the item that was killed by planning the run again.
func TestPlanFileWithoutAScheduleKeepsItsOrder(t *testing.T) {
	st := store(t.TempDir())
	require.NoError(t, atomicfile.Write(st.path("plan.json"), []byte(`{"budget_ns":1800000000000,"seed":7000000,"shard":1,"shards":4}`)))
	p, _, err := st.load()
	require.NoError(t, err)
	var ids []string
	for _, it := range slices.Concat(slices.Collect(matrixItems(stageSim)(p, nil)), slices.Collect(mutantItems(p, nil))) {
		ids = append(ids, it.ID)
	}
	require.Equal(t, []string{"matrix-sim-09", "matrix-sim-01", "matrix-sim-05", "matrix-sim-13", "mutants-1", "mutants-5"}, ids)
	it, _ := p.nextItem(nil)
	require.Equal(t, 9*time.Minute, it.Limit)
}
