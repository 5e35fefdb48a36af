package assaytest_test

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// registerCluster keeps registers in memory. If forgetful is set, it drops the writes that n3 acknowledges.
type registerCluster struct {
	*fakecluster.Cluster
	forgetful bool

	mu     sync.Mutex
	values map[int64]int64
}

func (c *registerCluster) Open(context.Context, int) (harness.Client, error) { return c, nil }

func (*registerCluster) Close() error { return nil }

func (c *registerCluster) Invoke(_ context.Context, op histories.Op) (histories.Op, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch current, ok := c.values[op.Key]; {
	case op.F == histories.Get && ok:
		op.Value = current
	case op.F == histories.CAS && current != op.From:
		return op, harness.ErrNotApplied
	case op.F == histories.Get, c.forgetful && op.Node == "n3":
	default:
		c.values[op.Key] = op.Value
	}
	return op, nil
}

func TestScriptWritesRegisters(t *testing.T) {
	spec := assaytest.Spec{Env: fakeEnv, Workload: "register", Seed: 1}
	var last int64
	script := assaytest.Script(func(s *assaytest.Stage) {
		first, err := s.Put("n1", 1)
		require.NoError(t, err)
		for key, want := range []int64{0, first} {
			got, err := s.Get("n2", key)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		last, err = s.Put("n3", 1)
		require.NoError(t, err)
		require.NotEqual(t, first, last)
	})
	assaytest.Run(t, spec, script, assaytest.RequireLinearizable(),
		withFake(&registerCluster{Cluster: newFake(), values: make(map[int64]int64)}))

	// Only the final read of the script's register shows this loss.
	res := assaytest.Run(t, spec, script, assaytest.ExpectInvalid(),
		withFake(&registerCluster{Cluster: newFake(), values: make(map[int64]int64), forgetful: true}))
	require.Equal(t, checker.LostWrite, res.Findings[0].Class)
	require.Contains(t, res.Findings[0].Values, last)
}
