package register_test

import (
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/workloads/register"
)

type builder = *histtest.Builder

const unset = histories.Unset

// finalRead ends a history with the final read of register 1.
func finalRead(h builder, value int64) {
	h.At(time.Minute).Recovered("")
	h.Get(99, 1).Got(value)
}

func check(t *testing.T, linear bool, h histories.History) checker.Result {
	t.Helper()
	return checker.Run(t.Context(), h, register.Judging(contract.Terms{LinearReads: linear}).Checkers[0]).Results[0].Result
}

// afterInitialPut returns a history that writes 1 to register 1, followed by the ops that build
// adds.
func afterInitialPut(build func(h builder)) histories.History {
	h := histtest.New()
	h.Put(1, 1, 1).Done()
	build(h)
	return h.History()
}

func TestAnomaliesAndValidCounterparts(t *testing.T) {
	for name, c := range map[string]struct {
		class         checker.Class
		alwaysInvalid bool // even if stale reads are allowed
		bad, good     func(h builder)
	}{
		"lost at final read": {checker.LostWrite, true, func(h builder) { h.Put(1, 1, 2).Done(); finalRead(h, 1) }, func(h builder) { h.Put(1, 1, 2).Info(); finalRead(h, 1) }},
		"weak":               {checker.LostWrite, true, func(h builder) { h.Put(1, 1, 2).Done(); finalRead(h, 1) }, func(h builder) { h.Put(1, 1, 2).Weak(unset); finalRead(h, 1) }},
		"empty":              {checker.LostWrite, true, func(h builder) { finalRead(h, unset) }, func(h builder) { finalRead(h, 1) }},
		"lost and overwritten": {
			checker.LostWrite, false,
			func(h builder) {
				h.Put(1, 1, 2).Done()
				h.Get(2, 1).Got(1)
				h.Get(2, 1).Got(1)
				h.Put(1, 1, 3).Done()
				finalRead(h, 3)
			},
			func(h builder) {
				w := h.Put(1, 1, 2)
				h.Get(2, 1).Got(1)
				w.Done()
				h.Put(1, 1, 3).Done()
				finalRead(h, 3)
			},
		},
		"lost update": {
			checker.LostWrite, true,
			func(h builder) { h.CAS(1, 1, 1, 2).Done(); h.CAS(1, 1, 1, 3).Done(); finalRead(h, 3) },
			func(h builder) { h.CAS(1, 1, 1, 2).Done(); h.CAS(1, 1, 2, 3).Done(); finalRead(h, 3) },
		},
		"concurrent swaps": {
			checker.Nonlinearizable, true,
			func(h builder) { w := h.CAS(1, 1, 1, 2); h.CAS(2, 1, 1, 3).Done(); w.Done(); finalRead(h, 3) },
			func(h builder) { w := h.CAS(1, 1, 1, 2); h.CAS(2, 1, 1, 3).Done(); w.Fail(); finalRead(h, 3) },
		},
		"stale": {
			checker.StaleRead, false,
			func(h builder) { h.Put(1, 1, 2).Done(); h.Get(2, 1).Got(1); finalRead(h, 2) },
			func(h builder) { r := h.Get(2, 1); h.Put(1, 1, 2).Done(); r.Got(1); finalRead(h, 2) },
		},
		"rolled back": {
			checker.RolledBackRead, false,
			func(h builder) { h.Put(1, 1, 2).Info(); h.Get(2, 1).Got(2); finalRead(h, 1) },
			func(h builder) { h.Put(1, 1, 2).Info(); h.Get(2, 1).Got(1); finalRead(h, 2) },
		},
		"another key's value": {checker.Phantom, true, func(h builder) { h.Put(1, 2, 2).Info(); finalRead(h, 2) }, func(h builder) { h.Put(1, 1, 2).Info(); finalRead(h, 2) }},
		"aborted":             {checker.AbortedRead, true, func(h builder) { h.CAS(1, 1, 1, 2).Fail(); finalRead(h, 2) }, func(h builder) { h.CAS(1, 1, 1, 2).Info(); finalRead(h, 2) }},
	} {
		t.Run(name, func(t *testing.T) {
			bad := check(t, true, afterInitialPut(c.bad))
			require.Len(t, bad.Anomalies, 1)
			require.Equal(t, c.class, bad.Anomalies[0].Class)
			require.Equal(t, c.alwaysInvalid, check(t, false, afterInitialPut(c.bad)).Verdict == checker.Invalid)
			require.Equal(t, checker.Valid, check(t, true, afterInitialPut(c.good)).Verdict)
			for _, isGuaranteed := range []bool{true, false} {
				require.Equal(t, checker.NotLinearizable, check(t, isGuaranteed, afterInitialPut(c.bad)).Linearizability.Result)
				require.Equal(t, checker.Linearizable, check(t, isGuaranteed, afterInitialPut(c.good)).Linearizability.Result)
			}
		})
	}
}

