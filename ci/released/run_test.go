package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/program/programtest"
)

func readJSON(t *testing.T, file string, v any) {
	t.Helper()
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, v))
}

// unwrap undoes the line wrapping of a command's output.
func unwrap(out string) string { return strings.Join(strings.Fields(out), " ") }

// releasedChecks returns what each release printed with `check --json`, by run and release.
func releasedChecks(t *testing.T) map[string]map[string]any {
	t.Helper()
	archives, err := filepath.Glob(filepath.Join("testdata", "checks", "*.tar.gz"))
	require.NoError(t, err)
	all := make(map[string]map[string]any)
	for _, archive := range archives {
		dir, release := t.TempDir(), strings.TrimSuffix(filepath.Base(archive), ".tar.gz")
		unpack(t, archive, dir)
		files, err := os.ReadDir(dir)
		require.NoError(t, err)
		for _, file := range files {
			var printed any
			readJSON(t, filepath.Join(dir, file.Name()), &printed)
			run := strings.TrimSuffix(file.Name(), ".json")
			if all[run] == nil {
				all[run] = make(map[string]any)
			}
			all[run][release] = printed
		}
	}
	return all
}

// For a run that a release recorded, `assay check --json` prints the same values as every release
// since, apart from prose and the listed corrections. `assay show` and `assay run --plan` can read
// the run.
func TestRunsFromEveryReleaseKeepTheirValues(t *testing.T) {
	t.Parallel()
	binary, checks := programtest.Assay(t), releasedChecks(t)
	archives, err := runArchives("testdata")
	require.NoError(t, err)
	var runs []storedRun
	for _, file := range archives {
		found, err := extractRuns(t.Context(), file, t.TempDir())
		require.NoError(t, err)
		runs = append(runs, found...)
	}
	require.Len(t, runs, len(checks), "each run needs a release's output in testdata/checks, and no run may be deleted")
	for _, c := range corrections {
		require.NotEmpty(t, c.reason)
		for _, run := range c.runs {
			require.NotNil(t, checks[run][c.release], "a correction names %s, which %s did not check", run, c.release)
		}
	}
	for i, run := range runs {
		t.Run(run.name, func(t *testing.T) {
			sampleInFastSuite(t, i)
			t.Parallel()
			out, exit, err := run.check(t.Context(), binary)
			require.NoError(t, err)
			current := parseJSON(t, out)
			require.EqualValues(t, current["exit"], exit)
			require.NotEmpty(t, checks[run.name])
			for release, printed := range checks[run.name] {
				for _, problem := range uncorrected(corrections, release, run.name, compareValues("", printed, current)) {
					t.Errorf("since %s: %s", release, problem)
				}
			}
			if _, err := os.Stat(filepath.Join(run.dir, serviceFile)); err == nil {
				checkServiceRun(t, binary, run)
			} else {
				checkHistoryRun(t, binary, run, out)
				checkIncidents(t, run, out)
			}
		})
	}
}

// checkHistoryRun compares the output of `check --json` with the verdict that was stored with the
// run, and passes the run to the other commands that read it.
func checkHistoryRun(t *testing.T, binary string, run storedRun, checked []byte) {
	type summary struct {
		Ops       struct{ OK, Weak, Fail, Info int }
		Anomalies []struct {
			Class string
			Count int
		}
	}
	counts := func(s summary) map[string]int {
		byClass := make(map[string]int)
		for _, a := range s.Anomalies {
			isCorrected := slices.ContainsFunc(corrections, func(c correction) bool {
				return slices.Contains(c.runs, run.name) && c.values["anomalies["+a.Class+"]"] != ""
			})
			if !isCorrected {
				byClass[a.Class] += a.Count
			}
		}
		return byClass
	}
	var recorded struct{ Summary summary }
	readJSON(t, filepath.Join(run.dir, "verdict.json"), &recorded)
	require.NotEmpty(t, recorded.Summary)
	var current summary
	require.NoError(t, json.Unmarshal(checked, &current))
	require.Equal(t, counts(recorded.Summary), counts(current))

	assay := func(args ...string) (string, int) {
		out, exit, err := runAssay(t.Context(), binary, t.TempDir(), args...)
		require.NoError(t, err)
		return string(out), exit
	}
	views := [][]string{{"--topology"}, {"--from", "0s", "--json"}}
	if len(current.Anomalies) > 0 {
		views = append(views, []string{"--anomaly", "1"}, []string{"--anomaly", current.Anomalies[0].Class}, []string{"--incident", "1"})
	}
	for _, args := range views {
		out, exit := assay(append([]string{"show", run.dir}, args...)...)
		require.Zero(t, exit)
		require.NotEmpty(t, out)
	}
	var manifest struct {
		Env, Target, Mode, Reproduce string
		Plan                         struct{ Strikes []struct{ Fault string } }
	}
	readJSON(t, filepath.Join(run.dir, "manifest.json"), &manifest)
	// A canary's verdict counts all of its windows, but only one is stored.
	if !strings.Contains(manifest.Reproduce, "--canary") {
		require.Equal(t, recorded.Summary.Ops, current.Ops, "the whole history is read")
	}
	// A run on an existing cluster has no plan: its faults were only observed. One plan of each
	// archive is enough.
	if manifest.Env != "external" && !strings.Contains(run.name, "+") {
		require.NotEmpty(t, manifest.Plan.Strikes)
		args := []string{"run", "--json", "--plan", run.dir, "--time", "25s", "--rate", "20", "--seed", "1"}
		if manifest.Target == "reference" && manifest.Mode == "dledger" { // its plan may change the membership
			args = append(args, "--mode", manifest.Mode)
		}
		out, _ := assay(args...)
		name, _, _ := strings.Cut(manifest.Plan.Strikes[0].Fault, ":")
		name, _, _ = strings.Cut(name, "@")
		require.Contains(t, out, `"faults":[{"name":"`+name+`"`)
	}
}
