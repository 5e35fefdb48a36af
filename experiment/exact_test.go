//go:build !race

// The race detector has threads of its own, so what is to be the same byte for byte is tested
// without it: see the Makefile.

package experiment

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
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trials"
)

// A process writes its own number here and there, whose length must move nothing that lies in its
// memory behind that.
func TestProcessNumbersExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	for seed := uint64(1); seed < 9; seed++ {
		s := Default()
		s.Store, s.Keep, s.Seed, s.Nemesis = t.TempDir(), KeepAlways, seed, []string{"swarm"}
		numberFrom(t, "20000")
		res, err := Standard().Run(t.Context(), s, Hooks{})
		require.NoError(t, err)
		numberFrom(t, "300")
		r, err := Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Runs: 1})
		require.NoError(t, err)
		require.Equal(t, 1, r.Identical, "seed %d: %+v", seed, r.First)
	}
}

// numberFrom gives the next processes the numbers after one.
func numberFrom(t *testing.T, last string) {
	t.Helper()
	if err := os.WriteFile("/proc/sys/kernel/ns_last_pid", []byte(last), 0); err != nil {
		t.Skipf("NOT TESTED: replay with a process ID of a different length: %v", err)
	}
}

// Runs give the same bytes five times of five: in peace, and on a busy machine, with a larger
// environment and another home.
func TestReplayedExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	async := map[string]string{"replication": "async"}
	fiveOfFive := func(name, run string) {
		const runs = 5
		r, err := Standard().Replay(t.Context(), run, ReplayOptions{Runs: runs})
		if assert.NoError(t, err, name) {
			assert.Equal(t, runs, r.Identical, "%s: %+v", name, r.First)
		}
	}
	var again []func()
	for name, change := range map[string]func(s *Spec){
		"no faults": func(s *Spec) { s.Seed, s.Nodes, s.Options = 7, 2, async },
		"processes": func(s *Spec) { s.Seed, s.Nemesis = 11, []string{"kill", "partition", "pause"} },
		"power": func(s *Spec) {
			s.Seed, s.Nemesis, s.Options = 5, []string{"power:leader"}, map[string]string{"flush": "sync"}
		},
		"much memory": func(s *Spec) { s.Seed, s.Nemesis, s.Time = 106, []string{"swarm"}, 20*time.Second },
		"losses": func(s *Spec) {
			s.Seed, s.Nodes, s.Options, s.Nemesis = 3, 2, async, []string{"slow:follower", "wipe:leader", "promote"}
		},
	} {
		s := Default()
		s.Store, s.Keep = t.TempDir(), KeepAlways
		change(&s)
		res, err := Standard().Run(t.Context(), s, Hooks{})
		require.NoError(t, err, name)
		fiveOfFive(name, res.Summary.Run)
		again = append(again, func() { fiveOfFive(name+", busy", res.Summary.Run) })
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("PADDING", strings.Repeat("x", 3<<10))
	crowd(again)
}

// crowd does jobs side by side, so that each competes with at least one other for every processor.
// Loops stand in where the jobs are too few for that.
func crowd(jobs []func()) {
	var all sync.WaitGroup
	var left atomic.Int64
	left.Store(int64(len(jobs)))
	loop := func() {
		for left.Load() > 0 { // works until the last job is done
		}
	}
	wanted := runtime.NumCPU() + 1
	for range wanted - len(jobs) {
		all.Go(loop)
	}
	for _, job := range jobs {
		all.Go(func() {
			job()
			if left.Add(-1) < int64(wanted) {
				loop()
			}
		})
	}
	all.Wait()
}

// Whoever wants to see more of a run sees the same run: the nodes' logs at level debug change
// nothing of what is drawn or when it happens.
func TestTracedExactly(t *testing.T) {
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	r, err := Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Tries: 1, Trace: true})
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

func TestStoppedExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	for _, seed := range []uint64{3, 4} {
		s := lossy(t)
		s.Seed = seed
		res, err := Standard().Run(t.Context(), s, Hooks{})
		require.NoError(t, err)
		for _, until := range []time.Duration{time.Nanosecond, 1234 * time.Millisecond, 5 * time.Second, 17*time.Second + 1, time.Hour} {
			r, err := Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Runs: 1, Until: until})
			require.NoError(t, err)
			require.Equal(t, 1, r.Identical, "seed %d until %v: %+v", seed, until, r.First)
		}
	}
}

// What was recorded before somebody interrupted or killed a run is repeated, and the rest is
// nothing to compare with.
func TestEndedExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := lossy(t)
	s.Time = time.Hour
	res, err := Standard().Run(ctx, s, Hooks{Started: func(run *histories.Run) {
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
	replayed := func(until time.Duration) *Replay {
		t.Helper()
		r, err := Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Runs: 1, Until: until})
		require.NoError(t, err)
		return r
	}
	var stopped time.Duration
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { stopped = r.Stopped })
	require.Positive(t, stopped)
	r := replayed(0)
	require.Equal(t, []any{1, stopped}, []any{r.Identical, r.Until}, "%+v", r.First)
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { r.Stopped = 0 })
	require.Zero(t, replayed(stopped+time.Minute).Identical, "a run without an interruption is the same: this test cannot fail")

	changeRecording(t, res.Summary.Run, func(run *histories.Run, r *harness.Recording) {
		r.SHA256 = ""
		const until = 500_000 // in the middle of a line, long before the interruption
		require.NoError(t, os.Truncate(run.HistoryPath(), until))
		for _, name := range []string{histories.EventsFile, histories.NodesDir} {
			require.NoError(t, os.RemoveAll(run.Path(name)))
		}
	})
	require.Equal(t, 1, replayed(stopped).Identical)
}

