package forge

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/report/topology"
)

// maxCheckers exceeds the number of checkers in any run.
const maxCheckers = 12

// Checking a history again gives byte-identical reports, apart from timings. That holds even though
// map iteration order varies, as does the order of the parallel checkers.
func TestCheckOutputIsDeterministic(t *testing.T) {
	times := trials.Size(2, 20/trials.SizeDivisor())
	if trials.Race {
		// The race detector misses races between checkers that take turns on one CPU.
		before := runtime.GOMAXPROCS(maxCheckers)
		t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	}
	var all []string
	for _, r := range readTable(t, "runs.tsv") {
		all = append(all, runDir(r.name))
	}
	files, err := filepath.Glob(filepath.Join(corpusDir, "*", "*.jsonl"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, path := range append(all, files...) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			first, page := renderReports(t, path)
			for i := range times - 1 {
				again, pageAgain := renderReports(t, path)
				require.Equal(t, first, again)
				if i == 0 {
					require.Equal(t, page(), pageAgain())
				}
			}
		})
	}
}

// renderReports checks a history. It returns the JSON and text reports, and a function that renders
// the HTML page.
func renderReports(t *testing.T, path string) (text string, page func() string) {
	res, err := experiment.Standard().Judge(t.Context(), path, experiment.JudgeOptions{})
	require.NoError(t, err)
	res.Summary.CheckMS = 0
	for i := range res.Checkers {
		res.Checkers[i].TookMS = 0
	}
	b := bytes.NewBuffer(res.Picture)
	require.NoError(t, json.NewEncoder(b).Encode(&res.Document))
	require.NoError(t, report.Text(b, &res.Document, &res.Stats, report.Terminal{}))
	return b.String(), func() string {
		var b strings.Builder
		require.NoError(t, report.HTML(&b, &res.Document, res.Recorded(), report.Figures{Topology: topology.Of(res.Recorded())}))
		return b.String()
	}
}
