package shrink_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/experiment/shrink"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

// flakyCluster is a cluster in which only some power losses lose a message.
type flakyCluster struct {
	*fakecluster.Cluster
	shouldLose func() bool
}

func (c flakyCluster) CutPower(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	if c.shouldLose() {
		return c.Cluster.CutPower(ctx, id)
	}
	return c.Kill(ctx, id)
}

// recordFlakyLoss records a run that loses messages in a fake real-time environment. Afterwards,
// only every nth power loss loses messages. It must be called in a synctest bubble.
func recordFlakyLoss(t *testing.T, nth int64) (experiment.Catalog, string) {
	t.Helper()
	var losses atomic.Int64
	loses := func() bool { return (losses.Add(1)-1)%nth == 0 }
	c := experiment.Standard()
	c.Environments = append(c.Environments, experiment.Environment{Name: "fake", New: func(cfg experiment.ClusterConfig) (harness.Cluster, func() error, error) {
		return flakyCluster{fakecluster.New(fakecluster.Options{Latency: time.Millisecond}, cfg.Config.Nodes), loses}, nil, nil
	}})
	s := experiment.Default()
	s.Env, s.Seed, s.Time, s.Rate, s.Store = "fake", 1, 12*time.Second, 40, t.TempDir()
	s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{
		{ID: 1, Fault: "kill:follower", At: time.Second, For: time.Second},
		{ID: 2, Fault: "power:leader", At: 5 * time.Second, For: 2 * time.Second},
		{ID: 3, Fault: "pause:follower", At: 9 * time.Second, For: 2 * time.Second},
	}}
	res, err := c.Run(t.Context(), s, experiment.Hooks{})
	require.NoError(t, err)
	require.NotEmpty(t, res.Summary.Anomalies, res.Why())
	return c, res.Summary.Run
}

func runsInSameStore(t *testing.T, run string) []*histories.Run {
	t.Helper()
	runs, err := histories.NewStore(filepath.Dir(run)).List()
	require.NoError(t, err)
	return runs
}

func TestShrinkInRealTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, run := recordFlakyLoss(t, 1)
		s, err := shrink.Run(t.Context(), c, run, shrink.Options{Replay: 20})
		require.NoError(t, err)
		require.False(t, s.Interrupted)
		require.True(t, s.Failure.IsIn(&s.Document))
		require.Equal(t, []int{2, 3, 8, 8}, []int{s.Need, s.Runs, s.Replays.Same, s.Replays.Runs})
		require.LessOrEqual(t, s.After.Time, 2*time.Second)
		plan, err := c.ReadPlan(s.Summary.Run)
		require.NoError(t, err)
		require.Len(t, plan.Plan.Strikes, 1)
		require.Equal(t, "power:leader", plan.Plan.Strikes[0].Fault)
		require.Empty(t, plan.Plan.Load, "a real-time plan must have continuous load")
		require.True(t, strings.HasPrefix(s.Elsewhere, "assay run ") && !strings.Contains(s.Elsewhere, "--env"), s.Elsewhere)
		require.Contains(t, s.Elsewhere, "--store "+filepath.Dir(run))
		require.Len(t, runsInSameStore(t, run), 2, "only the original and the smallest run are kept")

		r, err := replay.Run(t.Context(), c, s.Summary.Run, replay.Options{Runs: 2})
		require.NoError(t, err)
		require.Equal(t, 2, r.Same)
	})
}

// A failure that occurs in one of four runs misses a threshold of 2 of 3, but meets one of 1 of 4.
func TestShrinkRareFailureNeedsLowerThreshold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, run := recordFlakyLoss(t, 4)
		_, err := shrink.Run(t.Context(), c, run, shrink.Options{})
		require.ErrorContains(t, err, "fewer than 2 of 3 runs")
		_, err = shrink.Run(t.Context(), c, run, shrink.Options{Need: 3, Runs: 2})
		require.ErrorContains(t, err, "--need 3 of --runs 2")
		require.Len(t, runsInSameStore(t, run), 1)

		s, err := shrink.Run(t.Context(), c, run, shrink.Options{Need: 1, Runs: 4, Jobs: 1, Replay: 8, Within: time.Hour})
		require.NoError(t, err)
		require.Equal(t, 1, s.After.Strikes)
		require.Equal(t, []int{2, 8}, []int{s.Replays.Same, s.Replays.Runs})
		require.Len(t, runsInSameStore(t, run), 2)
	})
}

// At the time limit, Shrink returns the smallest run so far and deletes the aborted runs.
func TestShrinkInRealTimeRespectsTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, run := recordFlakyLoss(t, 1)
		begin := time.Now()
		s, err := shrink.Run(t.Context(), c, run, shrink.Options{Within: 22 * time.Second, Replay: 8})
		require.NoError(t, err)
		require.True(t, s.Interrupted)
		require.Nil(t, s.Replays)
		require.Less(t, time.Since(begin), 23*time.Second)
		require.NotEqual(t, judge.ExitUnknown, s.Summary.Exit)
		require.Len(t, runsInSameStore(t, run), 2)
	})
}

func TestShrinkRejectsRunWithoutAnomaly(t *testing.T) {
	s := experiment.Default()
	s.Seed, s.Time, s.Keep, s.Store = 1, time.Second, experiment.KeepAlways, t.TempDir()
	s.Nemesis = []string{"none"}
	res, err := experiment.Standard().Run(t.Context(), s, experiment.Hooks{})
	require.NoError(t, err)
	_, err = shrink.Run(t.Context(), experiment.Standard(), res.Summary.Run, shrink.Options{Within: time.Minute, Jobs: 1})
	require.ErrorContains(t, err, "has no anomaly")
}
