package datadirs

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/output/secret"
)

// host runs start.sh as one user. The test owns every file and process that a server tries to change.
type host struct {
	*testing.T
	user       *syscall.Credential // nil for the test's own
	temp, home string              // below /tmp, and elsewhere
}

// forEachUser runs a test as the current user, and if that is root, also without privileges.
func forEachUser(t *testing.T, test func(host)) {
	users := map[string]*syscall.Credential{"current user": nil}
	if os.Geteuid() == 0 {
		users["nobody"] = &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	for name, user := range users {
		t.Run(name, func(t *testing.T) {
			h := host{T: t, user: user}
			h.temp, h.home = h.newDir("/tmp"), h.newDir("/var/tmp")
			probe := h.shell("PATH=$PATH:/usr/sbin:/sbin unshare --map-root-user --net --pid --fork --mount-proc ip link")
			if output, err := probe.CombinedOutput(); err != nil {
				require.NotEqual(t, "true", os.Getenv("CI"), "%v: %s", err, output)
				t.Skipf("SKIPPED, NOT TESTED: cannot create namespaces: %v: %s", err, output)
			}
			test(h)
		})
	}
}

func (h host) newDir(parent string) string {
	dir, err := os.MkdirTemp(parent, "assay-test-")
	require.NoError(h, err)
	h.Cleanup(func() { require.NoError(h, os.RemoveAll(dir)) })
	if h.user != nil {
		require.NoError(h, os.Chown(dir, int(h.user.Uid), int(h.user.Gid)))
	}
	return dir
}

func (h host) shell(script string) *exec.Cmd {
	cmd := exec.CommandContext(h.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = h.temp, []string{"PATH=/usr/bin:/bin", "HOME=" + h.home, "TMPDIR=" + h.home, "TEMP=" + h.temp}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: h.user, Setpgid: true}
	return cmd
}

func (h host) run(script string) string {
	output, err := h.shell(script).CombinedOutput()
	require.NoError(h, err, "%s", output)
	return string(output)
}

// unpack creates $TEMP/copy, whose server is a shell script in $TEMP. change, if not nil, adjusts its start.
func (h host) unpack(server string, secrets *secret.Set, change func(*Start)) {
	program := filepath.Join(h.temp, "server")
	require.NoError(h, os.WriteFile(program, []byte("#!/bin/sh\n"+server), 0o755))
	start, dir := startWith(h.T, map[string]string{"log": "saved\n"})
	require.NoError(h, os.Chmod(dir, 0o700))
	start.WorkDir, start.Hosts, start.Command = "/run/node/data", map[string]string{"n1": "10.66.0.1"}, []string{program}
	if change != nil {
		change(&start)
	}
	s, archive := NewStore(h.TempDir()), new(bytes.Buffer)
	defer s.Close()
	require.NoError(h, s.Add(start).WriteArchive(archive, secrets))
	tar := h.shell("mkdir copy && tar -xzf - -C copy")
	tar.Stdin = archive
	require.NoError(h, tar.Run())
}

func TestScriptProtectsTheHost(t *testing.T) {
	forEachUser(t, func(h host) {
		bystander := h.shell("exec cat")
		input, err := bystander.StdinPipe()
		require.NoError(h, err)
		require.NoError(h, bystander.Start())
		h.run(`mkdir "$TEMP/state" "$HOME/logs" && echo host | tee "$TEMP/state/file" "$HOME/file" "$HOME/logs/file"`)
		h.unpack(fmt.Sprintf(`set -e
			! kill %d 2>/dev/null || echo "killed a process"
			! rm "$HOME/file" 2>/dev/null || echo "removed a file"
			[ ! -w /proc/sys/vm/swappiness ] || echo "may change the kernel's settings"
			rm -r "$TEMP/state" && mkdir "$TEMP/state" && mktemp >/dev/null
			echo server >>"$HOME/logs/file" && echo server >>log && cat "$HOME/logs/file"`, bystander.Process.Pid),
			nil, func(s *Start) { s.Writable = []string{h.home + "/logs", h.home + "/missing"} })

		require.Equal(h, "host\nserver\n", h.run("sh copy/start.sh"))
		require.Equal(h, "host\nhost\nhost\n", h.run(`cat "$TEMP/state/file" "$HOME/file" "$HOME/logs/file"`))
		require.Equal(h, "saved\nserver\n", h.run("cat copy/data/log"))
		require.NoError(h, input.Close())
		require.NoError(h, bystander.Wait())
	})
}

// In a user namespace, a mount below /tmp rules out an overlay, and flags such as noexec cannot be dropped.
func TestScriptProtectsOtherMounts(t *testing.T) {
	forEachUser(t, func(h host) {
		h.unpack(`for dir in "$TEMP/mount" "$HOME/disk 1"; do cat "$dir/file"; rm "$dir/file" 2>/dev/null; done; mktemp >/dev/null`, nil, nil)
		output := h.run(`unshare --map-root-user --mount sh -ec '
			for dir in "$TEMP/mount" "$HOME/disk 1"; do
				mkdir "$dir" && mount --no-mtab -t tmpfs -o nosuid,noexec,noatime tmpfs "$dir" && echo host >"$dir/file"
			done
			sh copy/start.sh
			cat "$TEMP/mount/file" "$HOME/disk 1/file"'`)
		require.Equal(h, "host\nhost\nhost\nhost\n", output)
	})
}

func TestScriptKeepsTheServersSignalsAndExitCode(t *testing.T) {
	forEachUser(t, func(h host) {
		h.unpack(`kill -INT $$; exit 1`, nil, nil)
		require.Contains(h, h.run(`sh copy/start.sh || echo "code $?"`), "code 130\n")
	})
}

func TestSignalToTheScriptEndsAllProcesses(t *testing.T) {
	forEachUser(t, func(h host) {
		h.unpack(`trap '' INT TERM; setsid sleep 3600 & echo started; wait`, nil, nil)
		for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL} {
			script := h.shell("exec env --default-signal sh copy/start.sh")
			output, err := script.StdoutPipe()
			require.NoError(h, err)
			require.NoError(h, script.Start())
			line, err := bufio.NewReader(output).ReadString('\n')
			require.NoError(h, err)
			require.Equal(h, "started\n", line)

			receiver := script.Process.Pid
			if signal == syscall.SIGINT { // a terminal sends it to the process group
				receiver = -receiver
			}
			require.NoError(h, syscall.Kill(receiver, signal))
			_, err = io.ReadAll(output) // returns once no process has the pipe
			require.NoError(h, err)
			require.Error(h, script.Wait())
		}
	})
}

func TestScriptTakesSecretsFromTheEnvironment(t *testing.T) {
	forEachUser(t, func(h host) {
		const key = "it's the key"
		secrets := new(secret.Set)
		secrets.AddVariable("MASTER_KEY", key)
		h.unpack(`echo "$KEY, $1"`, secrets, func(s *Start) { s.Env, s.Command = []string{"KEY=" + key}, append(s.Command, "--key="+key) })
		require.NotContains(h, h.run("cat copy/start.sh"), "the key")
		require.Contains(h, h.run("! sh copy/start.sh"), "MASTER_KEY")
		require.Equal(h, "a b, --key=a b\n", h.run("MASTER_KEY='a b' sh copy/start.sh"))
	})
}
