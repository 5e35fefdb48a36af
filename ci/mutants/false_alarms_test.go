package main

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	m.Run()
}

func TestAFalseAlarmOfTheBlackBoxIsCountedAndSaved(t *testing.T) {
	trials.Integration(t, "runs a hunt")
	dir, checks := t.TempDir(), 0
	tool := tool{jobs: 1, standardSet: seedSet{seeds: seedRange(1, 2)}}
	tool.checkBlackBox = func(ctx context.Context, run string) (*judge.Summary, error) {
		s, err := checkBlackBox(ctx, run)
		if checks++; err == nil && checks == 2 {
			s.Exit, s.Verdict = judge.ExitInvalid, judge.VerdictName(judge.ExitInvalid)
		}
		return s, err
	}
	withLogs, asBlackBox, err := tool.huntUnmodified(t.Context(), experiment.Standard(), experiment.Spec{Mode: "dledger", Seed: 1}, dir)
	require.NoError(t, err)
	require.Equal(t, []int{2, 0, 1}, []int{checks, withLogs.failures(), asBlackBox.failures()})
	saved, err := filepath.Glob(filepath.Join(dir, "black-box-*", blackBoxDir))
	require.NoError(t, err)
	require.Len(t, saved, 1)
}
