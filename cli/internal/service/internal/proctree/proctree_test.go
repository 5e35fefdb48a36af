//go:build linux || darwin

package proctree

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/osproc"
)

const roleEnv = "PROCTREE_TEST_ROLE"

// TestMain lets the test binary act as a wrapper's child, which prints its PID and waits.
func TestMain(m *testing.M) {
	switch os.Getenv(roleEnv) {
	case "":
		os.Exit(m.Run())
	case "detached":
		_, _ = syscall.Setsid()
	}
	fmt.Println(os.Getpid())
	time.Sleep(time.Hour)
}

func startWrapper(t *testing.T, role string) (tree *Tree, child int) {
	cmd := exec.Command("/bin/sh", "-c", `"$0" & wait`, os.Args[0])
	out, in := io.Pipe()
	cmd.Env, cmd.Stdout = append(os.Environ(), roleEnv+"="+role), in
	tree, err := Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tree.Close()) })
	_, err = fmt.Fscanln(out, &child)
	require.NoError(t, err)
	require.True(t, tree.Scan())
	return tree, child
}

func awaitPaused(t *testing.T, pid int, want bool) {
	require.Eventually(t, func() bool {
		stopped, known := osproc.Stopped(pid)
		return known && stopped == want
	}, time.Minute, time.Millisecond)
}

func TestSignalsReachDescendants(t *testing.T) {
	for _, role := range []string{"attached", "detached"} {
		tree, child := startWrapper(t, role)
		tree.Pause()
		awaitPaused(t, child, true)
		tree.Resume()
		awaitPaused(t, child, false)
		tree.Pause()
		require.NoError(t, tree.Close())
		require.False(t, osproc.Alive(child), role)
	}
}

func TestWatchdogKillsWhenItsParentDies(t *testing.T) {
	tree, child := startWrapper(t, "detached")
	tree.Pause()
	require.NoError(t, tree.toWatchdog.Close()) // as the kernel does at the parent's exit
	require.Eventually(t, func() bool { return !osproc.Alive(child) }, time.Minute, time.Millisecond)
}
