// This file indexes the writes to a compacted topic. They have offsets like sends, but are recorded
// as puts and tombstones.

package cause

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// compactedWrites returns the puts and tombstones that were acknowledged with an offset, by value.
func (an *analyzer) compactedWrites() map[int64]*recorded.Send {
	if an.compacted != nil || len(an.run.Sends) > 0 {
		return an.compacted
	}
	an.compacted = make(map[int64]*recorded.Send)
	for inv, done := range an.run.Walk() {
		isWrite := inv.F == histories.Put || inv.F == histories.Tombstone
		hasOffset := done != nil && done.Type == histories.OK && done.Offset != histories.Unset
		if isWrite && hasOffset {
			an.compacted[inv.Value] = &recorded.Send{
				Value: inv.Value, Part: inv.Part, Offset: done.Offset, Node: done.Node, Type: done.Type, Acks: done.Acks,
				Invoke: inv.Index, Done: done.Index, Call: inv.Time, Return: done.Time,
			}
		}
	}
	return an.compacted
}

// compactedWriteOf returns the put or tombstone of an anomaly's first value, or nil.
func (an *analyzer) compactedWriteOf(a *checker.Anomaly) *recorded.Send {
	if len(a.Values) == 0 {
		return nil
	}
	return an.compactedWrites()[a.Values[0]]
}
