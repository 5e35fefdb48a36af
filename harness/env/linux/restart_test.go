//go:build linux

package linux

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// PostgreSQL refuses to start if a process or thread has the ID that is in its lock file.
func TestRestartedNodeGetsNewProcessIDs(t *testing.T) {
	tc := startTestCluster(t, 1)
	kill := func() {
		tc.requireEffect(tc.Kill(t.Context(), "n1"))
		require.NoError(t, tc.Boot(t.Context(), "n1"))
	}
	exit := func() {
		tc.triggerExit("n1")
		require.NoError(t, tc.Boot(t.Context(), "n1"))
	}
	var own, latest int
	readIDs := func() {
		_, err := fmt.Sscan(tc.call("n1", "pids"), &own, &latest)
		require.NoError(t, err)
	}
	for _, restart := range []func(){kill, func() { tc.powerCycle("n1") }, exit, kill} {
		require.Empty(t, tc.call("n1", "daemon"))
		readIDs()
		before, ownBefore := latest, own
		restart()
		readIDs()
		require.Greater(t, own, before)
		require.Contains(t, tc.call("n1", fmt.Sprintf("read /proc/%d/stat", ownBefore)), "no such file")
	}
}
