package evidence_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func TestStartOfALostLogExplainsNoSkipOfAReceivedMessage(t *testing.T) {
	var h histories.History
	add := func(f string, complete func(*histories.Op)) (nextIndex int64) {
		for _, typ := range []histories.Type{histories.Invoke, histories.OK} {
			op := histories.New(typ, 1, f)
			op.Index, op.Time, op.From = int64(len(h)), int64(len(h)), 0
			complete(&op)
			h = append(h, op)
		}
		return int64(len(h))
	}
	m := histories.Message{Offset: 5, Value: 50}
	add(histories.Poll, func(op *histories.Op) { op.Start = 9 })
	sent := add(histories.Send, func(op *histories.Op) { op.Value, op.Offset = m.Value, m.Offset })
	received := add(histories.Poll, func(op *histories.Op) { op.Start, op.Msgs = 5, []histories.Message{m} })
	removed := add(histories.Poll, func(op *histories.Op) { op.Start = 6 })

	run := recorded.Of(h)
	starts := evidence.LogStartsOf(run, run.Part(0))
	for index, want := range map[int64]bool{0: false, sent: true, received: false, removed: true} {
		assert.Equal(t, want, starts.ExplainSkip(run, m, index), "before op %d", index)
	}
}
