// This file recognizes a replica whose truncated tail was back after a crash. The samples do not show why,
// so this adds to the sentence of an unknown cause, and names no cause.

package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// revivedTailOf returns the revived tail that has the offset of a divergence, or nil. A replica can also
// reach its former log end by catching up, but it then agrees with its leader at that offset.
func (an *analyzer) revivedTailOf(a *checker.Anomaly, o *onset) *wording.RevivedTail {
	if o == nil || a.Class != checker.ReplicaDivergence || len(a.Offsets) == 0 {
		return nil
	}
	node, offset := o.firstBad.node, slices.Min(a.Offsets)
	for crash := range an.run.Timeline.All(timeline.Until(o.firstBad.at), timeline.On(node), timeline.With(histories.Crashes)) {
		tail := revivedTailAround(crash, node, an.run.Events.Observations[a.Part])
		hasOffset := tail != nil && tail.EndAtCrash <= offset && offset < tail.FormerEnd
		if hasOffset && tail.RecoveredAt <= o.firstBad.shownAt() && an.mayUseProof() {
			return tail
		}
	}
	return nil
}

// revivedTailAround returns nil unless a node's log end fell, stayed lower until a crash, and had exactly
// its former value in the first sample after the restart.
func revivedTailAround(crash *histories.Strike, node string, samples []histories.Observation) *wording.RevivedTail {
	tail := wording.RevivedTail{Node: node, CrashedAt: crash.From}
	wasDown := false // a node may answer before the end of its fault is recorded
	for i := range samples {
		sample := &samples[i]
		switch log := sample.Log(node); {
		case log == nil:
			wasDown = sample.Asked > crash.From
		case wasDown || sample.Asked >= crash.To:
			staysTruncated := tail.EndAtCrash < tail.FormerEnd
			if !staysTruncated || log.End != tail.FormerEnd {
				return nil
			}
			tail.RecoveredAt = sample.Answered
			return &tail
		case log.End < tail.EndAtCrash:
			tail.FormerEnd, tail.TruncatedEnd, tail.TruncatedAt = tail.EndAtCrash, log.End, sample.Answered
			tail.EndAtCrash = log.End
		default:
			tail.EndAtCrash = log.End
		}
	}
	return nil
}
