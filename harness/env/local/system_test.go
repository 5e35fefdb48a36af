//go:build unix

package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

func TestEmptyDiskIsFormattedOnce(t *testing.T) {
	probes := newProbeSystem(1)
	probes.configureNode = func(_ harness.NodeID, proc *target.Process, _ *config) {
		proc.Initial, proc.Format, proc.Logs = map[string][]byte{"seed": []byte("id")}, []string{"format", "seed", "formatted"}, "var/logs"
	}
	tc := newTestCluster(t, probes)
	require.NoError(t, tc.cluster.Start(t.Context()))
	nodePath := func(name string) string { return filepath.Join(tc.cluster.nodes[0].dir, name) }
	require.FileExists(t, nodePath("formatted"))
	require.NoError(t, os.Remove(nodePath("formatted")))
	require.NoError(t, os.WriteFile(nodePath("var/logs/server.log"), []byte("said"), 0o600))

	tc.kill("n1")
	tc.boot("n1")
	require.NoFileExists(t, nodePath("seed"), "the disk was not empty")
	require.NoFileExists(t, nodePath("formatted"))

	_, err := tc.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	tc.boot("n1")
	require.FileExists(t, nodePath("formatted"))
	require.NoError(t, tc.cluster.Stop(t.Context()))
	require.FileExists(t, filepath.Join(tc.cluster.cfg.LogDir, "n1", "server.log"), "the node's logs survive Wipe and Stop")
}

func TestFailedFormatReportsItsOutput(t *testing.T) {
	probes := newProbeSystem(1)
	probes.configureNode = func(_ harness.NodeID, proc *target.Process, _ *config) {
		proc.Format = []string{"format", "missing", "formatted"}
	}
	err := newTestCluster(t, probes).cluster.Start(t.Context())
	require.ErrorContains(t, err, "its format command ended")
	require.ErrorContains(t, err, "exit code 3: rename missing")
}

func TestRestartAppliesNewConfiguration(t *testing.T) {
	probes, role := newProbeSystem(1), "ROLE=follower"
	probes.configureNode = func(_ harness.NodeID, proc *target.Process, _ *config) { proc.Env = append(proc.Env, role) }
	tc := newTestCluster(t, probes)
	require.NoError(t, tc.cluster.Start(t.Context()))
	first := tc.process("n1")
	role = "ROLE=leader"
	require.NoError(t, probes.place.Restart(t.Context(), "n1"))
	require.Zero(t, first.Exit, "the old process exited gracefully")
	require.Contains(t, tc.call("n1", request{Op: "self"}).Self.Env, role)

	tc.kill("n1")
	require.NoError(t, probes.place.Restart(t.Context(), "n1"))
	require.True(t, tc.responds("n1"))
	require.ErrorContains(t, probes.place.Restart(t.Context(), "n7"), "unknown node")
}

func TestAuxiliaryNodesHaveTheirOwnPorts(t *testing.T) {
	probes, closed := newProbeSystem(2), 0
	probes.configureSystem = func(s *target.System) {
		s.Helpers = []target.Helper{{Node: "n2", Ports: []target.Port{{Name: "client", Number: 7479}}}}
		s.Close = func() error { closed++; return nil }
	}
	probes.configureNode = func(n harness.NodeID, _ *target.Process, c *config) {
		if n == "n2" {
			c.Listen = c.Listen[:1]
		}
	}
	tc := newTestCluster(t, probes)
	require.NoError(t, tc.cluster.Start(t.Context()))
	require.Len(t, tc.cluster.endpoints(tc.cluster.nodes[0]), 2)
	require.Len(t, tc.cluster.endpoints(tc.cluster.nodes[1]), 1)
	require.Equal(t, "n2", tc.call("n2", request{Op: "ping"}).Node)
	require.Equal(t, [][]harness.NodeID{{"n1"}}, harness.GroupsOf(tc.cluster))
	require.Zero(t, closed)
	require.NoError(t, tc.cluster.Stop(t.Context()))
	require.NoError(t, tc.cluster.Stop(t.Context()))
	require.Equal(t, 1, closed)
}

func TestUndeclaredPortNeedsDedicatedHost(t *testing.T) {
	tc := startTestCluster(t, 1)
	address := tc.probes.place.Addr("n1", "7478")
	if strings.HasPrefix(address, sharedHost+":") {
		t.Skip("NOT TESTED: this system has no separate loopback address for each node")
	}
	occupyPort(t, address)
	conn, err := tc.cluster.dial(t.Context(), "tcp", address)
	require.NoError(t, err)
	require.NoError(t, conn.Close())

	sharedTable := newAddressTable(tc.cluster.nodes, [][]endpoint{{sharedHost + ":7471"}})
	require.NotNil(t, sharedTable.findNode(sharedHost+":7471"))
	require.Nil(t, sharedTable.findNode(sharedHost+":7478"), "on a shared host, an undeclared port may belong to any process")
}

func TestSystemThatNeedsIsolatedNetworkIsRejected(t *testing.T) {
	probes := newProbeSystem(1)
	probes.configureSystem = func(s *target.System) { s.Isolated = true }
	_, err := New(Config{Target: probes.target(), RunID: "isolated"})
	require.ErrorIs(t, err, harness.ErrUnsupported)
	require.ErrorContains(t, err, "use linux or docker")
}
