package local

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

func TestCrashBehindAScriptIsReported(t *testing.T) {
	// The server is a shell under another name.
	const server = `./server -c 'trap "kill -SEGV $$" TERM; "$@" & wait' server "$@"`
	for name, script := range map[string]string{
		"plain":           server + "; exit 0",
		"trap that waits": `trap 'kill $pid; wait $pid; exit 0' TERM; ` + server + " & pid=$!; wait",
	} {
		t.Run(name, func(t *testing.T) {
			probes := newProbeSystem(1)
			probes.configureNode = func(_ harness.NodeID, p *target.Process, _ *config) {
				script := "ulimit -c 0; ln -s /bin/sh server; " + script
				p.Program, p.Args = "/bin/sh", append([]string{"-c", script, "sh", p.Program}, p.Args...)
			}
			tc := newTestCluster(t, probes)
			require.NoError(t, tc.cluster.Start(t.Context()))
			var crashes []int
			tc.cluster.OnExit(func(e harness.Exit) { crashes = append(crashes, e.Status) })
			effect, err := tc.cluster.Shutdown(t.Context(), "n1")
			require.NoError(t, err)
			require.Regexp(t, "exit code 139$", effect.Text)
			require.Equal(t, []int{139}, crashes)
		})
	}
}

func TestKillByAScriptIsReported(t *testing.T) {
	// The server handles SIGTERM, but does not exit.
	const script = `ln -s /bin/sh server; trap 'kill $pid; sleep 0.2; kill -9 $pid; wait; exit 0' TERM
		./server -c 'trap : TERM; "$@" & while :; do wait; done' server "$@" & pid=$!; wait`
	probes := newProbeSystem(1)
	probes.configureNode = func(_ harness.NodeID, p *target.Process, _ *config) {
		p.Program, p.Args = "/bin/sh", append([]string{"-c", script, "sh", p.Program}, p.Args...)
	}
	tc := newTestCluster(t, probes)
	require.NoError(t, tc.cluster.Start(t.Context()))
	effect, err := tc.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Regexp(t, "^n1 was killed .* after SIGTERM, but not by assay, exit code 137$", effect.Text)
}
