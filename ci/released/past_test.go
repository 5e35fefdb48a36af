package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/internal/trends/memory"
)

func TestFailureHistoriesOpenWhole(t *testing.T) {
	files, err := filepath.Glob(filepath.Join("testdata", "pasts", "*.json"))
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), 3)
	for _, file := range append(files, "testdata/nights/4f99b478.json") {
		history, warning := memory.Load(file)
		require.Empty(t, warning)
		stored, err := os.ReadFile(file)
		require.NoError(t, err)
		rewritten, err := json.Marshal(history)
		require.NoError(t, err)
		require.Empty(t, compareValues("", parseJSON(t, stored), parseJSON(t, rewritten)), file)
	}
}

func TestHuntRerunsReleasedFailures(t *testing.T) {
	trials.Integration(t, "runs a simulation for each saved plan")
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "pasts"))))
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		before, _ := memory.Load(file)
		require.NotEmpty(t, before.Problems)
		out, exit, err := runAssay(t.Context(), programtest.Assay(t), t.TempDir(),
			"hunt", "--mode", "dledger", "--seed", "1", "--past", file, "--reruns-only")
		require.NoError(t, err)
		require.Zero(t, exit, "%s", out)
		after, _ := memory.Load(file)
		require.Len(t, after.Problems, len(before.Problems))
		for i, p := range after.Problems {
			if p.Symptom.Target != "reference" {
				require.Equal(t, before.Problems[i], p, "a hunt must keep the problems of other systems")
				continue
			}
			require.Positive(t, p.CleanReruns, "%s: %s", p.ID, p.Skipped)
		}
	}
}
