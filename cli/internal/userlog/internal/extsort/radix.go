package extsort

import "math/bits"

// sortEntries is a radix sort in place, most significant digit first (McIlroy, Bostic and McIlroy,
// "Engineering Radix Sort", 1993). Its time grows linearly, and it skips bits that all keys share.
func sortEntries(entries []entry) {
	const insertionSortMax = 32
	if len(entries) <= insertionSortMax {
		for i := 1; i < len(entries); i++ {
			e, j := entries[i], i
			for ; j > 0 && e.less(entries[j-1].Key); j-- {
				entries[j] = entries[j-1]
			}
			entries[j] = e
		}
		return
	}
	var differingBits Key
	for i := range entries {
		differingBits.Hi |= entries[i].Hi ^ entries[0].Hi
		differingBits.Lo |= entries[i].Lo ^ entries[0].Lo
	}
	if differingBits == (Key{}) {
		return
	}
	useLo, top := differingBits.Hi == 0, differingBits.Hi
	if useLo {
		top = differingBits.Lo
	}
	shift := uint(max(bits.Len64(top)-8, 0)) & 63
	digit := func(e *entry) uint8 {
		if useLo {
			return uint8(e.Lo >> shift)
		}
		return uint8(e.Hi >> shift)
	}
	var next, ends [256]int
	for i := range entries {
		ends[digit(&entries[i])]++
	}
	for d := 1; d < len(ends); d++ {
		next[d] = ends[d-1]
		ends[d] += ends[d-1]
	}
	// Each pass moves every entry that it visits into its bucket. The swaps are independent, so the
	// CPU can overlap their cache misses.
	for unfinished := true; unfinished; {
		unfinished = false
		for d := range ends {
			for i := next[d]; i < ends[d]; i++ {
				to := &next[digit(&entries[i])]
				entries[i], entries[*to] = entries[*to], entries[i]
				*to++
			}
			unfinished = unfinished || next[d] < ends[d]
		}
	}
	from := 0
	for _, end := range ends {
		if end-from > 1 {
			sortEntries(entries[from:end])
		}
		from = end
	}
}
