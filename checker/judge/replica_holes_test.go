package judge_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories/histtest"
)

func TestLostTailExplainsNoHoleInAReplica(t *testing.T) {
	for want, tc := range map[string]struct{ start, value int64 }{"forbidden": {1, 11}, "unspecified": {0, 11}, "allowed": {0, 21}} {
		b := histtest.New()
		b.Txn(1, 1).Abort().Done()
		b.Send(2, 0, 21).OK(1)
		b.Send(2, 0, 10).OK(0)
		b.Send(2, 0, 11).OK(1)
		b.Whole(0, 10, 11)
		b.Scan(3, "n2", 0, 0).From(tc.start).OK(2, histtest.Msgs(1, tc.value)...)
		a := newAnomaly(checker.ReplicaDivergence, []int64{10}, []int64{0})
		a.Witnesses = []int64{int64(b.Len() - 1)}
		assert.Equal(t, want, rulingAfterLostTail(t, b, contract.Promise{}, a))
	}
}
