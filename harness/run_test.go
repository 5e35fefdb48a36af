package harness_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/workloads/log"
)

// runResult is the outcome of a test run.
type runResult struct {
	ex      harness.Execution
	h       histories.History
	file    histories.History // h, parsed from its serialized form
	err     error
	elapsed time.Duration
}

// injections returns the fault injections recorded in the history.
func (r *runResult) injections() []histories.Strike { return histories.EventsOf(r.h).Strikes }

func ms(ns int64) int64 { return ns / 1e6 }

// builtinFaults returns assay's built-in faults.
func builtinFaults(t *testing.T) *nemesis.Set {
	t.Helper()
	set, err := nemesis.NewSet(nemesis.Builtin()...)
	require.NoError(t, err)
	return set
}

// run runs a test on c in the caller's synctest bubble. The default is 20 s at 100 ops/s with 4
// clients, which configure may override.
func run(ctx context.Context, t *testing.T, c harness.Cluster, faults string, configure func(*harness.Test)) runResult {
	t.Helper()
	w, err := log.New(log.Config{Partitions: 2})
	require.NoError(t, err)
	set := builtinFaults(t)
	var specs []string
	if faults != "" && faults != "none" {
		specs = strings.Split(faults, ",")
	}
	plan, err := set.MakePlan(nemesis.PlanConfig{Seed: 5, Faults: specs, Time: 20 * time.Second, Interval: 5 * time.Second})
	require.NoError(t, err)
	n, err := set.New(plan)
	require.NoError(t, err)
	start := time.Now()
	var file bytes.Buffer
	test := harness.Test{
		Seed: 5, Cluster: c, Workload: w, Nemesis: n, Time: 20 * time.Second, Rate: 100, Clients: 4,
		Recorder: histories.NewRecorder(&file, func() time.Duration { return time.Since(start) }).Keep(),
	}
	if configure != nil {
		configure(&test)
	}
	var r runResult
	r.ex, r.err = harness.Run(ctx, test)
	r.elapsed = time.Since(start)
	r.h = test.Recorder.History()
	require.NoError(t, histories.Validate(r.h))
	r.file, _, err = histories.Read(&file)
	require.NoError(t, err)
	require.Len(t, r.file, len(r.h))
	return r
}

// countOps returns the number of ops with the given function and type, excluding probes.
func countOps(h histories.History, f string, typ histories.Type) int {
	n := 0
	if f == histories.Send || f == histories.Poll {
		h = loadPhaseOps(h)
	}
	for op := range h.Ops() {
		if op.F == f && op.Type == typ {
			n++
		}
	}
	return n
}

// loadPhaseOps returns the ops recorded before the recovery, which excludes the probes.
func loadPhaseOps(h histories.History) histories.History {
	return h[:min(int64(len(h)), histories.EventsOf(h).LoadOver())]
}

func findNotes(h histories.History, fault string) []histories.Op {
	var all []histories.Op
	for op := range h.Ops() {
		if op.F == histories.Note && op.Fault == fault {
			all = append(all, *op)
		}
	}
	return all
}

func TestRunWithoutFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{Latency: time.Millisecond}, 3)
		r := run(t.Context(), t, c, "none", nil)
		require.NoError(t, r.err)
		require.False(t, r.ex.Interrupted)
		require.True(t, r.ex.Recovered)
		require.Zero(t, r.ex.Ops.Starved)
		require.EqualValues(t, histories.OpCounts{OK: 2000}, r.ex.Ops)
		require.Equal(t, 1000, countOps(r.h, histories.Send, histories.OK), "half of the ops are sends")
		require.Equal(t, 1000, countOps(r.h, histories.Poll, histories.OK))
		require.Equal(t, 2, countOps(r.h, histories.Final, histories.OK))
		require.Equal(t, 6, countOps(r.h, histories.Scan, histories.OK), "every replica of every partition")
		require.Empty(t, r.injections())
		require.Less(t, r.elapsed, 21*time.Second)
		require.Equal(t, []string{"start", "topic log 2", "stop"}, c.Calls())

		group := findNotes(r.h, histories.NoteGroup)
		require.Len(t, group, 1)
		require.Equal(t, "n1,n2,n3", group[0].Node)
		require.Len(t, findNotes(r.h, histories.NoteRecovery), 1)
		leaders := findNotes(r.h, histories.NoteLeader)
		require.Len(t, leaders, 2)
		require.Equal(t, "n1", leaders[1].Node)
		require.EqualValues(t, 1, leaders[1].Part)
	})
}

