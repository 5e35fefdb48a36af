package cli

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// An exported history has the same anomalies as its run, except those that only replica scans
// reveal.
func TestExportPreservesAnomalies(t *testing.T) {
	for _, name := range []string{
		"quiet", "kill", "batch", "retries", "remade", "closed", "followers",
		"power-async", "promote-async", "appended", "power-groups", "swapped-offsets", "power-loses-middle",
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join("..", "histories", "corpus", "runs", name)
			var run checkResult
			require.NoError(t, json.Unmarshal([]byte(runCLI(t, "check", dir, "--json").stdout), &run))
			want, got := map[checker.Class]int64{}, map[checker.Class]int64{}
			for _, a := range run.Anomalies {
				want[a.Class] += a.Count
			}
			delete(want, checker.ReplicaDivergence)
			res := checkStdin(t, runCLI(t, "export", dir).stdout, "--as", "log")
			for _, a := range res.Anomalies {
				got[a.Class] = a.Count
			}
			require.ElementsMatch(t, slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(got)))
			require.Equal(t, want[checker.LostWrite], got[checker.LostWrite])
			require.Equal(t, run.Exit == 0, res.Exit == 0)
		})
	}
}

func TestExportCSV(t *testing.T) {
	dir := filepath.Join("..", "histories", "corpus", "runs", "power-async")
	rows, err := csv.NewReader(strings.NewReader(runCLI(t, "export", dir, "--format", "csv", "--polls").stdout)).ReadAll()
	require.NoError(t, err)
	require.Equal(t, "time,event,id,status,topic,partition,offset,key,producer,consumer,group", strings.Join(rows[0], ","))
	events, missing := map[string]int{}, map[string]bool{}
	for _, row := range rows[1:] {
		at, err := time.Parse(time.RFC3339Nano, row[0])
		require.NoError(t, err)
		require.WithinDuration(t, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), at, time.Hour)
		events[row[1]]++
		if row[3] == "ok" {
			missing[row[2]] = true
		} else if row[10] == "final" {
			delete(missing, row[2])
		}
	}
	h, err := experiment.ReadRecorded(dir)
	require.NoError(t, err)
	run, read := recorded.Of(h), 0
	for _, r := range run.Reads {
		if r.F != histories.Scan {
			read += len(r.Msgs)
		}
	}
	require.Equal(t, map[string]int{"sent": len(run.Sends), "read": read}, events)
	require.Len(t, missing, 9, "the lost writes of the run")
	finals := runCLI(t, "export", dir, "--format", "csv").stdout
	require.Equal(t, strings.Count(finals, ",read,"), strings.Count(finals, ",final\n"), "without --polls, only final reads are exported")
	recreated := runCLI(t, "export", filepath.Join(dir, "..", "remade"), "--format", "csv")
	require.Contains(t, recreated.stderr, "omitted, not lost")
	require.LessOrEqual(t, strings.Count(recreated.stdout, ",ok,"), strings.Count(recreated.stdout, ",read,"), "deleted messages must not appear lost")
	require.Contains(t, runCLI(t, "export", dir, "--format", "xml").stderr, "want edn or csv")
}

func TestExportCSVEscapesFormulas(t *testing.T) {
	stored, err := histories.OpenRun(filepath.Join("..", "histories", "corpus", "runs", "quiet"))
	require.NoError(t, err)
	h, _, err := histories.ReadFile(stored.Recorded(histories.HistoryFile))
	require.NoError(t, err)
	for topic, want := range map[string]string{"=1+1": "'=1+1", "-a": "'-a", "\t@a": "'\t@a", "'-a": "''-a", "a-b": "a-b"} {
		for i := range h {
			h[i].Topic = topic
		}
		var out bytes.Buffer
		require.NoError(t, writeCSV(&out, recorded.Of(h), time.Time{}, false))
		rows, err := csv.NewReader(&out).ReadAll()
		require.NoError(t, err)
		require.Equal(t, want, rows[1][4])
	}
}

// Messages deleted by retention do not appear lost in either export format.
func TestExportAfterRetention(t *testing.T) {
	trials.Integration(t, "long simulation")
	store := t.TempDir()
	runResult := runCLI(t, "run", "--nemesis", "none", "--set", "retention.bytes=8192", "--set", "segment.bytes=4096", "--time", "10s", "--seed", "1", "--keep", "always", "--store", store)
	require.Zero(t, runResult.code, runResult.stderr)
	runs, err := filepath.Glob(filepath.Join(store, "*"))
	require.NoError(t, err)
	exported := runCLI(t, "export", runs[0], "--format", "csv")
	require.Contains(t, exported.stderr, "omitted, not lost")
	file := filepath.Join(store, "both.csv")
	require.NoError(t, os.WriteFile(file, []byte(exported.stdout), 0o600))
	checked := runCLI(t, "check", file)
	require.Zero(t, checked.code, checked.stdout)
	edn := runCLI(t, "export", runs[0]).stdout
	require.Contains(t, edn, ":start ")
	require.Zero(t, checkStdin(t, edn, "--as", "log").Exit)
}
