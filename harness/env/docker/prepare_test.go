package docker

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

func TestFailedPreparationLeavesNodeDown(t *testing.T) {
	move := func(from, to string) []string { return []string{binaryPath, "format", "/data/" + from, "/data/" + to} }
	for name, disk := range map[string]*Disk{"volume": nil, "disk": {}} {
		t.Run(name, func(t *testing.T) {
			command, initial := move("seed", "log"), "/data/seed"
			f := diskFixture{startFixtureFor(t, probeTarget{disk: disk, editContainer: func(c *target.Container) {
				c.Initial, c.Format, c.Prepare = map[string][]byte{initial: []byte("id")}, command, command
			}}, 1)}
			c, ctx := f.cluster, t.Context()
			var outcome error
			c.sys.Started = func(_ harness.NodeID, err error) { outcome = err }
			requireFailure := func(reason string, isEmpty bool) {
				require.ErrorIs(t, c.restart(ctx, "n1"), target.ErrNotPrepared)
				require.ErrorContains(t, outcome, reason)
				require.False(t, c.HasExited("n1"))
				require.Equal(t, isEmpty, c.isEmpty("n1"))
			}
			requireFailure("rename /data/seed", false)
			command = move("log", "file")
			f.boot()
			require.NoError(t, outcome)
			require.EqualValues(t, 2, f.call("n1", request{Op: "size"}).Size)

			f.requireEffect(c.Wipe(ctx, "n1"))
			command, initial, c.sys.StartTime = []string{binaryPath, "child"}, "/data/poison", 2*time.Second
			requireFailure("did not finish within 2s", true)
			command, initial, c.sys.StartTime = move("seed", "log"), "/data/seed", 0
			f.boot()
			require.Equal(t, "id", f.readLog())
		})
	}
}

func TestPartitionHealsDuringPreparation(t *testing.T) {
	blocks := false
	f := startFixtureFor(t, probeTarget{editContainer: func(c *target.Container) {
		if blocks {
			c.Prepare = c.Command // it responds to other nodes, and never exits
		}
	}}, 2)
	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	blocks = true
	before := f.cluster.nodes[0].output.Load()
	ctx, cancel := context.WithCancel(t.Context())
	restarted := make(chan error, 1)
	go func() { restarted <- f.cluster.restart(ctx, "n1") }()
	require.Eventually(t, func() bool { return f.cluster.nodes[0].output.Load() != before }, time.Minute, 10*time.Millisecond)
	require.False(t, f.canReach("n2", "n1"))
	f.heal(undo)
	require.Eventually(t, func() bool { // the command may not be listening yet
		got, err := f.tryCall("n2", request{Op: "rtt", Addr: f.addr("n1"), N: 1, Timeout: time.Second})
		return err == nil && got.Err == ""
	}, 20*time.Second, 50*time.Millisecond)
	cancel()
	require.ErrorIs(t, <-restarted, context.Canceled)
}

func TestStartFailsWhileNodeAwaitsItsTurn(t *testing.T) {
	f := newFixture(t, 2)
	f.cluster.sys.AwaitTurn = func(ctx context.Context, n harness.NodeID) error {
		if n == "n2" { // its requests end when n1's exit cancels ctx
			_, _ = callWithRetry(ctx, f.cluster.dial, f.addr("n1"), request{Op: "exit", N: 3})
		}
		return ctx.Err()
	}
	require.ErrorContains(t, f.cluster.Start(t.Context()), "with exit code 3")
	require.True(t, f.cluster.isEmpty("n2"))
}

func TestCheckOfTheImageCanRejectAConfiguration(t *testing.T) {
	rejected := errors.New("no such property")
	var found []byte
	p := probeTarget{editContainer: func(c *target.Container) {
		c.Build = func() (io.Reader, error) {
			return buildTar(tarFile{"Dockerfile", 0o644, []byte("FROM scratch\nCOPY a.jar /lib/\n")}, tarFile{"a.jar", 0o644, []byte("classes")})
		}
		c.Checks = map[string]func(string) error{"/lib": func(dir string) error {
			found, _ = os.ReadFile(filepath.Join(dir, "a.jar"))
			return rejected
		}}
	}}
	require.ErrorIs(t, newFixtureFor(t, p, 1).cluster.Start(t.Context()), rejected)
	require.Equal(t, "classes", string(found))
}