// Exactly one op starts in each interval of 1/rate.
func TestOpsAreEvenlySpaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t.Context(), t, fakecluster.New(fakecluster.Options{}, 1), "none", nil)
		i := int64(0)
		for op := range loadPhaseOps(r.h).Ops() {
			if op.Type == histories.Invoke && (op.F == histories.Send || op.F == histories.Poll) {
				require.Equal(t, i, op.Time/int64(10*time.Millisecond))
				i++
			}
		}
		require.EqualValues(t, 2000, i)
	})
}

// Ops start only within the load windows, in both open and closed loops.
func TestOpsStartOnlyInLoadWindows(t *testing.T) {
	windows := []harness.Window{{At: 2 * time.Second, For: 100 * time.Millisecond}, {At: 12 * time.Second, For: time.Second}}
	for _, closed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Latency: time.Millisecond}, 1), "none", func(x *harness.Test) {
				x.Windows = windows
				w, err := log.New(log.Config{Partitions: 2, Closed: closed})
				require.NoError(t, err)
				x.Workload = w
			})
			require.NoError(t, r.err)
			opsPerWindow := make([]int, len(windows))
			for op := range loadPhaseOps(r.h).Ops() {
				if op.Type != histories.Invoke {
					continue
				}
				i := slices.IndexFunc(windows, func(w harness.Window) bool {
					return time.Duration(op.Time) >= w.At && time.Duration(op.Time) <= w.At+w.For+50*time.Millisecond
				})
				require.GreaterOrEqual(t, i, 0, "an op at %v", time.Duration(op.Time))
				opsPerWindow[i]++
			}
			require.Positive(t, opsPerWindow[0])
			require.Greater(t, opsPerWindow[1], 50)
			require.Greater(t, r.elapsed, 20*time.Second, "windows do not shorten the load phase")
		})
	}
}

// When all processes are busy, due ops are counted as starved instead of being invoked. The
// schedule does not wait for the system.
func TestOpsAreStarvedWhenAllClientsAreBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Latency: time.Second}, 1), "none", nil)
		require.NoError(t, r.err)
		done := r.ex.Ops.OK
		require.InDelta(t, 80, done, 8, "4 clients, one op a second each")
		require.EqualValues(t, 2000, done+r.ex.Ops.Starved)
		require.Equal(t, &histories.Load{Invoked: done, Starved: r.ex.Ops.Starved}, histories.EventsOf(r.h).Load().Load, "the history has the same counts")
	})
}

// The same seed generates the same load, and a different seed generates a different one.
func TestSeedDeterminesLoad(t *testing.T) {
	var values [3][]histories.Op
	for i, seed := range []uint64{1, 1, 2} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Latency: time.Millisecond}, 3), "none", func(x *harness.Test) { x.Seed = seed })
			for op := range loadPhaseOps(r.h).Ops() {
				if op.Type == histories.Invoke && (op.F == histories.Send || op.F == histories.Poll) {
					values[i] = append(values[i], histories.Op{Time: op.Time, F: op.F, Part: op.Part, Value: op.Value})
				}
			}
		})
	}
	require.Equal(t, values[0], values[1])
	require.NotEqual(t, values[0], values[2])
}

// Each error maps to a completion type. Only info retires a process, and a read with any error is
// fail.
func TestErrorDeterminesCompletionType(t *testing.T) {
	boom := errors.New("connection reset")
	for _, c := range []struct {
		name string
		err  error
		send histories.Type
	}{
		{"ok", nil, histories.OK},
		{"weak", fmt.Errorf("copies 1 of 2: %w", harness.ErrWeak), histories.Weak},
		{"fail", fmt.Errorf("not leader: %w", harness.ErrNotApplied), histories.Fail},
		{"info", boom, histories.Info},
		{"both weak and rejected is weak: some attempt stored it", errors.Join(harness.ErrWeak, harness.ErrNotApplied), histories.Weak},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				opt := fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
					if op.F == histories.Send {
						return op, c.err
					}
					if op.F == histories.Poll && op.Part == 1 {
						return op, boom
					}
					return op, err
				}}
				r := run(t.Context(), t, fakecluster.New(opt, 3), "none", nil)
				require.NoError(t, r.err)
				require.Equal(t, 1000, countOps(r.h, histories.Send, c.send))
				require.Zero(t, countOps(r.h, histories.Poll, histories.Info))
				require.Positive(t, countOps(r.h, histories.Poll, histories.Fail))
				retired := make(map[int]bool)
				maxProcess := 0
				for op := range loadPhaseOps(r.h).Ops() {
					if op.F != histories.Send && op.F != histories.Poll {
						continue
					}
					require.False(t, retired[op.Process])
					retired[op.Process] = op.Type == histories.Info
					maxProcess = max(maxProcess, op.Process)
					switch op.Type {
					case histories.OK:
					case histories.Weak:
						require.NotEqual(t, int64(histories.Unset), op.Offset)
						require.Equal(t, c.err.Error(), op.Err)
					case histories.Fail, histories.Info:
						require.NotEmpty(t, op.Err)
						require.EqualValues(t, histories.Unset, op.Offset, "the result of an unsuccessful op is not recorded")
					}
				}
				if c.send == histories.Info {
					require.Greater(t, maxProcess, 900)
				} else {
					require.Equal(t, 3, maxProcess)
				}
			})
		})
	}
}

