package defaults

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestCrashStepsOfABackgroundCompaction(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	if err := linux.Available(t.Context()); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), err)
		t.Skip("NOT TESTED:", err)
	}
	assay, dir := programtest.Assay(t), t.TempDir()
	mustRun(t, exec.Command("go", "build", "-buildvcs=false", "-o", dir, "./testdata/compactor"))

	const window, middle = "swarm/crash@rename=log.new", "swarm/crash@tear-middle=log"
	for bug, c := range map[string]struct{ nemesis, cause string }{
		"none":           {nemesis: window + "," + middle + ",swarm/crash@tear-start=log,swarm/crash@create=*.part"},
		"early-rename":   {window, "after renaming log.new"},
		"trusts-ends":    {middle, "after a torn write, without its middle, to log"},
		"loads-leftover": {"swarm/crash-steps", "after creating"},
	} {
		t.Run(bug, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), assay, "run", "--json", "--env", "linux", "--target", "testdata/compactor.yaml",
				"--set", "bug="+bug, "--seed", "1", "--store", t.TempDir(), "--nemesis", c.nemesis)
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
			out, _ := cmd.Output() // the summary has the exit code
			var s judge.Summary
			require.NoError(t, json.Unmarshal(out, &s), "%s", out)
			if c.cause != "" {
				require.Equal(t, judge.ExitInvalid, s.Exit, "%s", out)
				require.Contains(t, s.Incidents[0].Cause.Text, c.cause)
				return
			}
			require.Equal(t, judge.ExitValid, s.Exit, "%s", out)
			for _, e := range s.Episodes {
				require.True(t, e.TookPlace, e.Scenario)
			}
		})
	}
}
