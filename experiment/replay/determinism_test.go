//go:build !race

// The race detector starts its own threads, so byte-identical replay is tested without it. See the
// Makefile.

package replay_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/experiment/rundiff"
	"github.com/assay-project/assay/experiment/shrink"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// A process formats its own PID in several places. The number of digits must not affect its memory
// layout.
func TestDifferentPIDLengthReplaysExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	for seed := uint64(1); seed < 9; seed++ {
		s := experiment.Default()
		s.Store, s.Keep, s.Seed, s.Nemesis = t.TempDir(), experiment.KeepAlways, seed, []string{"swarm"}
		setLastPID(t, "20000")
		res, err := experiment.Standard().Run(t.Context(), s, experiment.Hooks{})
		require.NoError(t, err)
		setLastPID(t, "300")
		r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1})
		require.NoError(t, err)
		require.Equal(t, 1, r.Identical, "seed %d: %+v", seed, r.First)
	}
}

// setLastPID makes the kernel assign the PIDs after last to new processes.
func setLastPID(t *testing.T, last string) {
	t.Helper()
	if err := os.WriteFile("/proc/sys/kernel/ns_last_pid", []byte(last), 0); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), "CI must be able to choose process IDs: %v", err)
		t.Skipf("NOT TESTED: replay with a process ID of a different length: %v", err)
	}
}

// Five of five replays are byte-identical, both on an idle machine and on a busy one with more
// environment variables and a different home directory.
func TestIdleAndBusyMachinesReplayExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	async := map[string]string{"replication": "async"}
	assertIdenticalReplays := func(name, run string) {
		const runs = 5
		r, err := replay.Run(t.Context(), experiment.Standard(), run, replay.Options{Runs: runs})
		if assert.NoError(t, err, name) {
			assert.Equal(t, runs, r.Identical, "%s: %+v", name, r.First)
		}
	}
	var busyReplays []func()
	for name, change := range map[string]func(s *experiment.Spec){
		"no faults": func(s *experiment.Spec) { s.Seed, s.Nodes, s.Options, s.Nemesis = 7, 2, async, []string{"none"} },
		"processes": func(s *experiment.Spec) { s.Seed, s.Nemesis = 11, []string{"kill", "partition", "pause"} },
		"power": func(s *experiment.Spec) {
			s.Seed, s.Nemesis, s.Options = 5, []string{"power:leader"}, map[string]string{"flush": "sync"}
		},
		"much memory": func(s *experiment.Spec) { s.Seed, s.Nemesis, s.Time = 106, []string{"swarm"}, 20*time.Second },
		"losses": func(s *experiment.Spec) {
			s.Seed, s.Nodes, s.Options, s.Nemesis = 3, 2, async, []string{"slow:follower", "wipe:leader", "promote"}
		},
	} {
		s := experiment.Default()
		s.Store, s.Keep = t.TempDir(), experiment.KeepAlways
		change(&s)
		res, err := experiment.Standard().Run(t.Context(), s, experiment.Hooks{})
		require.NoError(t, err, name)
		assertIdenticalReplays(name, res.Summary.Run)
		busyReplays = append(busyReplays, func() { assertIdenticalReplays(name+", busy", res.Summary.Run) })
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("PADDING", strings.Repeat("x", 3<<10))
	runUnderCPUContention(busyReplays)
}

// runUnderCPUContention runs jobs concurrently, with more runnable work than CPUs. It adds busy
// loops if there are too few jobs for that.
func runUnderCPUContention(jobs []func()) {
	var wg sync.WaitGroup
	var remaining atomic.Int64
	remaining.Store(int64(len(jobs)))
	spin := func() {
		for remaining.Load() > 0 { // spin until the last job is done
		}
	}
	wanted := runtime.NumCPU() + 1
	for range wanted - len(jobs) {
		wg.Go(spin)
	}
	for _, job := range jobs {
		wg.Go(func() {
			job()
			if remaining.Add(-1) < int64(wanted) {
				spin()
			}
		})
	}
	wg.Wait()
}

