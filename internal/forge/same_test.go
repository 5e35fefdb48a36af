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
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/report/topology"
)

// mostCheckers is more than any run has.
const mostCheckers = 12

// One history has one verdict: judged again, all that is said of it is the same to the byte, apart
// from how long the judging took. The order of a map differs from one time to the next, and
// so does that of the checkers of a packed run.
func TestJudgingTwice(t *testing.T) {
	times := trials.Size(2, 20/trials.Fewer())
	if trials.Race {
		// The detector sees no race between checkers that wait for each other's processor.
		before := runtime.GOMAXPROCS(mostCheckers)
		t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	}
	var all []string
	for _, r := range rows(t, "runs.tsv") {
		all = append(all, dir(r.name))
	}
	files, err := filepath.Glob(filepath.Join(corpus, "*", "*.jsonl"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, path := range append(all, files...) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			first, page := said(t, path, false)
			for i := range times - 1 {
				again, pageAgain := said(t, path, true)
				require.Equal(t, first, again)
				if i == 0 {
					require.Equal(t, page(), pageAgain())
				}
			}
		})
	}
}

// said judges a history and returns all that is said of it, as JSON, as text and as a page.
func said(t *testing.T, path string, packed bool) (text string, page func() string) {
	c := experiment.Standard()
	c.Packed = packed
	res, err := c.Judge(t.Context(), path, experiment.JudgeOptions{})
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
