package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

// testHuntReportsEachMutant hunts in a broker with two independent bugs, each of which causes several
// anomaly classes. It then runs the command of one report, with and without that bug.
func testHuntReportsEachMutant(t *testing.T, shared sharedBinary) {
	const earlyAck, repeatedBatch = "acknowledged-before-commit", "border-read-twice"
	run := func(dir, mutants, command string) (stdout []byte, exit int) {
		cmd := exec.CommandContext(t.Context(), shared.binary, strings.Fields(command)[1:]...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), mutantEnvVar+"="+mutants)
		stdout, _ = cmd.Output() // the exit code is the verdict
		return stdout, cmd.ProcessState.ExitCode()
	}
	dir := t.TempDir()
	out, _ := run(dir, earlyAck+","+repeatedBatch,
		"assay hunt --json --mode dledger --workload log --seed 1 --seeds 1 --time 12s --rate 40 --budget 35s")
	type group struct {
		ID         string
		Reproducer struct{ Command string }
	}
	var result struct{ Groups []group }
	require.NoError(t, json.Unmarshal(out, &result))
	require.Len(t, result.Groups, 2)
	i := slices.IndexFunc(result.Groups, func(g group) bool { return strings.HasPrefix(g.ID, "nonmonotonic-poll") })
	require.NotEqual(t, -1, i, result.Groups)
	g := result.Groups[i]
	for mutants, want := range map[string]int{earlyAck + "," + repeatedBatch: judge.ExitInvalid, earlyAck: judge.ExitUnknown} {
		out, exit := run(filepath.Join(dir, "hunt", g.ID), mutants, g.Reproducer.Command+" --seeds 2")
		require.Equal(t, want, exit, "%s", out)
		require.Contains(t, string(out), "other symptom invariant-")
	}
}
