// Package sorting sorts slices where speed is not critical. The functions of package slices compile
// the whole algorithm once per element type, which adds about 20 KB to the binary each time. These
// share one copy, and produce the same order.
package sorting

import "sort"

// By is like slices.SortFunc.
func By[E any](s []E, compare func(a, b E) int) {
	sort.Slice(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
}

// StableBy is like slices.SortStableFunc.
func StableBy[E any](s []E, compare func(a, b E) int) {
	sort.SliceStable(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
}
