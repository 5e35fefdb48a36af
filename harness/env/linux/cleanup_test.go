//go:build linux

package linux

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/trials"
)

// supervisorPID returns the PID of the supervisor whose disks are under dir, or 0 if there is none.
func supervisorPID(dir string) int { return agentPID(dir, "room") }

func agentPID(dir, command string) int {
	for _, p := range processesUsing(dir) {
		if cmdline, _ := os.ReadFile("/proc/" + p + "/cmdline"); bytes.HasSuffix(cmdline, []byte("agent\x00"+command+"\x00")) {
			pid, _ := strconv.Atoi(p)
			return pid
		}
	}
	return 0
}

// A run that is aborted while faults are active leaves no process, mount or disk behind. A dead
// supervisor is reported as a harness error, not as a bug in the system under test.
func TestAbortedRunLeaksNoResources(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	for name, tt := range map[string]struct {
		abort        func(assay, supervisor int) error
		wantExitCode int
		wantOutput   string
	}{
		"Ctrl-C":                    {func(assay, _ int) error { return syscall.Kill(-assay, syscall.SIGINT) }, 2, "interrupted"},
		"kill -9 of assay":          {func(assay, _ int) error { return syscall.Kill(assay, syscall.SIGKILL) }, -1, ""},
		"kill -9 of the supervisor": {func(_, supervisor int) error { return syscall.Kill(supervisor, syscall.SIGKILL) }, 1, "the node supervisor has exited"},
		"last words of the supervisor": { // as on a full disk
			func(_, supervisor int) error { return syscall.Kill(supervisor, syscall.SIGQUIT) }, 1, "the node supervisor has exited: SIGQUIT",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, tmpDir := t.TempDir(), t.TempDir()
			plan := filepath.Join(t.TempDir(), "plan.json")
			require.NoError(t, os.WriteFile(plan, []byte(`{"strikes": [
				{"id": 1, "fault": "slowdisk", "nodes": ["n1"], "for_ns": 500000000000},
				{"id": 2, "fault": "slow", "nodes": ["n3"], "for_ns": 500000000000},
				{"id": 3, "fault": "pause", "nodes": ["n2"], "at_ns": 200000000, "for_ns": 500000000000}]}`), 0o644))
			var out bytes.Buffer
			ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
			defer cancel()
			cmd := exec.CommandContext(ctx, os.Getenv(assayPathEnv), "run", "--env", "linux", "--set", "flush=sync", "--time", "10m", "--plan", plan, "--store", store)
			cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "TMPDIR="+tmpDir), &out, &out
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			require.NoError(t, cmd.Start())
			require.Eventually(t, func() bool {
				histories, _ := filepath.Glob(store + "/*/history.jsonl")
				return slices.ContainsFunc(histories, func(file string) bool {
					text, _ := os.ReadFile(file)
					return strings.Contains(string(text), `"pause"`)
				})
			}, testTimeout, 10*time.Millisecond)
			supervisor := supervisorPID(store)
			require.NotZero(t, supervisor)

			require.NoError(t, tt.abort(cmd.Process.Pid, supervisor))
			cmd.Wait()
			require.Equal(t, tt.wantExitCode, cmd.ProcessState.ExitCode(), out.String())
			require.Contains(t, out.String(), tt.wantOutput)
			require.Eventually(t, func() bool {
				disks, _ := filepath.Glob(store + "/*/disks")
				return len(disks) == 0 && len(processesUsing(store)) == 0 && syscall.Kill(supervisor, 0) != nil
			}, testTimeout, 10*time.Millisecond)
			leftovers, err := os.ReadDir(tmpDir)
			require.NoError(t, err)
			require.Empty(t, leftovers)
		})
	}
}

// A node exits together with its init process, even while it is frozen, and can be restarted.
func TestNodeExitsWhenItsInitIsKilled(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.call("n1", "write f cached never")
	heal := tc.requireInjected(tc.Pause(t.Context(), "n1"))
	initPID := agentPID(tc.cfg.Dir, "init")
	require.NotZero(t, initPID)
	require.NoError(t, syscall.Kill(initPID, syscall.SIGKILL))
	require.Eventually(t, func() bool { _, down := tc.Down("n1"); return down }, testTimeout, time.Millisecond)
	require.Contains(t, heal(), "until it was killed")
	require.NoError(t, tc.Boot(t.Context(), "n1"))
	require.Equal(t, "cached", tc.call("n1", "read f"))
}
