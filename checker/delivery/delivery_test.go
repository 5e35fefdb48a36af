package delivery_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/histories/histtest"
)

func TestDelivery(t *testing.T) {
	oracle.Cases(t, func(string) checker.Checker { return delivery.New() }, func(a *checker.Anomaly) bool { return len(a.Values) > 0 })
}

// Beyond the limit the anomalies of a partition are counted and not listed; those of another one
// are.
func TestManyLost(t *testing.T) {
	b := histtest.New()
	for v := range int64(20_003) {
		b.Send(1, 0, v).OK(v)
	}
	b.Send(1, 1, 30_000).OK(0)
	b.Whole(0)
	b.Whole(1)
	res := delivery.New().Check(t.Context(), b.History())
	require.Len(t, res.Anomalies, 20_001)
	require.InDelta(t, 20_004, res.Figures["lost-write"], 0)
	require.Equal(t, []int64{30_000}, res.Anomalies[20_000].Values)
	rep := checker.Run(t.Context(), b.History(), delivery.New())
	require.Equal(t, 20_004, rep.Count(checker.LostWrite))
}

func BenchmarkDelivery(b *testing.B) {
	h := histtest.Load(1_000_000, 3, 10)
	b.Run("1M", func(b *testing.B) {
		for b.Loop() {
			if res := delivery.New().Check(b.Context(), h); res.Verdict != checker.Valid {
				b.Fatal(res.Reason)
			}
		}
		b.ReportMetric(float64(len(h))*float64(b.N)/b.Elapsed().Seconds(), "ops/s")
	})
}
