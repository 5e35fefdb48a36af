package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/workloads/queue"
)

// A node may report an empty queue while it recovers, so only the drain shows that a message is lost.
func TestEmptyDequeuesProveALossOnlyAfterTheRecovery(t *testing.T) {
	for _, hasRecovered := range []bool{false, true} {
		b := histtest.New()
		b.Enqueue(1, 1).Done()
		b.Enqueue(1, 2).Done()
		b.Dequeue(2).Got(1)
		b.ClosingCrash("n1")
		if hasRecovered {
			b.Recovered("")
		}
		b.At(10 * time.Second).Dequeue(2).Got(histories.Unset)
		b.At(2 * time.Minute).Dequeue(2).Got(histories.Unset)
		if !hasRecovered {
			b.Recovered("")
		}
		report := checker.Run(t.Context(), b.History(), queue.Judging(contract.Terms{}).Checkers...)
		found := slices.Collect(report.All())
		isLost := slices.ContainsFunc(found, func(a *checker.Anomaly) bool { return a.Class == checker.LostWrite })
		require.Equal(t, hasRecovered, isLost, "%v", found)
	}
}
