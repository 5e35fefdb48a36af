package judge_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories/histtest"
)

func TestLostTailExplainsNoHoleInAPoll(t *testing.T) {
	for _, tc := range []struct {
		second  string // the node that acknowledges the second message
		promise contract.Promise
		want    string
	}{
		{"n1", contract.Promise{}, "forbidden"},
		{"n2", contract.Promise{}, "unspecified"},
		{"n1", contract.Promise{Holes: true}, "allowed"},
		{"n1", contract.Promise{Permitted: contract.Anytime("why", checker.LostWrite)}, "allowed"},
	} {
		b := histtest.New()
		b.Send(1, 0, 10).On("n1").OK(0)
		b.Send(1, 0, 11).On(tc.second).OK(1)
		b.Poll(2, 0, 0).On(tc.second).OK(2, histtest.Msgs(1, 11)...)
		b.Whole(0)
		a := checker.Anomaly{Class: checker.PollSkip, Values: []int64{10}, Offsets: []int64{0}, Witnesses: []int64{4, 5}}
		assert.Equal(t, tc.want, rulingAfterLostTail(t, b, tc.promise, a))
	}
}
