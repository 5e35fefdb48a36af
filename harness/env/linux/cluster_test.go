//go:build linux

package linux

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestNodeEnvironmentIsIsolated(t *testing.T) {
	t.Setenv("ASSAY_SUPERVISED", "1")
	t.Setenv("TOKEN", "secret")
	t.Setenv("JAVA_HOME", "/opt/java")
	tc := startTestCluster(t, 2)
	require.Equal(t, "10.66.0.2:7000", tc.place.Addr("n2", "main"))
	require.Equal(t, fmt.Sprint("n2 ", os.Getuid(), " 10.66.0.254"), tc.call("n2", "who"))
	identity, err := roundTrip(tc.connect(7, "n1"), testTimeout, "who")
	require.NoError(t, err)
	require.Equal(t, fmt.Sprint("n1 ", os.Getuid(), " 10.66.128.8"), identity, "each client has its own address")
	require.Equal(t, "given", tc.call("n1", "read etc/given"))
	require.Empty(t, tc.call("n1", "env ASSAY_SUPERVISED")+tc.call("n1", "env ASSAY_ROOM")+tc.call("n1", "env ASSAY_INIT"))
	require.Empty(t, tc.call("n1", "env TOKEN"))
	require.Equal(t, "/opt/java", tc.call("n1", "env JAVA_HOME"))
	require.Empty(t, tc.call("n1", "dial n2:7001"), "nodes resolve each other's host names")
	require.NotContains(t, tc.call("n1", "routes"), "eth0\t00000000", "there is no default route")

	conn, err := tc.place.Dial(t.Context(), "tcp", "n2:7001")
	require.NoError(t, err, "an undeclared port is reachable")
	conn.Close()
	_, err = tc.place.Dial(t.Context(), "tcp", "10.66.0.3:7000")
	require.ErrorContains(t, err, "no node has the address")

	require.Empty(t, tc.call("n1", "write logs/own.log kept never"))
	require.NotEmpty(t, processesUsing(tc.dir), "the leak check detects running processes")
	require.NoError(t, tc.Stop(context.Background()))
	require.FileExists(t, filepath.Join(tc.cfg.LogDir, "n1", "own.log"))
	_, err = tc.Kill(t.Context(), "n1")
	require.ErrorIs(t, err, fleet.ErrStopped)
}

func TestStartReportsCauseOfFailure(t *testing.T) {
	for want, configure := range map[string]func(*target.Process){
		"exit code 3: my last words": func(p *target.Process) { p.Args = []string{"fail"} },
		"its format command ended":   func(p *target.Process) { p.Format = []string{"fail"} },
		"not found":                  func(p *target.Process) { p.Program = "no-such-program" },
		"bad file name":              func(p *target.Process) { p.Initial = map[string][]byte{"../out": nil} },
	} {
		require.ErrorContains(t, newTestCluster(t, 2, configure).Start(t.Context()), want)
	}
}

func TestOnlyEmptyDiskIsFormatted(t *testing.T) {
	starts := 0
	tc := newTestCluster(t, 1, func(p *target.Process) {
		starts++
		p.Initial, p.Format = map[string][]byte{"initial": fmt.Append(nil, starts)}, []string{"format"}
	})
	require.NoError(t, tc.Start(t.Context()))
	require.NotContains(t, tc.powerCycle("n1"), "syncfs", "the sync after formatting is not attributed to the node")
	require.NoError(t, tc.place.Restart(t.Context(), "n1"))
	require.Equal(t, "1 1", tc.call("n1", "read initial")+" "+tc.call("n1", "read formatted"))
	require.Equal(t, "n1 killed, its disk with 1 bytes deleted", tc.requireEffect(tc.Wipe(t.Context(), "n1")))
	require.NoError(t, tc.Boot(t.Context(), "n1"))
	require.Equal(t, "4 4", tc.call("n1", "read initial")+" "+tc.call("n1", "read formatted"))
}

