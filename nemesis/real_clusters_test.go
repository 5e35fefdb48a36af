package nemesis_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/nemesis"
)

// auxNodeCluster has one replication group of three nodes, and the auxiliary node n4 as its
// controller.
type auxNodeCluster struct {
	*fakecluster.Cluster
	plainDeployment
}

func (auxNodeCluster) Helpers() []harness.NodeID                          { return []harness.NodeID{"n4"} }
func (c auxNodeCluster) Groups() [][]harness.NodeID                       { return c.Cluster.Groups()[:1] }
func (auxNodeCluster) Controller(context.Context) (harness.NodeID, error) { return "n4", nil }

// opaqueCluster has auxiliary nodes, but reports neither its groups nor its controller.
type opaqueCluster struct {
	harness.Cluster
	harness.Killer
	harness.Network
	harness.Deployment
}

func TestAuxiliaryNodesAreSelectedOnlyExplicitly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := auxNodeCluster{Cluster: startCluster(t, fakecluster.Options{}, 3, 1)}
		for _, c := range []harness.Cluster{h, opaqueCluster{h, h, h, h}} {
			affected := func(planned harness.Strike) []string {
				history, err := runFaults(t.Context(), t, c, planned)
				require.NoError(t, err)
				return injectionsOf(history)[0].Nodes
			}
			require.Equal(t, []string{"n1", "n2", "n3"}, affected(faultAt("kill:all", 0, time.Second)))
			require.Len(t, affected(faultAt("kill:majority", 0, time.Second)), 2, "a majority of the three data nodes")
			for seed := range uint64(20) {
				for _, fault := range []string{"kill", "kill:minority", "partition", "partition:all", "slow"} {
					require.NotContains(t, affected(harness.Strike{Fault: fault, For: time.Second, Pick: seed}), "n4", fault)
				}
			}
			require.Equal(t, []string{"n4"}, affected(faultAt("kill:helper", 0, time.Second)))
			require.Equal(t, []string{"n4"}, affected(faultAt("partition:helper/alone", 0, time.Second)))
			require.Equal(t, []string{"n4"}, affected(harness.Strike{Fault: "kill", For: time.Second, Nodes: []harness.NodeID{"n4"}}))
			require.Equal(t, []string{"n1", "n2", "n3", "n4"}, affected(faultAt("kill:everything", 0, time.Second)))
		}
		faults, err := builtinSet(t).Faults("kill:helper")
		require.NoError(t, err)
		require.ErrorIs(t, faults[0].Supports(h.Cluster), harness.ErrUnsupported)
	})
}

func TestSwarmSkipsAuxiliaryNodes(t *testing.T) {
	c := auxNodeCluster{Cluster: fakecluster.New(fakecluster.Options{}, 3, 1)}
	for seed := range uint64(100) {
		plan, err := builtinSet(t).SwarmPlan(nemesis.SwarmConfig{Seed: seed, Cluster: c, Time: time.Minute})
		require.NoError(t, err)
		require.NotRegexp(t, "helper|everything|controller", strings.Join(nemesis.FaultsOf(plan), ","))
	}
}

// slowStartCluster is a cluster whose nodes respond 20 s after they are started.
type slowStartCluster struct {
	*fakecluster.Cluster
	plainDeployment
	startTimeout time.Duration
	readyAt      atomic.Int64
}

func (s *slowStartCluster) StartTime() time.Duration { return s.startTimeout }

func (s *slowStartCluster) Boot(ctx context.Context, n harness.NodeID) error {
	s.readyAt.Store(time.Now().Add(20 * time.Second).UnixNano())
	return s.Cluster.Boot(ctx, n)
}

func (s *slowStartCluster) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	if time.Now().UnixNano() < s.readyAt.Load() {
		return harness.NodeState{}, nil
	}
	return s.Cluster.State(ctx, group, n)
}

func TestStartingNodeIsNotSelected(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{0: 5 * time.Second, time.Minute: 21 * time.Second, 10 * time.Second: 11 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := &slowStartCluster{Cluster: startCluster(t, fakecluster.Options{}, 1), startTimeout: limit}
			h, err := runFaults(t.Context(), t, c, faultAt("kill", 0, time.Second), faultAt("pause", 5*time.Second, time.Minute))
			require.NoError(t, err)
			second := injectionsOf(h)[1]
			require.False(t, second.Missed)
			require.InDelta(t, want, second.From, float64(time.Second/2), "limit %v", limit)
		})
	}
}

// slowPauseCluster takes a second to pause a node.
type slowPauseCluster struct{ *fakecluster.Cluster }

func (c slowPauseCluster) Pause(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	harness.Sleep(ctx, time.Second)
	return c.Cluster.Pause(ctx, n)
}

func TestAKillDoesNotOvertakeAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowPauseCluster{startCluster(t, fakecluster.Options{}, 1)}
		h, err := runFaults(t.Context(), t, c, faultAt("pause", 0, 5*time.Second), faultAt("kill", time.Millisecond, 2*time.Second))
		require.NoError(t, err)
		require.GreaterOrEqual(t, injectionsOf(h)[1].From, int64(time.Second))
		require.True(t, injectionsOf(h)[1].Felt())
	})
}

// noopPromoter is a cluster that accepts a promotion and does nothing.
type noopPromoter struct{ *fakecluster.Cluster }

func (noopPromoter) Promote(_ context.Context, group int, n harness.NodeID, _ bool) (harness.Promotion, error) {
	return harness.Promotion{Group: group, Leader: n, Epoch: 2, Safe: true}, nil
}

func TestIgnoredPromotionHasNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{}, 2)
		h, err := runFaults(t.Context(), t, noopPromoter{c}, faultAt("promote:follower", 0, time.Second))
		require.NoError(t, err)
		require.False(t, injectionsOf(h)[0].Felt())
		require.Contains(t, injectionsOf(h)[0].Err, "the promotion was accepted, but n2 is not the leader")

		h, err = runFaults(t.Context(), t, c, faultAt("promote:follower", 0, time.Second))
		require.NoError(t, err)
		require.True(t, injectionsOf(h)[0].Felt())
	})
}
