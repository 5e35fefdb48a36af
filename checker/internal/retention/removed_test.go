package retention_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/retention"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories/histtest"
)

// In each case, messages 10 and 11 are acknowledged at offsets 0 and 1, and both are removed later.
func TestRemovedMessagesAreVerified(t *testing.T) {
	poll := func(b *histtest.Builder, values ...int64) { completeRead(b.Poll(2, 0, 0), 0, values...) }
	replace := func(b *histtest.Builder) { poll(b, 10, 11); b.Send(1, 0, 12).OK(1) }
	for name, c := range map[string]struct {
		build func(*histtest.Builder)
		want  checker.Verdict
	}{
		"read":               {func(b *histtest.Builder) { poll(b, 10, 11) }, checker.Valid},
		"never read":         {func(b *histtest.Builder) { poll(b, 10) }, checker.Unknown},
		"duplicated":         {func(b *histtest.Builder) { poll(b, 10, 11, 11) }, checker.Invalid},
		"phantom":            {func(b *histtest.Builder) { poll(b, 10, 11, 99) }, checker.Invalid},
		"acknowledged twice": {replace, checker.Invalid},
		"replaced":           {func(b *histtest.Builder) { replace(b); poll(b, 10, 12) }, checker.Invalid},
	} {
		b := histtest.New()
		sendEverySecond(b, 2)
		c.build(b)
		completeRead(b.Final(3, 0, 0), 3)
		run := recorded.Of(b.History()).Retained()
		report := checker.Run(t.Context(), run, delivery.New(), retention.New(run, contract.Retention{Removes: true, Verify: true}, 1))
		require.Equal(t, c.want, report.Verdict, name)
		require.LessOrEqual(t, report.Count(checker.LostWrite), 1, name)
	}
}

func TestOverwritesAreReportedWithoutView(t *testing.T) {
	b := histtest.New()
	sendEverySecond(b, 2)
	b.Send(1, 0, 12).OK(1)
	completeRead(b.Final(3, 0, 0), 2)
	run := recorded.Of(b.History())
	res := retention.NewWithOverwrites(run, contract.Retention{Removes: true}, 1, func(int32) bool { return true }).Check(t.Context(), run)
	require.Len(t, res.Anomalies, 1)
	require.Equal(t, []int64{11}, res.Anomalies[0].Values)
}

func TestEarlyRemovalIsInconclusiveIfPolicyIsUncertain(t *testing.T) {
	b := histtest.New()
	sendEverySecond(b, 2)
	completeRead(b.Final(3, 0, 0), 1, 11)
	run := recorded.Of(b.History())
	for doubt, want := range map[string]checker.Verdict{"": checker.Invalid, "the topic is shared": checker.Unknown} {
		res := retention.New(run, contract.Retention{Removes: true, Bytes: -1, Age: -1, Doubt: doubt}, 1).Check(t.Context(), run)
		require.Equal(t, want, res.Verdict)
		require.Contains(t, res.Reason, doubt)
	}
}
