//go:build unix

package local

import (
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

func TestAllocateEndpointsAvoidsPortsInUse(t *testing.T) {
	wildcard, err := net.Listen("tcp4", "0.0.0.0:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = wildcard.Close() })
	_, port, err := net.SplitHostPort(wildcard.Addr().String())
	require.NoError(t, err)
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	chosen, err := allocateEndpoints(slices.Repeat([][]target.Port{{{Name: "a", Number: number}, {Name: "b", Number: number}}}, 3))
	require.NoError(t, err)
	seen := make(map[endpoint]bool)
	for _, endpoints := range chosen {
		require.Len(t, endpoints, 2)
		for _, e := range endpoints {
			require.False(t, seen[e], "%s is chosen twice", e)
			seen[e] = true
			require.NoError(t, checkPortsFree([]endpoint{e}))
		}
	}
	many, err := allocateEndpoints(slices.Repeat([][]target.Port{{{Name: "a", Number: 7471}}}, 300))
	require.NoError(t, err)
	require.Len(t, many, 300)
}

// Another process takes a port after it is chosen and before the node starts.
func TestStartRetriesIfPortIsTakenBeforeSpawn(t *testing.T) {
	probes := newProbeSystem(3)
	tc := newTestCluster(t, probes)
	var firstAddrs []endpoint
	probes.configureNode = func(n harness.NodeID, _ *target.Process, c *config) {
		if n == "n2" && firstAddrs == nil {
			firstAddrs = c.Listen
			occupyPort(t, firstAddrs[1])
		}
	}
	require.NoError(t, tc.cluster.Start(t.Context()))
	for _, n := range tc.cluster.Nodes() {
		require.Equal(t, string(n), tc.call(n, request{Op: "ping"}).Node)
	}
	require.NotEqual(t, firstAddrs[0], probes.addr("n2"))
}

// Only the node's log shows the conflict, because the port is free again when the cluster checks
// it.
func TestStartRetriesIfNodeFailsToBind(t *testing.T) {
	probes := newProbeSystem(3)
	failOnceFile := filepath.Join(t.TempDir(), "once")
	probes.configureNode = func(n harness.NodeID, _ *target.Process, c *config) {
		if n == "n2" {
			c.Once = failOnceFile
		}
	}
	tc := newTestCluster(t, probes)
	require.NoError(t, tc.cluster.Start(t.Context()))
	require.FileExists(t, failOnceFile)
	for _, n := range tc.cluster.Nodes() {
		require.Equal(t, string(n), tc.call(n, request{Op: "ping"}).Node)
	}
}

func TestStartGivesUpAfterRepeatedPortConflicts(t *testing.T) {
	probes := newProbeSystem(2)
	tc := newTestCluster(t, probes)
	attempts := 0
	probes.configureNode = func(n harness.NodeID, _ *target.Process, c *config) {
		if n == "n2" {
			attempts++
			occupyPort(t, c.Listen[0])
		}
	}
	require.ErrorIs(t, tc.cluster.Start(t.Context()), errPortInUse)
	require.Equal(t, maxStartAttempts, attempts)
}

// The node is not to blame if another process takes its port while it is down.
func TestPortConflictOnRestartIsNotNodeFailure(t *testing.T) {
	tc := startTestCluster(t, 2)
	address := tc.probes.addr("n1")
	tc.kill("n1")
	occupyPort(t, address)
	err := tc.cluster.Boot(t.Context(), "n1")
	require.ErrorIs(t, err, errPortInUse)
	require.NotErrorIs(t, err, harness.ErrNodeExited)
	require.False(t, tc.responds("n1"), "clients must not connect to the other process")
	require.Equal(t, address, tc.probes.addr("n1"))
}
