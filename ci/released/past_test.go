package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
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

// Plans that were saved with the weak defaults keep them, however often the file is rewritten.
func TestReleasedPlansKeepTheirDefaults(t *testing.T) {
	presets := make(map[string]string) // by mode
	for _, file := range []string{"testdata/nights/4f99b478.json", "testdata/pasts/3f75ddff.json"} {
		history, _ := memory.Load(file)
		rewritten := filepath.Join(t.TempDir(), "past.json")
		require.NoError(t, history.Save(rewritten))
		reloaded, _ := memory.Load(rewritten)
		require.Equal(t, history, reloaded)
		for _, p := range reloaded.Problems {
			if p.Plan != nil && p.Symptom.Target == "reference" {
				presets[p.Plan.Mode] = p.Plan.Options["preset"]
			}
		}
	}
	require.Subset(t, presets, map[string]string{"master-slave": "vendor", "dledger": ""})
}

// A run that was recorded with the weak defaults is repeated with them.
func TestReleasedRunsKeepTheirDefaults(t *testing.T) {
	for _, name := range []string{"5d45ace9-keyed", "5d45ace9-txn-permitted", "5185948e-txn", "164e3d2d-dledger", "3f75ddff-sim-rename"} {
		dir := t.TempDir()
		unpack(t, filepath.Join("testdata", "runs", name+".tar.gz"), dir)
		if nested, _ := filepath.Glob(filepath.Join(dir, "*", "manifest.json")); len(nested) > 0 {
			dir = filepath.Dir(nested[0])
		}
		var recorded struct{ Options map[string]string }
		readJSON(t, filepath.Join(dir, "manifest.json"), &recorded)
		spec, err := experiment.RerunSpec(dir)
		require.NoError(t, err)
		resolved, err := experiment.Standard().ResolveOffline(spec)
		require.NoError(t, err)
		rerun, err := resolved.Configure()
		require.NoError(t, err)
		for _, option := range []string{"replication", "copies", "flush", "flush.messages", "min.insync.replicas"} {
			require.Equal(t, recorded.Options[option], rerun.EffectiveOptions()[option], "%s of %s", option, name)
		}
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
