package nodelogs

// Event logs show which segments a node deleted, but its log start offset can be further ahead. This
// file bounds that offset by what the node served later, because it never decreases unless the log is
// reopened, truncated or reset.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/histories"
)

type nodePart struct {
	node string
	part int32
}

// servedOffset is the lowest offset that a node returned from a time on, until its next reset.
type servedOffset struct {
	from, offset int64
	resets       int // how many resets preceded it
}

// resetsUntil counts the events up to a time that can have lowered a node's log start offsets.
func (l *Logs) resetsUntil(node string, time int64) int {
	n, _ := slices.BinarySearch(l.resets[node], time+1)
	return n
}

func (l *Logs) indexServedOffsets() {
	l.served = make(map[nodePart][]servedOffset)
	for i := range l.run.Reads {
		if r := &l.run.Reads[i]; len(r.Msgs) > 0 {
			key := nodePart{r.Node, r.Part}
			l.served[key] = append(l.served[key], servedOffset{r.Call, r.Msgs[0].Offset, l.resetsUntil(r.Node, r.Return)})
		}
	}
	for _, all := range l.served {
		slices.SortStableFunc(all, func(a, b servedOffset) int { return cmp.Compare(a.from, b.from) })
		for i := len(all) - 2; i >= 0; i-- {
			if all[i].resets == all[i+1].resets {
				all[i].offset = min(all[i].offset, all[i+1].offset)
			}
		}
	}
}

// maxLogStart returns an upper bound of the node's log start offset during the response.
func (r response) maxLogStart() int64 {
	if !r.cleanup.Retention {
		return 0
	}
	all := r.served[nodePart{r.op.Node, r.op.Part}]
	i := sort.Search(len(all), func(i int) bool { return all[i].from > r.op.Time })
	isSameLog := i < len(all) && all[i].resets == r.resetsUntil(r.op.Node, r.request.Time-1)
	if !isSameLog || r.mayBeAboutOtherTopic() {
		return histories.Never
	}
	return all[i].offset
}

// mayBeAboutOtherTopic reports whether a client has deleted the topic. Offset lookups go by its name.
func (r response) mayBeAboutOtherTopic() bool {
	p := r.run.Part(r.op.Part)
	return p == nil || p.Over.Is() && p.Over.Index < r.op.Index
}
