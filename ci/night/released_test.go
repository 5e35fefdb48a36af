package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/internal/trends/memory"
)

// forEachReleasedHistory runs a test with a copy of the past.json of each release.
func forEachReleasedHistory(t *testing.T, test func(t *testing.T, file string, history memory.History)) {
	fixtures, err := filepath.Glob(filepath.Join("..", "released", "testdata", "nights", "*.json"))
	require.NoError(t, err)
	require.NotEmpty(t, fixtures)
	for _, fixture := range fixtures {
		t.Run(strings.TrimSuffix(filepath.Base(fixture), ".json"), func(t *testing.T) {
			stored, err := os.ReadFile(fixture)
			require.NoError(t, err)
			file := filepath.Join(t.TempDir(), "past.json")
			require.NoError(t, os.WriteFile(file, stored, 0o644))
			history, warning := memory.Load(file)
			require.Empty(t, warning)
			require.NotEmpty(t, history.Problems)
			var entries struct{ Failed, Problems, Nights []json.RawMessage } // format 1 has Failed
			require.NoError(t, json.Unmarshal(stored, &entries))
			require.Len(t, history.Problems, len(entries.Failed)+len(entries.Problems))
			require.Len(t, history.Nights, len(entries.Nights))
			test(t, file, *history)
		})
	}
}

func TestReleasedFailuresAreRetriedFirst(t *testing.T) {
	forEachReleasedHistory(t, func(t *testing.T, file string, before memory.History) {
		p := planForDay(0, before)
		p.StartTime = before.Nights[len(before.Nights)-1].StartTime.AddDate(0, 0, 1)
		done := make(results)
		for range before.Problems {
			it, ok := p.nextItem(done)
			require.True(t, ok)
			require.Equal(t, stageKnown, it.Stage)
			done[it.ID] = result{Item: it, Outcomes: []outcome{{Kind: series.Pass}}}
		}
		o := options{out: t.TempDir(), historyFile: file}
		require.NoError(t, o.remember(t.Context(), summarize(p, done), done))
		after, _ := memory.Load(file)
		require.Len(t, after.Problems, len(before.Problems))
		for i, old := range before.Problems {
			require.Equal(t, old.Command, after.Problems[i].Command)
			require.Equal(t, old.CleanReruns+1, after.Problems[i].CleanReruns)
		}
		require.Equal(t, before.Nights, after.Nights[:len(after.Nights)-1])
	})
}

// A command that assay rejects would only be listed as skipped.
func TestReleasedFailuresStillRun(t *testing.T) {
	trials.Integration(t, "runs a simulation for each entry")
	binary := programtest.Assay(t)
	forEachReleasedHistory(t, func(t *testing.T, _ string, history memory.History) {
		dir := t.TempDir()
		require.NoError(t, os.Symlink(binary, filepath.Join(dir, "assay")))
		r := runner{sourceDir: dir, binDir: dir, jobs: 1, grace: time.Minute}
		for it := range knownFailureItems(planForDay(0, history), nil) {
			store := filepath.Join(t.TempDir(), "out")
			own, err := json.Marshal(history.Filter(func(p *memory.Problem) bool { return p.ID == it.Problem }))
			require.NoError(t, err)
			require.NoError(t, os.MkdirAll(filepath.Dir(historyCopy(store)), 0o755))
			require.NoError(t, os.WriteFile(historyCopy(store), own, 0o644))
			out := r.execute(t.Context(), &it, store, 5*time.Minute)
			outcomes := it.parseOutcomes(&out)
			require.NotEmpty(t, outcomes)
			for _, o := range outcomes {
				require.Contains(t, []series.Outcome{series.Pass, series.Permitted}, o.Kind, "%q: %+v", it.Args, o)
			}
			if it.rerunsPlans() { // all saved plans have one format, and each takes a whole budget
				break
			}
		}
	})
}
