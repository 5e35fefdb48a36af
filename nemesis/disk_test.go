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

// The heal restarts a node that has marked its disk as failed, as an operator would.
func TestFailedNodeIsRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Node == "n2" {
				s.Role = harness.RoleFailed
			}
			return s
		}}, 3)
		h, err := runFaults(t.Context(), t, c, faultAt("fsync:all", time.Second, 2*time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"shutdown n2", "boot n2"}, c.Calls()[len(c.Calls())-2:], "a running node is stopped first")
		require.Contains(t, injectionsOf(h)[0].Effect, "restarted n2")
	})
	synctest.Test(t, func(t *testing.T) { // a node that has exited is only started
		c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Node == "n2" {
				s.Up, s.Role = false, harness.RoleFailed
			}
			return s
		}}, 3)
		_, err := c.Kill(t.Context(), "n2")
		require.NoError(t, err)
		_, err = runFaults(t.Context(), t, c, faultAt("full:all", time.Second, 2*time.Second))
		require.NoError(t, err)
		require.Equal(t, "boot n2", c.Calls()[len(c.Calls())-1])
		require.NotContains(t, c.Calls(), "shutdown n2")
	})
}

func TestUnresponsiveNodeIsRestartedUnlessItRecovers(t *testing.T) {
	for behavior, want := range map[string]int{"exits": 1, "hangs": 1, "recovers": 0} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				switch age := time.Since(start); {
				case s.Node != "n2" || age < 2*time.Second:
				case age < 5*time.Second || behavior == "hangs":
					s.Up = false
				case behavior == "exits":
					s.Up, s.Role = false, harness.RoleFailed
				}
				return s
			}}, 3)
			if behavior == "exits" {
				time.AfterFunc(4*time.Second, func() { _, _ = c.Kill(t.Context(), "n2") })
			}
			_, err := runFaults(t.Context(), t, c, faultAt("full:all", time.Second, 2*time.Second))
			require.NoError(t, err)
			require.Equal(t, want, countStarts(c), "%s: %v", behavior, c.Calls())
		})
	}
}

// A paused node cannot report a disk failure, so it is queried after it resumes.
func TestPausedFailedNodeIsRestartedAfterResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Up {
				s.Role = harness.RoleFailed
			}
			return s
		}}, 1)
		h, err := runFaults(t.Context(), t, c, faultAt("fsync", time.Second, 3*time.Second), faultAt("pause", 2*time.Second, 6*time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"pause n1 off", "shutdown n1", "boot n1"}, c.Calls()[len(c.Calls())-3:])
		require.Contains(t, injectionsOf(h)[0].Effect, "restarted n1")
	})
}

// A node that another fault keeps down is started only by that fault's heal. Starting it twice
// would be a harness error.
func TestFailedNodeIsNotStartedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if !s.Up {
				s.Role = harness.RoleFailed
			}
			return s
		}}
		c := startCluster(t, down, 1)
		h, err := runFaults(t.Context(), t, c, faultAt("fsync", time.Second, 3*time.Second), faultAt("power", 2*time.Second, 4*time.Second))
		require.NoError(t, err)
		require.Equal(t, 1, countStarts(c), "%v", c.Calls())
		require.NotContains(t, strings.Join(formatOps(h), "\n"), "restarted")
		require.NoError(t, c.Stop(t.Context()))
	})
}

// If another fault's heal starts a node while its disk is still failing, the node marks the disk as
// failed again, even if the disk is healed at the same time. It needs a second restart.
func TestNodeStartedOnFailingDiskIsRestartedAgain(t *testing.T) {
	for _, down := range []time.Duration{4 * time.Second, 20 * time.Second} { // a heal may take that long
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				if time.Since(start) > down+time.Second { // the other fault's heal has started the node
					s.Role = harness.RoleFailed
				}
				return s
			}}, 1)
			h, err := runFaults(t.Context(), t, c, faultAt("fsync", time.Second, 3*time.Second), faultAt("power", 2*time.Second, down))
			require.NoError(t, err)
			require.Equal(t, 2, countStarts(c), "%v", c.Calls())
			require.Contains(t, injectionsOf(h)[0].Effect, "restarted n1")
		})
	}
}

func countStarts(c *fakecluster.Cluster) int {
	n := 0
	for _, call := range c.Calls() {
		if strings.HasPrefix(call, "boot ") {
			n++
		}
	}
	return n
}

