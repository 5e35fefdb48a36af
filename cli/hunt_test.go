package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/internal/testing/trials"
)

func runHunt(t *testing.T, args string) (r hunt.Result) {
	out := runCLI(t, strings.Fields("hunt --json "+args)...)
	require.NoError(t, json.Unmarshal([]byte(out.stdout), &r), out.stderr)
	require.NotContains(t, out.stdout, "null")
	require.Equal(t, out.code, r.Exit)
	return r
}

func TestHuntInTheSimulation(t *testing.T) {
	t.Chdir(t.TempDir())
	r := runHunt(t, "--mode isr,dledger --workload log --seed 1 --seeds 2 --time 6s --rate 40 --junit hunt/junit.xml")
	require.Empty(t, r.Error)
	require.Empty(t, r.Groups)
	require.NotEmpty(t, r.Rules)
	require.NotEmpty(t, r.NeverReached)
	require.Len(t, r.Configurations, 2)
	for _, c := range r.Configurations {
		require.Equal(t, 1, c.Runs.Total)
	}
	require.FileExists(t, "hunt/junit.xml")
	require.Contains(t, runHunt(t, "").Error, "is not empty")
}

func TestHuntRejectsBadFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	for args, want := range map[string]string{
		"--compose compose.yaml": "destroys data", "--shard 5/4": "bad --shard", "--budget 10": "with its unit",
		"--jobs 0": "--jobs 0", "--seeds 0": "--seeds 0", "--mode=": "--mode is empty", "--target nat": "unknown target",
		"--fail-on loss": "--fail-on", "--fail-on= --junit hunt/junit.xml": "--fail-on is empty",
		"--junit missing/junit.xml": "--junit", "--program server": "no configurable executable",
	} {
		r := runHunt(t, args)
		require.Equal(t, judge.ExitError, r.Exit, args)
		require.Contains(t, r.Error, want)
		require.NoDirExists(t, "hunt")
	}
}

func TestHuntKeepsARunForEachExemption(t *testing.T) {
	trials.Integration(t, "long hunt")
	t.Chdir(t.TempDir())
	r := runHunt(t, "--mode master-slave --workload log --set replication=async --set flush=async --seed 1 --seeds 4 --time 20s --rate 40")
	require.NotEmpty(t, r.Exemptions)
	index, err := os.ReadFile("hunt/index.html")
	require.NoError(t, err)
	for _, use := range r.Exemptions {
		run := r.ExemptionRuns[use.Name].Run
		require.Contains(t, string(index), `href="`+run+`/report.html"`)
		require.Contains(t, runCLI(t, "check", "--json", "hunt/"+run).stdout, `"name":"`+use.Name+`"`)
	}
}

func TestRunSaysThatASymptomDidNotRecur(t *testing.T) {
	t.Chdir(t.TempDir())
	run := strings.Fields("run --nemesis none --time 2s --rate 40 --seed 1 --symptom")
	out := runCLI(t, append(run, "stall-1a2b3c4d")...)
	require.Equal(t, judge.ExitValid, out.code)
	require.Contains(t, out.stdout, "stall-1a2b3c4d did not recur\n")
	for _, bad := range []string{"", "stall"} {
		out = runCLI(t, append(run, bad)...)
		require.Equal(t, judge.ExitError, out.code)
		require.Contains(t, out.stderr, "want the ID")
	}
}
