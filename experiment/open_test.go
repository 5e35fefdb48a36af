package experiment

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

func TestCanaryKeepsItsStoredVerdict(t *testing.T) {
	canary := &harness.Manifest{Env: EnvExternal, Reproduce: "assay run --bootstrap 127.0.0.1:9092 --canary"}
	require.True(t, wasMonitored(canary, &judge.Summary{}))
	require.False(t, wasMonitored(&harness.Manifest{Env: EnvExternal, Reproduce: "assay run --bootstrap 127.0.0.1:9092"}, &judge.Summary{}))
}

func TestOpenKeepsWhatOnlyTheStoredVerdictKnows(t *testing.T) {
	c := Standard()
	resolved, err := c.Resolve(t.Context(), Spec{Mode: "dledger", Nemesis: []string{"none"}, Time: time.Second, Seed: 1, Keep: KeepAlways, Store: t.TempDir()})
	require.NoError(t, err)
	res, err := resolved.Run(t.Context(), Hooks{})
	require.NoError(t, err)
	path := res.Summary.Run
	dir, err := histories.OpenRun(path)
	require.NoError(t, err)
	m, err := readManifest(dir)
	require.NoError(t, err)
	m.Recording.Build = "an older one"
	require.NoError(t, dir.WriteJSON(histories.ManifestFile, m))
	res.Summary.Verdict, res.Summary.Exit, res.Warnings = "invalid", judge.ExitInvalid, []string{"the cleanup failed"}
	require.NoError(t, dir.WriteJSON(histories.VerdictFile, &res.Document))
	open := func() *Result {
		opened, err := c.Open(t.Context(), path, JudgeOptions{})
		require.NoError(t, err)
		return opened
	}

	corrected := open()
	require.Equal(t, judge.ExitValid, corrected.Summary.Exit)
	require.Contains(t, corrected.Warnings, "when it was recorded: the cleanup failed")

	require.NoError(t, os.Remove(filepath.Join(path, "events.jsonl")))
	require.Equal(t, judge.ExitInvalid, open().Summary.Exit, "a check without the evidence refutes nothing")

	require.NoError(t, os.WriteFile(filepath.Join(path, histories.VerdictFile), []byte(`{"summary":`), 0o600))
	require.Contains(t, open().Note, "The stored verdict cannot be read")
}
