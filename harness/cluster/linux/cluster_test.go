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
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/trials"
)

func TestWhatANodeFinds(t *testing.T) {
	t.Setenv("ASSAY_SUPERVISED", "1")
	r := startRig(t, 2)
	require.Equal(t, "10.66.0.2:7000", r.at.Addr("n2", "main"))
	require.Equal(t, fmt.Sprint("n2 ", os.Getuid(), " 10.66.0.254"), r.ask("n2", "who"))
	who, err := say(r.connect(7, "n1"), patient, "who")
	require.NoError(t, err)
	require.Equal(t, fmt.Sprint("n1 ", os.Getuid(), " 10.66.128.8"), who, "a client has an address of its own")
	require.Equal(t, "given", r.ask("n1", "read etc/given"))
	require.Empty(t, r.ask("n1", "env ASSAY_SUPERVISED")+r.ask("n1", "env ASSAY_ROOM")+r.ask("n1", "env ASSAY_INIT"))
	require.Contains(t, r.ask("n1", "env TMPDIR"), r.cfg.Dir)
	require.Empty(t, r.ask("n1", "dial n2:7001"), "nodes know each other by name")
	require.NotContains(t, r.ask("n1", "routes"), "eth0\t00000000", "there is no way out")

	conn, err := r.at.Dial(t.Context(), "tcp", "n2:7001")
	require.NoError(t, err, "a port that nobody declared")
	conn.Close()
	_, err = r.at.Dial(t.Context(), "tcp", "10.66.0.3:7000")
	require.ErrorContains(t, err, "no node has the address")

	require.Empty(t, r.ask("n1", "write logs/own.log kept never"))
	require.NotEmpty(t, users(r.dir), "the check for leftovers can fail")
	require.NoError(t, r.Stop(context.Background()))
	require.FileExists(t, filepath.Join(r.cfg.LogDir, "n1", "own.log"))
	_, err = r.Kill(t.Context(), "n1")
	require.ErrorIs(t, err, ErrStopped)
}

func TestStartsThatFail(t *testing.T) {
	for want, change := range map[string]func(*target.Process){
		"exit code 3: my last words": func(p *target.Process) { p.Args = []string{"fail"} },
		"prepare an empty disk":      func(p *target.Process) { p.Format = []string{"fail"} },
		"not found":                  func(p *target.Process) { p.Program = "no-such-program" },
		"bad file name":              func(p *target.Process) { p.Initial = map[string][]byte{"../out": nil} },
	} {
		require.ErrorContains(t, newRig(t, 2, change).Start(t.Context()), want)
	}
}

func TestAnEmptyDiskIsPrepared(t *testing.T) {
	starts := 0
	r := newRig(t, 1, func(p *target.Process) {
		starts++
		p.Initial, p.Format = map[string][]byte{"initial": fmt.Append(nil, starts)}, []string{"format"}
	})
	require.NoError(t, r.Start(t.Context()))
	require.NotContains(t, r.cycle("n1"), "syncfs", "that sync was not the program's")
	require.NoError(t, r.at.Restart(t.Context(), "n1"))
	require.Equal(t, "1 1", r.ask("n1", "read initial")+" "+r.ask("n1", "read formatted"))
	require.Equal(t, "n1 killed, its disk with 1 bytes deleted", r.felt(r.Wipe(t.Context(), "n1")))
	require.NoError(t, r.Boot(t.Context(), "n1"))
	require.Equal(t, "4 4", r.ask("n1", "read initial")+" "+r.ask("n1", "read formatted"))
}

func TestKillAndShutdown(t *testing.T) {
	r := startRig(t, 1)
	r.ask("n1", "daemon")
	r.ask("n1", "write f cached never")
	r.ask("n1", "write g mapped closed")
	require.GreaterOrEqual(t, len(users(r.dir)), 3, "init, node and daemon")
	conn := r.connect(0, "n1")
	require.Equal(t, "n1 killed", r.felt(r.Kill(t.Context(), "n1")))
	require.LessOrEqual(t, len(users(r.dir)), 1, "the supervisor may have files open, but the daemon is gone")
	_, err := say(conn, patient, "ping")
	require.Error(t, err)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the kernel tells that the process is dead")
	_, err = r.dialAs(0)(t.Context(), "tcp", r.at.Addr("n1", "main"))
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	for _, fault := range []func(context.Context, harness.NodeID) (harness.Effect, error){r.Kill, r.Shutdown, r.CutPower} {
		e, err := fault(t.Context(), "n1")
		require.NoError(t, err)
		require.Zero(t, e, "it is down")
	}
	require.NoError(t, r.Boot(t.Context(), "n1"))
	require.Equal(t, "cached", r.ask("n1", "read f"))
	require.Equal(t, "mapped", r.ask("n1", "read g"))
	require.Contains(t, r.felt(r.Shutdown(t.Context(), "n1")), "exited on SIGTERM")
	state, _ := r.Down("n1")
	require.Empty(t, state.Role)
}

// A pause stops every process of a node, and with it what its timers would do.
func TestPause(t *testing.T) {
	r := startRig(t, 1)
	r.ask("n1", "daemon")
	ticks := func() string { b, _ := os.ReadFile(filepath.Join(r.cfg.LogDir, "n1", "ticks")); return string(b) }
	require.Eventually(t, func() bool { return ticks() != "" }, patient, time.Millisecond)
	first, second := r.on(r.Pause(t.Context(), "n1")), r.on(r.Pause(t.Context(), "n1"))
	before := ticks()
	require.Contains(t, first(), "n1 frozen for")
	_, err := say(r.connect(0, "n1"), silence, "ping")
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the second pause still holds it")
	require.Equal(t, before, ticks())
	require.Contains(t, second(), "n1 frozen for")
	require.Eventually(t, func() bool { return ticks() != before }, patient, time.Millisecond)

	heal := r.on(r.Pause(t.Context(), "n1"))
	r.cycle("n1")
	require.True(t, strings.HasSuffix(heal(), "until it was killed"))
	require.Empty(t, r.ask("n1", "ping"))
}

func TestADirectoryThatExistsIsLeftAlone(t *testing.T) {
	r := idleRig(t, 1, nil)
	theirs := filepath.Join(r.cfg.Dir, "theirs")
	require.NoError(t, os.MkdirAll(theirs, 0o700))
	require.ErrorIs(t, r.Start(t.Context()), os.ErrExist)
	require.NoError(t, r.Stop(t.Context()))
	require.DirExists(t, theirs)
	require.NoError(t, os.RemoveAll(r.cfg.Dir))
}

// A node gets a /dev/shm of its own, which must not hide its disk.
func TestDisksBehindALinkToSharedMemory(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	memory, err := os.MkdirTemp("/dev/shm", "assay-test-")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(memory) })
	r := newRig(t, 1, nil)
	link := filepath.Join(r.dir, "a link, with a comma")
	require.NoError(t, os.Symlink(memory, link))
	r.cfg.Dir = filepath.Join(link, "disks")
	require.NoError(t, r.Start(t.Context()))
	require.Empty(t, r.ask("n1", "write f kept fsync"))
	r.cycle("n1")
	require.Equal(t, "kept", r.ask("n1", "read f"))
}
