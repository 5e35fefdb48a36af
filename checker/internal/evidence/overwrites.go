package evidence

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Overwrite is a pair of responses that place different values at one offset. The first is an
// acknowledgement.
type Overwrite struct {
	Part         int32
	Offset       int64
	Acked, Other recorded.Claim
}

// FindOverwrite returns an overwrite that involves an acknowledged write, or nil. It compares the
// responses only, so that it can cross-check the checkers, the final log and the rules for removal.
func FindOverwrite(run *recorded.Run) *Overwrite {
	acks := make(map[int32]*recorded.Grid[recorded.Claim])
	for _, p := range run.Parts { // queues and registers have none
		acks[p.ID] = new(recorded.Grid[recorded.Claim])
	}
	var found *Overwrite
	compare := func(part int32, m histories.Message, op int64) {
		if acked := acks[part].Get(m.Offset); found == nil && acked.Op != 0 && acked.Value != m.Value {
			found = &Overwrite{Part: part, Offset: m.Offset, Acked: acked, Other: recorded.Claim{Value: m.Value, Op: op}}
		}
	}
	eachAck(run, func(part int32, m histories.Message, op int64) {
		if acks[part] != nil && m.Offset != histories.Unset {
			compare(part, m, op)
			*acks[part].At(m.Offset) = recorded.Claim{Value: m.Value, Op: op}
		}
	})
	for _, p := range run.Parts {
		for _, i := range p.Reads {
			for _, m := range run.Reads[i].Msgs {
				compare(p.ID, m, run.Reads[i].Done)
			}
		}
	}
	return found
}

// eachAck calls do for each acknowledged send or, in a run without sends, for each acknowledged
// write to a compacted topic.
func eachAck(run *recorded.Run, do func(part int32, m histories.Message, op int64)) {
	for i := range run.Sends {
		if s := &run.Sends[i]; s.Type == histories.OK {
			do(s.Part, histories.Message{Offset: s.Offset, Value: s.Value}, s.Done)
		}
	}
	if len(run.Sends) > 0 || len(run.Parts) == 0 {
		return
	}
	for inv, done := range run.Walk() {
		isWrite := inv.F == histories.Put || inv.F == histories.Tombstone
		if isWrite && done != nil && done.Type == histories.OK {
			do(inv.Part, histories.Message{Offset: done.Offset, Value: inv.Value}, done.Index)
		}
	}
}
