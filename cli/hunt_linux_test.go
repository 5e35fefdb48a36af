package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

func descendantsOf(pid string) (all []string) {
	files, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, file := range files {
		if status, _ := os.ReadFile(file); bytes.Contains(status, []byte("\nPPid:\t"+pid+"\n")) {
			child := filepath.Base(filepath.Dir(file))
			all = append(append(all, child), descendantsOf(child)...)
		}
	}
	return all
}

// The namespaces and mounts of a cluster exist only as long as its processes.
func TestInterruptedHuntLeavesNothingRunning(t *testing.T) {
	trials.Integration(t, "starts real processes")
	if err := linux.Available(t.Context()); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), err)
		t.Skip("NOTHING WAS TESTED:", err)
	}
	out := filepath.Join(t.TempDir(), "out")
	cmd := exec.CommandContext(t.Context(), programtest.Assay(t),
		append(strings.Fields("hunt --env linux --mode dledger --workload log --rate 20 --jobs 2 --seed 1 --out"), out)...)
	require.NoError(t, cmd.Start())
	require.Eventually(t, func() bool {
		files, _ := filepath.Glob(out + "/running/*/history.jsonl")
		return slices.ContainsFunc(files, func(file string) bool {
			history, _ := os.ReadFile(file)
			return bytes.Contains(history, []byte(`"inject"`))
		})
	}, time.Minute, 100*time.Millisecond)
	processes := descendantsOf(strconv.Itoa(cmd.Process.Pid))
	require.Greater(t, len(processes), 2)
	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.Error(t, cmd.Wait())
	require.Equal(t, judge.ExitUnknown, cmd.ProcessState.ExitCode())
	for _, pid := range processes {
		require.NoDirExists(t, "/proc/"+pid)
	}
	require.NoDirExists(t, out+"/running")
	var r hunt.Result
	require.NoError(t, series.ReadJSON(out+"/hunt.json", &r))
	require.True(t, r.Finished && r.Interrupted)
}
