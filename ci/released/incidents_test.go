package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/systems"
)

// requireCountsAddUp checks that a summary's incidents have each of its anomalies once.
func requireCountsAddUp(t *testing.T, s *judge.Summary) {
	t.Helper()
	want, got := make(map[string]int64), make(map[string]int64)
	for _, a := range s.Anomalies {
		want[fmt.Sprint(a.Class, judge.RulingOf(a.Permitted, a.Doubtful))] += a.Count
	}
	for _, inc := range s.Incidents {
		for _, a := range inc.Anomalies {
			got[fmt.Sprint(a.Class, a.Ruling)] += a.Count
		}
	}
	require.Equal(t, want, got)
}

// checkIncidents checks the incidents in the output of `check --json`, and those that are added to the
// verdict that was stored with the run.
func checkIncidents(t *testing.T, run storedRun, checked []byte) {
	var current judge.Summary
	require.NoError(t, json.Unmarshal(checked, &current))
	requireCountsAddUp(t, &current)
	for _, inc := range current.Incidents {
		require.False(t, inc.Unanalyzed, inc.Cause.Text)
	}

	var stored report.Document
	readJSON(t, filepath.Join(run.dir, "verdict.json"), &stored)
	opened, err := systems.Catalog().ReadVerdict(t.Context(), run.dir, experiment.JudgeOptions{})
	require.NoError(t, err)
	requireCountsAddUp(t, &opened.Summary)
	for i := range stored.Findings {
		require.Positive(t, opened.Findings[i].Incident)
		require.Equal(t, stored.Findings[i].Anomaly, opened.Findings[i].Anomaly)
	}
	if stored.Summary.Incidents == nil { // the release had none
		opened.Summary.Incidents = nil
	}
	require.Equal(t, stored.Summary, opened.Summary)
}
