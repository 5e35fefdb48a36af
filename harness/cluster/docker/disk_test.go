package docker

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/agent"
	"github.com/assay-project/assay/internal/machine"
)

// diskRig is one node n1 on a disk. Its methods fail the test on an error.
type diskRig struct{ *rig }

func (r diskRig) do(op string, n int) string { return r.ask("n1", request{Op: op, N: n}).Err }

func (r diskRig) log() string { return r.ask("n1", request{Op: "read"}).Text }

func (r diskRig) boot() { require.NoError(r.t, r.c.Boot(r.t.Context(), "n1")) }

func (r diskRig) hit(e harness.Effect, err error) harness.Effect {
	r.t.Helper()
	require.NoError(r.t, err)
	require.Positive(r.t, e.Count, e.Text)
	r.t.Log(e.Text)
	return e
}

// lasts returns the function that heals a fault.
func (r diskRig) lasts(undo harness.Undo, err error) func() harness.Effect {
	require.NoError(r.t, err)
	return func() harness.Effect { return r.hit(undo(r.t.Context())) }
}

func (r diskRig) hostConfig() *container.HostConfig {
	info, err := r.c.engine.api.ContainerInspect(r.t.Context(), r.c.nodes[0].name, client.ContainerInspectOptions{})
	require.NoError(r.t, err)
	return info.Container.HostConfig
}

func TestDiskLosesPowerAndNothingByAKill(t *testing.T) {
	// With this seed, the first power loss leaves nothing that was not synced.
	r, ctx := diskRig{startRigOf(t, probes{disk: &Disk{Seed: 2}}, 1)}, t.Context()
	require.Empty(t, r.do("append", 100)+r.do("sync", 0)+r.do("append", 5000))
	thaw := r.lasts(r.c.Pause(ctx, "n1"))
	cut := r.hit(r.c.drives.CutPower(ctx, "n1"))
	require.Contains(t, cut.Text, "5000 of 5000 unsynced bytes in 1 file")
	require.Equal(t, []histories.DroppedFile{{Node: "n1", Path: "log", Bytes: 5000}}, cut.Dropped.Files)
	require.Contains(t, thaw().Text, "until it was killed")
	effect, err := r.c.drives.CutPower(ctx, "n1")
	require.NoError(t, err)
	require.Zero(t, effect, "it is down")
	r.boot()
	require.Len(t, r.log(), 100)

	require.Empty(t, r.do("append", 100)+r.do("map", 100))
	r.hit(r.c.Kill(ctx, "n1"))
	r.boot()
	require.Equal(t, strings.Repeat("x", 300), r.log())

	require.Empty(t, r.do("map", 100))
	require.Contains(t, r.hit(r.c.Shutdown(ctx, "n1")).Text, "exited on SIGTERM")
	r.boot()
	require.Equal(t, strings.Repeat("x", 400), r.log())

	require.Contains(t, r.hit(r.c.Wipe(ctx, "n1")).Text, "400 bytes")
	r.boot()
	require.Empty(t, r.log())

	require.Empty(t, r.c.drives.Doubts())
	_, err = r.c.engine.api.ContainerKill(ctx, r.c.nodes[0].name, client.ContainerKillOptions{Signal: "SIGKILL"})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(r.c.drives.Doubts()) == 1 }, 20*time.Second, 20*time.Millisecond, "the disk died first")
}

func TestDiskFaultsOutliveTheContainer(t *testing.T) {
	r, ctx := diskRig{startRigOf(t, probes{disk: &Disk{}}, 1)}, t.Context()
	heal := r.lasts(r.c.drives.Fill(ctx, "n1"))
	require.Contains(t, r.do("append", 1), "no space left")
	r.hit(r.c.Kill(ctx, "n1"))
	r.boot()
	require.Contains(t, r.do("append", 1), "no space left")
	thaw := r.lasts(r.c.Pause(ctx, "n1"))
	require.EqualValues(t, 2, heal().Count)
	thaw()
	require.Empty(t, r.do("append", 100))

	const slow = 200 * time.Millisecond
	heal = r.lasts(r.c.drives.SlowDisk(ctx, "n1", slow, slow))
	begin := time.Now()
	require.Empty(t, r.do("sync", 0))
	require.Greater(t, time.Since(begin), slow)
	require.EqualValues(t, 1, heal().Count)

	heal = r.lasts(r.c.drives.FailSync(ctx, "n1"))
	require.Contains(t, r.do("sync", 0), "input/output error")
	_, err := askOnce(ctx, r.c.dial, r.addr("n1"), request{Op: "sync", N: 7})
	require.Error(t, err)
	require.Eventually(t, func() bool { _, down := r.c.down("n1"); return down }, 20*time.Second, 20*time.Millisecond)
	state, _ := r.c.down("n1")
	require.Equal(t, harness.NodeState{
		Role: harness.RoleFailed, Cause: histories.CauseDisk, Detail: "node n1 is down: it exited unexpectedly with exit code 7",
	}, state)
	require.EqualValues(t, 2, heal().Count)
	r.boot()
	require.Empty(t, r.do("sync", 0))
}

func TestDiskOfAForeignImageIsCorrupted(t *testing.T) {
	p := foreigners(func(c *target.Container) {
		c.Build = foreignContext(t, strings.Replace(foreignImage, "VOLUME /cache", "COPY foreign /data/bin/kept\nVOLUME /data", 1))
		c.Files["/data/conf/given"] = []byte("text")
		c.Log = func(file string) bool { return file == "log" }
	})
	p.disk = &Disk{POSIX: true}
	r, ctx := diskRig{startRigOf(t, p, 1)}, t.Context()
	require.Equal(t, "/srv", r.ask("n1", request{Op: "self"}).Self.Dir)
	require.Empty(t, r.do("append", 10000))
	require.Equal(t, 10000, strings.Count(r.log(), "x"))
	r.hit(r.c.drives.Corrupt(ctx, "n1", 1))
	require.Equal(t, 9999, strings.Count(r.log(), "x"), "it had the page in its cache")
	r.hit(r.c.Kill(ctx, "n1"))
	r.hit(r.c.drives.Corrupt(ctx, "n1", 2))
	state, down := r.c.down("n1")
	require.True(t, down && state.Role != harness.RoleFailed, state.Detail)
	r.boot()
	require.Equal(t, 9998, strings.Count(r.log(), "x"))

	listed, err := r.c.drives.Do(ctx, "n1", machine.Request{Op: machine.OpFiles})
	require.NoError(t, err)
	var paths []string
	for _, f := range listed.Files {
		paths = append(paths, f.Path)
	}
	require.Equal(t, []string{"bin/kept", "conf/given", "log"}, paths, "what image and target put there is on the disk")
}

func TestOnlyContainersWithADiskMayMount(t *testing.T) {
	r := diskRig{startRig(t, 1)}
	host := r.hostConfig()
	require.NotContains(t, strings.Join(host.CapAdd, " "), "SYS_ADMIN")
	require.Empty(t, host.Devices)
	require.Empty(t, host.SecurityOpt)

	// This container is like one that an engine does not let mount.
	r.hit(r.c.Kill(t.Context(), "n1"))
	r.c.drives = newDrives(r.c, &Disk{})
	err := r.c.Boot(t.Context(), "n1")
	require.ErrorContains(t, err, agent.MountHelp)
	t.Log(err)
}

func TestADiskNeedsADirectory(t *testing.T) {
	require.ErrorContains(t, new(drive).prepare(target.Container{}), "need a data directory")
}
