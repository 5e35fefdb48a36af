package harness_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// supervised is a cluster of one real-looking node, n1.
type supervised struct {
	*fakecluster.Cluster
	exitAfter  time.Duration // 0: never
	failsStart bool
	reject     func(op *histories.Op) bool // nil: no op
	report     func(harness.Exit)
	exited     atomic.Bool
}

func (s *supervised) OnExit(report func(harness.Exit)) {
	s.report = report
	if s.exitAfter > 0 {
		time.AfterFunc(s.exitAfter, s.exit)
	}
}

func (s *supervised) HasExited(harness.NodeID) bool { return s.exited.Load() }

func (s *supervised) exit() {
	_, _ = s.Kill(context.Background(), "n1") // it never fails
	s.report(harness.Exit{Node: "n1", Status: 1, Started: time.Now().Add(-time.Second), LastLines: []string{"bad index"}, Panic: "panic: first"})
	s.exited.Store(true)
}

func (s *supervised) Boot(ctx context.Context, n harness.NodeID) error {
	if s.failsStart {
		s.exit()
		return harness.ErrNodeExited
	}
	s.exited.Store(false)
	return s.Cluster.Boot(ctx, n)
}

func (s *supervised) Panics() []harness.Panic {
	return []harness.Panic{{Node: "n1", Message: "panic: first"}, {Node: "n1", Message: "panic: second"}}
}

func (s *supervised) Open(ctx context.Context, process int) (harness.Client, error) {
	c, err := s.Cluster.Open(ctx, process)
	return rejectingClient{c, s.reject}, err
}

type rejectingClient struct {
	harness.Client
	reject func(op *histories.Op) bool
}

func (c rejectingClient) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	if c.reject != nil && c.reject(&op) {
		return op, fmt.Errorf("%w: no such user", harness.ErrNotApplied)
	}
	return c.Client.Invoke(ctx, op)
}

// crashesOnShutdown is a node with a bug in its shutdown.
type crashesOnShutdown struct{ *supervised }

func (s crashesOnShutdown) Shutdown(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	s.report(harness.Exit{Node: n, Status: 139, Started: time.Now(), Stopping: true})
	return s.Kill(ctx, n)
}

func TestCrashInTheFinalShutdownIsRecorded(t *testing.T) {
	for _, shutsDown := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := crashesOnShutdown{&supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1)}}
			r := run(t.Context(), t, c, "none", func(test *harness.Test) { test.FinalShutdown = shutsDown })
			require.NoError(t, r.err)
			isCrash := func(n histories.Noted) bool { return n.Note == histories.NoteExit && n.Exit.Stopping }
			require.Equal(t, shutsDown, slices.ContainsFunc(histories.EventsOf(r.file).Notes, isCrash))
		})
	}
}

func TestExitedNodeIsRecordedAndStartedOnce(t *testing.T) {
	for failsStart, want := range map[bool][]string{
		false: {"exit", "panic"},
		true:  {"exit", "exit", "panic"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1), exitAfter: 3 * time.Second, failsStart: failsStart}
			r := run(t.Context(), t, c, "none", nil)
			require.NoError(t, r.err)
			var got []string
			for _, n := range histories.EventsOf(r.file).Notes {
				if n.Note == histories.NoteExit {
					require.Equal(t, histories.Exit{Status: 1, Uptime: 1e9, LastLines: []string{"bad index"}, Panic: "panic: first"}, *n.Exit)
				}
				if n.Note == histories.NoteExit || n.Note == histories.NotePanic {
					got = append(got, n.Note)
				}
			}
			require.Equal(t, want, got)
			require.Equal(t, !failsStart, r.ex.Recovered)
			require.Less(t, r.elapsed, 26*time.Second, "the run does not wait for a process that has exited")
		})
	}
}

// withExits is a cluster in which some nodes exit during the load, and at every start.
type withExits struct {
	fakecluster.Elected
	exiting []harness.NodeID
	exited  atomic.Bool
}

func (c *withExits) Parts() []any {
	return append([]any{struct {
		harness.Supervisor
		harness.Killer
	}{c, c}}, c.Elected.Parts()...)
}

func (c *withExits) OnExit(func(harness.Exit)) {
	time.AfterFunc(3*time.Second, func() {
		for _, n := range c.exiting {
			_, _ = c.Kill(context.Background(), n) // it never fails
		}
		c.exited.Store(true)
	})
}

func (c *withExits) HasExited(n harness.NodeID) bool {
	return c.exited.Load() && slices.Contains(c.exiting, n)
}

func (c *withExits) Boot(context.Context, harness.NodeID) error { return harness.ErrNodeExited }

