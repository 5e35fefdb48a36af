//go:build linux

package linux

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/machine"
)

// hostFile creates a file that every user may change, in a new directory below parent.
func hostFile(t *testing.T, parent string) string {
	dir, err := os.MkdirTemp(parent, "assay-test-") //nolint:usetesting // the parent matters
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, []byte("mine"), 0o600))
	require.NoError(t, os.Chmod(dir, 0o777))
	require.NoError(t, os.Chmod(file, 0o666))
	return file
}

func TestNodeCannotChangeTheHost(t *testing.T) {
	for _, user := range []string{"", "65534"} {
		t.Run("user="+user, func(t *testing.T) {
			tc := newTestCluster(t, 2, func(p *target.Process) { p.User = user })
			files := []string{hostFile(t, "/tmp"), hostFile(t, "/var/tmp"), hostFile(t, "/dev/shm")}
			socket := files[1] + ".sock"
			listener, err := net.Listen("unix", socket)
			require.NoError(t, err)
			defer listener.Close()
			require.NoError(t, os.Chmod(socket, 0o777))
			require.NoError(t, tc.Start(t.Context()))

			for _, file := range files {
				require.Contains(t, tc.call("n1", "write "+file+" more never"), "read-only file system")
				require.Contains(t, tc.call("n1", "write "+file+".new more never"), "read-only file system")
				require.Equal(t, "mine", tc.call("n1", "read "+file))
			}
			for _, path := range []string{
				filepath.Join(tc.cfg.Dir, "n2"), fleet.LogPath(tc.cfg.LogDir, "n2"), "/etc/hosts", "/dev", "/sys/kernel",
				"/proc/sys/kernel/domainname", "/proc/1/root/var/tmp",
			} {
				require.Regexp(t, "read-only|denied", tc.call("n1", "access "+path), path)
			}
			require.Contains(t, tc.call("n1", "connect "+socket), "error")
			for path := range strings.FieldsSeq(tc.call("n1", "glob /run/*")) {
				_, err := os.Readlink(path)
				require.True(t, err == nil || path == machine.NodeDir || path == "/run/media", path)
			}
			require.Equal(t, "fd full null ptmx pts random shm stderr stdin stdout tty urandom zero",
				strings.ReplaceAll(tc.call("n1", "glob /dev/*"), "/dev/", ""))
			require.Regexp(t, `(?s)CapPrm:\t0+\nCapEff:\t0+\n.*NoNewPrivs:\t1`, tc.call("n1", "read /proc/self/status"))
			require.Contains(t, tc.call("n1", "userns"), "operation not permitted")
			require.Empty(t, tc.call("n1", "listen :80"))
		})
	}
}

func TestNodeHasItsOwnTemporaryDirectories(t *testing.T) {
	tc := startTestCluster(t, 2)
	name := "own-" + filepath.Base(filepath.Dir(tc.dir))
	for _, dir := range []string{"/tmp/", "/dev/shm/"} {
		require.Empty(t, tc.call("n1", "write "+dir+name+" own never"))
		require.Contains(t, tc.call("n2", "read "+dir+name), "no such file")
		require.NoFileExists(t, dir+name)
	}
	tc.powerCycle("n1")
	require.Equal(t, "own", tc.call("n1", "read /tmp/"+name))
}

func TestRootReachesAProgramInAnotherUsersHome(t *testing.T) {
	var program string
	tc := newTestCluster(t, 1, func(p *target.Process) { p.Program = program })
	file := hostFile(t, "/var/tmp")
	home := filepath.Dir(file)
	program = filepath.Join(home, "node")
	require.NoError(t, os.Symlink(os.Getenv(nodePathEnv), program))
	require.NoError(t, os.Chmod(home, 0o700))
	_ = os.Chown(home, 65534, 65534) // only root can, and only root needs it
	require.NoError(t, tc.Start(t.Context()))
	require.Contains(t, tc.call("n1", "write "+file+".new more never"), "read-only file system")
}

func TestWritablePaths(t *testing.T) {
	var writable string
	tc := newTestCluster(t, 1, func(p *target.Process) { p.Writable = []string{writable} })
	file, other := hostFile(t, "/tmp"), hostFile(t, "/tmp")
	writable = filepath.Dir(file)
	require.NoError(t, tc.Start(t.Context()))
	require.Empty(t, tc.call("n1", "write "+file+" ! never"))
	require.Contains(t, tc.call("n1", "write "+other+" ! never"), "read-only file system")
	content, _ := os.ReadFile(file)
	require.Equal(t, "mine!", string(content))

	for path, want := range map[string]string{
		"/": "would hide the node's disk", tc.dir: "overlaps with the run's files",
		filepath.Join(tc.cfg.Dir, "n1"): "overlaps with the run's files", file + ".missing": "want one that exists",
	} {
		writable = path
		require.ErrorContains(t, tc.place.Restart(t.Context(), "n1"), want)
	}
}

func TestDeniedWriteIsAnErrorThatNamesTheKey(t *testing.T) {
	const want = "node n1 tried to write outside its own directories.*writable.*"
	file := hostFile(t, "/tmp")
	for _, configure := range []func(*target.Process){
		func(p *target.Process) { p.Args, p.Env = []string{"overwrite"}, []string{"FILE=" + file} },
		func(p *target.Process) { p.Format, p.Env = []string{"overwrite"}, []string{"FILE=" + file} },
	} {
		err := newTestCluster(t, 1, configure).Start(t.Context())
		require.Error(t, err)
		require.Regexp(t, want+file, err.Error())
	}

	tc := startTestCluster(t, 1)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	tc.call("n1", "print READONLY You can't write against a read-only replica")
	require.NoError(t, tc.Watch(ended))
	tc.call("n1", "print java.io.IOException: Read-only file system")
	for _, ctx := range []context.Context{t.Context(), ended} {
		err := tc.Watch(ctx)
		require.Error(t, err, "a server that goes on has no verdict either")
		require.Regexp(t, want, err.Error())
	}
}
