package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/trends/memory"
)

// scriptRunner returns a runner whose assay and mutants commands are a shell script.
func scriptRunner(t *testing.T, script string) *runner {
	t.Helper()
	r := &runner{binDir: t.TempDir(), scope: "night-7", jobs: 1, grace: 100 * time.Millisecond}
	for _, name := range []string{"assay", "mutants"} {
		require.NoError(t, os.WriteFile(filepath.Join(r.binDir, name), []byte("#!/bin/sh\n"+script), 0o755))
	}
	return r
}

func TestCleanupIsLimitedToOwnContainers(t *testing.T) {
	r := scriptRunner(t, `echo "$ASSAY_SCOPE $1 $2 $3" >>"$0.calls"; [ $1 = clean ] || kill -9 $$`)
	it := &workItem{ID: "rows", Stage: stageDocker, Args: strings.Fields("matrix --env docker")}
	_, err := r.runItem(t.Context(), store(t.TempDir()), it, nil)
	require.NoError(t, err)
	calls, err := os.ReadFile(filepath.Join(r.binDir, "assay.calls"))
	require.NoError(t, err)
	require.Equal(t, "night-7 matrix --env docker\nnight-7 clean --env docker\n", string(calls))
}

func TestStageDeadlineIsNoFailure(t *testing.T) {
	build := &workItem{ID: "bugs", Stage: stageMutants, Args: []string{"-shard", "1/8"}, Limit: time.Millisecond}
	res, err := scriptRunner(t, "exec sleep 600").runItem(t.Context(), store(t.TempDir()), build, nil)
	require.NoError(t, err)
	require.Equal(t, "1 skipped", res.formatCounts())

	rows := &workItem{Stage: stageSim, Args: strings.Fields("matrix --env sim"), Stopped: true}
	res = rows.newResult(commandOutput(fakeMatrixResult("pass", "fail", "unknown").with("exit", 3)))
	require.Equal(t, "1 clean, 1 skipped, 1 guarantee violated", res.formatCounts())
}

func TestKilledCommandHidesNoViolation(t *testing.T) {
	for _, c := range []struct{ stage, args, file, content string }{
		{stageSwarm, "hunt", "hunt.json", `{"groups":[{"id":"stall-1a2b3c4d","accepted":true}]}`},
		{stageSystems, "hunt", "hunt.json", `{"groups":[{"id":"stall-1a2b3c4d"}]}`},
		{stageLinux, "matrix", "run/verdict.json", `{"summary":{"exit":3}}`},
		{stageMutants, "-shard 1/8", "score.json", `{"violations":["run --seed 9"]}`},
	} {
		st, it := store(t.TempDir()), &workItem{ID: "item", Stage: c.stage, Args: strings.Fields(c.args)}
		file := st.path(it.dir(), c.file)
		r := scriptRunner(t, fmt.Sprintf(`mkdir -p '%s'; echo '%s' >'%s'; kill -9 $$`, filepath.Dir(file), c.content, file))
		res, err := r.runItem(t.Context(), st, it, new(memory.History))
		require.NoError(t, err)
		require.Equal(t, "1 guarantee violated, 1 harness failed", res.formatCounts(), c.stage)
	}
}

func TestMergeKeepsOtherFiles(t *testing.T) {
	shard, out := store(t.TempDir()), store(t.TempDir())
	require.NoError(t, series.WriteJSON(shard.path("plan.json"), planForDay(0, memory.History{})))
	require.NoError(t, atomicfile.Write(out.path("runs", "mine"), nil))
	require.ErrorContains(t, out.merge(t.Context(), []string{string(shard)}), "is not from an earlier merge")
	require.FileExists(t, out.path("runs", "mine"))
}
