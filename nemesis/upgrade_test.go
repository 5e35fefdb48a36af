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

// versioned is a cluster that upgrades from 1.1 to 1.10.
type versioned struct {
	*fakecluster.Cluster
	oneWay, stale, crashes bool // stale: nodes keep their version; crashes: upgraded nodes exit
	upgraded               sync.Map
}

func (c *versioned) CanRollBack() bool { return !c.oneWay }

func (c *versioned) Upgraded(n harness.NodeID) bool {
	_, is := c.upgraded.Load(n)
	return is
}

func (c *versioned) SwitchVersion(n harness.NodeID) (from, to string) {
	if _, was := c.upgraded.LoadAndDelete(n); was {
		return "1.10", "1.1"
	}
	c.upgraded.Store(n, true)
	return "1.1", "1.10"
}

func (c *versioned) ReportedVersion(_ context.Context, n harness.NodeID) (string, error) {
	if c.Upgraded(n) && !c.stale {
		return "1.10", nil
	}
	return "1.1", nil
}

func (c *versioned) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	if c.crashes && c.Upgraded(n) {
		return harness.NodeState{Node: n, Role: harness.RoleFailed}, nil
	}
	return c.Cluster.State(ctx, group, n)
}

// roll plans steps that would overlap, and returns the recorded faults and the reported versions.
func (c *versioned) roll(t *testing.T, steps int) (strikes []histories.Strike, reported []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c.Cluster = started(t, fakecluster.Options{}, 3)
		plan := []harness.Strike{strike("slow", time.Minute, time.Second)} // lets delayed steps wait
		for i := range steps {
			plan = append(plan, strike("upgrade", time.Duration(i)*time.Second, 2*time.Second))
		}
		h, err := stage(t.Context(), t, c, plan...)
		require.NoError(t, err)
		events := histories.EventsOf(h)
		strikes = events.Strikes[:steps]
		for _, n := range events.Notes {
			if n.Version != nil {
				reported = append(reported, n.Version.Reported)
			}
		}
	})
	return strikes, reported
}

func TestUpgradeRollsOneNodeAtATimeAndBack(t *testing.T) {
	strikes, reported := new(versioned).roll(t, 6)
	require.Equal(t, []string{"1.10", "1.10", "1.10", "1.1", "1.1", "1.1"}, reported)
	require.Equal(t, []string{"n1"}, strikes[2].Nodes, "the leader is last")
	for i, s := range strikes[1:] {
		require.True(t, s.Felt())
		require.Equal(t, histories.Restarts|histories.StopsCleanly, s.Traits)
		require.Greater(t, s.Inject, strikes[i].Heal)
	}
}

func TestUnsupportedRollbackIsSkipped(t *testing.T) {
	strikes, reported := (&versioned{oneWay: true}).roll(t, 4)
	require.Equal(t, []string{"1.10", "1.10", "1.10"}, reported)
	require.True(t, strikes[3].Missed)
}

func TestUpgradeThatKeepsTheVersionHasNoEffect(t *testing.T) {
	strikes, reported := (&versioned{stale: true}).roll(t, 1)
	require.Equal(t, []string{"1.1"}, reported)
	require.False(t, strikes[0].Felt())
}

func TestUpgradeStopsAtANodeThatExits(t *testing.T) {
	strikes, _ := (&versioned{crashes: true}).roll(t, 2)
	require.Contains(t, strikes[0].Err, "the node exited")
	require.True(t, strikes[1].Missed)
}
