package osproc

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// childEnv is the environment variable that makes the test binary block until its standard input is
// closed.
const childEnv = "ASSAY_OSPROC_TEST"

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		_, _ = os.Stdin.Read(make([]byte, 1))
		return
	}
	os.Exit(m.Run())
}

// startChild starts an idle child process.
func startChild(t *testing.T) *exec.Cmd {
	t.Helper()
	exe, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), childEnv+"="+t.Name())
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd
}

// A killed process remains a zombie until its parent reaps it, which may take a long time. Its
// resources must count as abandoned before that.
func TestAKilledProcessIsNotAlive(t *testing.T) {
	cmd := startChild(t)
	pid := cmd.Process.Pid
	require.True(t, Alive(pid))
	require.NoError(t, cmd.Process.Kill())
	require.Eventually(t, func() bool { return !Alive(pid) }, 10*time.Second, time.Millisecond)
	require.NotEmpty(t, StartTime(pid), "the zombie still exists")
	_ = cmd.Wait() // it was killed
	require.False(t, Alive(pid))
	require.True(t, Alive(os.Getpid()))
}

func TestEnvironment(t *testing.T) {
	cmd := startChild(t)
	pid := cmd.Process.Pid
	setting := childEnv + "=" + t.Name()
	if _, err := WithEnv(setting); errors.Is(err, errors.ErrUnsupported) {
		require.NotEqual(t, "linux", runtime.GOOS, "Linux must support WithEnv")
		t.Skip("SKIPPED, NOT TESTED: this system does not show the environment of a process")
	}
	require.True(t, HasEnv(pid, setting))
	require.False(t, HasEnv(pid, childEnv), "only a complete KEY=value matches")
	require.False(t, HasEnv(1<<30, setting))
	found, err := WithEnv(setting)
	require.NoError(t, err)
	require.Equal(t, []int{pid}, found)
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait() // it was killed
	found, err = WithEnv(setting)
	require.NoError(t, err)
	require.Empty(t, found)
}
