package register_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/register"
)

func classesOf(res checker.Result) (classes string) {
	for _, a := range res.Anomalies {
		classes += string(a.Class) + "/" + string(a.Kind)
	}
	return classes
}

func TestMismatchIsAnObservation(t *testing.T) {
	const falseMismatch, stale = "nonlinearizable/false-mismatch", "stale-read/"
	for name, c := range map[string]struct {
		before         func(h builder) // n1 then denies value 2
		final          int64
		want, ifExempt string // with linearizable reads, and with stale ones
	}{
		"the node acknowledged the value": {func(h builder) { h.Put(1, 1, 2).On("n1").Done() }, 2, falseMismatch, ""},
		"the node served the value":       {func(h builder) { h.Put(1, 1, 2).Done(); h.Get(1, 1).On("n1").Got(2) }, 2, falseMismatch, falseMismatch},
		"another node served it":          {func(h builder) { h.Put(1, 1, 2).Done(); h.Get(1, 1).On("n2").Got(2) }, 2, stale, ""},
		"a fault followed": {func(h builder) {
			h.Put(1, 1, 2).Done()
			h.Get(1, 1).On("n1").Got(2)
			h.Inject("kill", "n1")
		}, 2, stale, ""},
		"the value was lost":               {func(h builder) { h.Put(1, 1, 2).On("n1").Done() }, 1, "lost-write/", "lost-write/"},
		"the value was overwritten":        {func(h builder) { h.Put(1, 1, 2).Done(); h.Put(1, 1, 3).Done() }, 3, "", ""},
		"an indeterminate put may explain": {func(h builder) { h.Put(1, 1, 2).Done(); h.Put(3, 1, 3).Info() }, 3, "", ""},
		"unless the value is still there":  {func(h builder) { h.Put(1, 1, 2).Done(); h.Put(3, 1, 3).Info() }, 2, stale, ""},
	} {
		h := afterInitialPut(func(h builder) { c.before(h); h.CAS(2, 1, 2, 9).On("n1").Mismatch(); finalRead(h, c.final) })
		for isLinear, want := range map[bool]string{true: c.want, false: c.ifExempt} {
			res := check(t, isLinear, h)
			require.Empty(t, res.Reason, name)
			require.Equal(t, want, classesOf(res), "%s, %v", name, isLinear)
			require.Equal(t, c.want == "", res.Linearizability.Result == checker.Linearizable, name)
		}
	}
}

// Register 1 alone would show a stale read or a lost write. Register 2 is checked after it.
func TestProvenComparisonBugAppliesToEveryRegister(t *testing.T) {
	mismatches := afterInitialPut(func(h builder) {
		h.Get(1, 1).On("n2").Got(1)
		h.CAS(2, 1, 1, 9).On("n1").Mismatch()
		h.Put(1, 2, 2).On("n1").Done()
		h.CAS(2, 2, 2, 8).On("n1").Mismatch()
		finalRead(h, 1)
		h.Get(99, 2).Got(2)
	})
	require.Equal(t, "nonlinearizable/false-mismatch"+"nonlinearizable/false-mismatch", classesOf(check(t, true, mismatches)))

	matches := afterInitialPut(func(h builder) {
		h.Put(1, 1, 2).Done()
		h.CAS(2, 1, 1, 3).Done()
		h.CAS(2, 2, 77, 4).Done()
		finalRead(h, 3)
		h.Get(99, 2).Got(4)
	})
	res := check(t, true, matches)
	require.Len(t, res.Anomalies, 2)
	for _, a := range res.Anomalies {
		require.Equal(t, checker.FalseMatch, a.Kind, a.Explanation)
	}
}

func TestOnlyADefiniteMismatchCounts(t *testing.T) {
	const oldText = "not applied: the register has a different value"
	for _, c := range []struct {
		err        string
		afterFault bool
		want       checker.Verdict
	}{{"not applied: no leader", false, checker.Valid}, {oldText, false, checker.Invalid}, {oldText, true, checker.Valid}} {
		h := afterInitialPut(func(h builder) {
			if c.afterFault {
				h.Inject("kill", "n1")
			}
			h.CAS(2, 1, 1, 9).Fail()
			finalRead(h, 1)
		})
		for i := range h {
			if h[i].Type == histories.Fail {
				h[i].Err, h[i].Code = c.err, histories.CodeOther
			}
		}
		require.Equal(t, c.want, check(t, true, h).Verdict, "%+v", c)
	}
}

func TestMismatchThatRevealsALossGetsItsRuling(t *testing.T) {
	guarantees := contract.Promise{LinearReads: func(contract.Facts) bool { return true }, Permitted: func(contract.Facts) []contract.Permit {
		return []contract.Permit{{Class: checker.LostWrite, From: int64(10 * time.Second), Until: int64(20 * time.Second)}}
	}}
	for writtenAt, want := range map[time.Duration]int{9 * time.Second: judge.ExitPermitted, 25 * time.Second: judge.ExitInvalid} {
		h := afterInitialPut(func(h builder) {
			h.CAS(1, 1, 1, 5).On("n1").Done() // a conclusive run has a successful cas
			h.At(writtenAt).Put(1, 1, 2).On("n1").Done()
			h.At(writtenAt+5*time.Second).CAS(1, 1, 2, 3).On("n1").Mismatch()
			h.Put(1, 1, 4).On("n1").Done() // no get shows the loss
			finalRead(h, 4)
		})
		j := judge.Judge(t.Context(), judge.Input{History: h, Rules: register.Judging, Promise: guarantees})
		require.Equal(t, want, j.Exit, j.Unknown)
		require.Equal(t, checker.LostWrite, j.Anomalies[0].Class)
	}
}
