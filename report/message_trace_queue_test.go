package report_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/report"
)

func TestTraceOfQueueMessagesAndRegisterValues(t *testing.T) {
	h := histtest.New()
	h.Enqueue(1, 1).Done()
	h.Enqueue(1, 2).Done()
	h.Dequeue(1).Got(1)
	h.CAS(1, 5, 3, 4).Done()
	h.Inject("power", "n1")
	h.Get(1, 5).Got(histories.Unset)
	for value, want := range map[int64][]string{
		1: {"message 1 of the queue", "p1 enqueue 1: ok", "p1 dequeue: ok, 1", "1 read returned it during the workload"},
		2: {"fault power n1", "acknowledged; no dequeue returned it."},
		4: {"value 4 of register 5", "p1 cas register 5 from 3 to 4: ok", "0 reads returned it", "found nothing"},
	} {
		trace, err := report.Life(h.History(), value)
		require.NoError(t, err)
		if value == 2 {
			trace.Incident, want = &judge.Incident{Number: 1, Parts: []int32{0}}, append(want, "; the queue\n")
		}
		var out strings.Builder
		require.NoError(t, trace.Text(&out, report.Terminal{Width: 200}))
		for _, text := range want {
			require.Contains(t, out.String(), text)
		}
	}
}
