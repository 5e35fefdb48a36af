//go:build linux

package cli

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// `assay run | head -1` closes the pipe after the seed. The run must continue and exit with its
// verdict's code. It must also be saved, because the user has not seen the result.
func TestRunContinuesAfterStdoutCloses(t *testing.T) {
	for _, env := range []string{experiment.EnvSim, experiment.EnvLocal, experiment.EnvDocker} {
		t.Run(env, func(t *testing.T) {
			if env != experiment.EnvSim {
				trials.Integration(t, "runs in real time")
			}
			if env == experiment.EnvDocker {
				dockertest.RequireDocker(t)
			}
			dir := t.TempDir()
			cmd := exec.Command(os.Args[0], "run", "--nemesis", "none", "--env", env, "--nodes", "2", "--time", "2s", "--seed", "1", "--store", dir)
			cmd.Env = append(os.Environ(), commandTestEnv+"="+filepath.Join(dir, "no-panic-trigger"))
			var stderr bytes.Buffer
			cmd.Stderr = &stderr
			out, err := cmd.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, cmd.Start())
			first, err := bufio.NewReader(out).ReadString('\n')
			require.NoError(t, err)
			require.Contains(t, first, "seed ")
			require.NoError(t, out.Close())
			require.NoError(t, cmd.Wait(), stderr.String())
			require.Contains(t, stderr.String(), "the output was closed; the run was saved to "+dir)
			for _, name := range []string{histories.HistoryFile, histories.VerdictFile, histories.ReportFile} {
				files, err := filepath.Glob(filepath.Join(dir, "*", name))
				require.NoError(t, err)
				require.Len(t, files, 1)
			}
		})
	}
}
