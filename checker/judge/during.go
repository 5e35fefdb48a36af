package judge

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/histories"
)

// during has the ops of the load, as indexes. It goes by the order of the history, because two ops
// may have the same time.
type during struct {
	invoked []int64      // in order
	acked   []completion // ok, in the order of their completions
	over    int64        // the end of the load
}

type completion struct{ invoke, done int64 }

// count returns how many ops were invoked while a strike was on, and how many of them were
// acknowledged in that time. A strike is on until its heal, or else to the end of the load.
func (d *during) count(s *histories.Strike) (tried, ok int64) {
	end := d.over
	if s.Healed() {
		end = min(end, s.Heal)
	}
	first, _ := slices.BinarySearch(d.invoked, s.Inject)
	last, _ := slices.BinarySearch(d.invoked, end)
	i, _ := slices.BinarySearchFunc(d.acked, s.Inject, func(c completion, at int64) int { return cmp.Compare(c.done, at) })
	for ; i < len(d.acked) && d.acked[i].done <= end; i++ {
		if d.acked[i].invoke > s.Inject {
			ok++
		}
	}
	return int64(max(0, last-first)), ok
}