func TestRunWaitsOnlyForSurvivorsThatMayServe(t *testing.T) {
	for _, c := range []struct {
		name       string
		quorum     int
		startsAt   time.Duration // of the survivor
		from, till time.Duration // the end of the run
	}{
		{"no quorum is left", 2, 0, 20 * time.Second, 25 * time.Second},
		{"the survivor is still starting", 2, 40 * time.Second, 40 * time.Second, 45 * time.Second},
		{"one node may be enough", 0, 0, 80 * time.Second, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := &withExits{exiting: []harness.NodeID{"n1", "n2"}}
			cluster.Elected = fakecluster.NewElected(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				if cluster.exited.Load() {
					s.Role, s.Up = harness.RoleFollower, s.Up && time.Since(start) >= c.startsAt
				}
				return s
			}}, 3)
			r := run(t.Context(), t, cluster, "none", func(test *harness.Test) { test.Quorum = c.quorum })
			require.NoError(t, r.err, c.name)
			require.False(t, r.ex.Recovered, c.name)
			require.WithinRange(t, start.Add(r.elapsed), start.Add(c.from), start.Add(c.till), c.name)
			isScan := func(op histories.Op) bool {
				return op.F == histories.Scan && op.Type == histories.OK && op.Node == "n3"
			}
			require.True(t, slices.ContainsFunc(r.h, isScan), c.name)
		})
	}
}

// panicsAtStart is a real server that cannot start for the first time.
type panicsAtStart struct{ *supervised }

func (panicsAtStart) Start(context.Context) error { return errors.New("unknown flag") }

func TestFailedFirstStartIsAnErrorEvenWithAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := panicsAtStart{&supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1)}}
		require.ErrorContains(t, run(t.Context(), t, c, "none", nil).err, "unknown flag")
	})
}

func TestClusterThatRejectsEveryClientIsAnError(t *testing.T) {
	for _, c := range []struct {
		name     string
		load     time.Duration
		reject   func(f string, elapsed time.Duration) bool
		rejected bool
	}{
		{"always", 20 * time.Second, func(string, time.Duration) bool { return true }, true},
		{"always, in a short run", time.Second, func(string, time.Duration) bool { return true }, true},
		{"until it is ready", 20 * time.Second, func(_ string, d time.Duration) bool { return d < 8*time.Second }, false},
		{"reads of an empty log", 20 * time.Second, func(f string, d time.Duration) bool { return f != histories.Send && d < 15*time.Second }, false},
		{"after it has served", 20 * time.Second, func(_ string, d time.Duration) bool { return d > 5*time.Second }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := &supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1)}
			cluster.reject = func(op *histories.Op) bool { return c.reject(op.F, time.Since(start)) }
			r := run(t.Context(), t, cluster, "none", func(test *harness.Test) { test.Time = c.load })
			if !c.rejected {
				require.NoError(t, r.err, c.name)
				return
			}
			require.ErrorContains(t, r.err, "no such user", c.name)
			require.Less(t, r.elapsed, 11*time.Second, c.name)
		})
	}
}

func TestClusterThatNeverAcceptsAWriteIsAnError(t *testing.T) {
	for readOnlyFor, isError := range map[time.Duration]bool{time.Hour: true, 25 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := &supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1)}
			cluster.reject = func(op *histories.Op) bool { return op.F == histories.Send && time.Since(start) < readOnlyFor }
			err := run(t.Context(), t, cluster, "none", func(test *harness.Test) { test.Time = 20 * time.Second }).err
			if isError {
				require.ErrorContains(t, err, "no such user")
			} else {
				require.NoError(t, err, "only the probe after the load succeeded")
			}
		})
	}
}

func TestExitBeforeTheLoadIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1), exitAfter: time.Second}
		cluster.reject = func(*histories.Op) bool { return true }
		require.ErrorContains(t, run(t.Context(), t, cluster, "none", nil).err, "panic: first")
	})
}

func TestFaultBeforeTheFirstOpIsNoRejection(t *testing.T) {
	for rejectsFor, isError := range map[time.Duration]bool{23 * time.Second: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := &supervised{Cluster: fakecluster.New(fakecluster.Options{}, 1)}
			cluster.reject = func(*histories.Op) bool { return time.Since(start) < rejectsFor }
			err := run(t.Context(), t, cluster, "none", func(test *harness.Test) {
				test.Nemesis = notedFault{traits: histories.Crashes, until: 18 * time.Second}
			}).err
			if isError {
				require.ErrorContains(t, err, "serves no client")
			} else {
				require.NoError(t, err)
			}
		})
	}
}
