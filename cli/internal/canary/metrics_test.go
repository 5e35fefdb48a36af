package canary

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/histories"
)

func TestMetricsAreServedFromTheCounters(t *testing.T) {
	counters := live.NewCounters()
	url, stop, err := serve(newRegistry(counters, new(atomic.Pointer[State])), "127.0.0.1:0")
	require.NoError(t, err)
	defer stop()
	var now time.Duration
	recorder := histories.NewRecorder(live.New(live.Config{Counters: counters}), func() time.Duration { return now })
	for value, result := range []histories.Type{histories.Fail, histories.Fail, histories.Info, histories.OK} {
		for _, typ := range []histories.Type{histories.Invoke, result} {
			op := histories.New(typ, value, histories.Send)
			op.Part, op.Value = 0, int64(value)
			_, err := recorder.Record(op)
			require.NoError(t, err)
			now += time.Second / 2
		}
	}
	counters.CountAnomalies(&judge.AnomalySummary{Class: checker.LostWrite, Count: 5})
	counters.CountAnomalies(&judge.AnomalySummary{Class: checker.Duplicate, Count: 6})
	counters.AddUnverified(7)

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	for _, line := range []string{
		"acknowledged_messages_total 1", "lost_messages_total 5", "duplicated_messages_total 6", "unverified_messages_total 7",
		"unavailable_seconds_total 3.5", "send_latency_seconds_sum 0.5", "state_error 0",
		`sends_total{result="ok"} 1`, `sends_total{result="fail"} 2`, `sends_total{result="info"} 1`, `sends_total{result="weak"} 0`,
		`anomalies_total{class="lost-write"} 5`, `anomalies_total{class="phantom"} 0`,
	} {
		require.Contains(t, string(body), "\nassay_canary_"+line+"\n")
	}
	require.NotContains(t, string(body), "\nassay_canary_last_loss_timestamp_seconds 0\n")
}
