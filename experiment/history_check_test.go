package experiment

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// writeRun writes a run with a small history and the default experiment's manifest. change, if not
// nil, modifies the manifest.
func writeRun(t *testing.T, change func(m *harness.Manifest)) (dir string) {
	t.Helper()
	p, err := Standard().prepare(Default())
	require.NoError(t, err)
	p.Store = t.TempDir()
	run, err := histories.NewStore(p.Store).Create(histories.RunName{Time: time.Now(), Mode: p.config.Mode, Workload: p.Workload})
	require.NoError(t, err)
	rec := Recording{Prepared: *p, Dir: run}
	require.NoError(t, rec.writeManifest(time.Now()))
	m := rec.Manifest
	if change != nil {
		change(m)
	}
	require.NoError(t, run.WriteJSON(histories.ManifestFile, m))
	lines := `{"i":0,"t":1,"type":"invoke","p":0,"f":"send","part":0,"value":1}
{"i":1,"t":2,"type":"ok","p":0,"f":"send","part":0,"value":1,"offset":0}
`
	require.NoError(t, os.WriteFile(run.HistoryPath(), []byte(lines), 0o644))
	return run.Dir()
}

// A run that uses components unknown to this catalog is not checked. The error names the missing
// component.
func TestCheckRejectsUnknownComponents(t *testing.T) {
	for _, c := range []struct {
		change func(m *harness.Manifest)
		want   string
	}{
		{func(m *harness.Manifest) { m.Target = "kafka" }, `unknown target "kafka" (want reference`},
		{func(m *harness.Manifest) { m.Target = "" }, `unknown target ""`},
		{func(m *harness.Manifest) { m.Workload = "queue" }, `unknown workload "queue" (want log`},
		{func(m *harness.Manifest) { m.Mode = "paxos" }, `unknown mode "paxos" of target reference (want master-slave`},
		{func(m *harness.Manifest) { m.Options["read"] = "lease" }, `no option "read"`},
		{func(m *harness.Manifest) { m.Options["acks"] = "most" }, `acks="most"`},
		{func(m *harness.Manifest) { m.Options["groups"] = "9000000000" }, "groups=9000000000"},
		{func(m *harness.Manifest) { m.Nodes = 0 }, "0 nodes"},
		{func(m *harness.Manifest) { m.Format = 0 }, "format 0"},
		{func(m *harness.Manifest) { m.Format = harness.ManifestFormat + 1 }, "format 5; this version reads formats 1 to 4"},
	} {
		res, err := Standard().Judge(t.Context(), writeRun(t, c.change), JudgeOptions{})
		require.ErrorContains(t, err, c.want)
		require.Nil(t, res)
	}
	for format := 1; format <= harness.ManifestFormat; format++ {
		dir := writeRun(t, func(m *harness.Manifest) { m.Format, m.Env, m.Nemesis = format, "moon", []string{"meteor"} })
		res, err := Standard().Judge(t.Context(), dir, JudgeOptions{})
		require.NoError(t, err, "checking needs neither the environment nor the faults")
		require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
	}
}

// In manifest formats 1 and 2, the node count includes dedicated controllers.
func TestOldManifestNodeCountIsConverted(t *testing.T) {
	for format, want := range map[int]int{2: 3, harness.ManifestFormat: 6} {
		saved, err := OpenSaved(writeRun(t, func(m *harness.Manifest) {
			m.Format, m.Nodes, m.Options["controllers"] = format, 6, "3"
			m.Recording.Spec = []byte(`{"nodes":6,"options":{"controllers":"3"}}`)
		}))
		require.NoError(t, err)
		require.Equal(t, []int{want, want}, []int{saved.Manifest.Nodes, saved.Spec.Nodes})
	}
}

