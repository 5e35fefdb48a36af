package judge_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// rewindPoll is a poll by process 500 that returns one record of the new log in lostTailHistory.
type rewindPoll struct {
	node         string
	from, offset int64
}

// Process 500 has read the lost record at offset 3. Only its first return to that offset follows from the
// loss, and only from a position that the new leader did not give it.
func TestLossExplainsOneRewind(t *testing.T) {
	for name, c := range map[string]struct {
		polls      []rewindPoll
		isDoubtful bool
	}{
		"first return":                 {[]rewindPoll{{"n2", 4, 3}}, false},
		"second return":                {[]rewindPoll{{"n2", 4, 3}, {"n2", 4, 3}}, true},
		"position from the old leader": {[]rewindPoll{{"n1", 3, 4}, {"n2", 5, 3}}, false},
		"position from the new leader": {[]rewindPoll{{"n2", 3, 4}, {"n2", 5, 3}}, true},
	} {
		b := lostTailHistory()
		finalRead := slices.Clone(b.h[len(b.h)-2:])
		b.h = b.h[:len(b.h)-2]
		for _, poll := range c.polls {
			b.op(histories.OK, 500, histories.Poll, func(op *histories.Op) {
				op.Node, op.Offset, op.From, op.HW = poll.node, histories.Unset, poll.from, 9
				op.Msgs = []histories.Message{{Offset: poll.offset, Value: 20 + poll.offset}}
			})
		}
		rewind := newAnomaly(checker.NonmonotonicPoll, []int64{23}, []int64{3})
		rewind.Witnesses = []int64{b.h[len(b.h)-2].Index, b.h[len(b.h)-1].Index}
		for _, op := range finalRead {
			b.add(op)
		}
		found := stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{rewind}}
		got := judgeWith(judge.Input{History: b.h, Promise: asyncConfig().Promise()}, found).Anomalies[0]
		assert.True(t, got.Permitted, name)
		assert.Equal(t, c.isDoubtful, got.Doubtful, name)
	}
}
