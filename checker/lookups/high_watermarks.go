package lookups

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// watermarkIndex has the high watermarks that a partition's polls reported, for comparison with
// ListOffsets responses (recorded.List). It omits the polls that the configuration allows to be
// stale.
type watermarkIndex struct {
	maxBefore []indexedPoll // by completion: the poll with the highest watermark so far
	minAfter  []indexedPoll // by invocation: the poll with the lowest watermark from then on
}

// indexedPoll is a poll with the op index by which it is sorted.
type indexedPoll struct {
	opIndex int64
	*recorded.Read
}

func newWatermarkIndex(cs *checkState, p *recorded.Part) watermarkIndex {
	idx := watermarkIndex{maxBefore: make([]indexedPoll, 0, len(p.Reads)), minAfter: make([]indexedPoll, 0, len(p.Reads))}
	for _, i := range p.Reads {
		if r := &cs.run.Reads[i]; r.F == histories.Poll && r.HW != histories.Unset && cs.mustBeFresh(r) {
			idx.maxBefore, idx.minAfter =
				append(idx.maxBefore, indexedPoll{r.Done, r}), append(idx.minAfter, indexedPoll{r.Invoke, r})
		}
	}
	for i := 1; i < len(idx.maxBefore); i++ {
		if idx.maxBefore[i-1].HW > idx.maxBefore[i].HW {
			idx.maxBefore[i].Read = idx.maxBefore[i-1].Read
		}
	}
	slices.SortFunc(idx.minAfter, func(a, b indexedPoll) int { return cmp.Compare(a.opIndex, b.opIndex) })
	for i := len(idx.minAfter) - 2; i >= 0; i-- {
		if idx.minAfter[i+1].HW < idx.minAfter[i].HW {
			idx.minAfter[i].Read = idx.minAfter[i+1].Read
		}
	}
	return idx
}

func (cs *checkState) mustBeFresh(r *recorded.Read) bool {
	return cs.cfg.Fresh(r.Part, r.Call, r.Return) || cs.cfg.StableLeader(r.Part, r.Node, r.Call, r.Return)
}

// checkAgainstPolls reports a latest offset that is below the high watermark of an earlier poll, or
// above that of a later poll. The high watermark must never decrease.
func (cs *checkState) checkAgainstPolls(l *recorded.List, idx watermarkIndex) {
	if i := countBefore(idx.maxBefore, l.Invoke); i > 0 && idx.maxBefore[i-1].HW > l.Offset {
		cs.reportDisagreement(l, idx.maxBefore[i-1].Read, "before")
	} else if i := countBefore(idx.minAfter, l.Done); i < len(idx.minAfter) && idx.minAfter[i].HW < l.Offset {
		cs.reportDisagreement(l, idx.minAfter[i].Read, "later")
	}
}

// checkCommitted reports a timestamp lookup that returned an offset at or above the high watermark
// of a later poll.
func (cs *checkState) checkCommitted(l *recorded.List, idx watermarkIndex) {
	i := countBefore(idx.minAfter, l.Done)
	if l.Found == histories.Unset || i == len(idx.minAfter) || idx.minAfter[i].HW > l.Offset {
		return // a response without a timestamp may denote the end offset
	}
	r := idx.minAfter[i].Read
	cs.findings.Add(checker.Anomaly{
		Class: checker.WrongListOffset, Part: l.Part, Offsets: []int64{l.Offset},
		Witnesses: []int64{l.Invoke, l.Done, r.Invoke, r.Done},
		Explanation: fmt.Sprintf("%s returned offset %d of partition %d for %s at %s, although %s reported end offset %d to process %d, which polled later, at %s",
			recorded.OrSystem(l.Node), l.Offset, l.Part, describeQuery(l), histories.Seconds(l.Return),
			recorded.OrSystem(r.Node), r.HW, r.Proc, histories.Seconds(r.Return)),
	})
}

// countBefore returns how many polls come before an op.
func countBefore(all []indexedPoll, op int64) int {
	i, _ := slices.BinarySearchFunc(all, op, func(s indexedPoll, op int64) int { return cmp.Compare(s.opIndex, op) })
	return i
}

func (cs *checkState) reportDisagreement(l *recorded.List, r *recorded.Read, when string) {
	cs.findings.Add(checker.Anomaly{
		Class: checker.WrongListOffset, Part: l.Part, Offsets: []int64{max(l.Offset, r.HW) - 1},
		Witnesses: []int64{l.Invoke, l.Done, r.Invoke, r.Done},
		Explanation: fmt.Sprintf("%s reported %d as the end offset of partition %d at %s, although %s reported %d to process %d, which polled %s, at %s",
			recorded.OrSystem(l.Node), l.Offset, l.Part, histories.Seconds(l.Return),
			recorded.OrSystem(r.Node), r.HW, r.Proc, when, histories.Seconds(r.Return)),
	})
}
