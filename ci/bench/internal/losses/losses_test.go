package losses

import (
	"encoding/json"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/systems"
)

// check does the work that follows a run: the verdict, its explanation, and all three reports.
func check(tb testing.TB, dir string) *experiment.Result {
	tb.Helper()
	catalog := systems.Catalog()
	res, err := catalog.Judge(tb.Context(), dir, experiment.JudgeOptions{Timeout: time.Hour})
	require.NoError(tb, err)
	require.NoError(tb, json.NewEncoder(io.Discard).Encode(res.Summary))
	require.NoError(tb, report.Text(io.Discard, &res.Document, &res.Stats, report.Terminal{}))
	require.NoError(tb, report.HTML(io.Discard, &res.Document, res.Recorded(), report.Figures{Picture: res.Picture, Stats: &res.Stats}))
	return res
}

func requireLosses(tb testing.TB, res *experiment.Result, want int) {
	tb.Helper()
	var lost int64
	for _, a := range res.Summary.Anomalies {
		if a.Class == checker.LostWrite {
			lost += a.Count
		}
	}
	require.EqualValues(tb, want, lost, res.Why())
	require.Equal(tb, want > 0, len(res.Summary.Anomalies) > 0, res.Why())
}

func TestShapesLoseExactlyTheirTails(t *testing.T) {
	const messages = 2000
	for _, s := range shapes {
		t.Run(s.name, func(t *testing.T) {
			requireLosses(t, check(t, writeRun(t, s, messages, true)), messages)
			requireLosses(t, check(t, writeRun(t, s, messages, false)), 0)
		})
	}
}

// BenchmarkCheck compares each lossy history with a valid one of the same operations.
func BenchmarkCheck(b *testing.B) {
	for _, s := range shapes {
		for _, size := range []struct{ messages, lost int }{{100_000, 100_000}, {1_000_000, 1_000_000}, {1_000_000, 0}} {
			b.Run(fmt.Sprintf("%s/messages=%d/lost=%d", s.name, size.messages, size.lost), func(b *testing.B) {
				dir := writeRun(b, s, size.messages, size.lost > 0)
				b.ReportAllocs()
				var res *experiment.Result
				for b.Loop() {
					res = check(b, dir)
				}
				requireLosses(b, res, size.lost)
			})
		}
	}
}
