package harness_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

// However a run ends, all faults are healed and the cluster is stopped.
func TestFaultsAreHealedOnEveryExitPath(t *testing.T) {
	longKill := harness.Strike{ID: 1, Fault: "kill:all", At: 2 * time.Second, For: 15 * time.Second}
	requireCleanedUp := func(t *testing.T, c *fakecluster.Cluster) {
		t.Helper()
		require.Empty(t, c.Hurt())
		require.Contains(t, c.Calls(), "kill n2")
		require.Equal(t, "stop", c.Calls()[len(c.Calls())-1])
	}
	t.Run("cancelled", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := fakecluster.New(fakecluster.Options{}, 3)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			r := run(ctx, t, c, "none", func(x *harness.Test) { x.Nemesis = newNemesis(t, longKill) })
			require.NoError(t, r.err)
			require.True(t, r.ex.Interrupted)
			require.False(t, r.ex.Recovered)
			require.Len(t, findNotes(r.h, histories.NoteInterrupted), 1)
			require.Zero(t, countOps(r.h, histories.Final, histories.Invoke))
			require.Less(t, r.elapsed, 7*time.Second)
			requireCleanedUp(t, c)
		})
	})
	t.Run("client panics", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var n atomic.Int64
			c := fakecluster.New(fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
				if n.Add(1) == 500 {
					panic("nil map")
				}
				return op, err
			}}, 3)
			r := run(t.Context(), t, c, "none", func(x *harness.Test) { x.Nemesis = newNemesis(t, longKill) })
			require.ErrorContains(t, r.err, "nil map")
			found := false
			for op := range r.h.Ops() {
				found = found || op.Type == histories.Info && strings.Contains(op.Err, "nil map")
			}
			require.True(t, found, "the op that crashed is info")
			requireCleanedUp(t, c)
		})
	})
	t.Run("nemesis fails", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := fakecluster.New(fakecluster.Options{BootErr: func(n harness.NodeID) error {
				if n == "n1" {
					return errors.New("no engine")
				}
				return nil
			}}, 3)
			r := run(t.Context(), t, c, "none", func(x *harness.Test) {
				x.Nemesis = newNemesis(t, longKill, harness.Strike{ID: 2, Fault: "slow", At: time.Second, For: 18 * time.Second})
			})
			require.ErrorContains(t, r.err, "no engine")
			require.Equal(t, []string{"down n1"}, c.Hurt(), "only the node that failed to boot stays down")
			require.Equal(t, "stop", c.Calls()[len(c.Calls())-1])
		})
	})
	t.Run("history cannot be written", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := fakecluster.New(fakecluster.Options{}, 3)
			w, err := log.New(log.Config{})
			require.NoError(t, err)
			full := &fullDisk{free: 20_000}
			_, err = harness.Run(t.Context(), harness.Test{
				Cluster: c, Workload: w, Time: 10 * time.Second, Rate: 100, Clients: 2, Nemesis: newNemesis(t, harness.Strike{Fault: "kill:all", At: 500 * time.Millisecond, For: 9 * time.Second}),
				Recorder: histories.NewRecorder(full, func() time.Duration { return 0 }),
			})
			require.ErrorContains(t, err, "no space left")
			requireCleanedUp(t, c)
		})
	})
}

// fullDisk is a writer that fails when its free bytes are used up.
type fullDisk struct{ free int }

func (d *fullDisk) Write(b []byte) (int, error) {
	if d.free -= len(b); d.free < 0 {
		return 0, errors.New("no space left")
	}
	return len(b), nil
}

// failingCluster is a cluster whose Start or Open fails.
type failingCluster struct {
	*fakecluster.Cluster
	startErr, openErr error
}

func (f failingCluster) Start(ctx context.Context) error {
	return errors.Join(f.Cluster.Start(ctx), f.startErr)
}

func (f failingCluster) Open(ctx context.Context, p int) (harness.Client, error) {
	if f.openErr != nil {
		return nil, f.openErr
	}
	return f.Cluster.Open(ctx, p)
}

func TestClusterStartAndOpenFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{}, 3)
		r := run(t.Context(), t, failingCluster{Cluster: c, startErr: errors.New("no image")}, "none", nil)
		require.ErrorContains(t, r.err, "starting the cluster: no image")
		require.Contains(t, c.Calls(), "stop")
	})
	synctest.Test(t, func(t *testing.T) { // no op is invoked, so the run is inconclusive but has no error
		c := fakecluster.New(fakecluster.Options{}, 3)
		r := run(t.Context(), t, failingCluster{Cluster: c, openErr: errors.New("refused")}, "none", nil)
		require.NoError(t, r.err)
		require.Zero(t, r.ex.Ops.Total())
	})
}

// unremovableCluster is a cluster whose Stop fails and leaves resources behind.
type unremovableCluster struct {
	*fakecluster.Cluster
	stop func() error
}

func (u unremovableCluster) Stop(ctx context.Context) error {
	return errors.Join(u.Cluster.Stop(ctx), u.stop())
}

