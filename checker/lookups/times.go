package lookups

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
)

// times finds the first offset with a timestamp not before a given one, among the messages that
// were added so far: a tree of maxima over all offsets that will come.
type times struct {
	v     *recorded.Run
	all   []stored // by offset; those with a known timestamp
	added []bool
	most  []int64 // most[1] is the root, those of most[i] are most[2i] and most[2i+1]; 0: none
	width int     // leaves
}

func newTimes(v *recorded.Run, all []stored) *times {
	t := &times{v: v, all: make([]stored, 0, len(all)), width: 1}
	for _, s := range all {
		if v.Sends[s.send].Stamp > 0 {
			t.all = append(t.all, s)
		}
	}
	slices.SortStableFunc(t.all, func(a, b stored) int { return cmp.Compare(a.offset, b.offset) })
	for t.width < len(t.all) {
		t.width *= 2
	}
	t.added, t.most = make([]bool, len(t.all)), make([]int64, 2*t.width)
	return t
}

// place returns where an offset is in all.
func (t *times) place(offset int64) (int, bool) {
	return slices.BinarySearchFunc(t.all, offset, func(s stored, at int64) int { return cmp.Compare(s.offset, at) })
}

// add takes a message. Of two at one offset, which is a wrong acknowledgement, the first counts.
func (t *times) add(s stored) {
	i, ok := t.place(s.offset)
	if !ok || t.added[i] || t.all[i].send != s.send {
		return
	}
	t.added[i] = true
	stamp := t.v.Sends[s.send].Stamp
	for at := t.width + i; at > 0; at /= 2 {
		t.most[at] = max(t.most[at], stamp)
	}
}

// at returns the message at an offset, if one was added.
func (t *times) at(offset int64) (stored, bool) {
	if i, ok := t.place(offset); ok && t.added[i] {
		return t.all[i], true
	}
	return stored{}, false
}

// from returns the first message with a timestamp not before stamp.
func (t *times) from(stamp int64) (stored, bool) {
	if t.most[1] == 0 || t.most[1] < stamp {
		return stored{}, false
	}
	at := 1
	for at < t.width {
		if at *= 2; t.most[at] == 0 || t.most[at] < stamp {
			at++
		}
	}
	return t.all[at-t.width], true
}
