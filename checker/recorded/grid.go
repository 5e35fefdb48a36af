package recorded

import "slices"

const (
	pageBits = 10
	// denseSlack is how far beyond 8 slots per call of At a Grid still prefers pages to a map.
	denseSlack = 1 << 16
	// baseSlack is how far below the first key the pages begin.
	baseSlack = 1 << 12
)

// Grid maps int64 keys to T. Keys that are non-negative and come in dense rows, as offsets and
// values do, live in pages. These begin a little below the first key, as the values of a run count
// from a great number. Other keys live in a map. The zero value is empty, and an absent key is a
// zero T. It is not for concurrent use.
type Grid[T comparable] struct {
	base   int64               // the first key of pages[0]; >= 0
	pages  []*[1 << pageBits]T // nil: its keys are in the map, if anywhere
	sparse map[int64]*T
	used   int64 // calls of At; an upper bound of the number of keys
	slots  int64 // of all pages
}

// slot returns the slot of k; nil if it has none.
func (g *Grid[T]) slot(k int64) *T {
	if n := uint64(k-g.base) >> pageBits; n < uint64(len(g.pages)) && g.pages[n] != nil {
		return &g.pages[n][(k-g.base)&(1<<pageBits-1)]
	}
	return g.sparse[k]
}

// At returns the slot of k, and makes it if needed. The pointer is valid until the next call of At.
func (g *Grid[T]) At(k int64) *T {
	g.used++
	if p := g.slot(k); p != nil {
		return p
	}
	if len(g.pages) == 0 && k >= 0 {
		g.base = max(0, k-baseSlack)
	}
	n := (k - g.base) >> pageBits
	if k < g.base || max(n, g.slots) >= 8*g.used+denseSlack {
		if g.sparse == nil {
			g.sparse = make(map[int64]*T)
		}
		g.sparse[k] = new(T)
		return g.sparse[k]
	}
	g.pages = append(g.pages, make([]*[1 << pageBits]T, max(0, int(n)+1-len(g.pages)))...)
	page, first := new([1 << pageBits]T), g.base+n<<pageBits
	for i := int64(0); i < 1<<pageBits && len(g.sparse) > 0; i++ {
		if p := g.sparse[first+i]; p != nil {
			page[i] = *p
			delete(g.sparse, first+i)
		}
	}
	g.pages[n], g.slots = page, g.slots+1<<pageBits
	return &page[k-first]
}

// Get returns what is at k, a zero T when there is nothing.
func (g *Grid[T]) Get(k int64) (t T) {
	if p := g.slot(k); p != nil {
		return *p
	}
	return t
}

// Keys returns the keys at which there is something else than a zero T, in order. It is never nil.
func (g *Grid[T]) Keys() []int64 {
	var zero T
	keys := make([]int64, 0, g.slots)
	for n, page := range g.pages {
		for i := 0; page != nil && i < len(page); i++ {
			if page[i] != zero {
				keys = append(keys, g.base+int64(n<<pageBits+i))
			}
		}
	}
	for k, p := range g.sparse {
		if *p != zero {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}
