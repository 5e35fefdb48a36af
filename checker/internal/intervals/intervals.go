// Package intervals merges intervals, and searches a fixed list of intervals by position and by overlap at
// once, as in "the first acknowledgement after this one with an offset up to 40". A search takes
// logarithmic time if neighbouring intervals are close to each other, and linear time at worst.
package intervals

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"sort"
)

// Interval includes both ends.
type Interval struct{ Low, High int64 }

// Between returns the interval from low to high.
func Between(low, high int64) Interval { return Interval{low, high} }

// At returns the interval of one point.
func At(point int64) Interval { return Interval{point, point} }

// UpTo returns the interval of all points up to high.
func UpTo(high int64) Interval { return Interval{math.MinInt64 + 1, high} }

// From returns the interval of all points from low.
func From(low int64) Interval { return Interval{low, math.MaxInt64} }

// None returns an interval that no search finds.
func None() Interval { return Interval{math.MaxInt64, math.MinInt64} }

// Extended returns the interval with a later end, which does not overflow.
func (a Interval) Extended(by int64) Interval {
	return Interval{a.Low, min(a.High, math.MaxInt64-by) + by}
}

func (a Interval) overlaps(b Interval) bool { return a.Low <= b.High && a.High >= b.Low }

// Within returns the items whose point lies in v. The items must be in order of their points.
func Within[T any](items []T, v Interval, point func(T) int64) []T {
	items = items[sort.Search(len(items), func(i int) bool { return point(items[i]) >= v.Low }):]
	return items[:sort.Search(len(items), func(i int) bool { return point(items[i]) > v.High })]
}

// LowestFrom returns a search for the item with the lowest value among those at or after a position. Of
// equal values it finds the first, and nil if there is no such item.
func LowestFrom[T any](items []*T, key func(*T) (position, value int64)) func(position int64) *T {
	type entry struct {
		position, value int64
		lowest          *T
	}
	all := make([]entry, len(items), len(items)+1)
	for i, item := range items {
		position, value := key(item)
		all[i] = entry{position, value, item}
	}
	slices.SortFunc(all, func(a, b entry) int { return cmp.Compare(a.position, b.position) })
	all = append(all, entry{math.MaxInt64, math.MaxInt64, nil}) // ends every search
	for i := range slices.Backward(items) {
		if next := all[i+1]; next.value < all[i].value {
			all[i].value, all[i].lowest = next.value, next.lowest
		}
	}
	return func(position int64) *T {
		return all[sort.Search(len(all), func(i int) bool { return all[i].position >= position })].lowest
	}
}

const (
	fanoutBits = 4
	fanout     = 1 << fanoutBits
)

// Index is an immutable list of intervals. The zero value is empty.
type Index struct {
	// levels[0] is the list. levels[k][i] is the hull of the i-th block of fanout intervals in
	// levels[k-1].
	levels [][]Interval
}

// New indexes the intervals at(0) to at(n-1).
func New(n int, at func(i int) Interval) Index {
	level := make([]Interval, n)
	for i := range level {
		level[i] = at(i)
	}
	x := Index{levels: [][]Interval{level}}
	for len(level) > fanout {
		hulls := make([]Interval, (len(level)+fanout-1)/fanout)
		for i, v := range level {
			hull := &hulls[i/fanout]
			if i%fanout == 0 {
				*hull = v
			}
			*hull = Interval{min(hull.Low, v.Low), max(hull.High, v.High)}
		}
		x.levels = append(x.levels, hulls)
		level = hulls
	}
	return x
}

// Len returns the number of intervals.
func (x Index) Len() int {
	if len(x.levels) == 0 {
		return 0
	}
	return len(x.levels[0])
}

// First returns the first position in [from, to) whose interval overlaps v, or -1.
func (x Index) First(from, to int, v Interval) int {
	for level, i := 0, from; i<<(level*fanoutBits) < to; {
		switch {
		case !x.levels[level][i].overlaps(v):
			for i++; i%fanout == 0 && level+1 < len(x.levels); level++ {
				i /= fanout
			}
		case level == 0:
			return i
		default:
			level, i = level-1, i*fanout
		}
	}
	return -1
}

// Last returns the last position in [from, to) whose interval overlaps v, or -1.
func (x Index) Last(from, to int, v Interval) int {
	for level, end := 0, to; end<<(level*fanoutBits) > from; {
		switch {
		case !x.levels[level][end-1].overlaps(v):
			for end--; end%fanout == 0 && level+1 < len(x.levels); level++ {
				end /= fanout
			}
		case level == 0:
			return end - 1
		default:
			level, end = level-1, end*fanout
		}
	}
	return -1
}

// All yields the positions in [from, to) whose intervals overlap v, in order.
func (x Index) All(from, to int, v Interval) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := x.First(from, to, v); i >= 0 && yield(i); {
			i = x.First(i+1, to, v)
		}
	}
}

// Highest returns the highest point of the intervals in [from, to), or math.MinInt64.
func (x Index) Highest(from, to int) int64 {
	highest := int64(math.MinInt64)
	for level := 0; from < to; level++ {
		isTop := level+1 == len(x.levels)
		for ; from < to && (from%fanout != 0 || isTop); from++ {
			highest = max(highest, x.levels[level][from].High)
		}
		for ; from < to && to%fanout != 0; to-- {
			highest = max(highest, x.levels[level][to-1].High)
		}
		from, to = from/fanout, to/fanout
	}
	return highest
}

// Union is a set of points, as disjoint intervals in ascending order.
type Union []Interval

// UnionOf merges the intervals of some items, which may overlap and be in any order.
func UnionOf[T any](items []T, interval func(T) Interval) (u Union) {
	byStart := func(a, b T) int { return cmp.Compare(interval(a).Low, interval(b).Low) }
	for _, item := range slices.SortedFunc(slices.Values(items), byStart) {
		if v, n := interval(item), len(u); n > 0 && v.Low <= u[n-1].High {
			u[n-1].High = max(u[n-1].High, v.High)
		} else {
			u = append(u, v)
		}
	}
	return u
}

// Merge is UnionOf for plain intervals.
func Merge(all []Interval) Union { return UnionOf(all, func(v Interval) Interval { return v }) }

// Overlapping returns the intervals of u that overlap v.
func (u Union) Overlapping(v Interval) Union {
	u = u[sort.Search(len(u), func(i int) bool { return u[i].High >= v.Low }):]
	return u[:sort.Search(len(u), func(i int) bool { return u[i].Low > v.High })]
}

// Uncovered returns the length of the parts of v that lie outside u.
func (u Union) Uncovered(v Interval) int64 {
	length := v.High - v.Low
	for _, covered := range u.Overlapping(v) {
		length -= max(0, min(covered.High, v.High)-max(covered.Low, v.Low))
	}
	return length
}
