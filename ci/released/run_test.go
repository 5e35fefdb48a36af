package main

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestEveryReleasesRunsAreRead: `assay check` finds in the run of an older version what that
// version found, and `assay show` and `assay run --plan` read it.
func TestEveryReleasesRunsAreRead(t *testing.T) {
	binary := today(t)
	runs, err := filepath.Glob(filepath.Join("testdata", "runs", "*.tar.gz"))
	require.NoError(t, err)
	require.NotEmpty(t, runs)
	for _, file := range runs {
		dir := t.TempDir()
		unpack(t, file, dir)
		found, err := filepath.Glob(filepath.Join(dir, "*", "manifest.json"))
		require.NoError(t, err)
		require.Len(t, found, 1)
		run := filepath.Dir(found[0])

		type summary struct {
			Exit      int
			Anomalies []struct {
				Class     string
				Permitted bool
			}
		}
		var then struct{ Summary summary }
		b, err := os.ReadFile(filepath.Join(run, "verdict.json"))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(b, &then))
		require.NotEmpty(t, then.Summary.Anomalies)
		assay := func(args ...string) (string, int) {
			cmd := exec.CommandContext(t.Context(), binary, args...)
			cmd.Dir = dir
			out, err := cmd.Output()
			var exit *exec.ExitError
			if errors.As(err, &exit) {
				require.NotEqual(t, 1, exit.ExitCode(), "%q: %s", args, exit.Stderr)
				return string(out), exit.ExitCode()
			}
			require.NoError(t, err)
			return string(out), 0
		}
		out, exit := assay("check", run, "--json")
		var now summary
		require.NoError(t, json.Unmarshal([]byte(out), &now))
		require.ElementsMatch(t, then.Summary.Anomalies, now.Anomalies)
		require.Equal(t, then.Summary.Exit, now.Exit)
		require.Equal(t, now.Exit, exit)
		for _, args := range [][]string{{"--anomaly", "1"}, {"--anomaly", now.Anomalies[0].Class}, {"--topology"}} {
			out, exit = assay(append([]string{"show", run}, args...)...)
			require.Zero(t, exit)
			require.NotEmpty(t, out)
		}
		out, _ = assay("run", "--plan", run, "--time", "20s", "--seed", "1")
		require.Contains(t, out, "power")
	}
}
