package forge

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

const corpusDir = "../../../histories/corpus"

// run is a recorded run, as stored in a directory of the corpus.
type run struct {
	name        string
	manifest    *harness.Manifest
	h           histories.History
	guarantee   contract.Promise
	baseVerdict *verdict // the verdict before any mutation
}

// row is a line of runs.tsv.
type row struct {
	name    string
	exit    int
	classes []string // of the anomalies that decide the exit code; for 0 and 2 there are none
	source  []string // "run FLAGS", "forge BASE MUTATION SEED", or "kept"
	doc     string
}

// isRecorded reports whether the row is an unmodified recording.
func (r *row) isRecorded() bool { return r.source[0] == "run" }

// readTable reads a table of runs.
func readTable(t testing.TB, table string) (all []row) {
	f, err := os.Open(filepath.Join(corpusDir, table))
	require.NoError(t, err)
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		if strings.HasPrefix(s.Text(), "#") {
			continue
		}
		cols := strings.Split(s.Text(), "\t")
		require.Len(t, cols, 5, s.Text())
		exit, err := strconv.Atoi(cols[1])
		require.NoError(t, err, s.Text())
		r := row{name: cols[0], exit: exit, source: strings.Fields(cols[3]), doc: cols[4]}
		if cols[2] != "-" {
			r.classes = strings.Split(cols[2], ",")
		}
		all = append(all, r)
	}
	return all
}

// runDir returns the directory of a corpus run.
func runDir(name string) string { return filepath.Join(corpusDir, "runs", name) }

// loadRun reads a run of the corpus.
func loadRun(t testing.TB, name string) *run {
	r := &run{name: name}
	b, err := os.ReadFile(filepath.Join(runDir(name), histories.ManifestFile))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &r.manifest))
	cfg, err := promise.Parse(r.manifest.Mode, r.manifest.Nodes, r.manifest.Options)
	require.NoError(t, err)
	r.guarantee = cfg.Promise()
	var w histories.Warnings
	r.h, w, err = histories.ReadFile(filepath.Join(runDir(name), histories.HistoryFile))
	require.NoError(t, err)
	require.False(t, w.Any(), name)
	return r
}

// save writes a run to a directory that `assay check` can read.
func (r *run) save(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	m, err := json.MarshalIndent(r.manifest, "", "  ")
	if err != nil {
		return err
	}
	var lines []byte
	for i := range r.h {
		lines = append(histories.AppendOp(lines, &r.h[i]), '\n')
	}
	if err := os.WriteFile(filepath.Join(dir, histories.ManifestFile), append(m, '\n'), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, histories.HistoryFile), lines, 0o644)
}

// verdict holds the parts of a check result that the tests predict.
type verdict struct {
	exit               int
	forbidden, allowed []string // classes
	unknown            []string
}

// checkRun checks a run as `assay check DIR` does.
func checkRun(dir string) (*verdict, error) {
	res, err := experiment.Standard().Judge(context.Background(), dir, experiment.JudgeOptions{})
	if err != nil {
		return nil, err
	}
	s := &res.Summary
	v := &verdict{exit: s.Exit, unknown: s.Unknown}
	for _, a := range s.Anomalies {
		if a.Permitted {
			v.allowed = append(v.allowed, string(a.Class))
		} else {
			v.forbidden = append(v.forbidden, string(a.Class))
		}
	}
	return v, nil
}

// String formats the verdict on one line.
func (v *verdict) String() string {
	return fmt.Sprintf("exit %d, forbidden %v, permitted %v, unknown %q", v.exit, v.forbidden, v.allowed, v.unknown)
}

// decidedBy reports whether one of the classes decided the verdict.
func (v *verdict) decidedBy(classes []string) bool {
	found := v.forbidden
	if v.exit == 4 {
		found = v.allowed
	}
	return len(classes) == 0 || slices.ContainsFunc(classes, func(c string) bool { return slices.Contains(found, c) })
}

// Every run of the corpus has the verdict of its row.
func TestCorpusRunsHaveExpectedVerdicts(t *testing.T) {
	for _, r := range readTable(t, "runs.tsv") {
		got, err := checkRun(runDir(r.name))
		require.NoError(t, err)
		require.Equal(t, r.exit, got.exit, "%s: %v", r.name, got)
		require.True(t, got.decidedBy(r.classes), "%s: %v", r.name, got)
	}
}