// A history file in a run directory is checked with that run's manifest. A copy elsewhere is
// checked without one.
func TestHistoryFileUsesAdjacentManifest(t *testing.T) {
	dir := writeRun(t, nil)
	file := filepath.Join(dir, histories.HistoryFile)
	check := func(path string, assume map[string]string) (*Result, error) {
		return Standard().Judge(t.Context(), path, JudgeOptions{Assume: assume})
	}
	res, err := check(file, nil)
	require.NoError(t, err)
	require.Equal(t, "master-slave", res.Summary.Mode)
	require.Equal(t, dir, res.Summary.Run)
	require.Empty(t, res.Warnings)
	_, err = check(file, map[string]string{"acks": "1"})
	require.ErrorContains(t, err, "omit --assume")

	b, err := os.ReadFile(file)
	require.NoError(t, err)
	bare := filepath.Join(t.TempDir(), histories.HistoryFile)
	require.NoError(t, os.WriteFile(bare, b, 0o644))
	res, err = check(bare, nil)
	require.NoError(t, err)
	require.Empty(t, res.Summary.Mode)
	require.Contains(t, res.Warnings[0], "no manifest")

	require.NoError(t, os.WriteFile(bare, nil, 0o644))
	res, err = check(bare, nil)
	require.NoError(t, err)
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
	require.Contains(t, res.Warnings[0], "the history is empty")

	_, err = check(filepath.Dir(dir), nil)
	require.ErrorContains(t, err, "specify one of them, such as "+dir)
	require.NoError(t, os.Remove(file))
	_, err = check(dir, nil)
	require.ErrorContains(t, err, "before it recorded anything")
}

// Without a manifest, a stale read is unknown, because it may be a follower read, unless the
// assumed settings allow or forbid it. Assumed settings never create exemptions.
func TestAssumedSettingsDetermineGuarantee(t *testing.T) {
	b := histtest.New()
	b.Leader(0, "n1")
	b.Send(1, 0, 10).OK(0)
	b.Poll(2, 0, 0).OK(0) // a stale read, which misses message 10
	b.Whole(0, 10)
	b.Replica("n1", 0, 10)
	stale := writeHistory(t, b.History())
	exit := func(path string, assume map[string]string) int {
		res, err := Standard().Judge(t.Context(), path, JudgeOptions{Assume: assume})
		require.NoError(t, err)
		return res.Summary.Exit
	}
	for _, weaker := range []map[string]string{
		nil, {"nodes": "3"}, {"mode": "master-slave"}, {"read-from": "leader"}, {"acks": "all"},
	} {
		require.Equal(t, judge.ExitUnknown, exit(stale, weaker), weaker)
	}
	require.Equal(t, judge.ExitValid, exit(stale, map[string]string{"read-from": "follower", "acks": "all"}))
	require.Equal(t, judge.ExitInvalid, exit(stale, map[string]string{"read-from": "leader", "acks": "all"}))

	reordered := "../histories/corpus/bad/nonmonotonic-key.jsonl"
	require.Equal(t, judge.ExitInvalid, exit(reordered, map[string]string{"workload": "keyed"}), "the workload's exemptions must not apply")

	for assume, want := range map[string]string{
		"frob": "unknown key", "read-from": "(want leader or follower)", "nodes": "positive integer", "mode": "unknown mode", "target": "unknown target", "copies": "is not a number",
	} {
		_, err := Standard().Judge(t.Context(), stale, JudgeOptions{Assume: map[string]string{assume: "x"}})
		require.ErrorContains(t, err, want)
	}

	b = histtest.New()
	b.Leader(0, "n1")
	b.Send(1, 0, 10).OK(0)
	b.Send(1, 0, 11).OK(1)
	b.Whole(0, 10)
	b.Replica("n1", 0, 10)
	require.Equal(t, judge.ExitInvalid, exit(writeHistory(t, b.History()), map[string]string{"replication": "async", "flush": "async"}))
}

func writeHistory(t *testing.T, h histories.History) (path string) {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, histories.Write(&b, h))
	path = filepath.Join(t.TempDir(), "bare.jsonl")
	require.NoError(t, os.WriteFile(path, b.Bytes(), 0o644))
	return path
}

