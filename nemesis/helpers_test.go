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

// helped is a cluster of one group of three, and the helper n4, which is its controller.
type helped struct{ *fakecluster.Cluster }

func (helped) Helpers() []harness.NodeID                          { return []harness.NodeID{"n4"} }
func (h helped) Groups() [][]harness.NodeID                       { return h.Cluster.Groups()[:1] }
func (helped) Controller(context.Context) (harness.NodeID, error) { return "n4", nil }

// nameless is such a cluster whose operator knows nothing.
type nameless struct {
	harness.Cluster
	harness.Killer
	harness.Network
	harness.Helped
}

func TestHelpersAreStruckOnlyByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := helped{started(t, fakecluster.Options{}, 3, 1)}
		for _, c := range []harness.Cluster{h, nameless{h, h, h, h}} {
			victims := func(at harness.Strike) []string {
				history, err := stage(t.Context(), t, c, at)
				require.NoError(t, err)
				return strikesOf(history)[0].Nodes
			}
			require.Equal(t, []string{"n1", "n2", "n3"}, victims(strike("kill:all", 0, time.Second)))
			require.Len(t, victims(strike("kill:majority", 0, time.Second)), 2, "of three")
			for pick := range uint64(20) {
				for _, fault := range []string{"kill", "kill:minority", "partition", "partition:all", "slow"} {
					require.NotContains(t, victims(harness.Strike{Fault: fault, For: time.Second, Pick: pick}), "n4", fault)
				}
			}
			require.Equal(t, []string{"n4"}, victims(strike("kill:helper", 0, time.Second)))
			require.Equal(t, []string{"n4"}, victims(strike("partition:helper/alone", 0, time.Second)))
			require.Equal(t, []string{"n4"}, victims(harness.Strike{Fault: "kill", For: time.Second, Nodes: []harness.NodeID{"n4"}}))
			require.Equal(t, []string{"n1", "n2", "n3", "n4"}, victims(strike("kill:everything", 0, time.Second)))
		}
		faults, err := stock(t).Faults("kill:helper")
		require.NoError(t, err)
		require.ErrorIs(t, faults[0].Supports(h.Cluster), harness.ErrUnsupported)
	})
}

func TestSwarmSparesHelpers(t *testing.T) {
	c := helped{fakecluster.New(fakecluster.Options{}, 3, 1)}
	for seed := range uint64(100) {
		plan, err := stock(t).SwarmPlan(nemesis.SwarmConfig{Seed: seed, Cluster: c, Time: time.Minute})
		require.NoError(t, err)
		require.NotRegexp(t, "helper|everything|controller", strings.Join(nemesis.FaultsOf(plan), ","))
	}
}

// slow is a cluster whose nodes answer 20 s after their start.
type slow struct {
	*fakecluster.Cluster
	limit  time.Duration
	serves atomic.Int64
}

func (s *slow) StartTime() time.Duration { return s.limit }

func (s *slow) Boot(ctx context.Context, n harness.NodeID) error {
	s.serves.Store(time.Now().Add(20 * time.Second).UnixNano())
	return s.Cluster.Boot(ctx, n)
}

func (s *slow) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	if time.Now().UnixNano() < s.serves.Load() {
		return harness.NodeState{}, nil
	}
	return s.Cluster.State(ctx, group, n)
}

func TestANodeThatStartsIsNotStruck(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{0: 5 * time.Second, time.Minute: 21 * time.Second, 10 * time.Second: 11 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := &slow{Cluster: started(t, fakecluster.Options{}, 1), limit: limit}
			h, err := stage(t.Context(), t, c, strike("kill", 0, time.Second), strike("pause", 5*time.Second, time.Minute))
			require.NoError(t, err)
			second := strikesOf(h)[1]
			require.False(t, second.Missed)
			require.InDelta(t, want, second.From, float64(time.Second/2), "limit %v", limit)
		})
	}
}

// busy is a cluster that takes a second to freeze a node.
type busy struct{ *fakecluster.Cluster }

func (b busy) Pause(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	harness.Sleep(ctx, time.Second)
	return b.Cluster.Pause(ctx, n)
}

func TestAKillDoesNotOvertakeAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := busy{started(t, fakecluster.Options{}, 1)}
		h, err := stage(t.Context(), t, c, strike("pause", 0, 5*time.Second), strike("kill", time.Millisecond, 2*time.Second))
		require.NoError(t, err)
		require.GreaterOrEqual(t, strikesOf(h)[1].From, int64(time.Second))
		require.True(t, strikesOf(h)[1].Felt())
	})
}

// deaf is a cluster that accepts a promote and does nothing.
type deaf struct{ *fakecluster.Cluster }

func (deaf) Promote(_ context.Context, group int, n harness.NodeID, _ bool) (harness.Promotion, error) {
	return harness.Promotion{Group: group, Leader: n, Epoch: 2, Safe: true}, nil
}

func TestAPromoteMustHaveItsEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{}, 2)
		h, err := stage(t.Context(), t, deaf{c}, strike("promote:follower", 0, time.Second))
		require.NoError(t, err)
		require.False(t, strikesOf(h)[0].Felt())
		require.Contains(t, strikesOf(h)[0].Err, "the promotion was accepted, but n2 is not the leader")

		h, err = stage(t.Context(), t, c, strike("promote:follower", 0, time.Second))
		require.NoError(t, err)
		require.True(t, strikesOf(h)[0].Felt())
	})
}
