package judge_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories/histtest"
)

func TestUndisturbedLeaderCannotSwapRecords(t *testing.T) {
	for fault, want := range map[string]string{"": "forbidden", "pause": "unspecified", "wipe": "allowed"} {
		b := histtest.New()
		b.Send(1, 0, 10).On("n1").OK(0)
		b.Send(1, 0, 11).On("n1").OK(1)
		if fault != "" {
			b.Inject(fault, "n1")
			b.Heal(fault, "n1")
		}
		b.Poll(2, 0, 0).On("n1").OK(2, histtest.Msgs(0, 11, 10)...)
		a := newAnomaly(checker.InconsistentOffsets, []int64{10, 11}, []int64{0})
		a.Witnesses = []int64{1, int64(b.Len() - 1)}
		b.Whole(0)
		assert.Equal(t, want, rulingAfterLostTail(t, b, contract.Promise{}, a), fault)
	}
}
