package losses

// This file decides whether a missing write to a compacted topic can have been in a truncated log
// tail. Such writes have offsets, but are recorded as puts and tombstones instead of sends.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// compactedLog is the clients' view of the writes to one partition.
type compactedLog struct {
	survivors   []keyedWrite     // acknowledged writes that the final read returned, by offset
	overwritten map[int64]bool   // values whose key was written again later
	ackedBy     map[int64]string // by value: the node that acknowledged it
}

type keyedWrite struct{ offset, value, acked int64 }

func (ma *mechanismAnalyzer) compactedLogOf(part int32) *compactedLog {
	if ma.compacted[part] != nil {
		return ma.compacted[part]
	}
	log := &compactedLog{overwritten: make(map[int64]bool), ackedBy: make(map[int64]string)}
	final, latest := make(map[histories.Message]bool), make(map[int64]int64)
	for inv, done := range ma.run.Walk() {
		ok := done != nil && done.Type == histories.OK
		switch {
		case inv.Part != part:
		case inv.F == histories.Final && ok:
			for _, m := range done.Msgs {
				final[m] = true
			}
		case IsWrite(inv):
			if earlier, known := latest[inv.Key]; known {
				log.overwritten[earlier] = true
			}
			latest[inv.Key] = inv.Value
			if ok {
				log.ackedBy[inv.Value] = done.Node
				log.survivors = append(log.survivors, keyedWrite{done.Offset, inv.Value, done.Time})
			}
		}
	}
	log.survivors = slices.DeleteFunc(log.survivors, func(w keyedWrite) bool {
		return !final[histories.Message{Offset: w.offset, Value: w.value}]
	})
	slices.SortFunc(log.survivors, func(a, b keyedWrite) int { return cmp.Compare(a.offset, b.offset) })
	ma.compacted[part] = log
	return log
}

// inCompactedTail reports whether a write can have been in a log tail that was removed by the fault
// behind exemption p. It cannot if a surviving write at or above its offset was acknowledged before
// that fault, or by the same undisturbed leader.
func (ma *mechanismAnalyzer) inCompactedTail(p *contract.Permit, w *lostWrite) bool {
	log := ma.compactedLogOf(w.part)
	i := sort.Search(len(log.survivors), func(i int) bool { return log.survivors[i].offset >= w.offset })
	if i == len(log.survivors) || log.survivors[i].acked < w.sent {
		return true
	}
	switch isAfterFault := log.survivors[i].acked >= p.From-ma.detectionLag; {
	case isAfterFault && ma.termMayHaveEnded(w, log.survivors[i]):
		return true
	case isAfterFault && !ma.isSampled(w.part): // no sample confirms the leader
		w.candidate.markInconclusive(p, reasonNoTermBoundary)
	case log.overwritten[w.value]: // compaction may have removed it in favour of a write that was lost
		w.candidate.markInconclusive(p, reasonNoTermBoundary)
	default:
		w.candidate.denialReason = cmp.Or(w.candidate.denialReason, reasonLaterSurvivor)
	}
	return false
}

// termMayHaveEnded reports whether anything suggests a new leader or a restart between a write and a
// later survivor.
func (ma *mechanismAnalyzer) termMayHaveEnded(w *lostWrite, survivor keyedWrite) bool {
	ackedBy := ma.compactedLogOf(w.part).ackedBy
	node, period := ackedBy[w.value], timeline.Between(w.sent, survivor.acked+ma.detectionLag)
	isSameNode := node != "" && node == ackedBy[survivor.value]
	samplesAgree := !ma.isSampled(w.part) || ma.leaderThroughout(w.part, period) == node
	return !isSameNode || !samplesAgree || ma.run.Timeline.Any(period)
}

func (ma *mechanismAnalyzer) isSampled(part int32) bool {
	return len(ma.run.Events.Observations[part]) > 0
}
