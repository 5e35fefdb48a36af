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

	"github.com/assay-project/assay/internal/trials"
)

// supervisorOf returns the supervisor whose disks are below a directory; 0 if there is none.
func supervisorOf(dir string) int { return agentOf(dir, "room") }

func agentOf(dir, command string) int {
	for _, p := range users(dir) {
		if line, _ := os.ReadFile("/proc/" + p + "/cmdline"); bytes.HasSuffix(line, []byte("agent\x00"+command+"\x00")) {
			pid, _ := strconv.Atoi(p)
			return pid
		}
	}
	return 0
}

// However a run ends in the middle of its faults, no process, mount or disk stays. A dead
// supervisor is an error of the harness, and no accusation.
func TestNothingIsLeft(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	for name, way := range map[string]struct {
		end  func(assay, supervisor int) error
		exit int
		says string
	}{
		"Ctrl-C":                    {func(assay, _ int) error { return syscall.Kill(-assay, syscall.SIGINT) }, 2, "interrupted"},
		"kill -9 of assay":          {func(assay, _ int) error { return syscall.Kill(assay, syscall.SIGKILL) }, -1, ""},
		"kill -9 of the supervisor": {func(_, supervisor int) error { return syscall.Kill(supervisor, syscall.SIGKILL) }, 1, "the node supervisor has exited"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, temporary := t.TempDir(), t.TempDir()
			plan := filepath.Join(t.TempDir(), "plan.json")
			require.NoError(t, os.WriteFile(plan, []byte(`{"strikes": [
				{"id": 1, "fault": "slowdisk", "nodes": ["n1"], "for_ns": 500000000000},
				{"id": 2, "fault": "slow", "nodes": ["n3"], "for_ns": 500000000000},
				{"id": 3, "fault": "pause", "nodes": ["n2"], "at_ns": 200000000, "for_ns": 500000000000}]}`), 0o644))
			var out bytes.Buffer
			ctx, cancel := context.WithTimeout(t.Context(), 2*patient)
			defer cancel()
			cmd := exec.CommandContext(ctx, os.Getenv(assayVar), "run", "--env", "linux", "--set", "flush=sync", "--time", "10m", "--plan", plan, "--store", store)
			cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "TMPDIR="+temporary), &out, &out
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			require.NoError(t, cmd.Start())
			require.Eventually(t, func() bool {
				histories, _ := filepath.Glob(store + "/*/history.jsonl")
				return slices.ContainsFunc(histories, func(file string) bool {
					text, _ := os.ReadFile(file)
					return strings.Contains(string(text), `"pause"`)
				})
			}, patient, 10*time.Millisecond)
			supervisor := supervisorOf(store)
			require.NotZero(t, supervisor)

			require.NoError(t, way.end(cmd.Process.Pid, supervisor))
			cmd.Wait()
			require.Equal(t, way.exit, cmd.ProcessState.ExitCode(), out.String())
			require.Contains(t, out.String(), way.says)
			require.Eventually(t, func() bool {
				disks, _ := filepath.Glob(store + "/*/disks")
				return len(disks) == 0 && len(users(store)) == 0 && syscall.Kill(supervisor, 0) != nil
			}, patient, 10*time.Millisecond)
			left, err := os.ReadDir(temporary)
			require.NoError(t, err)
			require.Empty(t, left)
		})
	}
}

// A node ends with its init, also while it is frozen, and it can start again.
func TestAKilledInit(t *testing.T) {
	r := startRig(t, 1)
	r.ask("n1", "write f cached never")
	heal := r.on(r.Pause(t.Context(), "n1"))
	first := agentOf(r.cfg.Dir, "init")
	require.NotZero(t, first)
	require.NoError(t, syscall.Kill(first, syscall.SIGKILL))
	require.Eventually(t, func() bool { _, down := r.Down("n1"); return down }, patient, time.Millisecond)
	require.Contains(t, heal(), "until it was killed")
	require.NoError(t, r.Boot(t.Context(), "n1"))
	require.Equal(t, "cached", r.ask("n1", "read f"))
}
