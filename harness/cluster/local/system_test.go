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

func TestAnEmptyDiskIsPreparedOnce(t *testing.T) {
	p := newProbes(1)
	p.change = func(_ harness.NodeID, proc *target.Process, _ *config) {
		proc.Initial, proc.Format, proc.Logs = map[string][]byte{"seed": []byte("id")}, []string{"format", "seed", "formatted"}, "var/logs"
	}
	r := newRig(t, p)
	require.NoError(t, r.c.Start(t.Context()))
	in := func(name string) string { return filepath.Join(r.c.nodes[0].dir, name) }
	require.FileExists(t, in("formatted"))
	require.NoError(t, os.Remove(in("formatted")))
	require.NoError(t, os.WriteFile(in("var/logs/server.log"), []byte("said"), 0o600))

	r.kill("n1")
	r.boot("n1")
	require.NoFileExists(t, in("seed"), "the disk was not empty")
	require.NoFileExists(t, in("formatted"))

	_, err := r.c.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	r.boot("n1")
	require.FileExists(t, in("formatted"))
	require.NoError(t, r.c.Stop(t.Context()))
	require.FileExists(t, filepath.Join(r.c.cfg.LogDir, "n1", "server.log"), "neither the wipe nor the stop takes its logs")
}

func TestAFormatThatFailsSaysWhy(t *testing.T) {
	p := newProbes(1)
	p.change = func(_ harness.NodeID, proc *target.Process, _ *config) {
		proc.Format = []string{"format", "missing", "formatted"}
	}
	err := newRig(t, p).c.Start(t.Context())
	require.ErrorContains(t, err, "prepare an empty disk")
	require.ErrorContains(t, err, "exit code 3: rename missing")
}

func TestRestartGivesAnotherRole(t *testing.T) {
	p, role := newProbes(1), "ROLE=follower"
	p.change = func(_ harness.NodeID, proc *target.Process, _ *config) { proc.Env = append(proc.Env, role) }
	r := newRig(t, p)
	require.NoError(t, r.c.Start(t.Context()))
	first := r.process("n1")
	role = "ROLE=leader"
	require.NoError(t, p.at.Restart(t.Context(), "n1"))
	require.Zero(t, first.Exit, "it was asked to end")
	require.Contains(t, r.ask("n1", request{Op: "self"}).Self.Env, role)

	r.kill("n1")
	require.NoError(t, p.at.Restart(t.Context(), "n1"))
	require.True(t, r.answers("n1"))
	require.ErrorContains(t, p.at.Restart(t.Context(), "n7"), "unknown node")
}

func TestHelpersHaveTheirOwnPorts(t *testing.T) {
	p, closed := newProbes(2), 0
	p.system = func(s *target.System) {
		s.Helpers = []target.Helper{{Node: "n2", Ports: []target.Port{{Name: "client", Number: 7479}}}}
		s.Close = func() error { closed++; return nil }
	}
	p.change = func(n harness.NodeID, _ *target.Process, c *config) {
		if n == "n2" {
			c.Listen = c.Listen[:1]
		}
	}
	r := newRig(t, p)
	require.NoError(t, r.c.Start(t.Context()))
	require.Len(t, r.c.endpoints(r.c.nodes[0]), 2)
	require.Len(t, r.c.endpoints(r.c.nodes[1]), 1)
	require.Equal(t, "n2", r.ask("n2", request{Op: "ping"}).Node)
	require.Equal(t, [][]harness.NodeID{{"n1"}}, harness.GroupsOf(r.c))
	require.Zero(t, closed)
	require.NoError(t, r.c.Stop(t.Context()))
	require.NoError(t, r.c.Stop(t.Context()))
	require.Equal(t, 1, closed)
}

func TestUndeclaredPorts(t *testing.T) {
	r := startRig(t, 1)
	address := r.p.at.Addr("n1", "7478")
	if strings.HasPrefix(address, sharedHost+":") {
		t.Skip("NOT TESTED: this system has no separate loopback address for each node")
	}
	hold(t, address)
	conn, err := r.c.dial(t.Context(), "tcp", address)
	require.NoError(t, err)
	require.NoError(t, conn.Close())

	sharing := newTable(r.c.nodes, [][]endpoint{{sharedHost + ":7471"}})
	require.NotNil(t, sharing.find(sharedHost+":7471"))
	require.Nil(t, sharing.find(sharedHost+":7478"), "it may be anybody's")
}

func TestAnIsolatedSystemIsRefused(t *testing.T) {
	p := newProbes(1)
	p.system = func(s *target.System) { s.Isolated = true }
	_, err := New(Config{Target: p.target(), RunID: "isolated"})
	require.ErrorIs(t, err, harness.ErrUnsupported)
	require.ErrorContains(t, err, "use linux or docker")
}