// Keeping the nodes' debug logs changes neither the random choices nor the timing of a run.
func TestTracedReplayMatchesExactly(t *testing.T) {
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Tries: 1, Trace: true})
	require.NoError(t, err)
	require.Equal(t, 1, r.Identical, "%+v", r.First)
	logs := func(dir string) (all []byte) {
		files, err := filepath.Glob(filepath.Join(dir, histories.NodesDir, "*"))
		require.NoError(t, err)
		for _, file := range files {
			b, err := os.ReadFile(file)
			require.NoError(t, err)
			all = append(all, b...)
		}
		return all
	}
	require.False(t, bytes.Contains(logs(res.Summary.Run), []byte(`"DEBUG"`)))
	require.True(t, bytes.Contains(logs(r.Run), []byte(`"DEBUG"`)))
}

func TestPartialReplayMatchesExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	for _, seed := range []uint64{3, 4} {
		s := lossySpec(t)
		s.Seed = seed
		res, err := experiment.Standard().Run(t.Context(), s, experiment.Hooks{})
		require.NoError(t, err)
		for _, until := range []time.Duration{time.Nanosecond, 1234 * time.Millisecond, 5 * time.Second, 17*time.Second + 1, time.Hour} {
			r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1, Until: until})
			require.NoError(t, err)
			require.Equal(t, 1, r.Identical, "seed %d until %v: %+v", seed, until, r.First)
		}
	}
}

// A replay is compared only with the part of a run that was recorded before it was interrupted or
// killed.
func TestInterruptedRunReplaysExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := lossySpec(t)
	s.Time = time.Hour
	res, err := experiment.Standard().Run(ctx, s, experiment.Hooks{Started: func(run *histories.Run) {
		go func() {
			for ctx.Err() == nil {
				if f, err := os.Stat(run.HistoryPath()); err == nil && f.Size() > 1<<20 {
					cancel()
				}
				runtime.Gosched()
			}
		}()
	}})
	require.NoError(t, err)
	require.True(t, res.Summary.Interrupted)
	replayUntil := func(until time.Duration) *replay.Result {
		t.Helper()
		r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1, Until: until})
		require.NoError(t, err)
		return r
	}
	var stopped time.Duration
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { stopped = r.Stopped })
	require.Positive(t, stopped)
	r := replayUntil(0)
	require.Equal(t, []any{1, stopped}, []any{r.Identical, r.Until}, "%+v", r.First)
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { r.Stopped = 0 })
	require.Zero(t, replayUntil(stopped+time.Minute).Identical, "an uninterrupted replay must differ, or this test is vacuous")

	changeRecording(t, res.Summary.Run, func(run *histories.Run, r *harness.Recording) {
		r.SHA256 = ""
		const until = 500_000 // in the middle of a line, long before the interruption
		require.NoError(t, os.Truncate(run.HistoryPath(), until))
		for _, name := range []string{histories.EventsFile, histories.NodesDir} {
			require.NoError(t, os.RemoveAll(run.Path(name)))
		}
	})
	require.Equal(t, 1, replayUntil(stopped).Identical)
}

// A run's explicit plan produces the same history as the seed that generated it, so shrinking
// starts from a run that reproduces the failure.
func TestExplicitPlanReproducesSwarmRunExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	for seed := range uint64(3) {
		swarm := experiment.Default()
		swarm.Seed, swarm.Nemesis, swarm.Store, swarm.Keep = 1+seed, []string{"swarm"}, t.TempDir(), experiment.KeepAlways
		swarmResult, err := experiment.Standard().Run(t.Context(), swarm, experiment.Hooks{})
		require.NoError(t, err)
		saved, err := experiment.OpenSaved(swarmResult.Summary.Run)
		require.NoError(t, err)
		planned, err := experiment.Standard().Run(t.Context(), saved.ExplicitSpec(), experiment.Hooks{})
		require.NoError(t, err)
		other, err := histories.OpenRun(planned.Summary.Run)
		require.NoError(t, err)
		d, err := rundiff.DiffFile(histories.HistoryFile, saved.Dir, other, false)
		require.NoError(t, err)
		require.Nil(t, d)
	}
}

