// This file tells the incarnations of a recreated topic apart in the event logs.

package records

import (
	"slices"

	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// BatchesAt returns the batches that ever contained an offset of a partition, oldest first. Unlike
// replay.Trace.Batches, it omits those of earlier and later topics with the same name.
func (ix *Index) BatchesAt(part int32, offset int64) []*replay.Entry {
	from, until := ix.writePeriod(part)
	return slices.DeleteFunc(ix.Trace.Batches(part, offset), func(x *replay.Entry) bool { return x.Time < from || x.Time >= until })
}

// LogMatcher returns a function that reports whether a log may be that of a partition, which may be -1 for
// none. Of the topics with its name, it accepts those that got the partition's first batch, if there is one.
func (ix *Index) LogMatcher(part int32) func(replay.LogID) bool {
	if part < 0 {
		return func(replay.LogID) bool { return false }
	}
	first := ix.BatchesAt(part, 0)
	return func(id replay.LogID) bool {
		hasFirstBatch := slices.ContainsFunc(first, func(x *replay.Entry) bool { return x.Partition() == id })
		return hasFirstBatch || len(first) == 0 && ix.Trace.Partitions.Matches(part, id)
	}
}

// writePeriod returns the time from the first send to a partition until the first send to a later
// incarnation, in ns. It is open at an end that has no other incarnation.
func (ix *Index) writePeriod(part int32) (from, until int64) {
	until = histories.Never
	for _, other := range ix.Run.Parts {
		switch {
		case ix.Run.Before(other.ID, part):
			from = ix.firstSendTo(part)
		case ix.Run.Before(part, other.ID):
			until = min(until, ix.firstSendTo(other.ID))
		}
	}
	return from, until
}

func (ix *Index) firstSendTo(part int32) int64 {
	first := int64(histories.Never)
	if p := ix.Run.Part(part); p != nil {
		for _, i := range p.Sends {
			first = min(first, ix.Run.Sends[i].Call)
		}
	}
	return first
}