// A target that sets an undeclared option is rejected before the run, because `assay check` would
// not recognize that option in the manifest.
func TestUndeclaredTargetOptionIsRejected(t *testing.T) {
	c := Standard()
	c.Targets = append(c.Targets, &target.Target{
		Name: "kv", Modes: []target.Mode{{Name: "plain"}},
		Configure: func(target.Config) (map[string]string, error) { return map[string]string{"derived": "1"}, nil },
		New:       func(target.Config, target.Place) (*target.System, error) { return nil, harness.ErrUnsupported },
		Promise:   func(target.Config) (contract.Promise, error) { return contract.Promise{}, nil },
	})
	s := Default()
	s.Target = "kv"
	require.ErrorContains(t, c.Validate(s), `target kv sets option "derived" but does not declare it`)
}

// visualizingChecker reports partition 0 as nonlinearizable, and renders it with the given
// function.
type visualizingChecker struct{ visualize func(w io.Writer) error }

func (visualizingChecker) Name() string { return "drawer" }

func (visualizingChecker) Check(context.Context, histories.Reader) checker.Result {
	return checker.Result{Anomalies: []checker.Anomaly{{Class: checker.Nonlinearizable, Explanation: "x"}}}
}

func (v visualizingChecker) Visualize(_ context.Context, _ histories.Reader, _ int32, w io.Writer) error {
	return v.visualize(w)
}

// A visualization that fails or panics is skipped, and does not affect the verdict.
func TestFirstSuccessfulVisualizationIsUsed(t *testing.T) {
	fails := visualizingChecker{func(io.Writer) error { return io.ErrClosedPipe }}
	panics := visualizingChecker{func(io.Writer) error { panic("injected panic") }}
	succeeds := visualizingChecker{func(w io.Writer) error { _, err := io.WriteString(w, "page"); return err }}
	check := func(checkers ...checker.Checker) *Result {
		c := Standard()
		c.Workloads[0].Judging = func(contract.Terms) judge.Rules { return judge.Rules{Checkers: checkers} }
		res, err := c.Judge(t.Context(), writeRun(t, nil), JudgeOptions{})
		require.NoError(t, err)
		require.Equal(t, judge.ExitInvalid, res.Summary.Exit)
		return res
	}
	require.Equal(t, "page", string(check(fails, panics, succeeds).Picture))
	require.Empty(t, check(fails, panics).Picture)
}

// A loss that a run's configuration allows is a violation if the same history is checked without
// its manifest.
func TestHistoryWithoutManifestHasNoExemptions(t *testing.T) {
	const run = "../histories/corpus/runs/power-async"
	history, err := os.ReadFile(filepath.Join(run, histories.HistoryFile))
	require.NoError(t, err)
	bareHistory := filepath.Join(t.TempDir(), histories.HistoryFile)
	require.NoError(t, os.WriteFile(bareHistory, history, 0o644))
	for path, want := range map[string]int{run: judge.ExitPermitted, bareHistory: judge.ExitInvalid} {
		res, err := Standard().Judge(t.Context(), path, JudgeOptions{})
		require.NoError(t, err)
		require.Equal(t, want, res.Summary.Exit, path)
	}
}

func TestRunWithoutManifestForbidsNothing(t *testing.T) {
	history, err := os.ReadFile(filepath.Join("../histories/corpus/runs/power-async", histories.HistoryFile))
	require.NoError(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, histories.HistoryFile)
	requireUnknown := func(path string, assume map[string]string) {
		t.Helper()
		res, err := Standard().Judge(t.Context(), path, JudgeOptions{Assume: assume})
		require.NoError(t, err)
		require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
		require.Contains(t, res.Summary.Reasons, judge.ReasonMissingEvidence)
		require.Zero(t, res.Summary.Strength.Protected)
		require.NotEmpty(t, res.Summary.Anomalies)
		for _, a := range res.Summary.Anomalies {
			require.True(t, a.Doubtful, a.Explanation)
		}
	}
	require.NoError(t, os.WriteFile(file, history, 0o644))
	requireUnknown(dir, nil)
	requireUnknown(dir, map[string]string{"mode": "master-slave"})
	require.NoError(t, os.WriteFile(filepath.Join(dir, histories.VerdictFile), []byte("{}"), 0o644))
	requireUnknown(file, nil)
}
