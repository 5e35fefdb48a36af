package experiment

import (
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

const ms = time.Millisecond

// Steps of milliseconds become long enough, in the same order. Other plans stay as they are.
func TestPlanOfASimulationInRealTime(t *testing.T) {
	s := Default()
	s.Env, s.Time = EnvLinux, time.Second
	given := []harness.Strike{
		{ID: 1, Fault: "slow:follower", At: 200 * ms, For: 15 * ms},
		{ID: 2, Fault: "power:leader", At: 210 * ms, For: 500 * ms},
		{ID: 3, Fault: "kill:follower", At: 210 * ms, For: 500 * ms},
	}
	s.Plan = PlanFile{Env: EnvSim, Plan: &harness.Plan{Strikes: given, Load: []harness.Window{{At: 190 * ms, For: 5 * ms}}}}
	p, err := Standard().prepare(s)
	require.NoError(t, err)
	require.Equal(t, []harness.Strike{
		{ID: 1, Fault: "slow:follower", At: 200 * ms, For: 200 * ms},
		{ID: 2, Fault: "power:leader", At: 300 * ms, For: 595 * ms},
		{ID: 3, Fault: "kill:follower", At: 300 * ms, For: 595 * ms},
	}, p.plan.Strikes)
	require.Equal(t, 1185*ms, p.Time)
	require.Empty(t, p.plan.Load)
	require.Len(t, p.warnings, 2)
	require.Equal(t, time.Second, p.asked.Time, "its command has to give the same run")

	for _, envs := range [][2]string{{EnvSim, EnvSim}, {EnvLinux, EnvSim}, {EnvLinux, EnvLinux}, {"", EnvLinux}} {
		s.Plan.Env, s.Env = envs[0], envs[1]
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		require.Equal(t, 210*ms, p.plan.Strikes[1].At, envs)
		require.Empty(t, p.warnings, envs)
	}
}

// A strike that waited for a moment comes when it came in the simulation. Without a run to tell
// that, the plan is refused.
func TestMomentsBecomeTimes(t *testing.T) {
	s := Default()
	s.Seed, s.Time, s.Rate, s.Store, s.Keep = 1, 5*time.Second, 20, t.TempDir(), KeepAlways
	s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{
		{ID: 1, Fault: "kill@led", At: 500 * ms, For: time.Second},
		{ID: 2, Fault: "transfer", At: 2 * time.Second, For: time.Second},
		{ID: 3, Fault: "pause@begun", At: 4 * time.Second, For: 500 * ms}, // never comes
	}}
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)

	s.Env = EnvLinux
	require.ErrorIs(t, Standard().Validate(s), harness.ErrUnsupported)
	s.Plan, err = Standard().ReadPlan(res.Summary.Run)
	require.NoError(t, err)
	p, err := Standard().prepare(s)
	require.NoError(t, err)
	require.Len(t, p.plan.Strikes, 2)
	require.Equal(t, "transfer", p.plan.Strikes[0].Fault)
	require.Equal(t, "kill:leader", p.plan.Strikes[1].Fault)
	require.InDelta(t, 2.3, p.plan.Strikes[1].At.Seconds(), 0.25, "just after the transfer")
	require.Contains(t, p.warnings[0], "may have missed the triggering events")

	s.Env = EnvSim
	p, err = Standard().prepare(s)
	require.NoError(t, err)
	require.Equal(t, "kill@led", p.plan.Strikes[0].Fault)
}

// chancy is a cluster that loses a message with its power, in some runs only.
type chancy struct {
	*fakecluster.Cluster
	loses func() bool
}

func (c chancy) CutPower(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	if c.loses() {
		return c.Cluster.CutPower(ctx, id)
	}
	return c.Kill(ctx, id)
}

