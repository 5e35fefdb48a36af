//go:build unix

package local

import (
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/process/osproc"
)

func (tc *testCluster) pause(n harness.NodeID) harness.Undo {
	tc.t.Helper()
	undo, err := tc.cluster.Pause(tc.t.Context(), n)
	require.NoError(tc.t, err)
	return undo
}

func TestPause(t *testing.T) {
	tc := startTestCluster(t, 2)
	begin := time.Now()
	thaw := tc.pause("n1")
	require.False(t, tc.responds("n1"))
	tc.call("n2", request{Op: "ping"})
	effect := tc.heal(thaw)
	require.GreaterOrEqual(t, effect.Count, int64(300), "the effect counts milliseconds")
	require.LessOrEqual(t, effect.Count, time.Since(begin).Milliseconds())
	require.Regexp(t, `^n1 frozen for \d+ms$`, effect.Text)
	tc.call("n1", request{Op: "ping"})
}

func TestPausesOverlap(t *testing.T) {
	tc := startTestCluster(t, 1)
	first, second := tc.pause("n1"), tc.pause("n1")
	require.Positive(t, tc.heal(first).Count)
	require.False(t, tc.responds("n1"), "the second pause is still active")
	require.Positive(t, tc.heal(second).Count)
	tc.call("n1", request{Op: "ping"})
}

// A pause does not count as effective if an external SIGCONT resumes the process.
func TestPauseDetectsExternalResume(t *testing.T) {
	tc := startTestCluster(t, 1)
	thaw := tc.pause("n1")
	require.NoError(t, syscall.Kill(tc.process("n1").PID, syscall.SIGCONT))
	tc.call("n1", request{Op: "ping"})
	require.Equal(t, harness.Effect{Text: "n1 was not frozen"}, tc.heal(thaw))
}

func TestPauseDetectsTemporaryResume(t *testing.T) {
	tc := startTestCluster(t, 1)
	pid := tc.process("n1").PID
	if _, ok := osproc.ContextSwitches(pid); !ok {
		require.NotEqual(t, "linux", runtime.GOOS, "Linux must report context switches")
		t.Skip("SKIPPED, NOT TESTED: this system does not report context switches")
	}
	thaw := tc.pause("n1")
	require.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
	tc.call("n1", request{Op: "ping"})
	require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	require.Eventually(t, func() bool { stopped, _ := osproc.Stopped(pid); return stopped }, testTimeout, time.Millisecond)
	effect := tc.heal(thaw)
	require.Zero(t, effect.Count)
	require.Regexp(t, `^n1 ran \d+ times while it should have been frozen$`, effect.Text)
}

func TestKillEndsPause(t *testing.T) {
	tc := startTestCluster(t, 1)
	thaw := tc.pause("n1")
	require.False(t, tc.responds("n1"))
	require.Equal(t, int64(1), tc.kill("n1").Count)
	tc.boot("n1")
	thawSecond := tc.pause("n1")
	effect := tc.heal(thaw)
	require.GreaterOrEqual(t, effect.Count, int64(300))
	require.Regexp(t, `^n1 frozen for \d+ms until it was killed$`, effect.Text)
	require.False(t, tc.responds("n1"), "the new process is still paused")
	tc.heal(thawSecond)
	tc.call("n1", request{Op: "ping"})
}

func TestShutdownKillsPausedNode(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.cluster.Patience = 50 * time.Millisecond
	thaw := tc.pause("n1")
	effect, err := tc.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Contains(t, effect.Text, "and was killed", "a frozen process handles no signal")
	require.Contains(t, tc.heal(thaw).Text, "until it was killed")
}

func TestPauseHasNoEffectOnDeadNode(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.kill("n1")
	thaw := tc.pause("n1")
	tc.boot("n1")
	require.Zero(t, tc.heal(thaw))
	tc.call("n1", request{Op: "ping"})
}

func TestPauseDetectsUnexpectedExit(t *testing.T) {
	tc := startTestCluster(t, 1)
	thaw := tc.pause("n1")
	p := tc.process("n1")
	require.NoError(t, syscall.Kill(p.PID, syscall.SIGKILL)) // an external kill
	require.NoError(t, p.Await(t.Context()))
	require.Equal(t, harness.Effect{Text: "n1 exited while it should have been frozen: signal: killed"}, tc.heal(thaw))
	tc.boot("n1")
	thawSecond := tc.pause("n1")
	require.False(t, tc.responds("n1"), "the new process is frozen, too")
	require.Positive(t, tc.heal(thawSecond).Count)
	tc.call("n1", request{Op: "ping"})
}
