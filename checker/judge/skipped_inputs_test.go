package judge_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// rulingAfterLostTail rules on an anomaly in a run that was allowed to lose its first ten offsets.
func rulingAfterLostTail(t *testing.T, b *histtest.Builder, p contract.Promise, a checker.Anomaly) string {
	lost := checker.Loss{Last: 9, Until: 1e9, Full: true, Reason: "allowed"}
	found := stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}, Losses: []checker.Loss{lost}}
	return rulingOn(t, judgeWith(judge.Input{History: b.History(), Promise: p, NoScans: true}, found), a.Class)
}

func TestSkippedInputNeedsAnotherEntryBeforeTheCommit(t *testing.T) {
	for polled, want := range map[int64]string{20: "allowed", 10: "forbidden"} {
		b := histtest.New()
		poll := func(value int64) {
			op := histories.New(histories.Invoke, 2, histories.Poll)
			op.From, op.Member = 0, &histories.Member{ID: "a"}
			b.Did(op)
			op.Type, op.HW, op.Msgs = histories.OK, 1, histtest.Msgs(0, value)
			b.Did(op)
		}
		b.Send(1, 0, 10).OK(0)
		b.Send(1, 0, 20).OK(0)
		poll(polled)
		x := b.Txn(2, 1)
		x.Offset(0, 1).OK(1)
		x.Commit().Done()
		poll(20)
		b.StableOffset(3, 0).OK(1)
		a := checker.Anomaly{Class: checker.SkippedMessage, Values: []int64{10}, Offsets: []int64{0}, Witnesses: []int64{int64(b.Len() - 1)}}
		b.Whole(0, 10)
		assert.Equal(t, want, rulingAfterLostTail(t, b, contract.Promise{}, a), polled)
	}
}

// Offsets may have gaps, and a log that has lost its end may use them.
func TestRecordInAFormerGapNeedsTheLossOfTheNextOne(t *testing.T) {
	for isNextLost, want := range map[bool]string{true: "allowed", false: "forbidden"} {
		b := histtest.New()
		b.Send(1, 0, 10).OK(1)
		b.Poll(2, 0, 0).OK(2, histtest.Msgs(1, 10)...)
		read := int64(b.Len() - 1)
		b.Send(1, 0, 20).OK(0)
		b.Send(1, 0, 30).OK(5)
		final := histtest.Msgs(0, 20, 10)
		if isNextLost {
			final = final[:1]
		}
		b.Final(3, 0, 0).OK(6, append(final, histtest.Msgs(5, 30)...)...)
		a := checker.Anomaly{Class: checker.PollSkip, Values: []int64{20}, Offsets: []int64{0}, Witnesses: []int64{read - 1, read}}
		assert.Equal(t, want, rulingAfterLostTail(t, b, contract.Promise{}, a))
	}
}
