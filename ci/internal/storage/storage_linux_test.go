package storage

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/testing/trials"
)

func run(t *testing.T, dir, workspace string, command ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK="+workspace)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func absolute(t *testing.T, path string) string {
	path, err := filepath.Abs(path)
	require.NoError(t, err)
	return path
}

// buildServer returns a directory with the program raftkv. bug may be empty.
func buildServer(t *testing.T, bug string) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/server")))
	if bug != "" {
		run(t, dir, "off", "git", "apply", absolute(t, "testdata/bugs/"+bug+".patch"))
	}
	run(t, dir, "off", "go", "build", "-o", "raftkv", ".")
	return dir
}

func TestEveryBugApplies(t *testing.T) {
	trials.Integration(t, "needs git")
	patches, err := filepath.Glob(absolute(t, "testdata/bugs/*.patch"))
	require.NoError(t, err)
	require.NotEmpty(t, patches)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/server")))
	for _, patch := range patches {
		run(t, dir, "off", "git", "apply", "--check", patch)
	}
}

func TestCrashStepsFindOnlyPlantedBugs(t *testing.T) {
	trials.Integration(t, "runs a server in namespaces")
	if err := linux.Available(t.Context()); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), err)
		t.Skip(err)
	}
	example, kvassay := absolute(t, "../../../examples/raftkv"), filepath.Join(t.TempDir(), "kvassay")
	run(t, example, filepath.Join(example, "test.work"), "go", "build", "-o", kvassay, "./cmd/kvassay")

	const torn = "swarm/crash@tear=log-N"
	t.Run("hunt", func(t *testing.T) {
		t.Parallel()
		report := huntUntilFirstReport(t, kvassay, buildServer(t, "vote-in-place"))
		require.Contains(t, report, "n1 was killed after truncating meta")
		require.Contains(t, report, "@truncate=meta")
	})
	for name, c := range map[string]struct{ bug, nodes, nemesis, cause string }{
		"correct":          {nodes: "1", nemesis: "swarm/crash@restart@rename=meta.tmp," + torn},
		"correct follower": {nodes: "3", nemesis: "swarm/crash@first-start@tear=log-N"},
		"torn":             {"torn-tail-kept", "1", torn, "n1 lost power after a torn write to log-"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), kvassay, "run", "--json", "--env", "linux", "--target", "testdata/raftkv.yaml",
				"--nodes", c.nodes, "--seed", "1", "--store", t.TempDir(), "--nemesis", c.nemesis)
			cmd.Env = append(os.Environ(), "PATH="+buildServer(t, c.bug)+":"+os.Getenv("PATH"))
			out, _ := cmd.Output() // the summary has the exit code
			var s judge.Summary
			require.NoError(t, json.Unmarshal(out, &s), "%s", out)
			if c.bug == "" {
				require.Equal(t, judge.ExitValid, s.Exit, "%s", out)
				require.Len(t, s.Episodes, strings.Count(c.nemesis, "swarm/"))
				for _, e := range s.Episodes {
					require.True(t, e.TookPlace && e.Writes.Exempt == 0, "%+v", e)
				}
				return
			}
			require.Equal(t, judge.ExitInvalid, s.Exit, "%s", out)
			require.Contains(t, s.Incidents[0].Cause.Text, c.cause)
		})
	}
}

// huntUntilFirstReport returns the text of that report. The hunt has to learn the step by itself.
func huntUntilFirstReport(t *testing.T, kvassay, serverDir string) string {
	const budget = 8 * time.Minute
	out := t.TempDir()
	cmd := exec.CommandContext(t.Context(), kvassay, "hunt", "--env", "linux", "--target", "testdata/raftkv.yaml", "--nodes", "1",
		"--workload", "log", "--seed", "1", "--jobs", "2", "--budget", budget.String(), "--out", out)
	cmd.Env = append(os.Environ(), "PATH="+serverDir+":"+os.Getenv("PATH"))
	require.NoError(t, cmd.Start())
	var reports []string
	assert.Eventually(t, func() bool {
		reports, _ = filepath.Glob(filepath.Join(out, "*", "report.md"))
		return len(reports) > 0
	}, budget, time.Second)
	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.Error(t, cmd.Wait(), "a hunt with a failure exits with 3")
	require.NotEmpty(t, reports)
	report, err := os.ReadFile(reports[0])
	require.NoError(t, err)
	return string(report)
}
