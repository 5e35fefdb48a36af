package nemesis_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// A bare promote never forces: while it is not safe it is tried again, and then has no effect.
func TestBarePromoteNeverForces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{}, 2)
		h, err := stage(t.Context(), t, c, strike("kill:follower", time.Second, 10*time.Second), strike("promote", 2*time.Second, 2*time.Second))
		require.NoError(t, err)
		rec := strikesOf(h)[1]
		require.Empty(t, rec.Effect)
		require.Contains(t, rec.Err, "no new leader")
		require.Empty(t, promotesOf(h))
	})
	synctest.Test(t, func(t *testing.T) { // it succeeds once it is safe
		c := started(t, fakecluster.Options{}, 2)
		h, err := stage(t.Context(), t, c, strike("kill:follower", time.Second, 2*time.Second), strike("promote", 2*time.Second, 3*time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[1].Effect, "safe")
	})
}

// A promote that is refused halfway has fenced the leader before it, and nobody leads. At the heal
// an operator promotes again, as soon as that is safe.
func TestPromoteRefusedHalfway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fenced atomic.Bool
		time.AfterFunc(2*time.Second, func() { fenced.Store(true) })
		c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Epoch == 1 && fenced.Load() {
				s.Role, s.Serving = harness.RoleFollower, false
			}
			return s
		}}, 2)
		h, err := stage(t.Context(), t, c, strike("kill:follower", time.Second, 10*time.Second), strike("promote", 2*time.Second, 2*time.Second))
		require.NoError(t, err)
		rec := strikesOf(h)[1]
		require.Contains(t, rec.Effect, "no new leader")
		require.Contains(t, rec.Effect, "then promotion in group 0: epoch 2, leader n1, safe")
		require.Len(t, promotesOf(h), 1)
		require.Greater(t, rec.To, int64(11*time.Second), "not before the follower is back")
	})
}

// A follower that is asked for by role is forced where it has to be.
func TestPromoteFollowerForces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Lag: 3}, 2)
		client, err := c.Open(t.Context(), 0)
		require.NoError(t, err)
		op := histories.New(histories.Invoke, 0, histories.Send)
		_, err = client.Invoke(t.Context(), op)
		require.NoError(t, err)
		h, err := stage(t.Context(), t, c, strike("promote:follower", time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, ops(h), "note promote n2 (epoch 2, leader n2, forced)")
	})
}
