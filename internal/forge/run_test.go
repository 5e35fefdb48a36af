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

const corpus = "../../histories/corpus"

// run is a recorded run: what a directory of the corpus holds.
type run struct {
	name     string
	manifest *harness.Manifest
	h        histories.History
	promise  contract.Promise
	was      *verdict // as recorded
}

// row is a line of runs.tsv.
type row struct {
	name    string
	exit    int
	classes []string // of the anomalies that decide the exit code; for 0 and 2 there are none
	source  []string // "run FLAGS", "forge BASE WAY SEED", or "kept"
	doc     string
}

// recorded reports whether the row is a run as it was recorded.
func (r *row) recorded() bool { return r.source[0] == "run" }

// rows reads a table of runs.
func rows(t testing.TB, table string) (all []row) {
	f, err := os.Open(filepath.Join(corpus, table))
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

// dir is where a run of the corpus is.
func dir(name string) string { return filepath.Join(corpus, "runs", name) }

// load reads a run of the corpus.
func load(t testing.TB, name string) *run {
	r := &run{name: name}
	b, err := os.ReadFile(filepath.Join(dir(name), histories.ManifestFile))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &r.manifest))
	cfg, err := promise.Parse(r.manifest.Mode, r.manifest.Nodes, r.manifest.Options)
	require.NoError(t, err)
	r.promise = cfg.Promise()
	var w histories.Warnings
	r.h, w, err = histories.ReadFile(filepath.Join(dir(name), histories.HistoryFile))
	require.NoError(t, err)
	require.False(t, w.Any(), name)
	return r
}

// save writes a run as a directory that assay can judge.
func (r *run) save(to string) error {
	if err := os.MkdirAll(to, 0o755); err != nil {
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
	if err := os.WriteFile(filepath.Join(to, histories.ManifestFile), append(m, '\n'), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(to, histories.HistoryFile), lines, 0o644)
}

// verdict is what a judge says, as far as the forger foretells it.
type verdict struct {
	exit               int
	excluded, permits  []string // classes
	unknown            []string
	excludedN, permitN int64
}

// judge judges a run as `assay check DIR` does.
func judge(dir string) (*verdict, error) {
	c := experiment.Standard()
	c.Packed = true
	res, err := c.Judge(context.Background(), dir, experiment.JudgeOptions{})
	if err != nil {
		return nil, err
	}
	s := &res.Summary
	v := &verdict{exit: s.Exit, unknown: s.Unknown}
	for _, a := range s.Anomalies {
		if a.Permitted {
			v.permits, v.permitN = append(v.permits, string(a.Class)), v.permitN+a.Count
		} else {
			v.excluded, v.excludedN = append(v.excluded, string(a.Class)), v.excludedN+a.Count
		}
	}
	return v, nil
}

// String says a verdict in one line.
func (v *verdict) String() string {
	return fmt.Sprintf("exit %d, excluded %v, permitted %v, unknown %q", v.exit, v.excluded, v.permits, v.unknown)
}

// has reports whether one of the classes decided the verdict.
func (v *verdict) has(classes []string) bool {
	found := v.excluded
	if v.exit == 4 {
		found = v.permits
	}
	return len(classes) == 0 || slices.ContainsFunc(classes, func(c string) bool { return slices.Contains(found, c) })
}

// Every run of the corpus has the verdict of its row.
func TestRuns(t *testing.T) {
	for _, r := range rows(t, "runs.tsv") {
		got, err := judge(dir(r.name))
		require.NoError(t, err)
		require.Equal(t, r.exit, got.exit, "%s: %v", r.name, got)
		require.True(t, got.has(r.classes), "%s: %v", r.name, got)
	}
}
