package delivery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestDelivery(t *testing.T) {
	oracle.RunCases(t, func(string) checker.Checker { return delivery.New() }, func(a *checker.Anomaly) bool { return len(a.Values) > 0 })
}

// Every loss is listed, because each needs its own exemption.
func TestEveryLostWriteIsListed(t *testing.T) {
	b := histtest.New()
	for v := range int64(20_003) {
		b.Send(1, 0, v).OK(v)
	}
	b.Send(1, 1, 30_000).OK(0)
	b.Whole(0)
	b.Whole(1)
	res := delivery.New().Check(t.Context(), b.History())
	require.Len(t, res.Anomalies, 20_004)
	require.InDelta(t, 20_004, res.Figures["lost-write"], 0)
	require.Equal(t, []int64{30_000}, res.Anomalies[20_003].Values)
	rep := checker.Run(t.Context(), b.History(), delivery.New())
	require.Equal(t, 20_004, rep.Count(checker.LostWrite))
}

// A failed fsync may make a partition permanently unreadable. A healed read fault must not.
func TestNeverServedAfterADiskFault(t *testing.T) {
	for fault, unseen := range map[string]int{"fsync": 0, "unreadable": 1} {
		b := histtest.New()
		b.Send(1, 0, 10).OK(0)
		b.Did(histories.NewInject(fault, histories.Event{Strike: 1, Harm: histories.HarmWrites}, "n1"))
		b.Did(histories.NewHeal(fault, 1, "n1"))
		b.Recovered("")
		b.Final(2, 0, 0).Fail()
		b.At(40*time.Second).Final(2, 0, 0).Fail()
		require.Len(t, delivery.New().Check(t.Context(), b.History()).Anomalies, unseen, fault)
	}
}

func TestDuplicateNamesADeliberateRetry(t *testing.T) {
	b := histtest.New()
	b.Send(1, 0, 10).OK(0)
	retry := histories.New(histories.Invoke, 9, histories.Retry)
	retry.Value, retry.From = 10, 0
	b.At(2 * time.Second).Did(retry)
	retry.Type, retry.Offset = histories.OK, 1
	b.Did(retry)
	b.Whole(0, 10, 10)
	res := delivery.New().Check(t.Context(), b.History())
	require.Len(t, res.Anomalies, 1)
	require.Contains(t, res.Anomalies[0].Explanation, "; assay retried it at 2.0s")
	require.NotContains(t, res.Anomalies[0].Explanation, "once")
}
