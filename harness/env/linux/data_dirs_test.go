//go:build linux

package linux_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// The server refuses its own stale lock, and removes it. Only a copy from before that start can fail again.
const staleLockTarget = `
protocol: redis
guarantee: leader-flushed
nodes: 1
command: sh {{.config}}/server.sh
files:
  server.sh: |
    if [ -e {{.data}}/lock ]; then rm {{.data}}/lock; echo "ERROR stale lock on $(hostname)"; exit 1; fi
    touch {{.data}}/lock
    exec redis-server --protected-mode no --port {{.ports.client}} --dir {{.data}} --appendonly yes --appendfsync always
`

func TestPrintedCommandRepeatsAFailedStart(t *testing.T) {
	trials.Integration(t, "needs --env linux, redis-server, unshare and ip")
	t.Parallel()
	dir := t.TempDir()
	run := func(program string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "TMPDIR="+dir)
		output, err := cmd.CombinedOutput()
		require.Error(t, err, "%s", output)
		return string(output)
	}
	const plan = "strikes:\n  - {fault: kill, at: 500ms, for: 200ms}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "target.yaml"), []byte(staleLockTarget), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "plan.yaml"), []byte(plan), 0o600))
	summary := run(programtest.Assay(t), "run", "--env", "linux", "--target", "target.yaml", "--plan", "plan.yaml",
		"--time", "1s", "--rate", "20", "--store", "the user's: runs")
	command := regexp.MustCompile(`(?m)d=\$\(mktemp.*start\.sh"$`).FindString(summary)
	require.NotEmpty(t, command, summary)
	for range 2 { // each start gets a new copy
		require.Equal(t, "ERROR stale lock on n1\n", run("sh", "-c", command))
	}
}
