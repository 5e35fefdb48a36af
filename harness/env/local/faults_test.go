//go:build unix

package local

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/process/osproc"
)

func TestKillAndBoot(t *testing.T) {
	tc := startTestCluster(t, 3)
	address := tc.probes.addr("n1")
	before := tc.call("n1", request{Op: "ping"})
	tc.call("n1", request{Op: "write", N: 1000})
	child := tc.call("n1", request{Op: "spawn"}).PID
	effect := tc.kill("n1")
	require.Equal(t, harness.Effect{Count: 1, Text: fmt.Sprintf("n1 killed (process %d gone)", before.PID)}, effect)
	require.ErrorIs(t, syscall.Kill(before.PID, 0), syscall.ESRCH)
	require.False(t, osproc.Alive(child), "the node's children are killed with it")
	_, err := tc.cluster.dial(t.Context(), "tcp", address)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.ErrorContains(t, err, "node n1 is down, stopped on request: signal: killed")
	require.Zero(t, tc.kill("n1"), "killing a dead node has no effect")
	tc.call("n2", request{Op: "ping"})

	tc.boot("n1")
	tc.boot("n1") // Boot is idempotent
	after := tc.call("n1", request{Op: "ping"})
	require.NotEqual(t, before.Boot, after.Boot)
	require.Equal(t, address, tc.probes.addr("n1"))
	require.Equal(t, int64(1000), tc.call("n1", request{Op: "size"}).Size, "written data survives a kill")

	_, err = tc.cluster.Kill(t.Context(), "n9")
	require.ErrorContains(t, err, `unknown node "n9" (want one of [n1 n2 n3])`)
	_, err = tc.cluster.dial(t.Context(), "tcp", "127.0.0.1:1")
	require.ErrorContains(t, err, `no node has the address "127.0.0.1:1"`)
}

func TestShutdown(t *testing.T) {
	tc := startTestCluster(t, 1)
	effect, err := tc.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	require.Regexp(t, `^n1 exited on SIGTERM after .*, exit code 0$`, effect.Text)
	require.Equal(t, harness.NodeState{Node: "n1", Detail: "down, stopped on request: exit code 0"}, tc.state("n1"))
	effect, err = tc.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect)
	tc.boot("n1")
	tc.call("n1", request{Op: "ping"})
}

func TestCrashDuringShutdownIsReported(t *testing.T) {
	for _, c := range []struct {
		onTerm string
		want   []int
	}{{"exit 1", nil}, {"kill -SEGV $$", []int{139}}, {"kill -ABRT $$", []int{134}}, {"kill -TRAP $$", []int{133}}} {
		probes := newProbeSystem(1)
		probes.configureNode = func(_ harness.NodeID, p *target.Process, _ *config) {
			script := fmt.Sprintf(`ulimit -c 0; trap '%s' TERM; "$@" & wait`, c.onTerm)
			p.Program, p.Args = "/bin/sh", append([]string{"-c", script, "sh", p.Program}, p.Args...)
		}
		tc := newTestCluster(t, probes)
		require.NoError(t, tc.cluster.Start(t.Context()))
		var crashes []int
		tc.cluster.OnExit(func(e harness.Exit) {
			assert.True(t, e.Stopping)
			crashes = append(crashes, e.Status)
		})
		_, err := tc.cluster.Shutdown(t.Context(), "n1")
		require.NoError(t, err)
		require.Equal(t, c.want, crashes, c.onTerm)
	}
}

func TestShutdownKillsNodeThatIgnoresSIGTERM(t *testing.T) {
	probes := newProbeSystem(1)
	probes.configureNode = func(_ harness.NodeID, _ *target.Process, c *config) { c.Deaf = true }
	tc := newTestCluster(t, probes)
	require.NoError(t, tc.cluster.Start(t.Context()))
	tc.cluster.Patience = 50 * time.Millisecond
	effect, err := tc.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 did not exit within 50ms of SIGTERM and was killed, exit code 137"}, effect)
	require.Equal(t, "down, stopped on request: signal: killed", tc.state("n1").Detail)
}

