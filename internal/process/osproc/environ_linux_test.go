package osproc

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// startScript runs a shell script in its own process group. The script finds its own text in $0. Its processes
// carry the returned setting, which is too long for one read.
func startScript(t *testing.T, script string) (pid int, setting string) {
	t.Helper()
	setting = childEnv + "=" + t.Name() + strconv.Itoa(os.Getpid()) + strings.Repeat("x", 10_000)
	cmd := exec.Command("/bin/sh", "-c", script, script)
	cmd.Env = []string{setting}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)) // a container's init may not reap orphans
	require.NoError(t, cmd.Start())
	pid = cmd.Process.Pid
	var reaper sync.WaitGroup
	reaper.Go(func() {
		for {
			if _, err := syscall.Wait4(-pid, nil, 0, nil); errors.Is(err, syscall.ECHILD) {
				return
			}
		}
	})
	t.Cleanup(func() {
		require.NoError(t, syscall.Kill(-pid, syscall.SIGKILL))
		reaper.Wait()
		require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0))
	})
	return pid, setting
}

func TestEnvironmentIsVisibleDuringExec(t *testing.T) {
	pid, setting := startScript(t, `exec /bin/sh -c "$0" "$0"`)
	for i := range 500 {
		require.True(t, HasEnv(pid, setting), "read %d", i)
	}
}

// A daemon starts by forking a child and exiting. These processes do so for as long as the test exists.
func TestWithEnvFindsChildOfProcessThatExitsDuringScan(t *testing.T) {
	_, setting := startScript(t, `kill -0 `+strconv.Itoa(os.Getpid())+` && { /bin/sh -c "$0" "$0" & }`)
	for i := range 20 {
		found, err := WithEnv(setting)
		require.NoError(t, err)
		require.NotEmpty(t, found, "scan %d", i)
	}
}

func TestEmptyEnvironmentIsComplete(t *testing.T) {
	cmd := exec.Command("/bin/sh", "-c", "echo; read line")
	cmd.Env = []string{}
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, in.Close())
		_ = cmd.Wait() // read fails at the end of its input
	})
	_, err = out.Read(make([]byte, 1))
	require.NoError(t, err)
	require.False(t, interruptedByExec(readStat(procDir(cmd.Process.Pid)+"/stat"), 0), "a scan would wait for this process")
}
