package order_test

import (
	"testing"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/histories/histtest"
)

func TestOrder(t *testing.T) {
	oracle.Cases(t, func(string) checker.Checker { return order.New() }, func(a *checker.Anomaly) bool { return len(a.Offsets) > 0 })
}

func BenchmarkOrder(b *testing.B) {
	h := histtest.Load(1_000_000, 3, 10)
	b.Run("1M", func(b *testing.B) {
		for b.Loop() {
			if res := order.New().Check(b.Context(), h); res.Verdict != checker.Valid {
				b.Fatal(res.Reason)
			}
		}
		b.ReportMetric(float64(len(h))*float64(b.N)/b.Elapsed().Seconds(), "ops/s")
	})
}
