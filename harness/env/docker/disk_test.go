package docker

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
)

// diskFixture is a single node, n1, on a fault-injecting disk. Its methods fail the test on an
// error.
type diskFixture struct{ *fixture }

// fileOp makes the node perform a file operation, and returns the node's error text, if any.
func (f diskFixture) fileOp(op string, n int) string { return f.call("n1", request{Op: op, N: n}).Err }

func (f diskFixture) readLog() string { return f.call("n1", request{Op: "read"}).Text }

func (f diskFixture) boot() { require.NoError(f.t, f.cluster.Boot(f.t.Context(), "n1")) }

func (f diskFixture) requireEffect(e harness.Effect, err error) harness.Effect {
	f.t.Helper()
	require.NoError(f.t, err)
	require.Positive(f.t, e.Count, e.Text)
	f.t.Log(e.Text)
	return e
}

// healFunc returns a function that heals a fault and requires that the fault had an effect.
func (f diskFixture) healFunc(undo harness.Undo, err error) func() harness.Effect {
	require.NoError(f.t, err)
	return func() harness.Effect { return f.requireEffect(undo(f.t.Context())) }
}

func (f diskFixture) hostConfig() *container.HostConfig {
	info, err := f.cluster.engine.api.ContainerInspect(f.t.Context(), f.cluster.nodes[0].name, client.ContainerInspectOptions{})
	require.NoError(f.t, err)
	return info.Container.HostConfig
}

func TestUnsyncedDataSurvivesKillButNotPowerLoss(t *testing.T) {
	// With this seed, the first power loss drops all unsynced data.
	f, ctx := diskFixture{startFixtureFor(t, probeTarget{disk: &Disk{Seed: 2}}, 1)}, t.Context()
	require.Empty(t, f.fileOp("append", 100)+f.fileOp("sync", 0)+f.fileOp("append", 5000))
	thaw := f.healFunc(f.cluster.Pause(ctx, "n1"))
	cut := f.requireEffect(f.cluster.disks.CutPower(ctx, "n1"))
	require.Contains(t, cut.Text, "5000 of 5000 unsynced bytes in 1 file")
	require.Equal(t, []histories.DroppedFile{{Node: "n1", Path: "log", Bytes: 5000}}, cut.Dropped.Files)
	require.Contains(t, thaw().Text, "until it was killed")
	effect, err := f.cluster.disks.CutPower(ctx, "n1")
	require.NoError(t, err)
	require.Zero(t, effect, "the node is already down")
	f.boot()
	require.Len(t, f.readLog(), 100)

	require.Empty(t, f.fileOp("append", 100)+f.fileOp("map", 100))
	f.requireEffect(f.cluster.Kill(ctx, "n1"))
	f.boot()
	require.Equal(t, strings.Repeat("x", 300), f.readLog())

	require.Empty(t, f.fileOp("map", 100))
	require.Contains(t, f.requireEffect(f.cluster.Shutdown(ctx, "n1")).Text, "exited on SIGTERM")
	f.boot()
	require.Equal(t, strings.Repeat("x", 400), f.readLog())

	require.Contains(t, f.requireEffect(f.cluster.Wipe(ctx, "n1")).Text, "400 bytes")
	f.boot()
	require.Empty(t, f.readLog())

	require.Empty(t, f.cluster.disks.Caveats())
	_, err = f.cluster.engine.api.ContainerKill(ctx, f.cluster.nodes[0].name, client.ContainerKillOptions{Signal: "SIGKILL"})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(f.cluster.disks.Caveats()) == 1 }, 20*time.Second, 20*time.Millisecond, "killing the agent leaves the disk state uncertain")
}

func TestPowerLossDropsWhatAnEarlierProcessLeftUnsynced(t *testing.T) {
	supplyFile := func(c *target.Container) { c.Files[c.Data+"/etc/given"] = []byte("given") }
	f, ctx := diskFixture{startFixtureFor(t, probeTarget{disk: &Disk{Seed: 2}, editContainer: supplyFile}, 1)}, t.Context()
	require.Empty(t, f.fileOp("append", 100)+f.fileOp("sync", 0)+f.fileOp("append", 5000))
	for _, stop := range []func(context.Context, harness.NodeID) (harness.Effect, error){f.cluster.Kill, f.cluster.Shutdown} {
		f.requireEffect(stop(ctx, "n1"))
		f.boot()
		require.Len(t, f.readLog(), 5100)
	}
	f.requireEffect(f.cluster.disks.CutPower(ctx, "n1"))
	f.boot()
	require.Len(t, f.readLog(), 100)
	require.Empty(t, f.cluster.disks.Caveats())
}

func TestOtherFilesAreThoseOutsideTheDisk(t *testing.T) {
	f := diskFixture{startFixtureFor(t, probeTarget{disk: &Disk{}}, 1)}
	require.Empty(t, f.fileOp("append", 100))
	require.NoError(t, f.cluster.engine.writeFile(t.Context(), f.cluster.nodes[0].name, "/var/store", make([]byte, 500)))
	files, err := f.cluster.otherFiles(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, map[string]int64{"/var/store": 500}, files)
}

