package outside_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/trials"
)

func (r *stepResult) output(t *testing.T, name string) string {
	t.Helper()
	match := regexp.MustCompile(`(?m)^` + name + `=(.+)$`).FindStringSubmatch(r.outputs)
	require.Len(t, match, 2, r.log)
	return match[1]
}

func TestActionHunts(t *testing.T) {
	trials.Integration(t, "runs the GitHub action")
	r := runActionStep(t, map[string]string{"hunt": "--mode dledger --workload log \\\n --seeds 1 --seed 1", "permitted": "true"})
	require.Zero(t, r.exitCode, r.log)
	require.Contains(t, r.summary, "### assay hunt\n")
	require.Contains(t, r.summary, "0 new failures in 1 run")
	require.FileExists(t, filepath.Join(r.output(t, "runs"), "index.html"))
	require.FileExists(t, r.output(t, "junit"))
}

// fakeAssay returns an environment in which the action builds a shell script instead of assay.
func fakeAssay(t *testing.T, script string) []string {
	t.Helper()
	dir := t.TempDir()
	const build = "#!/bin/sh\nmkdir \"$RUNNER_TEMP/assay\" && cp \"$FAKE\" \"$RUNNER_TEMP/assay/assay\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go"), []byte(build), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "fake"), []byte("#!/bin/sh\n"+script), 0o755))
	return []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "FAKE=" + filepath.Join(dir, "fake")}
}

func TestActionKeepsTheHistory(t *testing.T) {
	steps := readAction(t).Runs.Steps
	restore, save := steps[restoreStep], steps[saveStep]
	require.Equal(t, restore.With["path"], save.With["path"])
	require.True(t, strings.HasPrefix(save.With["key"], restore.With["restore-keys"]))
	require.Contains(t, save.If, "always()", "a hunt with a failure fails its step")

	assay := fakeAssay(t, `printf '<%s>' "$@"; echo '## New: 1' >"$3/summary.md"; exit 3`)
	r := runActionStep(t, map[string]string{"hunt": "--seed 1", "past": "nats-1"}, assay...)
	require.Equal(t, 3, r.exitCode, r.log)
	cached := strings.NewReplacer("${{ runner.temp }}", filepath.Dir(r.path), "${{ inputs.past }}", "nats-1").Replace(save.With["path"])
	require.Contains(t, r.log, "<--past><"+cached+"/past.json>")
	require.True(t, strings.HasPrefix(r.summary, "## New: 1\n"), r.summary)
	for flags, name := range map[string]string{"--seed 1": "a/b", "--past x": "a"} {
		r = runActionStep(t, map[string]string{"hunt": flags, "past": name}, assay...)
		require.Equal(t, 1, r.exitCode, r.log)
	}
}

func TestActionReportsFailedHunts(t *testing.T) {
	trials.Integration(t, "runs the GitHub action")
	const writeReports = `printf '<%s>' "$@"; mkdir "$3/a" "$3/b"; yes | head -c 2000000 >"$3/a/report.md"; echo '# A loss' >"$3/b/report.md"; `
	inputs := map[string]string{"hunt": `--target 'my broker.yaml' --program "$(echo x)" --accept *`, "permitted": "true"}
	for lastCommand, code := range map[string]int{"exit 3": 3, "exit 2": 2, "kill -9 $$": 137} {
		r := runActionStep(t, inputs, fakeAssay(t, writeReports+lastCommand)...)
		require.Equal(t, code, r.exitCode, r.log)
		require.Contains(t, r.log, "<--target><my broker.yaml><--program><$(echo x)><--accept><*>")
		require.Contains(t, r.summary, "\n# A loss\n")
		require.Contains(t, r.summary, "`a/report.md` is only in the artifact")
		require.FileExists(t, filepath.Join(r.output(t, "runs"), "a", "report.md"))
	}
	for _, inputs := range []map[string]string{
		{"hunt": "--out x"}, {"hunt": "--junit=x"}, {"hunt": "--seed 1", "run": "--seed 1"}, {"hunt": "--seed 1", "test": "."}, {"hunt": "--help"},
		{"run": "--seed 1", "past": "a"},
	} {
		r := runActionStep(t, inputs, fakeAssay(t, "exit 0")...)
		require.Equal(t, 1, r.exitCode, inputs)
		require.Contains(t, r.log, "::error::")
	}
}