func TestKillAndShutdown(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.call("n1", "daemon")
	tc.call("n1", "write f cached never")
	tc.call("n1", "write g mapped closed")
	require.GreaterOrEqual(t, len(processesUsing(tc.dir)), 3, "init, node and daemon")
	conn := tc.connect(0, "n1")
	require.Equal(t, "n1 killed", tc.requireEffect(tc.Kill(t.Context(), "n1")))
	require.LessOrEqual(t, len(processesUsing(tc.dir)), 1, "the supervisor may have files open, but the daemon is gone")
	_, err := roundTrip(conn, testTimeout, "ping")
	require.Error(t, err)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the kernel closes a killed process's connections")
	_, err = tc.clientDialer(0)(t.Context(), "tcp", tc.place.Addr("n1", "main"))
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	for _, fault := range []func(context.Context, harness.NodeID) (harness.Effect, error){tc.Kill, tc.Shutdown, tc.CutPower} {
		e, err := fault(t.Context(), "n1")
		require.NoError(t, err)
		require.Zero(t, e, "a fault has no effect on a node that is down")
	}
	require.NoError(t, tc.Boot(t.Context(), "n1"))
	require.Equal(t, "cached", tc.call("n1", "read f"))
	require.Equal(t, "mapped", tc.call("n1", "read g"))
	require.Contains(t, tc.requireEffect(tc.Shutdown(t.Context(), "n1")), "exited on SIGTERM")
	state, _ := tc.Down("n1")
	require.Empty(t, state.Role)
}

// A pause freezes every process of a node, so their timers do not fire.
func TestPauseFreezesAllNodeProcesses(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.call("n1", "daemon")
	ticks := func() string { b, _ := os.ReadFile(filepath.Join(tc.cfg.LogDir, "n1", "ticks")); return string(b) }
	require.Eventually(t, func() bool { return ticks() != "" }, testTimeout, time.Millisecond)
	healFirst, healSecond := tc.requireInjected(tc.Pause(t.Context(), "n1")), tc.requireInjected(tc.Pause(t.Context(), "n1"))
	before := ticks()
	require.Contains(t, healFirst(), "n1 frozen for")
	_, err := roundTrip(tc.connect(0, "n1"), noResponseTimeout, "ping")
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the second pause is still active")
	require.Equal(t, before, ticks())
	require.Contains(t, healSecond(), "n1 frozen for")
	require.Eventually(t, func() bool { return ticks() != before }, testTimeout, time.Millisecond)

	heal := tc.requireInjected(tc.Pause(t.Context(), "n1"))
	tc.powerCycle("n1")
	require.True(t, strings.HasSuffix(heal(), "until it was killed"))
	require.Empty(t, tc.call("n1", "ping"))
}

func TestStartRejectsAndPreservesExistingDirectory(t *testing.T) {
	tc := newIdleTestCluster(t, 1, nil)
	existing := filepath.Join(tc.cfg.Dir, "theirs")
	require.NoError(t, os.MkdirAll(existing, 0o700))
	require.ErrorIs(t, tc.Start(t.Context()), os.ErrExist)
	require.NoError(t, tc.Stop(t.Context()))
	require.DirExists(t, existing)
	require.NoError(t, os.RemoveAll(tc.cfg.Dir))
}

// Each node mounts a private /dev/shm, which must not hide a disk stored in the host's /dev/shm.
func TestDiskDirectoryMayBeSymlinkedToDevShm(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	shmDir, err := os.MkdirTemp("/dev/shm", "assay-test-")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(shmDir) })
	tc := newTestCluster(t, 1, nil)
	link := filepath.Join(tc.dir, "a link, with a comma")
	require.NoError(t, os.Symlink(shmDir, link))
	tc.cfg.Dir = filepath.Join(link, "disks")
	require.NoError(t, tc.Start(t.Context()))
	require.Empty(t, tc.call("n1", "write f kept fsync"))
	tc.powerCycle("n1")
	require.Equal(t, "kept", tc.call("n1", "read f"))
}
