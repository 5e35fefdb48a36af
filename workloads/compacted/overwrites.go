package compacted

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// asExpiredLog returns a run as that of a log whose final reads may lack any record. Its
// Replacement method then finds the writes that lost their offsets, even if compaction has removed
// the records that took them.
func asExpiredLog(run *recorded.Run) *recorded.Run {
	var log histories.History
	for op := range run.WalkOps() {
		switch converted := *op; op.F {
		case histories.Put, histories.Tombstone:
			converted.F = histories.Send
			log = append(log, converted)
		case histories.Final:
			converted.From, converted.Start = 0, op.HW
			log = append(log, converted)
		}
	}
	return recorded.Of(log).Retained()
}

// hasReusedOffset reports whether two writes were acknowledged at one offset.
func (p *partition) hasReusedOffset() bool {
	taken := make(map[int64]bool, len(p.byValue))
	for _, w := range p.byValue {
		if !w.completedAs(histories.OK) {
			continue
		}
		if taken[w.done.Offset] {
			return true
		}
		taken[w.done.Offset] = true
	}
	return false
}

// replacementOf returns the write that took the offset of an acknowledged one, or nil.
func (p *partition) replacementOf(w *write) *write {
	if p.log == nil {
		return nil
	}
	claim := p.log.Replacement(p.log.Part(w.Part), histories.Message{Offset: w.done.Offset, Value: w.Value})
	if claim.Op == 0 {
		return nil
	}
	return p.byValue[claim.Value]
}