// If a byte-identical replay is impossible, each replay must be a different execution. Otherwise
// one execution would be counted several times.
func TestReseededReplayIsReproducedExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	changeHistory(t, res.Summary.Run)
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { r.Build = "another one" })
	r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 3, Trace: true})
	require.NoError(t, err)
	require.True(t, r.OtherBuild)
	require.False(t, r.Settled)
	require.Equal(t, 3, r.Same)

	last, err := replay.Run(t.Context(), experiment.Standard(), r.Run, replay.Options{Runs: 1})
	require.NoError(t, err)
	require.Equal(t, 1, last.Identical, "%+v", last.First)
	runtimeSeed := func(run string) (seed uint64) {
		changeRecording(t, run, func(_ *histories.Run, r *harness.Recording) { seed = r.Draws })
		return seed
	}
	require.NotEqual(t, runtimeSeed(res.Summary.Run), runtimeSeed(r.Run), "the runtime seeds must differ")
}

// A replay reports its first difference from the original, which here is an edited history line.
func TestFirstDifferenceIsLocatedExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	line, at := changeHistory(t, res.Summary.Run)
	r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1})
	require.NoError(t, err)
	require.Zero(t, r.Identical)
	require.Equal(t, histories.HistoryFile, r.First.File)
	require.Equal(t, line, r.First.Line)
	require.Equal(t, at, r.First.At)

	r, err = replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Tries: 20})
	require.NoError(t, err)
	require.True(t, r.Settled)
	require.Equal(t, 2, r.Runs, "retries must stop once two replays match each other")
}

// The manifest stores the hash of the recorded files, and identical replays are deleted.
func TestReplayIsDiscardedIfItMatchesExactly(t *testing.T) {
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Tries: 20})
	require.NoError(t, err)
	require.Equal(t, []int{1, 1, 1}, []int{r.Runs, r.Identical, r.Same})
	require.False(t, r.OtherBuild)
	require.Empty(t, r.Run)
	runs, err := histories.NewStore(filepath.Dir(res.Summary.Run)).List()
	require.NoError(t, err)
	require.Len(t, runs, 1)
	var m harness.Manifest
	require.NoError(t, runs[0].ReadJSON(histories.ManifestFile, &m))
	hash, err := rundiff.Hash(runs[0])
	require.NoError(t, err)
	require.Equal(t, hash, m.Recording.SHA256)
}

// A 20-second run that loses messages shrinks to a readable size. The search ends long before its
// time limit.
func TestShrunkRunKeepsFailureExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	res := recordLossy(t)
	want, ok := replay.WorstFailure(&res.Document)
	require.True(t, ok)
	require.Equal(t, checker.LostWrite, want.Class)
	require.True(t, want.Permitted)

	s, err := shrink.Run(t.Context(), experiment.Standard(), res.Summary.Run, shrink.Options{Within: 10 * time.Minute, Jobs: 2, Replay: 2})
	require.NoError(t, err)
	require.Equal(t, want, s.Failure)
	require.True(t, want.IsIn(&s.Document))
	require.Less(t, s.After.Strikes, s.Before.Strikes, "%v", s.After)
	require.LessOrEqual(t, s.After.Strikes, 3, "%v", s.After)
	require.LessOrEqual(t, s.After.Between, 10, "%v", s.After)
	require.Equal(t, 2, s.Replays.Same)

	runs, err := histories.NewStore(filepath.Dir(res.Summary.Run)).List()
	require.NoError(t, err)
	require.Len(t, runs, 2, "only the original and the smallest run are kept")
	plan, err := experiment.Standard().ReadPlan(s.Summary.Run)
	require.NoError(t, err)
	require.Len(t, plan.Plan.Strikes, s.After.Strikes)
	rechecked, err := experiment.Standard().Judge(t.Context(), s.Summary.Run, experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, s.Summary.Exit, rechecked.Summary.Exit)
}
