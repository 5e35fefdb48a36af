package register_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/register"
)

func TestReplicaDivergesOnlyIfLagCannotExplainIt(t *testing.T) {
	// Register 1 ends with value 2, and value 3 is written to register 2 afterwards.
	for name, c := range map[string]struct {
		newest, local, confirmed int64 // n2's registers 2 and 1, and a later get of register 1
		want                     checker.Verdict
	}{
		"same values":              {3, 2, 2, checker.Valid},
		"skipped a write":          {3, 1, 2, checker.Invalid},
		"lacks the register":       {3, unset, 2, checker.Invalid},
		"lags":                     {unset, 1, 2, checker.Unknown},
		"never written":            {unset, 77, 2, checker.Invalid},
		"late indeterminate write": {3, 4, 4, checker.Valid},
		"uncommitted write":        {3, 4, 2, checker.Invalid},
	} {
		res := check(t, true, afterInitialPut(func(h builder) {
			h.Put(1, 1, 2).Done()
			h.Put(2, 1, 4).Info()
			h.Put(1, 2, 3).Done()
			finalRead(h, 2)
			h.Get(99, 2).Got(3)
			h.GetLocal(100, "n2", 2).Got(c.newest)
			h.Get(100, 2).Got(3)
			h.GetLocal(100, "n2", 1).Got(c.local)
			h.Get(100, 1).Got(c.confirmed)
		}))
		require.Equal(t, c.want, res.Verdict, name)
		for _, a := range res.Anomalies {
			require.Equal(t, checker.ReplicaDivergence, a.Class, name)
		}
	}
}

func TestAddedRegisterIsReadFromEachReplica(t *testing.T) {
	const added = 1_000_000
	w := register.New(register.Config{ReadsReplicas: true})
	w.AddRegister(added)
	w.AddRegister(added)
	var reads []string
	for _, read := range slices.Concat(w.Finals(fakecluster.New(fakecluster.Options{}, 2))...) {
		require.EqualValues(t, added, read.Op.Key)
		_, done := read.Next(read.Op, histories.Op{Value: 7})
		require.True(t, done)
		reads = append(reads, read.Op.F+" "+read.Op.Node)
	}
	require.Equal(t, []string{"get ", "get-local n1", "get-local n2"}, reads)
}

// n2 lacks value 1 of register 1, and has the later value 3 of register 2, which was lost.
func TestLostValueDoesNotProveThatAReplicaSkippedAWrite(t *testing.T) {
	h := afterInitialPut(func(h builder) {
		h.Put(1, 2, 2).Done()
		h.Put(1, 2, 3).Done()
		finalRead(h, 1)
		h.Get(99, 2).Got(2)
		h.GetLocal(100, "n2", 2).Got(3)
		h.Get(100, 2).Got(2)
		h.GetLocal(100, "n2", 1).Got(unset)
		h.Get(100, 1).Got(1)
	})
	for mayLose, want := range map[bool][][]int64{true: {{3}}, false: {nil, {3}}} {
		rules := register.Judging(contract.Terms{LinearReads: true, MayLose: func(_, _ int64) bool { return mayLose }})
		var lostValues [][]int64
		for _, a := range checker.Run(t.Context(), h, rules.Checkers[0]).Results[0].Result.Anomalies {
			if a.Class == checker.ReplicaDivergence {
				lostValues = append(lostValues, a.Values)
			}
		}
		require.Equal(t, want, lostValues, mayLose)
	}
}
