//go:build unix

package local

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

func TestStartAndStop(t *testing.T) {
	probes := newProbeSystem(3)
	tc := newTestCluster(t, probes)
	require.Equal(t, "n2:7471", probes.place.Addr("n2", "client"), "addresses are placeholders before Start")
	_, err := probes.place.Dial(t.Context(), "tcp", "n2:7471")
	require.ErrorContains(t, err, "was not started")
	_, err = tc.cluster.Open(t.Context(), 0)
	require.ErrorContains(t, err, "was not started")

	require.NoError(t, tc.cluster.Start(t.Context()))
	require.Equal(t, []harness.NodeID{"n1", "n2", "n3"}, tc.cluster.Nodes())
	client, err := tc.cluster.Open(t.Context(), 0)
	require.NoError(t, err)
	for _, n := range tc.cluster.Nodes() {
		_, err = client.Invoke(t.Context(), histories.Op{Node: string(n)})
		require.NoError(t, err)
		require.Equal(t, string(n), tc.call(n, request{Op: "ping"}).Node, "each node has its own address")
	}
	if runtime.GOOS == "linux" {
		host, port, err := net.SplitHostPort(probes.place.Addr("n2", "peer"))
		require.NoError(t, err)
		require.Equal(t, "7472", port)
		require.Regexp(t, `^127\.\d+\.\d+\.2$`, host)
	}
	require.ErrorContains(t, tc.cluster.Start(t.Context()), "already started")

	second := startTestCluster(t, 3)
	require.NotEqual(t, probes.addr("n1"), second.probes.addr("n1"), "concurrent runs do not share addresses")

	require.NoError(t, tc.cluster.Stop(context.Background()))
	tc.requireNoLeftovers()
	require.NoError(t, tc.cluster.Stop(context.Background()), "Stop is idempotent")
	require.ErrorIs(t, tc.cluster.starter.start(exec.Command("true")), fleet.ErrStopped, "the thread that starts nodes has ended")
	require.ErrorIs(t, tc.cluster.Start(t.Context()), fleet.ErrStopped)
	_, err = tc.cluster.Kill(t.Context(), "n1")
	require.ErrorIs(t, err, fleet.ErrStopped)
	_, err = tc.cluster.Open(t.Context(), 0)
	require.ErrorIs(t, err, fleet.ErrStopped)
	_, err = probes.place.Dial(t.Context(), "tcp", probes.addr("n1"))
	require.ErrorIs(t, err, fleet.ErrStopped)
}

func TestNodeWorkingDirectoryAndEnvironment(t *testing.T) {
	t.Setenv("ASSAY_SUPERVISED", "1")
	t.Setenv("TOKEN", "secret")
	t.Setenv("JAVA_HOME", "/opt/java")
	tc := startTestCluster(t, 1)
	got := tc.call("n1", request{Op: "self"}).Self
	require.Equal(t, filepath.Join(tc.cluster.runDir.root, "n1"), got.Dir)
	require.Contains(t, got.Env, "PROBE=n1")
	require.Subset(t, got.Env, []string{"PATH=" + os.Getenv("PATH"), "JAVA_HOME=/opt/java"})
	require.NotContains(t, got.Env, "TOKEN=secret")
	require.NotContains(t, got.Env, "ASSAY_SUPERVISED=1", "nodes do not inherit assay's variables")
}

func TestAssayExecutableIsResolvedOnce(t *testing.T) {
	probes := newProbeSystem(2)
	probes.configureNode = func(_ harness.NodeID, proc *target.Process, _ *config) { proc.Program = "" }
	tc := newTestCluster(t, probes)
	calls := 0
	tc.cluster.findAssay = func(context.Context) (string, error) {
		calls++
		return os.Getenv(programEnv), nil
	}
	require.NoError(t, tc.cluster.Start(t.Context()))
	tc.kill("n1")
	tc.boot("n1")
	require.Equal(t, 1, calls, "all nodes and restarts use the same executable")
}

func TestCapabilities(t *testing.T) {
	tc := newTestCluster(t, newProbeSystem(1))
	for name, supported := range map[string]bool{
		"kill": hasCapability[harness.Killer](tc.cluster), "wipe": hasCapability[harness.Wiper](tc.cluster), "pause": hasCapability[harness.Pauser](tc.cluster),
		"groups": hasCapability[harness.Groups](tc.cluster), "promote": hasCapability[harness.Promoter](tc.cluster),
	} {
		require.True(t, supported, name)
	}
	for name, supported := range map[string]bool{
		"network": hasCapability[harness.Network](tc.cluster), "power": hasCapability[harness.PowerCutter](tc.cluster), "disks": hasCapability[harness.Disks](tc.cluster),
		"topics": hasCapability[harness.TopicMaker](tc.cluster), // the test system cannot create topics
	} {
		require.False(t, supported, name)
	}
}

