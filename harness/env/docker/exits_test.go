package docker

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestOnlyUnrequestedExitsAreReported(t *testing.T) {
	for name, disk := range map[string]*Disk{"volume": nil, "disk": {}} {
		t.Run(name, func(t *testing.T) { requireExitReports(t, startFixtureFor(t, probeTarget{disk: disk}, 1)) })
	}
}

func requireExitReports(t *testing.T, f *fixture) {
	t.Helper()
	exits := make(chan harness.Exit, 3)
	f.cluster.OnExit(func(e harness.Exit) { exits <- e })
	_, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.False(t, f.cluster.HasExited("n1"))
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))

	f.call("n1", request{Op: "poison"})
	_, _ = callOnce(t.Context(), f.cluster.dial, f.addr("n1"), request{Op: "exit", N: 7}) // it exits without a response
	crash := <-exits
	require.Equal(t, []any{7, true}, []any{crash.Status, crash.Listened})
	require.True(t, f.cluster.HasExited("n1"))

	require.ErrorIs(t, f.cluster.Boot(t.Context(), "n1"), harness.ErrNodeExited)
	failedStart := <-exits
	require.False(t, failedStart.Listened)
	require.Contains(t, strings.Join(failedStart.LastLines, "\n"), "the disk is damaged")
}
