package nemesis_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
)

// A disk that a node has given up is replaced by an operator, who restarts the node.
func TestFailedNodeIsRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Node == "n2" {
				s.Role = harness.RoleFailed
			}
			return s
		}}, 3)
		h, err := stage(t.Context(), t, c, strike("fsync:all", time.Second, 2*time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"shutdown n2", "boot n2"}, c.Calls()[len(c.Calls())-2:], "one that runs on is stopped first")
		require.Contains(t, strikesOf(h)[0].Effect, "restarted n2")
	})
	synctest.Test(t, func(t *testing.T) { // one that has ended by itself is only started
		c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Node == "n2" {
				s.Up, s.Role = false, harness.RoleFailed
			}
			return s
		}}, 3)
		_, err := c.Kill(t.Context(), "n2")
		require.NoError(t, err)
		_, err = stage(t.Context(), t, c, strike("full:all", time.Second, 2*time.Second))
		require.NoError(t, err)
		require.Equal(t, "boot n2", c.Calls()[len(c.Calls())-1])
		require.NotContains(t, c.Calls(), "shutdown n2")
	})
}

func TestUnresponsiveNodeIsRestartedUnlessItRecovers(t *testing.T) {
	for later, want := range map[string]int{"exits": 1, "hangs": 1, "recovers": 0} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				switch age := time.Since(start); {
				case s.Node != "n2" || age < 2*time.Second:
				case age < 5*time.Second || later == "hangs":
					s.Up = false
				case later == "exits":
					s.Up, s.Role = false, harness.RoleFailed
				}
				return s
			}}, 3)
			if later == "exits" {
				time.AfterFunc(4*time.Second, func() { _, _ = c.Kill(t.Context(), "n2") })
			}
			_, err := stage(t.Context(), t, c, strike("full:all", time.Second, 2*time.Second))
			require.NoError(t, err)
			require.Equal(t, want, boots(c), "%s: %v", later, c.Calls())
		})
	}
}

// A frozen node does not tell that its disk has failed: it is asked when it goes on.
func TestFailedNodeThatIsFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Up {
				s.Role = harness.RoleFailed
			}
			return s
		}}, 1)
		h, err := stage(t.Context(), t, c, strike("fsync", time.Second, 3*time.Second), strike("pause", 2*time.Second, 6*time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"pause n1 off", "shutdown n1", "boot n1"}, c.Calls()[len(c.Calls())-3:])
		require.Contains(t, strikesOf(h)[0].Effect, "restarted n1")
	})
}

// A node that another strike keeps down is started by that strike only: starting it twice would be
// an error of the harness.
func TestFailedNodeThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if !s.Up {
				s.Role = harness.RoleFailed
			}
			return s
		}}
		c := started(t, down, 1)
		h, err := stage(t.Context(), t, c, strike("fsync", time.Second, 3*time.Second), strike("power", 2*time.Second, 4*time.Second))
		require.NoError(t, err)
		require.Equal(t, 1, boots(c), "%v", c.Calls())
		require.NotContains(t, strings.Join(ops(h), "\n"), "restarted")
		require.NoError(t, c.Stop(t.Context()))
	})
}

// A node that another strike starts while its disk is still broken gives that up again, also when
// the disk is healed at that moment. It is restarted once more.
func TestNodeThatWasStartedOnABrokenDisk(t *testing.T) {
	for _, down := range []time.Duration{4 * time.Second, 20 * time.Second} { // a heal may take that long
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				if time.Since(begun) > down+time.Second { // since the other strike has started it
					s.Role = harness.RoleFailed
				}
				return s
			}}, 1)
			h, err := stage(t.Context(), t, c, strike("fsync", time.Second, 3*time.Second), strike("power", 2*time.Second, down))
			require.NoError(t, err)
			require.Equal(t, 2, boots(c), "%v", c.Calls())
			require.Contains(t, strikesOf(h)[0].Effect, "restarted n1")
		})
	}
}

func boots(c *fakecluster.Cluster) int {
	n := 0
	for _, call := range c.Calls() {
		if strings.HasPrefix(call, "boot ") {
			n++
		}
	}
	return n
}

// lateDisks takes long to heal a full disk, as while its node is being stopped.
type lateDisks struct{ *fakecluster.Cluster }

func (c lateDisks) Fill(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	undo, err := c.Cluster.Fill(ctx, n)
	return func(ctx context.Context) (harness.Effect, error) {
		harness.Sleep(ctx, 30*time.Second)
		return undo(ctx)
	}, err
}

// The wait for a frozen node ends without an error, also if the heal has used much of its time.
func TestLateHealOfAFrozenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := lateDisks{started(t, fakecluster.Options{}, 1)}
		h, err := stage(t.Context(), t, c, strike("full", time.Second, 2*time.Second), strike("pause", 2*time.Second, 90*time.Second))
		require.NoError(t, err)
		require.NotEmpty(t, strikesOf(h)[0].Effect)
	})
}

// countedSyncs reports a fixed number of failed syncs.
type countedSyncs struct {
	*fakecluster.Cluster
	failed int64
}

func (c countedSyncs) FailSync(context.Context, harness.NodeID) (harness.Undo, error) {
	return func(context.Context) (harness.Effect, error) { return harness.Effect{Count: c.failed}, nil }, nil
}

func TestNodeWithAnUnknownDiskStateIsRestartedAfterErrors(t *testing.T) {
	for failed, want := range map[int64]int{0: 0, 4: 1} {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				s.DiskUnknown = s.Node == "n2"
				return s
			}}, 3)
			_, err := stage(t.Context(), t, countedSyncs{c, failed}, strike("fsync:all", time.Second, 2*time.Second))
			require.NoError(t, err)
			require.Equal(t, want, boots(c))
		})
	}
}
