//go:build unix

package local

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestOnlyUnrequestedExitsAreReported(t *testing.T) {
	tc := startTestCluster(t, 1)
	exits := make(chan harness.Exit, 2)
	tc.cluster.OnExit(func(e harness.Exit) { exits <- e })
	tc.call("n1", request{Op: "poison"})
	tc.kill("n1")
	require.False(t, tc.cluster.HasExited("n1"))
	require.ErrorIs(t, tc.cluster.Boot(t.Context(), "n1"), harness.ErrNodeExited)
	e := <-exits
	require.Equal(t, harness.Exit{Node: "n1", Status: 1, Started: e.Started, LastLines: []string{"the disk is damaged"}}, e)
	require.True(t, tc.cluster.HasExited("n1"))
}