// slowHealCluster takes a long time to heal a full disk, as happens while the node is being
// stopped.
type slowHealCluster struct{ *fakecluster.Cluster }

func (c slowHealCluster) Fill(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	undo, err := c.Cluster.Fill(ctx, n)
	return func(ctx context.Context) (harness.Effect, error) {
		harness.Sleep(ctx, 30*time.Second)
		return undo(ctx)
	}, err
}

// Waiting for a paused node causes no error, even if the heal has already used much of its timeout.
func TestSlowDiskHealOfPausedNodeDoesNotTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowHealCluster{startCluster(t, fakecluster.Options{}, 1)}
		h, err := runFaults(t.Context(), t, c, faultAt("full", time.Second, 2*time.Second), faultAt("pause", 2*time.Second, 90*time.Second))
		require.NoError(t, err)
		require.NotEmpty(t, injectionsOf(h)[0].Effect)
	})
}

// failedSyncsCluster reports a fixed number of failed syncs.
type failedSyncsCluster struct {
	*fakecluster.Cluster
	failed int64
}

func (c failedSyncsCluster) FailSync(context.Context, harness.NodeID) (harness.Undo, error) {
	return func(context.Context) (harness.Effect, error) { return harness.Effect{Count: c.failed}, nil }, nil
}

func TestNodeWithAnUnknownDiskStateIsRestartedAfterErrors(t *testing.T) {
	for failed, want := range map[int64]int{0: 0, 4: 1} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				s.DiskUnknown = s.Node == "n2"
				return s
			}}, 3)
			_, err := runFaults(t.Context(), t, failedSyncsCluster{c, failed}, faultAt("fsync:all", time.Second, 2*time.Second))
			require.NoError(t, err)
			require.Equal(t, want, countStarts(c))
		})
	}
}

// failedReadCluster reports one failed read.
type failedReadCluster struct {
	*fakecluster.Cluster
	harness.SimulatedDisks
}

func (failedReadCluster) FailReads(context.Context, harness.NodeID, float64) (harness.Undo, error) {
	return func(context.Context) (harness.Effect, error) { return harness.Effect{Count: 1}, nil }, nil
}

func TestReadErrorThatIsReportedAfterTheHeal(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		failsAt, healedAt time.Duration
		others            []harness.Strike
		isRestarted       bool
	}{
		"before the heal":        {2000 * ms, 3000 * ms, nil, true},
		"after a disk stall":     {4900 * ms, 5000 * ms, nil, true},
		"the node survives":      {time.Hour, 5600 * ms, nil, false},
		"a later fault fails it": {3600 * ms, 3600 * ms, []harness.Strike{faultAt("fsync", 3500*ms, 9000*ms)}, false},
		"after a pause":          {7900 * ms, 8000 * ms, []harness.Strike{faultAt("pause", 3100*ms, 4000*ms)}, true},
		"a later fault kills it": {time.Hour, 3600 * ms, []harness.Strike{faultAt("kill", 3500*ms, 9000*ms)}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				if time.Since(start) >= tc.failsAt {
					s.Role = harness.RoleFailed
				}
				return s
			}}, 1)
			h, err := runFaults(t.Context(), t, failedReadCluster{Cluster: c}, append([]harness.Strike{faultAt("unreadable", 1000*ms, 2000*ms)}, tc.others...)...)
			require.NoError(t, err)
			unreadable := injectionsOf(h)[0]
			require.Equal(t, tc.isRestarted, strings.Contains(unreadable.Effect, "restarted n1"), name)
			require.Equal(t, tc.healedAt, time.Duration(unreadable.To).Round(ms), name)
		})
	}
}

func TestPauseDoesNotHideAnotherNodesLateReadError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		c := startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if s.Node == "n2" && time.Since(start) >= 4*time.Second {
				s.Role = harness.RoleFailed
			}
			return s
		}}, 3)
		h, err := runFaults(t.Context(), t, failedReadCluster{Cluster: c},
			faultAt("unreadable:all", time.Second, 2*time.Second), faultAt("pause:leader", 3100*time.Millisecond, time.Minute))
		require.NoError(t, err)
		require.Equal(t, []string{"n1"}, injectionsOf(h)[1].Nodes)
		require.Contains(t, injectionsOf(h)[0].Effect, "restarted n2")
	})
}