func hasCapability[T any](c harness.Cluster) bool {
	_, ok := harness.Can[T](c)
	return ok
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	system := func(s *target.System, err error) *target.Target {
		if s != nil {
			s.Open = func(context.Context, int, target.DialFunc) (harness.Client, error) { return nil, nil }
		}
		return &target.Target{Name: "x", New: func(target.Config, target.Place) (*target.System, error) { return s, err }}
	}
	process := func(harness.NodeID) (target.Process, error) { return target.Process{}, nil }
	ports := []target.Port{{Name: "client", Number: 1}}
	_, err := New(Config{RunID: "x", Target: system(&target.System{Nodes: target.NodeNames(1), Ports: ports}, nil)})
	require.ErrorIs(t, err, harness.ErrUnsupported)
	require.ErrorContains(t, err, "target x cannot run as a local process")
	_, err = New(Config{RunID: "x", Target: system(nil, errors.New("no such mode"))})
	require.ErrorContains(t, err, "no such mode")
	_, err = New(Config{RunID: "x", Target: system(&target.System{Nodes: target.NodeNames(1), Process: process}, nil)})
	require.ErrorContains(t, err, "it declares no port")
	_, err = New(Config{RunID: "x", Target: system(&target.System{Nodes: []harness.NodeID{"../n1"}, Ports: ports, Process: process}, nil)})
	require.ErrorContains(t, err, `node "../n1"`)
	for _, bad := range []string{"", "A", "a b", "a/b", "..", strings.Repeat("x", 65)} {
		_, err := New(Config{RunID: bad, Target: newProbeSystem(1).target()})
		require.Error(t, err, "%q", bad)
	}
}

func TestCustomDirectoryIsRemovedOnlyByItsOwner(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // holds the symlink to the run directory
	dir := filepath.Join(t.TempDir(), "deep", "nodes")
	tc := newTestCluster(t, newProbeSystem(1), func(c *Config) { c.Dir = dir })
	require.NoDirExists(t, dir, "New creates no directory")
	require.NoError(t, tc.cluster.Start(t.Context()))
	require.DirExists(t, filepath.Join(dir, "n1"))

	other := newTestCluster(t, newProbeSystem(1), func(c *Config) { c.Dir = dir })
	require.ErrorContains(t, other.cluster.Start(t.Context()), "must be empty")
	require.NoError(t, other.cluster.runDir.remove(), "remove skips a directory that another cluster owns")
	require.NoError(t, tc.cluster.Stop(context.Background()))
	require.DirExists(t, filepath.Dir(dir))
	tc.requireNoLeftovers()

	tc = newTestCluster(t, newProbeSystem(1), func(c *Config) { c.Dir = dir })
	require.NoError(t, tc.cluster.Start(t.Context()))
	sameID, err := New(Config{Target: newProbeSystem(1).target(), RunID: tc.cluster.cfg.RunID, Dir: dir + "2"})
	require.NoError(t, err)
	require.ErrorIs(t, sameID.Start(t.Context()), os.ErrExist, "the symlink belongs to the first cluster")
	require.NoError(t, sameID.Stop(context.Background()))
	require.NoDirExists(t, dir+"2")
	require.FileExists(t, filepath.Join(tc.cluster.runDir.link, ownerFile))

	nonEmptyDir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(nonEmptyDir, "precious"), nil, 0o600))
	c, err := New(Config{Target: newProbeSystem(1).target(), RunID: "full", Dir: nonEmptyDir})
	require.NoError(t, err)
	require.ErrorContains(t, c.Start(t.Context()), `contains "precious"`)
	require.NoError(t, c.Stop(context.Background()))
	require.FileExists(t, filepath.Join(nonEmptyDir, "precious"))
}

func TestDuplicateRunIDIsRejected(t *testing.T) {
	tc := startTestCluster(t, 1)
	c, err := New(Config{Target: newProbeSystem(1).target(), RunID: tc.cluster.cfg.RunID})
	require.NoError(t, err)
	require.ErrorContains(t, c.Start(t.Context()), "must be empty")
	require.NoError(t, c.Stop(context.Background()))
	tc.call("n1", request{Op: "ping"})
}

func TestLogsSurviveRestartAndStop(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.call("n1", request{Op: "write", N: 11})
	tc.kill("n1")
	tc.boot("n1")
	tc.call("n1", request{Op: "write", N: 12})
	require.NoError(t, tc.cluster.Stop(context.Background()))
	log, err := os.ReadFile(filepath.Join(tc.cluster.cfg.LogDir, "n1.log"))
	require.NoError(t, err)
	for line, count := range map[string]int{"listening on": 2, "wrote 11": 1, "wrote 12": 1} {
		require.Equal(t, count, strings.Count(string(log), line), "%q in %s", line, log)
	}
}

