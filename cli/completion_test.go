package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/systems"
)

// complete returns what a shell receives for a line: the candidates, and then cobra's directive.
func complete(t *testing.T, line string) []string {
	t.Helper()
	var out strings.Builder
	a := &app{catalog: systems.Catalog(), stdout: &out, stderr: io.Discard}
	require.Zero(t, a.execute(t.Context(), strings.Split(cobra.ShellCompNoDescRequestCmd+" "+line, " ")), line)
	return strings.Fields(out.String())
}

func TestCompletion(t *testing.T) {
	const files, noFiles, noSpace = ":0", ":4", ":6"
	for _, c := range []struct{ line, want, not string }{
		{"", "run", "agent"},
		{"run --ne", "--nemesis", "--nodes"},
		{"list ", "faults", files},
		{"run --target ", "kafka", files},
		{"run --target ./", files, "kafka"},
		{"run --mode=", "isr", files},
		{"run --target kafka@4.1.0 --mode ", "kraft", "dledger"},
		{"run --target nope --mode ", noFiles, "isr"},
		{"run --target nope --nemesis ", "none", "kill"},
		{"run --target nope --set ", noSpace, "acks="},
		{"compare --mode isr,d", "isr,dledger", "dledger"},
		{"run --env ", "external", files},
		{"hunt --env ", "docker", "external"},
		{"matrix --env ", "docker", "external"},
		{"hunt --workload log,t", "log,txn", "txn"},
		{"run --nemesis ", "swarm", "kill:leader"},
		{"run --env local --nemesis p", "pause", "power"},
		{"run --nemesis pause,kill:l", "pause,kill:leader", "pause,kill:all"},
		{"run --nemesis kill@", "kill@led", "kill@leader"},
		{"run --nemesis partition:leader/", "partition:leader/alone", files},
		{"run --mode isr --set ", "min.insync.replicas=", "replication="},
		{"run --set replication=", "replication=sync", noSpace},
		{"run --keep ", "always", "AGE"},
		{"run --plan fig", "figure-8", files},
		{"run --nodes ", noFiles, files},
		{"run --junit ", files, noFiles},
		{"show ", files, noFiles},
		{"findings run nats-", "nats-6888", files},
		{"bisect --finding ", "nats-6888", files},
		{"fixed --class ", "lost-write", files},
		{"fixed --", "--bad", "--nemesis"},
		{"fixed --bad a -- --", "--nemesis", "--good"},
		{"matrix --rows VMS", "VMS-04", "VKF-02"},
		{"explain never", "never-copied", "lost-write"},
	} {
		got := complete(t, c.line)
		assert.Contains(t, got, c.want, c.line)
		assert.NotContains(t, got, c.not, c.line)
	}
}

func TestCompletionScripts(t *testing.T) {
	for shell, want := range map[string]string{"bash": "-F __start_assay assay", "zsh": "#compdef assay", "fish": "complete -c assay"} {
		require.Contains(t, runCLI(t, "completion", shell).stdout, want)
	}
	for shell, correction := range map[string]string{"bash": `//\\,/,}`, "zsh": "'^-[^=]*='", "fish": "'^-[^=]*='"} {
		require.Contains(t, runCLI(t, "completion", shell).stdout, correction, "cobra's script has changed")
	}
	r := runCLI(t, "completion", "csh")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, `unknown shell "csh"`)
}
