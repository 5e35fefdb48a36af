package hunt

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestMain(m *testing.M) {
	sim.ChildMain(neverFlushingCatalog().SimHandlers())
	os.Exit(m.Run())
}

// neverFlushingCatalog returns a catalog whose reference broker ignores flush=sync.
func neverFlushingCatalog() experiment.Catalog {
	c := experiment.Standard()
	newSystem := c.Targets[0].New
	c.Targets[0].New = func(config target.Config, at target.Place) (*target.System, error) {
		config.Options = maps.Clone(config.Options)
		config.Options["flush"] = "async"
		return newSystem(config, at)
	}
	return c
}

func TestSimulatedFailureIsShrunkAndRecurs(t *testing.T) {
	trials.Integration(t, "shrinks a simulation")
	o := testOptions(t)
	o.Spec.Env, o.Spec.Time, o.Workloads, o.Seeds = experiment.EnvSim, 6*time.Second, []string{"log"}, 1
	r, err := Run(t.Context(), neverFlushingCatalog(), o)
	require.NoError(t, err)
	require.Equal(t, judge.ExitInvalid, r.Exit, r.Text())
	g := r.Groups[0]
	require.NotNil(t, g.Original, g.NotShrunk)
	require.Equal(t, totalReruns, g.Reproducer.Recurred, r.Text())
	require.Contains(t, readFile(t, o.Out, g.Report), "--nemesis swarm")
}

func TestSimulatedSearchMixesShortAndFullRuns(t *testing.T) {
	countShort := func(edit func(*Options)) (short int) {
		o := Options{Spec: experiment.Standard().Default(), Budget: time.Hour, Seeds: 40, Out: t.TempDir()}
		edit(&o)
		h := &hunter{setup: setup{Options: o, catalog: experiment.Standard()}, listDeadline: time.Now().Add(time.Hour)}
		require.NoError(t, h.prepare(t.Context()))
		for c, spec := h.nextSearchRun(); c != nil; c, spec = h.nextSearchRun() {
			if spec.Time == shortRunTime && spec.Rate == shortRunRate {
				short++
			}
		}
		return short
	}
	require.Equal(t, 34, countShort(func(*Options) {}))
	require.Zero(t, countShort(func(o *Options) { o.Spec.Rate = 50 }))
	require.Zero(t, countShort(func(o *Options) { o.Spec.Pinned = []string{"time"} }))
}

// A run in the work directory has no report, because most are deleted. A kept one has all files.
func TestOnlyKeptRunsGetAReport(t *testing.T) {
	o := testOptions(t)
	o.Spec.Env, o.Spec.Time, o.Workloads, o.Seeds = experiment.EnvSim, 6*time.Second, []string{"log"}, 1
	h := &hunter{setup: setup{Options: o, catalog: neverFlushingCatalog()}, scheduler: newScheduler(1)}
	h.listDeadline = time.Now().Add(time.Hour)
	require.NoError(t, h.prepare(t.Context()))
	_, spec := h.nextSearchRun()
	run := h.runExperiment(t.Context(), kindSearch, spec, h.Hooks)
	require.Equal(t, judge.ExitInvalid, run.Summary.Exit)
	_, err := h.keepRun(run, "kept")
	require.NoError(t, err)
	for _, name := range []string{histories.ReportFile, histories.VerdictFile} {
		require.NoFileExists(t, filepath.Join(run.Summary.Run, name))
		require.FileExists(t, h.path("kept", name))
	}
	require.Contains(t, readFile(t, h.path("kept", histories.ManifestFile)), `"sha256"`)
}
