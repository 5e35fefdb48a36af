package nemesis_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// lateNodes is a cluster whose nodes respond some time after their restart.
type lateNodes struct {
	*versioned
	delay, limit time.Duration
	responds     sync.Map // node -> time.Time
}

func (c *lateNodes) StartTime() time.Duration { return c.limit }

func (c *lateNodes) Boot(ctx context.Context, n harness.NodeID) error {
	c.responds.Store(n, time.Now().Add(c.delay))
	return c.Cluster.Boot(ctx, n)
}

func (c *lateNodes) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	if at, ok := c.responds.Load(n); ok && time.Now().Before(at.(time.Time)) {
		return harness.NodeState{}, nil
	}
	return c.Cluster.State(ctx, group, n)
}

func (c *lateNodes) run(t *testing.T, plan harness.Plan) (strikes []histories.Strike) {
	synctest.Test(t, func(t *testing.T) {
		c.versioned = &versioned{Cluster: started(t, fakecluster.Options{}, 3)}
		h, err := carryOut(t.Context(), t, stock(t), c, plan)
		require.NoError(t, err)
		strikes = strikesOf(h)
	})
	return strikes
}

func everyFiveSeconds(fault string, count int) (all []harness.Strike) {
	for i := range count {
		all = append(all, strike(fault, time.Duration(i)*5*time.Second, time.Second))
	}
	return all
}

func TestSequentialFaultWaitsForThePreviousVictim(t *testing.T) {
	for name, c := range map[string]struct {
		delay, limit, spacing time.Duration
		sequential            bool
	}{
		"on time":              {0, time.Minute, 5 * time.Second, true},
		"slow start":           {20 * time.Second, time.Minute, 23 * time.Second, true},
		"no stated start time": {10 * time.Second, 0, 11 * time.Second, true},
		"not sequential":       {20 * time.Second, time.Minute, 5 * time.Second, false},
	} {
		cluster := &lateNodes{delay: c.delay, limit: c.limit}
		strikes := cluster.run(t, harness.Plan{Strikes: everyFiveSeconds("kill", 3), Sequential: c.sequential})
		require.Len(t, strikes, 3, name)
		for i, s := range strikes {
			require.False(t, s.Missed, name)
			require.InDelta(t, time.Duration(i)*c.spacing, s.From, float64(time.Second), name)
		}
	}
}

func TestSequentialPlanKeepsPlannedOverlaps(t *testing.T) {
	strikes := (&lateNodes{delay: 20 * time.Second, limit: time.Minute}).run(t, harness.Plan{Sequential: true, Strikes: []harness.Strike{
		strike("kill", 0, time.Second), strike("slow", 5*time.Second, 4*time.Second), strike("kill", 6*time.Second, time.Second),
	}})
	require.Greater(t, strikes[1].From, strikes[0].To)
	require.EqualValues(t, time.Second, strikes[2].From-strikes[1].From)
}

func TestNoSecondNodeIsStoppedWhileTheFirstStaysDown(t *testing.T) {
	cluster := &lateNodes{delay: time.Hour, limit: time.Minute}
	strikes := cluster.run(t, harness.Plan{Strikes: everyFiveSeconds("kill", 3), Sequential: true})
	require.Len(t, strikes, 3)
	for _, s := range strikes[1:] {
		require.True(t, s.Missed)
		require.Contains(t, s.Err, strikes[0].Nodes[0]+" has not come back")
	}
}

func TestSlowUpgradeSkipsNoStep(t *testing.T) {
	strikes := (&lateNodes{delay: 40 * time.Second, limit: time.Minute}).run(t, harness.Plan{Strikes: everyFiveSeconds("upgrade", 6)})
	require.Len(t, strikes, 6)
	for i, s := range strikes[1:] {
		require.True(t, s.Felt(), s.Err)
		require.Greater(t, s.Inject, strikes[i].Heal)
	}
}
