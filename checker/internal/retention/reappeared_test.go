package retention_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/retention"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories/histtest"
)

func TestRemovedMessageReappearsOnlyAfterARestartOrOnAnotherNode(t *testing.T) {
	for _, tc := range []struct {
		killed, serves string
		want           checker.Verdict
	}{{"n2", "n1", checker.Invalid}, {"n1", "n1", checker.Valid}, {"n2", "n3", checker.Valid}} {
		b := histtest.New()
		sendEverySecond(b, 2)
		completeRead(b.Poll(2, 0, 0).On("n1"), 1, 11)
		b.Inject("kill", tc.killed)
		b.Heal("kill", tc.killed)
		completeRead(b.Poll(2, 0, 0).On(tc.serves), 0, 10, 11)
		run := recorded.Of(b.History()).Retained()
		assert.Equal(t, tc.want, retention.New(run, contract.Retention{Removes: true}, 1).Check(t.Context(), run).Verdict, tc)
	}
}