func TestIncompleteOrMalformedHistoryIsInconclusive(t *testing.T) {
	for want, build := range map[string]func(h builder){
		"no final read of 1 of 2 registers": func(h builder) { h.Put(1, 2, 2).Done(); h.Get(1, 2).Got(2); finalRead(h, 1) },
		"must be unique":                    func(h builder) { h.Put(1, 1, 1).Done(); finalRead(h, 1) },
		"does not support":                  func(h builder) { h.Dequeue(1).Got(1); finalRead(h, 1) },
	} {
		res := check(t, true, afterInitialPut(build))
		require.Equal(t, checker.Unknown, res.Verdict, want)
		require.Contains(t, res.Reason, want)
		require.Equal(t, checker.Unchecked, res.Linearizability.Result, want)
	}
}

// Where reads may be stale, only one that follows the recovery must be current.
func TestReadBeforeTheRecoveryFromTheClosingCrashIsNoFinalRead(t *testing.T) {
	for name, endLoad := range map[string]func(builder){
		"crashed":  func(h builder) { h.ClosingCrash("n1") },
		"canceled": func(h builder) { h.Did(histories.NewLoadNote(histories.Load{})) },
	} {
		staleRead := func(h builder) { h.Put(1, 1, 2).Done(); endLoad(h); h.Get(2, 1).Got(1) }
		res := check(t, false, afterInitialPut(func(h builder) { staleRead(h); h.Recovered(""); h.Get(99, 1).Fail() }))
		require.Empty(t, res.Anomalies, name)
		require.Contains(t, res.Reason, "no final read of 1 of 1 registers", name)

		res = check(t, false, afterInitialPut(func(h builder) { staleRead(h); finalRead(h, 1) }))
		require.NotEmpty(t, res.Anomalies, name)
		require.Equal(t, checker.LostWrite, res.Anomalies[0].Class, name)
	}
}

func TestAllowedLossDoesNotMaskLaterLoss(t *testing.T) {
	guarantees := contract.Promise{LinearReads: func(contract.Facts) bool { return true }, Permitted: func(contract.Facts) []contract.Permit {
		return []contract.Permit{{Class: checker.LostWrite, From: int64(10 * time.Second), Until: int64(20 * time.Second)}}
	}}
	for last, want := range map[int64]int{3: judge.ExitPermitted, 1: judge.ExitInvalid} {
		h := afterInitialPut(func(h builder) {
			h.Put(1, 1, 2).Done()
			h.At(15*time.Second).Get(1, 1).Got(1)
			h.At(25*time.Second).Put(1, 1, 3).Done()
			finalRead(h, last)
		})
		require.Equal(t, want, judge.Judge(t.Context(), judge.Input{History: h, Rules: register.Judging, Promise: guarantees}).Exit)
	}
}

// randomHistory returns a history of one register that includes indeterminate ops. With probability
// errorRate, an op observes a random recent value instead of the current one.
func randomHistory(rng *rand.Rand, steps int, errorRate float64) histories.History {
	h, current, last := histtest.New(), int64(unset), int64(0)
	observe := func() int64 {
		if rng.Float64() < errorRate {
			return max(1, last-rng.Int64N(4))
		}
		return current
	}
	var pending []func()
	for p := range steps {
		switch from := observe(); {
		case rng.IntN(2) == 0:
			r := h.Get(p, 1)
			pending = append(pending, func() { r.Got(from) })
		case rng.IntN(3) == 0:
			last++
			pending = append(pending, h.Put(p, 1, last).Info)
			if rng.IntN(2) == 0 {
				current = last
			}
		case last > 0 && rng.IntN(2) == 0:
			expected := max(1, last-rng.Int64N(2))
			if from != expected {
				last++
				pending = append(pending, h.CAS(p, 1, expected, last).Mismatch)
			}
		case from != unset && rng.IntN(2) == 0:
			last++
			current, pending = last, append(pending, h.CAS(p, 1, from, last).Done)
		default:
			last++
			current, pending = last, append(pending, h.Put(p, 1, last).Done)
		}
		for len(pending) > 0 && (rng.IntN(2) == 0 || p == steps-1) {
			i := rng.IntN(len(pending))
			pending[i]()
			pending = append(pending[:i], pending[i+1:]...)
		}
	}
	h.Recovered("")
	h.Get(steps, 1).Got(observe())
	return h.History()
}

