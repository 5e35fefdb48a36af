package cli

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// `assay clean --env local` works on a machine without Docker.
func TestCleanOneEnvironment(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("DOCKER_HOST", "tcp://127.0.0.1:1")
	require.Equal(t, 1, runCLI(t, "clean").code)
	r := runCLI(t, "clean", "--env", "local")
	require.Zero(t, r.code, r.stderr)
	require.Equal(t, "nothing to remove\n", r.stdout)
}

// An old run with anomalies is compressed but stays usable. It is deleted only when the user
// requests that.
func TestSavedRunRetention(t *testing.T) {
	t.Chdir(t.TempDir())
	r := runCLI(t, "run", "--set", "preset=vendor", "--nemesis", "power:all", "--time", "6s", "--interval", "5s", "--seed", "1")
	require.Equal(t, 4, r.code, r.stdout+r.stderr)
	requireFits80Columns(t, r.stdout)
	run := savedRunOf(t, r.stdout)
	require.NoError(t, os.Chtimes(filepath.Join(run, histories.VerdictFile), time.Time{}, time.Now().AddDate(-1, 0, 0)))
	// Add a newer run with a sparse 200 MB history.
	large, err := histories.NewStore("runs").Create(histories.RunName{Time: time.Now(), Mode: "m", Workload: "w"})
	require.NoError(t, err)
	require.NoError(t, large.WriteFile(histories.ManifestFile, nil))
	require.NoError(t, large.WriteFile(histories.HistoryFile, nil))
	require.NoError(t, os.Truncate(large.HistoryPath(), 200e6))

	require.Zero(t, runCLI(t, "run", "--nemesis", "none", "--time", "1s").code)
	require.NoFileExists(t, filepath.Join(run, histories.HistoryFile))
	require.NoFileExists(t, filepath.Join(run, histories.EventsFile))
	require.Equal(t, 4, runCLI(t, "check", run).code)
	r = runCLI(t, "replay", run, "--runs", "1")
	require.Contains(t, r.stdout, "byte-identical", r.stderr)
	require.True(t, r.code == 0 || experiment.Standard().Inexact("sim") != "", r.stdout)

	r = runCLI(t, "clean", "--runs", "all", "--dry-run")
	require.Contains(t, r.stdout, "would remove "+run+"\n")
	require.Contains(t, r.stdout, "kept "+large.Dir())
	require.DirExists(t, run)
	r = runCLI(t, "run", "--nemesis", "none", "--time", "1s", "--keep", "30d")
	require.Contains(t, r.stderr, "removed 1 of the old runs")
	require.NotContains(t, r.stdout, "30d", "the reproduction command must not delete runs")
	require.NoDirExists(t, run)
	require.Contains(t, runCLI(t, "clean", "--runs", "all", "--force").stdout, "removed 1 of the runs in runs, 200.0 MB")
	require.NoDirExists(t, large.Dir())
}

func TestRunKeptAlwaysIsDeletedOnlyByName(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	r := runCLI(t, "run", "--nemesis", "none", "--time", "1s", "--keep", "always")
	run := savedRunOf(t, r.stdout)
	require.Contains(t, runCLI(t, "clean", "--runs", "all", "--force").stdout, "\n  assay clean "+run+"\n")
	require.Equal(t, 1, runCLI(t, "clean", run, "runs").code, "a store is no run")
	require.Zero(t, runCLI(t, "clean", run, "--dry-run").code)
	require.DirExists(t, run)
	require.Equal(t, "removed "+run+"\n", runCLI(t, "clean", run).stdout)
	require.NoDirExists(t, run)
}
