package losses

// This file finds acknowledged records that only seem to have survived. A send that is retried after
// a failover can have the same offset in the logs of both leaders. If the old log returns, the final
// log has the first copy, which says nothing about the log of the node that acknowledged the second.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
)

// dropEarlierCopies removes from pl.survivors the records of which the final log may have an earlier
// attempt, and lists them in pl.earlierCopies. pl.lostRecords must hold only acknowledged records.
func (pl *partitionLog) dropEarlierCopies() {
	lost := slices.SortedFunc(slices.Values(pl.lostRecords), func(a, b lostRecord) int { return cmp.Compare(a.offset, b.offset) })
	pl.earlierCopies = make(map[int64]bool)
	previous := int64(-1) // the offset of the last survivor of the previous term
	for rest := pl.survivors; len(rest) > 0; {
		n := slices.IndexFunc(rest, func(s *recorded.Send) bool { return s.Node != rest[0].Node })
		if n < 0 {
			break // no later leader can have brought back an old log
		}
		term, last := rest[:n], rest[n-1].Offset
		from := sort.Search(len(lost), func(i int) bool { return lost[i].offset > previous })
		to := sort.Search(len(lost), func(i int) bool { return lost[i].offset >= last })
		pl.markEarlierCopies(term, lost[from:max(from, to)])
		previous, rest = last, rest[n:]
	}
	pl.survivors = slices.DeleteFunc(pl.survivors, func(s *recorded.Send) bool { return pl.earlierCopies[s.Value] })
}

// markEarlierCopies marks the survivors of a term above a record that their node lost. It does so
// only if all of them were in flight together with that record, and so when the term began. Any
// later send proves that the node's own log survived.
func (pl *partitionLog) markEarlierCopies(term []*recorded.Send, lost []lostRecord) {
	for _, r := range lost {
		missing := &pl.run.Sends[r.send]
		provesOwnLog := func(s *recorded.Send) bool {
			isConcurrent := s.Invoke < missing.Done && missing.Invoke < s.Done
			return s.Node != missing.Node || !isConcurrent || !pl.MayRetry(s.Value)
		}
		if slices.ContainsFunc(term, provesOwnLog) {
			continue
		}
		for _, s := range term {
			pl.earlierCopies[s.Value] = s.Offset > r.offset
		}
		return
	}
}