func TestVerdictsMatchPorcupine(t *testing.T) {
	model := porcupine.Model{Init: func() any { return int64(unset) }, Step: func(state, input, _ any) (bool, any) {
		op := input.(histories.Op)
		if op.IsMismatch() {
			return state != op.From, state
		}
		return op.F == histories.Put || op.F == histories.Get && state == op.Value || op.F == histories.CAS && state == op.From, op.Value
	}}
	verdicts := make(map[bool]int)
	for seed := range uint64(3000) {
		h := randomHistory(rand.New(rand.NewPCG(seed, 0)), 12, 0.15)
		var ops []porcupine.Operation
		for inv, done := range histories.Pairs(h) {
			ops = append(ops, porcupine.Operation{Input: *done, Call: inv.Index, Return: done.Index})
			if done.Type == histories.Info {
				ops[len(ops)-1].Return = math.MaxInt64
			}
		}
		legal := porcupine.CheckOperations(model, ops)
		verdicts[legal]++
		require.Equal(t, map[bool]checker.Verdict{true: checker.Valid, false: checker.Invalid}[legal], check(t, true, h).Verdict, "seed %d", seed)
		for _, isGuaranteed := range []bool{true, false} {
			res := check(t, isGuaranteed, h)
			l := res.Linearizability
			require.Empty(t, res.Reason, "seed %d", seed)
			require.Equal(t, map[bool]string{true: checker.Linearizable, false: checker.NotLinearizable}[legal], l.Result, "seed %d", seed)
			require.Equal(t, l.Operations, l.Porcupine, "seed %d", seed)
		}
	}
	require.Greater(t, min(verdicts[true], verdicts[false]), 500)
}

func TestSearchHandlesManyIndeterminateOps(t *testing.T) {
	trials.Integration(t, "long linearizability search")
	res := check(t, true, randomHistory(rand.New(rand.NewPCG(1, 0)), 600, 0)) // about 100 indeterminate ops on one register
	require.Equal(t, checker.Valid, res.Verdict, res.Reason)
}

// memoryCluster is a cluster with in-memory registers. If rollsBack is set, it reverts to an
// earlier snapshot once.
type memoryCluster struct {
	*fakecluster.Cluster
	mu               sync.Mutex
	values, snapshot map[int64]int64
	ops              int
	rollsBack        bool
	matches          func(current, expected int64) bool
}

func (m *memoryCluster) Open(context.Context, int) (harness.Client, error) { return m, nil }

func (*memoryCluster) Close() error { return nil }

func (m *memoryCluster) Invoke(_ context.Context, op histories.Op) (histories.Op, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ops++; m.ops == 500 {
		m.snapshot = maps.Clone(m.values)
	} else if m.ops == 530 && m.rollsBack {
		m.values = m.snapshot
	}
	switch current, ok := m.values[op.Key]; {
	case op.F == histories.Get && ok:
		op.Value = current
	case op.F == histories.CAS && !m.matches(current, op.From):
		return op, harness.WithCode(harness.ErrNotApplied, histories.CodeMismatch)
	case op.F != histories.Get:
		m.values[op.Key] = op.Value
	}
	return op, nil
}

func TestVerdictsEndToEnd(t *testing.T) {
	matches := func(current, expected int64) bool { return current == expected }
	run := func(rollsBack bool, functions []string, opts ...assaytest.Option) *judge.Summary {
		catalog := experiment.Standard()
		catalog.Workloads, catalog.Targets[0].Functions = []experiment.Workload{experiment.RegisterWorkload()}, functions
		catalog.Environments = []experiment.Environment{{Name: "fake", Virtual: true, New: func(experiment.ClusterConfig) (harness.Cluster, func() error, error) {
			return &memoryCluster{Cluster: fakecluster.New(fakecluster.Options{}, 3), values: make(map[int64]int64), rollsBack: rollsBack, matches: matches}, nil, nil
		}}}
		s := experiment.Default()
		s.Env, s.Workload, s.Nemesis, s.Time, s.Rate, s.Seed = "fake", register.Name, []string{"none"}, 30*time.Second, 100, 1
		return &assaytest.Run(t, s, append(opts, assaytest.With(catalog))...).Summary
	}
	run(false, nil)
	run(false, []string{histories.Get, histories.Put})
	require.Equal(t, checker.LostWrite, run(true, nil, assaytest.ExpectInvalid()).Anomalies[0].Class)
	for _, matches = range []func(current, expected int64) bool{
		func(current, expected int64) bool { return current == expected && expected%4 != 0 },
		func(int64, int64) bool { return true },
		func(current, expected int64) bool { return current == expected || current == 0 }, // an empty register
	} {
		s := run(false, nil, assaytest.ExpectInvalid())
		require.Equal(t, checker.NotLinearizable, s.Linearizability.Result)
		require.Len(t, s.Incidents, 1)
		require.Equal(t, cause.WrongComparison, s.Incidents[0].Cause.Name, s.Incidents[0].Cause.Text)
	}
}

func TestCorruptValueIsQuoted(t *testing.T) {
	got := check(t, true, afterInitialPut(func(h builder) {
		get := histories.New(histories.Invoke, 2, histories.Get)
		get.Key = 1
		h.Did(get)
		get.Type = histories.OK
		get.SetValue(-2, []byte("busy, try later"))
		h.Did(get)
		finalRead(h, 1)
	}))
	require.Len(t, got.Anomalies, 1)
	require.Contains(t, got.Anomalies[0].Explanation, `found corrupt data "busy, try later" (15 bytes) in register 1`)
}