// The history is complete before the cluster is stopped, so it can still be checked.
func TestCleanupFailureDoesNotFailRun(t *testing.T) {
	for name, stop := range map[string]func() error{
		"error": func() error { return errors.New("a volume is in use") },
		"panic": func() error { panic("a volume is in use") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := fakecluster.New(fakecluster.Options{}, 3)
				r := run(t.Context(), t, unremovableCluster{c, stop}, "none", nil)
				require.NoError(t, r.err)
				require.Contains(t, r.ex.Leftover, "a volume is in use")
				require.True(t, r.ex.Recovered)
				require.NotZero(t, r.ex.Ops.OK)
			})
		})
	}
}

// hangingClient is a client that ignores its context.
type hangingClient struct {
	harness.Client
	release chan struct{}
}

func (h hangingClient) Invoke(context.Context, histories.Op) (histories.Op, error) {
	<-h.release
	return histories.Op{}, nil
}

// A client that does not return after its context is canceled causes a harness error. Its op stays
// incomplete, and a late response is not recorded.
func TestHangingClientIsHarnessError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		c := hangingCluster{fakecluster.New(fakecluster.Options{}, 3), release}
		var recorder *histories.Recorder
		r := run(t.Context(), t, c, "none", func(test *harness.Test) { recorder = test.Recorder })
		require.ErrorContains(t, r.err, "has not returned")
		require.EqualValues(t, 4, r.ex.Ops.Info)
		require.Equal(t, 4, countOps(r.h, histories.Send, histories.Invoke)+countOps(r.h, histories.Poll, histories.Invoke))
		close(release)
		synctest.Wait()
		require.Len(t, recorder.History(), len(r.h))
	})
}

type hangingCluster struct {
	*fakecluster.Cluster
	release chan struct{}
}

func (h hangingCluster) Open(ctx context.Context, p int) (harness.Client, error) {
	c, err := h.Cluster.Open(ctx, p)
	if p >= 4 {
		return c, err
	}
	return hangingClient{c, h.release}, err
}

func TestInvalidTestIsRejected(t *testing.T) {
	cluster := fakecluster.New(fakecluster.Options{}, 3)
	for wantErr, change := range map[string]func(*harness.Test){
		"needs a cluster":  func(x *harness.Test) { x.Cluster = nil },
		"a workload":       func(x *harness.Test) { x.Workload = nil },
		"invalid time 0s":  func(x *harness.Test) { x.Time = 0 },
		"invalid rate NaN": func(x *harness.Test) { x.Rate = math.NaN() },
		"invalid rate 0":   func(x *harness.Test) { x.Rate = 0 },
		"clients 0 (want":  func(x *harness.Test) { x.Clients = 0 },
		"no nodes":         func(x *harness.Test) { x.Cluster = fakecluster.New(fakecluster.Options{}) },
		"negative":         func(x *harness.Test) { x.Recovery = -1 },
		"cannot simulate a power loss": func(x *harness.Test) {
			x.Cluster = noPowerCutCluster{cluster}
			x.Nemesis = newNemesis(t, harness.Strike{Fault: "power"})
		},
		"cannot be run": func(x *harness.Test) { x.OpTimeout = -1 },
		"is empty": func(x *harness.Test) {
			x.Cluster = fakecluster.New(fakecluster.Options{}, 2)
			x.Nemesis = newNemesis(t, harness.Strike{Fault: "kill:minority"})
		},
	} {
		r := run(t.Context(), t, cluster, "none", change)
		require.ErrorIs(t, r.err, harness.ErrTest)
		require.ErrorContains(t, r.err, wantErr)
		require.NotContains(t, cluster.Calls(), "start", "the test is rejected before anything starts")
	}
}

type noPowerCutCluster struct{ harness.Cluster }

// A run that is asked to stop in any phase ends in that phase.
func TestInterruptedInEveryPhase(t *testing.T) {
	for _, c := range []struct {
		phase          string
		stopAfter      time.Duration // of a run with 20 s of load; the first final read stops it too
		hasLoad, reads bool
	}{
		{"start", 0, false, false},
		{"load", 5 * time.Second, true, false},
		{"recovery", 25 * time.Second, true, false},
		{"final reads", time.Hour, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.stopAfter)
			defer cancel()
			var reading atomic.Bool
			cluster := fakecluster.New(fakecluster.Options{
				Unwell: func(s harness.NodeState) harness.NodeState {
					s.CaughtUp = s.CaughtUp && c.phase != "recovery"
					return s
				},
				Mangle: func(op histories.Op, err error) (histories.Op, error) {
					if op.F == histories.Final {
						reading.Store(true)
						cancel()
					}
					return op, err
				},
			}, 3)
			r := run(ctx, t, cluster, "none", func(*harness.Test) {})
			require.NoError(t, r.err, c.phase)
			require.True(t, r.ex.Interrupted, c.phase)
			require.Less(t, r.ex.Took, c.stopAfter+2*time.Second, c.phase)
			require.Equal(t, c.hasLoad, r.ex.Ops.OK > 0, c.phase)
			require.Equal(t, c.reads, reading.Load(), c.phase)
			require.Len(t, findNotes(r.h, histories.NoteInterrupted), 1, c.phase)
			require.Equal(t, "stop", cluster.Calls()[len(cluster.Calls())-1], c.phase)
		})
	}
}
