//go:build linux

package linux

import (
	"errors"
	"fmt"
	"io/fs"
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
			files := []string{hostFile(t, "/var/tmp"), hostFile(t, "/dev/shm")}
			socket := files[0] + ".sock"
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
			otherLog, otherDisk := fleet.LogPath(tc.cfg.LogDir, "n2"), filepath.Join(tc.cfg.Dir, "n2", "added")
			tc.call("n1", "write "+otherLog+" forged never")
			tc.call("n1", "write "+otherDisk+" forged never")
			output, _ := os.ReadFile(otherLog)
			require.Equal(t, "starting\n", string(output))
			require.NoFileExists(t, otherDisk)
			for _, path := range []string{"/etc/hosts", "/dev", "/sys/kernel", "/proc/sys/kernel/domainname", "/proc/1/root/var/tmp"} {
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

func TestWritesBelowTheHostsTempDirectoriesStayPrivate(t *testing.T) {
	for _, user := range []string{"", "65534"} {
		t.Run("user="+user, func(t *testing.T) {
			small, large := hostFile(t, "/tmp"), hostFile(t, "/tmp")
			for i := range 100 {
				require.NoError(t, os.WriteFile(fmt.Sprint(large, i), nil, 0o644))
			}
			require.NoError(t, os.Chmod(small, 0o644))
			require.NoError(t, os.Chmod(filepath.Dir(small), 0o755))
			require.NoError(t, os.WriteFile(small+".lock", nil, 0o644))
			require.NoError(t, os.WriteFile(small+".secret", []byte("secret"), 0o600))
			require.NoError(t, os.WriteFile(small+".conf", []byte("old"), 0o644))
			if user != "" { // as the server left it; only root can, and only root needs it
				_ = errors.Join(os.Chown(small, 65534, 65534), os.Chown(small+".lock", 65534, 65534))
			}
			tc := newTestCluster(t, 2, func(p *target.Process) { p.User = user })
			require.NoError(t, tc.Start(t.Context()))
			for _, file := range []string{small, large} {
				require.Empty(t, tc.call("n1", "write "+file+" ! never"))
				require.Empty(t, tc.call("n1", "write "+file+".new own never"))
			}
			require.Empty(t, tc.call("n1", "rename "+small+".lock "+small+".moved"))
			require.NoError(t, os.WriteFile(small+".conf", []byte("new"), 0o644))
			require.NoError(t, os.WriteFile(small+".log", make([]byte, 2<<20), 0o644)) // growth must hide no other file
			tc.powerCycle("n1")
			for _, file := range []string{small, large} {
				require.Equal(t, "mine! own", tc.call("n1", "read "+file)+" "+tc.call("n1", "read "+file+".new"))
				require.Equal(t, "mine", tc.call("n2", "read "+file))
				content, _ := os.ReadFile(file)
				require.Equal(t, "mine", string(content))
				require.NoFileExists(t, file+".new")
			}
			require.Contains(t, tc.call("n1", "read "+small+".lock"), "no such file")
			require.Equal(t, "new", tc.call("n1", "read "+small+".conf"))
			isOtherUser := user != "" && os.Geteuid() == 0
			require.Equal(t, !isOtherUser, tc.call("n1", "read "+small+".secret") == "secret")
			require.NoError(t, filepath.WalkDir(tc.cfg.Dir, func(path string, _ fs.DirEntry, _ error) error {
				if filepath.Base(path) == filepath.Base(small)+".secret" {
					content, _ := os.ReadFile(path)
					require.Empty(t, content, "a private file must not be copied into the run")
				}
				return nil
			}))
		})
	}
}

func TestNodeReachesOnlyItsOwnAndWritableSockets(t *testing.T) {
	hidden, shared := filepath.Dir(hostFile(t, "/var/tmp")), filepath.Dir(hostFile(t, "/var/tmp"))
	tc := newTestCluster(t, 1, func(p *target.Process) { p.Writable = []string{shared} })
	listen := func(path string) {
		listener, err := net.Listen("unix", path)
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
	}
	t.Chdir(hidden)
	listen("relative")
	listen(shared + "/socket")
	require.NoError(t, tc.Start(t.Context()))
	listen(hidden + "/later")
	require.Empty(t, tc.call("n1", "connect "+shared+"/socket"))
	require.Empty(t, tc.call("n1", "bind /tmp/own"))
	require.Empty(t, tc.call("n1", "connect /tmp/own"))
	for _, socket := range []string{hidden + "/relative", hidden + "/later"} {
		require.Equal(t, machine.CanDenySockets(), strings.Contains(tc.call("n1", "connect "+socket), "permission denied"), socket)
	}
	require.Empty(t, tc.call("n1", "rename etc/given moved"), "Landlock forbids that by default")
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
	file, other := hostFile(t, "/tmp"), hostFile(t, "/var/tmp")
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

func TestFailedStartNamesTheKeyWritable(t *testing.T) {
	file := hostFile(t, "/var/tmp")
	for command, want := range map[string]string{
		"overwrite": "node n1 tried to write to the host's files.*writable.*" + file,
		"fail":      "my last words$",
	} {
		for _, configure := range []func(*target.Process){
			func(p *target.Process) { p.Args, p.Env = []string{command}, []string{"FILE=" + file} },
			func(p *target.Process) { p.Format, p.Env = []string{command}, []string{"FILE=" + file} },
		} {
			err := newTestCluster(t, 1, configure).Start(t.Context())
			require.Error(t, err)
			require.Regexp(t, want, err.Error())
		}
	}
}

func TestDeniedWriteIsFoundInTheOutput(t *testing.T) {
	for line, isDenied := range map[string]bool{
		"java.io.IOException: Read-only file system": true,
		"{error,erofs}":                          true,
		"cannot create recovery lock (errno 30)": true,
		"open: errno=30":                         true,
		"open: errno=300":                        false,
		"READONLY You can't write against a read-only replica.": false,
	} {
		tc := newIdleTestCluster(t, 2, nil)
		require.NoError(t, os.MkdirAll(tc.cfg.LogDir, 0o755))
		require.NoError(t, os.WriteFile(fleet.LogPath(tc.cfg.LogDir, "n2"), []byte("starting\n"+line+"\n"), 0o644))
		n, report := tc.DeniedWrite()
		require.Equal(t, isDenied, n == "n2" && report == line, line)
	}
}
