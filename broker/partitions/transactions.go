package partitions

import (
	"slices"
	"sort"
)

// Aborted is a transaction whose records read_committed consumers must skip.
type Aborted struct {
	ProducerID int64
	First      int64 // offset of its first record
	Marker     int64 // offset of its abort marker

	stable int64 // no transaction that ends later begins before this offset
}

// abortIndex lists aborted transactions in the order of their markers. Elements never change, so a
// copy of the slice is a snapshot.
type abortIndex []Aborted

// from returns the transactions whose marker is at or after an offset.
func (x abortIndex) from(offset int64) abortIndex {
	return x[sort.Search(len(x), func(i int) bool { return x[i].Marker >= offset }):]
}

// before returns the transactions whose marker precedes an offset.
func (x abortIndex) before(offset int64) abortIndex { return x[:len(x)-len(x.from(offset))] }

// appendBegun appends the transactions that begin before an offset to dst.
func (x abortIndex) appendBegun(dst []Aborted, offset int64) []Aborted {
	for _, a := range x {
		if a.First < offset {
			dst = append(dst, a)
		}
		if a.stable >= offset {
			break
		}
	}
	return dst
}

// span is the offset range of a completed transaction, including its marker.
type span struct{ first, marker int64 }

// transactions indexes the transactions of a partition. It is derived from the log alone, and does
// not depend on the high watermark, which may be lower after a restart. The partition's lock
// guards it.
type transactions struct {
	open    []int64 // first offsets of the transactions without a marker, ascending
	aborted abortIndex
	// oldest has each transaction that was the oldest open one when it ended. Only those ever
	// determine the last stable offset. Both of their offsets ascend.
	oldest []span
}

// end completes the open transaction of a producer.
func (t *transactions) end(producerID int64, s span, commit bool) {
	i, _ := slices.BinarySearch(t.open, s.first)
	t.open = slices.Delete(t.open, i, i+1)
	if i == 0 {
		t.oldest = append(t.oldest, s)
	}
	if !commit {
		t.aborted = append(t.aborted, Aborted{ProducerID: producerID, First: s.first, Marker: s.marker, stable: t.stable(s.marker + 1)})
	}
}

// oldestFrom returns the elements of oldest whose marker is at or after an offset.
func (t *transactions) oldestFrom(offset int64) []span {
	return t.oldest[sort.Search(len(t.oldest), func(i int) bool { return t.oldest[i].marker >= offset }):]
}

// stable returns the first offset of the oldest transaction without a marker below limit, but at
// most limit.
func (t *transactions) stable(limit int64) int64 {
	if unreplicated := t.oldestFrom(limit); len(unreplicated) > 0 {
		return min(limit, unreplicated[0].first)
	}
	if len(t.open) > 0 {
		return min(limit, t.open[0])
	}
	return limit
}

// drop forgets the transactions whose marker precedes an offset.
func (t *transactions) drop(offset int64) {
	t.aborted, t.oldest = shrunk(t.aborted, t.aborted.from(offset)), shrunk(t.oldest, t.oldestFrom(offset))
}

// shrunk returns a suffix of all, and copies it if that frees most of the memory.
func shrunk[S ~[]E, E any](all, suffix S) S {
	if 2*len(suffix) < len(all) {
		return append(S(nil), suffix...)
	}
	return suffix
}

// Stable returns the last stable offset (LSO) for a high watermark. A transaction counts as open
// until its marker is below the high watermark, because a failover can still remove that marker.
func (p *Index) Stable(highWatermark int64) int64 { return p.Extent(highWatermark).Stable }

// stable is Stable for a caller that holds mu.
func (p *Index) stable(highWatermark int64) int64 {
	return min(highWatermark, max(p.txns.stable(highWatermark), p.start))
}

// Extent is a consistent snapshot of a partition's offsets.
type Extent struct {
	Start  int64 // log start offset
	Stable int64 // last stable offset
	End    int64 // log end offset

	rewrites uint64
}

// Extent returns the partition's offsets for a high watermark.
func (p *Index) Extent(highWatermark int64) Extent {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return Extent{Start: p.start, Stable: p.stable(highWatermark), End: p.next, rewrites: p.rewrites}
}

// Aborted returns the aborted transactions that overlap the offsets [from, to), for batches that
// were read after the Extent was taken. It returns false if retention or compaction may have
// removed some of those transactions since. The caller must then read again.
func (p *Index) Aborted(since Extent, from, to int64) ([]Aborted, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if from < p.start || from < p.kept.end && since.rewrites != p.rewrites {
		return nil, false
	}
	found := p.kept.aborted.from(from).appendBegun(nil, to)
	return p.txns.aborted.from(max(from, p.kept.end)).appendBegun(found, to), true
}
