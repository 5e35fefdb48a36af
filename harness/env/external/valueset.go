package external

import (
	"slices"
	"sort"
)

// valueSet is a set of message values, stored as sorted, disjoint ranges. Workloads generate
// consecutive values, so the set stays small however long a run lasts.
type valueSet []valueRange

type valueRange struct{ first, last int64 }

// search returns the index of the first range that does not end below v.
func (s valueSet) search(v int64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].last >= v })
}

func (s valueSet) has(v int64) bool {
	i := s.search(v)
	return i < len(s) && s[i].first <= v
}

func (s *valueSet) add(v int64) {
	merged, from := valueRange{v, v}, s.search(v-1)
	to := from
	for ; to < len(*s) && (*s)[to].first <= v+1; to++ {
		merged = valueRange{min(merged.first, (*s)[to].first), max(merged.last, (*s)[to].last)}
	}
	*s = slices.Replace(*s, from, to, merged)
}
