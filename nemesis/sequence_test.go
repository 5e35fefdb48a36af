package nemesis_test

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// slowRestartCluster is a cluster whose nodes respond some time after their restart.
type slowRestartCluster struct {
	*upgradableCluster
	plainDeployment
	delay, startTimeout time.Duration
	readyAt             sync.Map // node -> time.Time
}

func (c *slowRestartCluster) StartTime() time.Duration { return c.startTimeout }

func (c *slowRestartCluster) Boot(ctx context.Context, n harness.NodeID) error {
	c.readyAt.Store(n, time.Now().Add(c.delay))
	return c.Cluster.Boot(ctx, n)
}

func (c *slowRestartCluster) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	if at, ok := c.readyAt.Load(n); ok && time.Now().Before(at.(time.Time)) {
		return harness.NodeState{Detail: "too many clients"}, nil
	}
	return c.Cluster.State(ctx, group, n)
}

func (c *slowRestartCluster) run(t *testing.T, plan harness.Plan) (injections []histories.Strike) {
	synctest.Test(t, func(t *testing.T) {
		c.upgradableCluster = &upgradableCluster{Cluster: startCluster(t, fakecluster.Options{}, 3)}
		h, err := runPlan(t.Context(), t, builtinSet(t), c, plan)
		require.NoError(t, err)
		injections = injectionsOf(h)
	})
	return injections
}

func everyFiveSeconds(fault string, count int) (all []harness.Strike) {
	for i := range count {
		all = append(all, faultAt(fault, time.Duration(i)*5*time.Second, time.Second))
	}
	return all
}

func TestSequentialFaultWaitsForPreviousNode(t *testing.T) {
	for name, c := range map[string]struct {
		delay, startTimeout, spacing time.Duration
		sequential                   bool
	}{
		"on time":              {0, time.Minute, 5 * time.Second, true},
		"slow start":           {20 * time.Second, time.Minute, 23 * time.Second, true},
		"no stated start time": {10 * time.Second, 0, 11 * time.Second, true},
		"not sequential":       {20 * time.Second, time.Minute, 5 * time.Second, false},
	} {
		cluster := &slowRestartCluster{delay: c.delay, startTimeout: c.startTimeout}
		injections := cluster.run(t, harness.Plan{Strikes: everyFiveSeconds("kill", 3), Sequential: c.sequential})
		require.Len(t, injections, 3, name)
		for i, s := range injections {
			require.False(t, s.Missed, name)
			require.InDelta(t, time.Duration(i)*c.spacing, s.From, float64(time.Second), name)
		}
	}
}

func TestSequentialPlanKeepsPlannedOverlaps(t *testing.T) {
	injections := (&slowRestartCluster{delay: 20 * time.Second, startTimeout: time.Minute}).run(t, harness.Plan{Sequential: true, Strikes: []harness.Strike{
		faultAt("kill", 0, time.Second), faultAt("slow", 5*time.Second, 4*time.Second), faultAt("kill", 6*time.Second, time.Second),
	}})
	require.Greater(t, injections[1].From, injections[0].To)
	require.EqualValues(t, time.Second, injections[2].From-injections[1].From)
}

func TestNoSecondNodeIsStoppedWhileTheFirstStaysDown(t *testing.T) {
	cluster := &slowRestartCluster{delay: time.Hour, startTimeout: time.Minute}
	injections := cluster.run(t, harness.Plan{Strikes: everyFiveSeconds("kill", 3), Sequential: true})
	require.Len(t, injections, 3)
	for _, s := range injections[1:] {
		require.True(t, s.Missed)
		require.Contains(t, s.Err, injections[0].Nodes[0]+" has not reported its state since an earlier fault: too many clients")
	}
}

func TestNodeStaysDownUntilItsHealIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := builtinSet(t).New(harness.Plan{Strikes: []harness.Strike{
			{ID: 1, Fault: "kill", Nodes: []harness.NodeID{"n2"}, For: 2 * time.Second},
			{ID: 2, Fault: "kill", Nodes: []harness.NodeID{"n2"}, At: time.Second, For: 10 * time.Second},
		}})
		require.NoError(t, err)
		start := time.Now()
		rec := histories.NewRecorder(io.Discard, func() time.Duration { return time.Since(start) }).Keep()
		recordHealsSlowly := func(op histories.Op) (histories.Op, error) {
			if op.F == histories.Heal {
				time.Sleep(time.Second)
			}
			return rec.Record(op)
		}
		require.NoError(t, n.Run(t.Context(), harness.Stage{
			Cluster: startCluster(t, fakecluster.Options{}, 3), Start: start, Record: recordHealsSlowly, Logger: slog.New(slog.DiscardHandler),
		}))
		injections := injectionsOf(rec.History())
		require.Len(t, injections, 2)
		require.True(t, injections[1].Felt(), injections[1].Err)
		require.Greater(t, injections[1].Inject, injections[0].Heal)
	})
}

func TestSlowUpgradeSkipsNoStep(t *testing.T) {
	injections := (&slowRestartCluster{delay: 40 * time.Second, startTimeout: time.Minute}).run(t, harness.Plan{Strikes: everyFiveSeconds("upgrade", 6)})
	require.Len(t, injections, 6)
	for i, s := range injections[1:] {
		require.True(t, s.Felt(), s.Err)
		require.Greater(t, s.Inject, injections[i].Heal)
	}
}