// A plan that is taken from a run does the same as the seed that drew it, so a failure is there
// before anything is left out.
func TestPlanOfARunExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	for seed := range uint64(3) {
		swarm := Default()
		swarm.Seed, swarm.Nemesis, swarm.Store, swarm.Keep = 1+seed, []string{"swarm"}, t.TempDir(), KeepAlways
		drawn, err := Standard().Run(t.Context(), swarm, Hooks{})
		require.NoError(t, err)
		run, m, asked, err := recordedSpec(drawn.Summary.Run)
		require.NoError(t, err)
		planned, err := Standard().Run(t.Context(), concrete(asked, m), Hooks{})
		require.NoError(t, err)
		other, err := histories.OpenRun(planned.Summary.Run)
		require.NoError(t, err)
		d, err := differenceIn(histories.HistoryFile, run, other, false)
		require.NoError(t, err)
		require.Nil(t, d)
	}
}

// Where the same bytes are out of reach, each replay takes a course of its own: one that was
// repeated would count as many.
func TestAnotherBuildReplayedExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	changeHistory(t, res.Summary.Run)
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { r.Build = "another one" })
	r, err := Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Runs: 3, Trace: true})
	require.NoError(t, err)
	require.True(t, r.OtherBuild)
	require.False(t, r.Settled)
	require.Equal(t, 3, r.Same)

	last, err := Standard().Replay(t.Context(), r.Run, ReplayOptions{Runs: 1})
	require.NoError(t, err)
	require.Equal(t, 1, last.Identical, "%+v", last.First)
	draws := func(run string) (drawn uint64) {
		changeRecording(t, run, func(_ *histories.Run, r *harness.Recording) { drawn = r.Draws })
		return drawn
	}
	require.NotEqual(t, draws(res.Summary.Run), draws(r.Run), "what the runtime draws from")
}

// A replay that differs says where first: here in a history that somebody changed.
func TestDifferenceExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	line, at := changeHistory(t, res.Summary.Run)
	r, err := Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Runs: 1})
	require.NoError(t, err)
	require.Zero(t, r.Identical)
	require.Equal(t, histories.HistoryFile, r.First.File)
	require.Equal(t, line, r.First.Line)
	require.Equal(t, at, r.First.At)

	r, err = Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Tries: 20})
	require.NoError(t, err)
	require.True(t, r.Settled)
	require.Equal(t, 2, r.Runs, "the second replay is the same as the first one, and so would all others be")
}

// The manifest keeps the hash of what was recorded, and replays that are the same are not kept.
func TestHashedExactly(t *testing.T) {
	trials.ExactReplay(t, sim.Repeatable().Why)
	res := recordLossy(t)
	r, err := Standard().Replay(t.Context(), res.Summary.Run, ReplayOptions{Tries: 20})
	require.NoError(t, err)
	require.Equal(t, []int{1, 1, 1}, []int{r.Runs, r.Identical, r.Same})
	require.False(t, r.OtherBuild)
	require.Empty(t, r.Run)
	runs, err := histories.NewStore(filepath.Dir(res.Summary.Run)).List()
	require.NoError(t, err)
	require.Len(t, runs, 1)
	var m harness.Manifest
	require.NoError(t, runs[0].ReadJSON(histories.ManifestFile, &m))
	hash, err := hashOf(runs[0])
	require.NoError(t, err)
	require.Equal(t, hash, m.Recording.SHA256)
}

// A run of 20 seconds that loses messages becomes one that a person can follow. The search ends
// long before its time is up.
func TestShrinksExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	res := recordLossy(t)
	want, ok := failureIn(&res.Document)
	require.True(t, ok)
	require.Equal(t, checker.LostWrite, want.Class)
	require.True(t, want.Permitted)

	s, err := Standard().Shrink(t.Context(), res.Summary.Run, ShrinkOptions{Within: 10 * time.Minute, Jobs: 2, Replay: 2})
	require.NoError(t, err)
	require.Equal(t, want, s.Failure)
	require.True(t, shows(&s.Document, want))
	require.Less(t, s.After.Strikes, s.Before.Strikes, "%v", s.After)
	require.LessOrEqual(t, s.After.Strikes, 3, "%v", s.After)
	require.LessOrEqual(t, s.After.Between, 10, "%v", s.After)
	require.Equal(t, 2, s.Replays.Same)

	runs, err := histories.NewStore(filepath.Dir(res.Summary.Run)).List()
	require.NoError(t, err)
	require.Len(t, runs, 2, "the run, and the smallest one")
	plan, err := Standard().ReadPlan(s.Summary.Run)
	require.NoError(t, err)
	require.Len(t, plan.Plan.Strikes, s.After.Strikes)
	again, err := Standard().Judge(t.Context(), s.Summary.Run, JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, s.Summary.Exit, again.Summary.Exit)
}
