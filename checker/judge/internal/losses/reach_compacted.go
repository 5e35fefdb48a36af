package losses

// This file limits lost tails in the compacted workload, whose writes have offsets but are not sends.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// compactedLog is what clients saw of the writes to one partition.
type compactedLog struct {
	survivors   []keyedWrite   // in order of offset
	overwritten map[int64]bool // by value
}

type keyedWrite struct{ offset, value, acked int64 }

func (r *reach) compactedLogOf(part int32) *compactedLog {
	if r.compacted[part] != nil {
		return r.compacted[part]
	}
	log := &compactedLog{overwritten: make(map[int64]bool)}
	final, latest := make(map[histories.Message]bool), make(map[int64]int64)
	for inv, done := range r.run.Walk() {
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
				log.survivors = append(log.survivors, keyedWrite{done.Offset, inv.Value, done.Time})
			}
		}
	}
	log.survivors = slices.DeleteFunc(log.survivors, func(w keyedWrite) bool { return !final[histories.Message{Offset: w.offset, Value: w.value}] })
	slices.SortFunc(log.survivors, func(a, b keyedWrite) int { return cmp.Compare(a.offset, b.offset) })
	r.compacted[part] = log
	return log
}

// inCompactedTail reports whether a write can have been in a tail that a permit's fault removed. It was
// not if a survivor at or above its offset had been acknowledged before that fault.
func (r *reach) inCompactedTail(p *contract.Permit, w *write) bool {
	log := r.compactedLogOf(w.part)
	i := sort.Search(len(log.survivors), func(i int) bool { return log.survivors[i].offset >= w.offset })
	switch {
	case i == len(log.survivors), log.survivors[i].acked >= p.From-r.lag, log.survivors[i].acked < w.sent:
		return true
	case log.overwritten[w.value]: // compaction may have removed it in favour of a write that was lost
		w.mechanism.doubt(p, noBreak)
	default:
		w.mechanism.denied = cmp.Or(w.mechanism.denied, belowSurvivor)
	}
	return false
}
