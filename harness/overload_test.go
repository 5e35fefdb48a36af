package harness_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

func TestOverloadIsRecordedWhileItLasts(t *testing.T) {
	const from = 4 * time.Second
	for name, c := range map[string]struct {
		threadsPerCPU float64
		lasts, want   time.Duration
	}{
		"an overload":    {threadsPerCPU: 10, lasts: 6 * time.Second, want: 6 * time.Second},
		"a busy machine": {threadsPerCPU: 9, lasts: 6 * time.Second},
		"a burst":        {threadsPerCPU: 30, lasts: time.Second / 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t.Context(), t, fakecluster.New(fakecluster.Options{}, 1), "kill", func(test *harness.Test) {
				test.RunnableThreadsPerCPU = func() float64 {
					if elapsed := time.Duration(test.Recorder.Now()) - from; elapsed > 0 && elapsed <= c.lasts {
						return c.threadsPerCPU
					}
					return 1
				}
			})
			require.NoError(t, r.err, name)
			var overloaded time.Duration
			for _, note := range findNotes(r.h, histories.NoteOverload) {
				require.GreaterOrEqual(t, note.Time-note.Event.Age, int64(from), name)
				overloaded += time.Duration(note.Event.Age)
			}
			require.Equal(t, c.want, overloaded, name)
			require.Equal(t, judge.ExitValid, r.verdict(t).Exit, "%s: an overload without an outage changes nothing", name)
		})
	}
}