func TestDiskFaultsOutliveTheContainer(t *testing.T) {
	f, ctx := diskFixture{startFixtureFor(t, probeTarget{disk: &Disk{}}, 1)}, t.Context()
	heal := f.healFunc(f.cluster.disks.Fill(ctx, "n1"))
	require.Contains(t, f.fileOp("append", 1), "no space left")
	f.requireEffect(f.cluster.Kill(ctx, "n1"))
	f.boot()
	require.Contains(t, f.fileOp("append", 1), "no space left")
	thaw := f.healFunc(f.cluster.Pause(ctx, "n1"))
	require.EqualValues(t, 2, heal().Count)
	thaw()
	require.Empty(t, f.fileOp("append", 100))

	const slow = 200 * time.Millisecond
	heal = f.healFunc(f.cluster.disks.SlowDisk(ctx, "n1", slow, slow))
	begin := time.Now()
	require.Empty(t, f.fileOp("sync", 0))
	require.Greater(t, time.Since(begin), slow)
	require.EqualValues(t, 1, heal().Count)

	heal = f.healFunc(f.cluster.disks.FailSync(ctx, "n1"))
	require.Contains(t, f.fileOp("sync", 0), "input/output error")
	_, err := callOnce(ctx, f.cluster.dial, f.addr("n1"), request{Op: "sync", N: 7})
	require.Error(t, err)
	require.Eventually(t, func() bool { _, down := f.cluster.stateIfDown("n1"); return down }, 20*time.Second, 20*time.Millisecond)
	state, _ := f.cluster.stateIfDown("n1")
	require.Equal(t, harness.NodeState{
		Role: harness.RoleFailed, Cause: histories.CauseDisk, Detail: "node n1 is down: it exited unexpectedly with exit code 7",
	}, state)
	require.EqualValues(t, 2, heal().Count)
	f.boot()
	require.Empty(t, f.fileOp("sync", 0))
}

func TestDiskCorruptionInThirdPartyImage(t *testing.T) {
	p := thirdPartyProbes(func(c *target.Container) {
		c.Build = thirdPartyBuildContext(t, strings.Replace(thirdPartyDockerfile, "VOLUME /cache", "COPY foreign /data/bin/hidden\nVOLUME /data", 1))
		c.Files["/data/conf/given"] = []byte("text")
		c.Log = func(file string) bool { return file == "log" }
	})
	p.disk = &Disk{POSIX: true}
	f, ctx := diskFixture{startFixtureFor(t, p, 1)}, t.Context()
	require.Equal(t, "/srv", f.call("n1", request{Op: "self"}).Self.Dir)
	require.Empty(t, f.fileOp("append", 10000))
	require.Equal(t, 10000, strings.Count(f.readLog(), "x"))
	f.requireEffect(f.cluster.disks.Corrupt(ctx, "n1", 1))
	require.Equal(t, 9999, strings.Count(f.readLog(), "x"), "the corruption is visible although the page was cached")
	f.requireEffect(f.cluster.Kill(ctx, "n1"))
	f.requireEffect(f.cluster.disks.Corrupt(ctx, "n1", 2))
	state, down := f.cluster.stateIfDown("n1")
	require.True(t, down && state.Role != harness.RoleFailed, state.Detail)
	f.boot()
	require.Equal(t, 9998, strings.Count(f.readLog(), "x"))

	listed, err := f.cluster.disks.Do(ctx, "n1", machine.Request{Op: machine.OpFiles})
	require.NoError(t, err)
	var paths []string
	for _, f := range listed.Files {
		paths = append(paths, f.Path)
	}
	require.Equal(t, []string{"conf/given", "log"}, paths, "the disk has the target's files, and none of the image")
}

func TestOnlyContainersWithADiskMayMount(t *testing.T) {
	f := diskFixture{startFixture(t, 1)}
	host := f.hostConfig()
	require.NotContains(t, strings.Join(host.CapAdd, " "), "SYS_ADMIN")
	require.Empty(t, host.Devices)
	require.Empty(t, host.SecurityOpt)

	// Reuse the unprivileged container to simulate an engine that forbids mounts.
	f.requireEffect(f.cluster.Kill(t.Context(), "n1"))
	f.cluster.disks = newDiskManager(f.cluster, &Disk{})
	err := f.cluster.Boot(t.Context(), "n1")
	require.ErrorContains(t, err, agent.MountHelp)
	t.Log(err)
}

func TestDiskRequiresDataDirectory(t *testing.T) {
	err := new(nodeDisk).configure(target.Container{})
	require.ErrorContains(t, err, "need a data directory")
	require.ErrorAs(t, err, new(*DiskError))
}
