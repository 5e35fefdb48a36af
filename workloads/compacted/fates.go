package compacted

// This file counts what became of each write, whatever its outcome.

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

func (w *write) outcome() histories.Type {
	if w.done == nil {
		return histories.Info
	}
	return w.done.Type
}

// countFates takes each key's last record, and the value at each offset, from the final read.
func (p *partition) countFates(last map[int64]record, byOffset map[int64]int64) {
	returned := make(map[int64]bool)
	for _, value := range byOffset {
		returned[value] = true
	}
	for _, w := range p.byValue {
		fate := checker.Survived
		if !returned[w.Value] {
			fate = p.fateIfAbsent(w, last[w.Key], byOffset)
		}
		p.res.Messages.Count(w.outcome(), fate)
	}
}

// fateIfAbsent returns the fate of a write that the final read lacks.
func (p *partition) fateIfAbsent(w *write, last record, byOffset map[int64]int64) checker.Fate {
	if w.done != nil && w.done.Index > p.final.Index {
		return checker.Undetermined
	}
	hasOffset := w.completedAs(histories.OK) || w.completedAs(histories.Weak) && w.done.Offset != histories.Unset
	if hasOffset {
		if p.unexplainedAbsence(w, last, byOffset) != "" || p.replacementOf(w) != nil {
			return checker.Missing
		}
		return checker.Removed
	}
	// The write may have been stored and then compacted, unless nothing can have superseded it.
	keepsOlderValue := last.hasValue() && last.completedAs(histories.OK) && last.done.Index < w.Index
	isNeverWritten := last.write == nil && !p.mayBeDeleted(w.Key, 0)
	if keepsOlderValue || isNeverWritten {
		return checker.Missing
	}
	return checker.Undetermined
}
