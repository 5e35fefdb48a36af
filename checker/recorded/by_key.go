package recorded

import (
	"iter"
	"maps"
	"slices"

	"github.com/assay-project/assay/histories"
)

// Pair is a client operation. Done is nil if it never completed.
type Pair struct{ Invoke, Done *histories.Op }

type pairsByKeyKey struct{}

// WalkByKey iterates over the keys in ascending order, each with its operations in the order of Pairs.
// The slice and its ops are valid only until the next iteration, so a packed run unpacks one key at a time.
func (v *Run) WalkByKey() iter.Seq2[int64, []Pair] {
	byKey := v.once(pairsByKeyKey{}, func() any { return v.groupPairsByKey() }).(map[int64][]opPair)
	v.passes.Add(1)
	return func(yield func(int64, []Pair) bool) {
		c := cursor{Run: v}
		var buffers [][2]histories.Op
		var pairs []Pair
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			positions := byKey[key]
			buffers, pairs = slices.Grow(buffers[:0], len(positions))[:len(positions)], pairs[:0]
			for i, p := range positions {
				pairs = append(pairs, Pair{c.opAt(int(p.invoke), &buffers[i][0]), c.opAt(int(p.done), &buffers[i][1])})
			}
			if !yield(key, pairs) {
				return
			}
		}
	}
}

func (v *Run) groupPairsByKey() map[int64][]opPair {
	byKey := make(map[int64][]opPair)
	c := cursor{Run: v, reuseBatch: true}
	var buffer histories.Op
	for _, p := range v.pairs {
		key := c.opAt(int(p.invoke), &buffer).Key
		byKey[key] = append(byKey[key], p)
	}
	return byKey
}