// recordChancy makes a run that loses messages in an environment in real time. From then on, every
// nth power loss does. It has to be called in a bubble.
func recordChancy(t *testing.T, nth int64) (Catalog, string) {
	t.Helper()
	var losses atomic.Int64
	loses := func() bool { return (losses.Add(1)-1)%nth == 0 }
	c := Standard()
	c.Environments = append(c.Environments, Environment{Name: "fake", New: func(cfg ClusterConfig) (harness.Cluster, func() error, error) {
		return chancy{fakecluster.New(fakecluster.Options{Latency: ms}, cfg.Config.Nodes), loses}, nil, nil
	}})
	s := Default()
	s.Env, s.Seed, s.Time, s.Rate, s.Store = "fake", 1, 12*time.Second, 40, t.TempDir()
	s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{
		{ID: 1, Fault: "kill:follower", At: time.Second, For: time.Second},
		{ID: 2, Fault: "power:leader", At: 5 * time.Second, For: 2 * time.Second},
		{ID: 3, Fault: "pause:follower", At: 9 * time.Second, For: 2 * time.Second},
	}}
	res, err := c.Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.NotEmpty(t, res.Summary.Anomalies, res.Why())
	return c, res.Summary.Run
}

func runsBeside(t *testing.T, run string) []*histories.Run {
	t.Helper()
	runs, err := histories.NewStore(filepath.Dir(run)).List()
	require.NoError(t, err)
	return runs
}

func TestShrinkInRealTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, run := recordChancy(t, 1)
		s, err := c.Shrink(t.Context(), run, ShrinkOptions{Replay: 20})
		require.NoError(t, err)
		require.False(t, s.Interrupted)
		require.True(t, shows(&s.Document, s.Failure))
		require.Equal(t, []int{2, 3, 8, 8}, []int{s.Need, s.Runs, s.Replays.Same, s.Replays.Runs})
		require.LessOrEqual(t, s.After.Time, 2*time.Second)
		plan, err := c.ReadPlan(s.Summary.Run)
		require.NoError(t, err)
		require.Len(t, plan.Plan.Strikes, 1)
		require.Equal(t, "power:leader", plan.Plan.Strikes[0].Fault)
		require.Empty(t, plan.Plan.Load, "single operations do not come again")
		require.True(t, strings.HasPrefix(s.Elsewhere, "assay run ") && !strings.Contains(s.Elsewhere, "--env"), s.Elsewhere)
		require.Len(t, runsBeside(t, run), 2, "the run, and the smallest one")

		r, err := c.Replay(t.Context(), s.Summary.Run, ReplayOptions{Runs: 2})
		require.NoError(t, err)
		require.Equal(t, 2, r.Same)
	})
}

// A failure that shows in one run of four does not count for 2 of 3, and does for 1 of 4.
func TestShrinkOfARareFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, run := recordChancy(t, 4)
		_, err := c.Shrink(t.Context(), run, ShrinkOptions{})
		require.ErrorContains(t, err, "fewer than 2 of 3 runs")
		_, err = c.Shrink(t.Context(), run, ShrinkOptions{Need: 3, Runs: 2})
		require.ErrorContains(t, err, "--need 3 of --runs 2")
		require.Len(t, runsBeside(t, run), 1)

		s, err := c.Shrink(t.Context(), run, ShrinkOptions{Need: 1, Runs: 4, Jobs: 1, Replay: 8, Within: time.Hour})
		require.NoError(t, err)
		require.Equal(t, 1, s.After.Strikes)
		require.Equal(t, []int{2, 8}, []int{s.Replays.Same, s.Replays.Runs})
		require.Len(t, runsBeside(t, run), 2)
	})
}

// When the time is up, the smallest run so far is the result, and runs that were broken off are
// gone.
func TestShrinkInRealTimeEndsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, run := recordChancy(t, 1)
		begin := time.Now()
		s, err := c.Shrink(t.Context(), run, ShrinkOptions{Within: 22 * time.Second, Replay: 8})
		require.NoError(t, err)
		require.True(t, s.Interrupted)
		require.Nil(t, s.Replays)
		require.Less(t, time.Since(begin), 23*time.Second)
		require.NotEqual(t, judge.ExitUnknown, s.Summary.Exit)
		require.Len(t, runsBeside(t, run), 2)
	})
}