func TestStartReportsFailedNode(t *testing.T) {
	for name, c := range map[string]struct {
		configure func(n harness.NodeID, p *target.Process, cfg *config)
		wantText  string
		wantErr   error
	}{
		"the program is missing": {
			func(n harness.NodeID, p *target.Process, _ *config) {
				if n == "n2" {
					p.Program = "/nonexistent/program"
				}
			}, "start node n2: fork/exec /nonexistent/program: no such file or directory", os.ErrNotExist,
		},
		"the program exits": {
			func(n harness.NodeID, p *target.Process, _ *config) {
				if n == "n2" {
					p.Args = []string{"too", "many"}
				}
			}, "node n2: the node exited unexpectedly with exit code 2: usage: node FILE", harness.ErrNodeExited,
		},
		"the program exits as a daemon does": {
			func(n harness.NodeID, p *target.Process, _ *config) {
				if n == "n2" {
					p.Program = "true"
				}
			}, "must stay in the foreground", harness.ErrNodeExited,
		},
		"the program fails to bind a later port": { // it exits during the wait for readiness
			func(n harness.NodeID, p *target.Process, cfg *config) {
				if n == "n2" {
					cfg.Listen = append(cfg.Listen, cfg.Listen[0])
				}
			}, "node n2: the node exited unexpectedly with exit code 1: listen tcp", harness.ErrNodeExited,
		},
	} {
		t.Run(name, func(t *testing.T) {
			probes := newProbeSystem(3)
			probes.configureNode = c.configure
			tc := newTestCluster(t, probes)
			err := tc.cluster.Start(t.Context())
			require.ErrorIs(t, err, c.wantErr)
			require.ErrorContains(t, err, c.wantText)
			require.NotRegexp(t, "node n[13]", err.Error(), "the error names only the failed node")
			require.NoError(t, tc.cluster.Stop(context.Background()))
			tc.requireNoLeftovers()
		})
	}
}

// TestStopDuringStart calls Stop from two goroutines at each step of Start.
func TestStopDuringStart(t *testing.T) {
	for name, step := range map[string]int{"before": 0, "first node": 1, "last node": 3, "ready": 4} {
		t.Run(name, func(t *testing.T) {
			probes := newProbeSystem(3)
			reached, stepReached := make(chan struct{}, 100), make(chan struct{})
			notifyStep := func() {
				select {
				case reached <- struct{}{}:
				default: // the buffer is full
				}
			}
			probes.configureNode = func(harness.NodeID, *target.Process, *config) { notifyStep() }
			tc := newTestCluster(t, probes)
			tc.cluster.sys.Ready = func(context.Context) error {
				notifyStep()
				return errors.New("never")
			}
			go func() {
				defer close(stepReached)
				for range step {
					<-reached
				}
			}()
			started := make(chan error, 1)
			if step > 0 {
				go func() { started <- tc.cluster.Start(t.Context()) }()
			}
			<-stepReached
			stops := make(chan error, 2)
			for range 2 {
				go func() { stops <- tc.cluster.Stop(context.Background()) }()
			}
			if step == 0 {
				go func() { started <- tc.cluster.Start(t.Context()) }()
			}
			require.NoError(t, <-stops)
			require.NoError(t, <-stops)
			require.ErrorIs(t, <-started, fleet.ErrStopped)
			tc.requireNoLeftovers()
		})
	}
}

// Stop does not wait for the graceful shutdown of a node that ignores SIGTERM.
func TestStopCancelsOperationInProgress(t *testing.T) {
	probes := newProbeSystem(1)
	probes.configureNode = func(_ harness.NodeID, _ *target.Process, cfg *config) { cfg.Deaf = true }
	tc := newTestCluster(t, probes)
	require.NoError(t, tc.cluster.Start(t.Context()))
	tc.cluster.Patience = time.Hour
	shutdownErr := make(chan error, 1)
	go func() {
		_, err := tc.cluster.Shutdown(t.Context(), "n1")
		shutdownErr <- err
	}()
	require.Eventually(t, func() bool { return tc.process("n1").Asked.Load() }, testTimeout, time.Millisecond)
	require.NoError(t, tc.cluster.Stop(context.Background()))
	require.ErrorIs(t, <-shutdownErr, fleet.ErrStopped)
}

func TestStopKillsStrayChildProcesses(t *testing.T) {
	tc := startTestCluster(t, 1)
	strayPID := tc.call("n1", request{Op: "spawn", N: 1}).PID
	group, err := syscall.Getpgid(strayPID)
	require.NoError(t, err)
	require.Equal(t, strayPID, group, "the child has left the node's process group")
	require.NoError(t, tc.cluster.Stop(context.Background()))
	tc.requireNoLeftovers()
}

func TestCanceledStartReportsLastReadinessError(t *testing.T) {
	tc := newTestCluster(t, newProbeSystem(2))
	ctx, cancel := context.WithCancel(t.Context())
	calls := 0
	tc.cluster.sys.Ready = func(context.Context) error {
		if calls++; calls == 2 {
			cancel()
		}
		return errors.New("n2 lags")
	}
	err := tc.cluster.Start(ctx)
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "n2 lags")
}
