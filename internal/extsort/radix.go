package extsort

import "math/bits"

// sortEntries is a radix sort in place, most significant digit first (McIlroy, Bostic and McIlroy,
// "Engineering Radix Sort", 1993). Its time grows linearly, and it skips bits that all keys share.
func sortEntries(all []entry) {
	const few = 32
	if len(all) <= few {
		for i := 1; i < len(all); i++ {
			e, j := all[i], i
			for ; j > 0 && e.less(all[j-1].Key); j-- {
				all[j] = all[j-1]
			}
			all[j] = e
		}
		return
	}
	var differ Key
	for i := range all {
		differ.Hi |= all[i].Hi ^ all[0].Hi
		differ.Lo |= all[i].Lo ^ all[0].Lo
	}
	if differ == (Key{}) {
		return
	}
	low, top := differ.Hi == 0, differ.Hi
	if low {
		top = differ.Lo
	}
	shift := uint(max(bits.Len64(top)-8, 0)) & 63
	digit := func(e *entry) uint8 {
		if low {
			return uint8(e.Lo >> shift)
		}
		return uint8(e.Hi >> shift)
	}
	var next, ends [256]int
	for i := range all {
		ends[digit(&all[i])]++
	}
	for d := 1; d < len(ends); d++ {
		next[d] = ends[d-1]
		ends[d] += ends[d-1]
	}
	// Each sweep puts every entry that it meets into its place. The swaps do not depend on each
	// other, so the processor waits for several at a time.
	for again := true; again; {
		again = false
		for d := range ends {
			for i := next[d]; i < ends[d]; i++ {
				to := &next[digit(&all[i])]
				all[i], all[*to] = all[*to], all[i]
				*to++
			}
			again = again || next[d] < ends[d]
		}
	}
	from := 0
	for _, end := range ends {
		if end-from > 1 {
			sortEntries(all[from:end])
		}
		from = end
	}
}