func TestWipe(t *testing.T) {
	tc := startTestCluster(t, 2)
	tc.call("n1", request{Op: "write", N: 54321})
	effect, err := tc.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 killed, its disk with 54321 bytes deleted"}, effect)
	require.False(t, tc.responds("n1"), "a wiped node stays down until it is started")
	entries, err := os.ReadDir(filepath.Join(tc.cluster.runDir.root, "n1"))
	require.NoError(t, err)
	require.Empty(t, entries)
	effect, err = tc.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect, "wiping a stopped node with an empty disk has no effect")
	tc.boot("n1")
	require.Zero(t, tc.call("n1", request{Op: "size"}).Size)
	tc.kill("n1")
	effect, err = tc.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect, "configuration files do not count as the node's data")

	tc.boot("n1")
	tc.call("n1", request{Op: "write", N: 4321})
	tc.kill("n1")
	effect, err = tc.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 was down, its disk with 4321 bytes deleted"}, effect)
	tc.boot("n1")
	require.Zero(t, tc.call("n1", request{Op: "size"}).Size)
}

func TestUnexpectedExitMarksNodeFailed(t *testing.T) {
	tc := newTestCluster(t, newProbeSystem(2))
	require.NoError(t, tc.cluster.Start(t.Context()))
	tc.probes.stateQueries = make(chan harness.NodeID, 10)
	require.Equal(t, harness.NodeState{Up: true, Role: harness.RoleFollower}, tc.state("n1"))
	require.Equal(t, harness.NodeID("n1"), <-tc.probes.stateQueries)

	child := tc.call("n1", request{Op: "spawn"}).PID
	tc.triggerExit("n1", 7)
	failed := harness.NodeState{Node: "n1", Role: harness.RoleFailed, Detail: "down, exited unexpectedly: exit code 7"}
	require.Equal(t, failed, tc.state("n1"))
	require.Empty(t, tc.probes.stateQueries, "a node that is down is not queried")
	require.False(t, osproc.Alive(child))
	_, err := tc.cluster.dial(t.Context(), "tcp", tc.probes.addr("n1"))
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.Zero(t, tc.kill("n1"), "the node was already down")
	require.Equal(t, failed, tc.state("n1"), "the exit still counts as unexpected")
	tc.boot("n1")
	require.True(t, tc.state("n1").Up)

	// An exit caused by an external signal is also unexpected.
	p := tc.process("n1")
	require.NoError(t, syscall.Kill(p.PID, syscall.SIGKILL))
	require.NoError(t, p.Await(t.Context()))
	require.Equal(t, "down, exited unexpectedly: signal: killed", tc.state("n1").Detail)
	_, err = tc.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Empty(t, tc.state("n1").Role, "a wipe clears the failed state")
}

func TestBootReportsExitDuringStartup(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.call("n1", request{Op: "poison"})
	tc.kill("n1")
	err := tc.cluster.Boot(t.Context(), "n1")
	require.ErrorIs(t, err, harness.ErrNodeExited)
	require.EqualError(t, err, "node n1: the node exited unexpectedly with exit code 1: the disk is damaged")
	require.Zero(t, tc.kill("n1"))
	require.Equal(t, harness.RoleFailed, tc.state("n1").Role)
}

func TestLogTailIsAvailableWithoutLogDir(t *testing.T) {
	tc := newTestCluster(t, newProbeSystem(1), func(c *Config) { c.LogDir = "" })
	require.NoError(t, tc.cluster.Start(t.Context()))
	tc.triggerExit("n1", 3)
	require.Contains(t, tc.process("n1").Log.LastLines(), "I have had enough")
}

func TestNodeIsDownBeforeStart(t *testing.T) {
	tc := newTestCluster(t, newProbeSystem(1))
	require.Equal(t, harness.NodeState{Node: "n1", Detail: "down, not started"}, tc.state("n1"))
	g, _ := harness.Can[harness.Groups](tc.cluster)
	require.Equal(t, [][]harness.NodeID{{"n1"}}, g.Groups())
	_, err := g.State(t.Context(), 0, "n9")
	require.Error(t, err)
}

// A panic is still reported after the node has restarted. A nonzero exit code alone is not a panic.
func TestPanicIsReportedAfterRestart(t *testing.T) {
	tc := startTestCluster(t, 2)
	tc.triggerExit("n1", 2)
	tc.triggerExit("n2", -1)
	tc.boot("n2")
	require.NoError(t, tc.cluster.Stop(t.Context()))
	p, ok := harness.Can[harness.Panicker](tc.cluster)
	require.True(t, ok)
	require.Len(t, p.Panics(), 1)
	require.Equal(t, harness.NodeID("n2"), p.Panics()[0].Node)
	require.Contains(t, p.Panics()[0].Message, "panic: I cannot go on, in github.com/assay-project/assay/harness/env/testdata/probe.")
}
