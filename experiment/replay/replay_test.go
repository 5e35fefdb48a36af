package replay_test

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/experiment/rundiff"
	"github.com/assay-project/assay/experiment/shrink"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

// lossySpec returns an experiment that loses messages, as its configuration allows.
func lossySpec(t *testing.T) experiment.Spec {
	s := experiment.Default()
	s.Seed, s.Nodes, s.Time, s.Interval = 3, 2, 20*time.Second, 5*time.Second
	s.Options = map[string]string{"replication": "async"}
	s.Nemesis = []string{"slow:follower", "wipe:leader", "promote"}
	s.Store, s.Keep = t.TempDir(), experiment.KeepAlways
	return s
}

// recordLossy runs lossySpec and returns the result.
func recordLossy(t *testing.T) *experiment.Result {
	t.Helper()
	res, err := experiment.Standard().Run(t.Context(), lossySpec(t), experiment.Hooks{})
	require.NoError(t, err)
	require.Equal(t, judge.ExitPermitted, res.Summary.Exit, res.Why())
	return res
}

// changeHistory alters one operation's timestamp, as if the run had executed differently. It
// returns the line number and the original time.
func changeHistory(t *testing.T, run string) (line int, at time.Duration) {
	t.Helper()
	const changed = 300
	history := filepath.Join(run, histories.HistoryFile)
	b, err := os.ReadFile(history)
	require.NoError(t, err)
	lines := bytes.SplitAfter(b, []byte("\n"))
	op := bytes.Replace(lines[changed], []byte(`"t":`), []byte(`"t":1`), 1)
	require.NotEqual(t, lines[changed], op)
	var original struct{ T time.Duration }
	require.NoError(t, json.Unmarshal(lines[changed], &original))
	lines[changed] = op
	require.NoError(t, os.WriteFile(history, bytes.Join(lines, nil), 0o600))
	changeRecording(t, run, func(run *histories.Run, r *harness.Recording) {
		r.SHA256, err = rundiff.Hash(run)
		require.NoError(t, err)
	})
	return changed + 1, original.T
}

// changeRecording edits the replay metadata in a run's manifest.
func changeRecording(t *testing.T, dir string, change func(*histories.Run, *harness.Recording)) {
	t.Helper()
	run, err := histories.OpenRun(dir)
	require.NoError(t, err)
	var m harness.Manifest
	require.NoError(t, run.ReadJSON(histories.ManifestFile, &m))
	change(run, &m.Recording)
	require.NoError(t, run.WriteJSON(histories.ManifestFile, &m))
}

// If replays differ from the original, the result counts those with the same failure. The last
// replay and the one with the earliest difference are kept as ordinary runs.
func TestDivergentReplaysAreCountedAndKept(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	res := recordLossy(t)
	changeHistory(t, res.Summary.Run)
	store := t.TempDir()
	r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 3, Store: store})
	require.NoError(t, err)
	require.Equal(t, []int{3, 0, 3}, []int{r.Runs, r.Identical, r.Same})
	require.Equal(t, sim.Repeatable().Why, r.Inexact)
	require.NotNil(t, r.First)
	kept, err := filepath.Glob(filepath.Join(store, "*"))
	require.NoError(t, err)
	want := []string{r.First.Run, r.Run}
	slices.Sort(want)
	require.Equal(t, slices.Compact(want), kept)
	for _, dir := range kept {
		rechecked, err := experiment.Standard().Judge(t.Context(), dir, experiment.JudgeOptions{})
		require.NoError(t, err)
		require.Equal(t, res.Summary.Exit, rechecked.Summary.Exit)
		changeRecording(t, dir, func(_ *histories.Run, m *harness.Recording) { require.Equal(t, res.Summary.Run, m.ReplayOf) })
	}
}

func TestReplayRejectsModifiedRun(t *testing.T) {
	res := recordLossy(t)
	changeHistory(t, res.Summary.Run)
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { r.SHA256 = "stale hash" })
	_, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1})
	require.ErrorContains(t, err, "were changed after the run")
}

// A killed run has no hash. It is compared up to its last record, and the output says so. A run
// that recorded nothing cannot be replayed.
func TestReplayOfAKilledRun(t *testing.T) {
	res := recordLossy(t)
	changeRecording(t, res.Summary.Run, func(_ *histories.Run, r *harness.Recording) { r.SHA256 = "" })
	r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1})
	require.NoError(t, err)
	require.Contains(t, r.String(), "byte-identical up to the point where the run was killed")
	require.NoError(t, os.Truncate(filepath.Join(res.Summary.Run, histories.HistoryFile), 0))
	_, err = replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1})
	require.ErrorContains(t, err, "before it recorded anything")
}

// The output mentions a different build even if the replay was identical.
func TestReplayReportsDifferentBuild(t *testing.T) {
	r := replay.Result{Runs: 1, Identical: 1, Exact: true, OtherBuild: true, Asked: replay.Options{Tries: 20}}
	require.Equal(t, "byte-identical, attempt 1 of 20\na different build recorded the run\n", r.String())
}

func TestInterruptedReplay(t *testing.T) {
	res := recordLossy(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, err := replay.Run(ctx, experiment.Standard(), res.Summary.Run, replay.Options{Runs: 5})
	require.NoError(t, err)
	require.True(t, r.Interrupted)
	require.Equal(t, "interrupted after 0 of 5 replays\n", r.String())
	runs, err := histories.NewStore(filepath.Dir(res.Summary.Run)).List()
	require.NoError(t, err)
	require.Len(t, runs, 1)
}

func TestReplayUntilReturnsNodeStates(t *testing.T) {
	res := recordLossy(t)
	r, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1, Until: 5 * time.Second})
	require.NoError(t, err)
	require.Len(t, r.States, 1, "one group")
	require.Len(t, r.States[0], 2, "two nodes in the group")
}

func TestReplayRejectsInvalidRecordedSpec(t *testing.T) {
	res := recordLossy(t)
	run, err := histories.OpenRun(res.Summary.Run)
	require.NoError(t, err)
	var m harness.Manifest
	require.NoError(t, run.ReadJSON(histories.ManifestFile, &m))
	unknownEnv := experiment.Default()
	unknownEnv.Env = "moon"
	unknownEnvJSON, err := json.Marshal(unknownEnv)
	require.NoError(t, err)
	for want, spec := range map[string]json.RawMessage{
		"recorded by an older version": nil, "cannot be read": json.RawMessage(`{"seed":"x"}`), "unknown environment": unknownEnvJSON,
	} {
		m.Recording.Spec = spec
		require.NoError(t, run.WriteJSON(histories.ManifestFile, &m))
		_, err := replay.Run(t.Context(), experiment.Standard(), res.Summary.Run, replay.Options{Runs: 1})
		require.ErrorContains(t, err, want)
		_, err = shrink.Run(t.Context(), experiment.Standard(), res.Summary.Run, shrink.Options{Within: time.Minute, Jobs: 1})
		require.ErrorContains(t, err, want)
	}
}
