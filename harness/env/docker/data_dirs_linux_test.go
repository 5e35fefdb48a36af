package docker

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/program/programtest"
)

// The server refuses its own stale lock, and removes it. Only a copy from before that start can fail again,
// and only if the image's user owns it.
const staleLockTarget = `
protocol: redis
guarantee: leader-flushed
nodes: 1
image: %s
command: sh {{.config}}/server.sh
env: {REASON: '{{env "STALE_REASON"}}'}
files:
  server.sh: |
    cd {{.data}}
    read -r name </proc/sys/kernel/hostname
    [ -e /sys/class/net/eth0 ] || name="$name, without a network"
    if [ -e lock ]; then rm lock && echo "ERROR $REASON on $name"; exit 1; fi
    : >lock; sync lock .
    exec redis-server --protected-mode no --bind {{.host}} --port {{.ports.client}} --appendonly yes --appendfsync always
`

func TestPrintedCommandRepeatsAFailedStart(t *testing.T) {
	image := buildHostImage(t, "USER 1000\n", "sh", "rm", "sync", "redis-server")
	dir := writeTree(t, map[string]string{
		"target.yaml": fmt.Sprintf(staleLockTarget, image),
		"plan.yaml":   "strikes:\n  - {fault: power, at: 500ms, for: 200ms}\n",
	})
	run := func(program string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "TMPDIR="+dir, "STALE_REASON=stale lock")
		output, err := cmd.CombinedOutput()
		require.Error(t, err, "%s", output)
		return string(output)
	}
	summary := run(programtest.Assay(t), "run", "--env", "docker", "--target", "target.yaml", "--plan", "plan.yaml",
		"--time", "1s", "--rate", "20")
	command := regexp.MustCompile(`(?m)d=\$\(mktemp.*start\.sh"$`).FindString(summary)
	require.NotEmpty(t, command, summary)
	require.Equal(t, "ERROR stale lock on n1, without a network\n", run("sh", "-c", command))
	require.Empty(t, runDocker(t, "ps --all --quiet --filter ancestor=%s", image))
}
