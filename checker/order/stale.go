package order

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// acked is an acknowledged message that is still there in the end.
type acked struct {
	offset, at int64
	soonest    int64 // when the first of those from this offset on was acknowledged
}

// staleness finds the poll of p that was furthest behind what had been acknowledged before it
// began.
func (j *judge) staleness(p *recorded.Part) {
	all := make([]acked, 0, len(p.Sends))
	for _, s := range p.Sends {
		if send := &j.v.Sends[s]; send.Type == histories.OK && send.Offset != histories.Unset && j.v.InTruth(s) && !j.v.Moved(s) {
			all = append(all, acked{offset: send.Offset, at: send.Return})
		}
	}
	slices.SortFunc(all, func(a, b acked) int { return cmp.Compare(a.offset, b.offset) })
	soonest := int64(histories.Never)
	for i := range slices.Backward(all) {
		soonest = min(soonest, all[i].at)
		all[i].soonest = soonest
	}
	for _, i := range p.Reads {
		r := &j.v.Reads[i]
		if r.F != histories.Poll || r.HW == histories.Unset {
			continue
		}
		next := sort.Search(len(all), func(i int) bool { return all[i].offset >= r.HW })
		if next == len(all) || all[next].soonest >= r.Call {
			continue
		}
		if behind := r.Call - all[next].soonest; behind > j.stalest {
			j.stalest, j.missed = behind, 0
			for _, a := range all[next:] {
				if a.at < r.Call {
					j.missed++
				}
			}
		}
	}
}
