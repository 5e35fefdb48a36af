package retention_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/retention"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func addClockJump(b *histtest.Builder, offset time.Duration) {
	b.Did(histories.NewInject("clock", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: histories.ShiftsClock}, "n1"))
	heal := histories.NewHeal("clock", 1, "n1")
	heal.Effect, heal.Event.ClockOffset = "seen", int64(offset)
	b.Did(heal)
}

func TestClockJumpAgesMessagesOnlyByItsSize(t *testing.T) {
	for _, c := range []struct {
		before, after time.Duration // a jump before or after the send
		want          checker.Verdict
	}{
		{after: time.Minute, want: checker.Valid},
		{after: 50 * time.Second, want: checker.Invalid},
		{before: time.Minute, want: checker.Invalid},
	} {
		b := histtest.New()
		if c.before != 0 {
			addClockJump(b, c.before)
		}
		b.At(time.Second).Send(1, 0, 10).On("n1").OK(0)
		if c.after != 0 {
			addClockJump(b, c.after)
		}
		completeRead(b.At(5*time.Second).Final(2, 0, 0), 1)
		run := recorded.Of(b.History())
		rule := contract.Retention{Removes: true, Bytes: -1, Age: time.Minute}
		require.Equal(t, c.want, retention.New(run, rule, 1).Check(t.Context(), run).Verdict, "%+v", c)
	}
}
