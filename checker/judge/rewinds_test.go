package judge_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Process 500 has read the lost record at offset 3. Only its first return to that offset follows from the loss.
func TestLossExplainsOneRewind(t *testing.T) {
	for polls, isDoubtful := range map[int]bool{1: false, 2: true} {
		b := lostTailHistory()
		finalRead := slices.Clone(b.h[len(b.h)-2:])
		b.h = b.h[:len(b.h)-2]
		for range polls {
			b.op(histories.OK, 500, histories.Poll, func(op *histories.Op) {
				op.Node, op.Offset, op.From, op.HW = "n2", histories.Unset, 4, 9
				op.Msgs = []histories.Message{{Offset: 3, Value: 23}}
			})
		}
		rewind := newAnomaly(checker.NonmonotonicPoll, []int64{23}, []int64{3})
		rewind.Witnesses = []int64{b.h[len(b.h)-2].Index, b.h[len(b.h)-1].Index}
		for _, op := range finalRead {
			b.add(op)
		}
		found := stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{rewind}}
		got := judgeWith(judge.Input{History: b.h, Promise: asyncConfig().Promise()}, found).Anomalies[0]
		assert.True(t, got.Permitted, "%d polls", polls)
		assert.Equal(t, isDoubtful, got.Doubtful, "%d polls", polls)
	}
}