// An op that times out is info, and a new process takes over its client slot.
func TestOpTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{}, 1)
		r := run(t.Context(), t, c, "none", func(x *harness.Test) {
			x.OpTimeout = 2 * time.Second
			x.Nemesis = newNemesis(t, harness.Strike{ID: 1, Fault: "pause", At: 5 * time.Second, For: 5 * time.Second})
		})
		require.NoError(t, r.err)
		require.Positive(t, r.ex.Ops.Info)
		calls := make(map[int]int64)
		for op := range r.h.Ops() {
			switch {
			case op.Type == histories.Invoke:
				calls[op.Process] = op.Time
			case op.Type == histories.Info && op.Process >= 0:
				require.InDelta(t, 2*time.Second, op.Time-calls[op.Process], float64(time.Millisecond))
			}
		}
	})
}

func newNemesis(t *testing.T, injections ...harness.Strike) harness.Nemesis {
	t.Helper()
	n, err := builtinFaults(t).New(harness.Plan{Strikes: injections})
	require.NoError(t, err)
	return n
}

// Setup runs again after faults, so that the topics exist for the final reads.
func TestSetupIsRepeatedAfterFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{}, 3)
		r := run(t.Context(), t, c, "none", func(x *harness.Test) {
			x.Nemesis = newNemesis(t, harness.Strike{ID: 1, Fault: "kill", At: time.Second, For: time.Second})
		})
		require.NoError(t, r.err)
		calls := strings.Join(c.Calls(), "\n")
		require.Equal(t, 2, strings.Count(calls, "topic log"))
		require.Less(t, strings.Index(calls, "boot"), strings.LastIndex(calls, "topic log"))
	})
}

func TestFaultsAreHealedAndRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{Latency: time.Millisecond, Copies: 2}, 3)
		r := run(t.Context(), t, c, "kill,partition,pause", nil)
		require.NoError(t, r.err)
		require.Empty(t, c.Hurt())
		require.GreaterOrEqual(t, len(r.injections()), 3)
		for _, s := range r.injections() {
			require.NotEmpty(t, s.Effect, s.Name)
			require.True(t, s.Healed())
			require.Positive(t, s.Number)
			require.True(t, s.Harm.Known(), "%s declares its impact", s.Name)
			require.Greater(t, ms(s.To), ms(s.From))
			require.Less(t, ms(s.To), int64(20_000))
		}
		require.Equal(t, r.injections(), histories.EventsOf(r.file).Strikes, "the history file has the same injections")
		require.True(t, r.ex.Recovered)
	})
}

// With two replication groups, each partition is read only from its own group.
func TestPartitionIsScannedOnlyInItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Latency: time.Millisecond}, 2, 2), "kill:leader", nil)
		require.NoError(t, r.err)
		require.Len(t, findNotes(r.h, histories.NoteGroup), 2)
		for op := range r.h.Ops() {
			if op.F == histories.Scan {
				require.Contains(t, map[int32][]string{0: {"n1", "n2"}, 1: {"n3", "n4"}}[op.Part], op.Node)
			}
		}
		require.Equal(t, 4, countOps(r.h, histories.Scan, histories.OK))
		require.Equal(t, "n3", findNotes(r.h, histories.NoteLeader)[1].Node)
	})
}

// The harness works outside a synctest bubble, on the real clock.
func TestOnTheRealClock(t *testing.T) {
	c := fakecluster.New(fakecluster.Options{Latency: time.Millisecond}, 3)
	r := run(t.Context(), t, c, "none", func(x *harness.Test) {
		x.Time, x.Rate = 300*time.Millisecond, 500
		x.Nemesis = newNemesis(t, harness.Strike{ID: 1, Fault: "kill", At: 50 * time.Millisecond, For: 100 * time.Millisecond})
	})
	require.NoError(t, r.err)
	require.Positive(t, r.ex.Ops.OK)
	require.Empty(t, c.Hurt())
	require.NotEmpty(t, r.injections()[0].Effect)
	require.Less(t, r.elapsed, 5*time.Second)
}
