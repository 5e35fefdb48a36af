package partitions

import (
	"encoding/binary"
	"iter"
	"sort"

	"github.com/assay-project/assay/broker/commitlog"
)

// chunkEntries is how many batches a closed part of an index has. A look-up unpacks one part, which
// takes some microseconds.
const chunkEntries = 256

// Entry is one batch in a partition's index.
type Entry struct {
	BaseOffset   int64
	MaxTimestamp int64 // ms; no record of the batch is later. math.MaxInt64: unknown
	Start        int64 // log position of the frame
	Size         int32 // of the frame: it ends at Start+Size
	LastDelta    int32 // BaseOffset+LastDelta is the last offset
}

// End is the log position after the frame.
func (e Entry) End() int64 { return e.Start + int64(e.Size) }

// BatchBytes is the size of the batch without its frame, as a fetch returns it.
func (e Entry) BatchBytes() int { return int(e.Size) - commitlog.FrameOverhead - batchPayloadHead }

// Next is the first offset after the batch.
func (e Entry) Next() int64 { return e.BaseOffset + int64(e.LastDelta) + 1 }

// index finds a partition's batches by offset, by log position and by time. They follow each other
// without a gap in offsets. All but the newest are packed: batches of 1 KiB in a log of a thousand
// partitions take six bytes each.
type index struct {
	closed []chunk
	open   []Entry // fewer than 2*chunkEntries, so that what is read most is not packed
}

// chunk is a closed part of an index.
type chunk struct {
	base   int64 // offset of its first record
	start  int64 // log position of its first frame
	next   int64 // offset after its last record
	end    int64 // log position after its last frame
	latest int64 // ms; the greatest MaxTimestamp of its entries
	// packed has each entry as differences from the previous one: the gap in bytes, size and time.
	// Then comes LastDelta. The first entry follows one of zeros that ends where the chunk starts.
	packed []byte
}

func pack(entries []Entry) chunk {
	first, last := entries[0], entries[len(entries)-1]
	c := chunk{base: first.BaseOffset, start: first.Start, next: last.Next(), end: last.End(), latest: first.MaxTimestamp}
	before := Entry{Start: first.Start}
	b := make([]byte, 0, 8*len(entries))
	for _, e := range entries {
		c.latest = max(c.latest, e.MaxTimestamp)
		b = binary.AppendUvarint(b, uint64(e.Start-before.End()))
		b = binary.AppendVarint(b, int64(e.Size)-int64(before.Size))
		b = binary.AppendUvarint(b, uint64(e.LastDelta))
		b = binary.AppendVarint(b, e.MaxTimestamp-before.MaxTimestamp)
		before = e
	}
	c.packed = append(make([]byte, 0, len(b)), b...)
	return c
}

// entries unpacks the chunk. What does not unpack ends it: see sound.
func (c *chunk) entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		e, next := Entry{Start: c.start}, c.base
		for b := c.packed; len(b) > 0; {
			var v [4]int64
			for i := range v {
				n := 0
				if i%2 == 0 {
					var u uint64
					u, n = binary.Uvarint(b)
					v[i] = int64(u)
				} else {
					v[i], n = binary.Varint(b)
				}
				if n <= 0 {
					return
				}
				b = b[n:]
			}
			e = Entry{BaseOffset: next, Start: e.End() + v[0], Size: e.Size + int32(v[1]), LastDelta: int32(v[2]), MaxTimestamp: e.MaxTimestamp + v[3]}
			next = e.Next()
			if !yield(e) {
				return
			}
		}
	}
}

// add appends the newest batch.
func (x *index) add(e Entry) {
	if len(x.open) == 2*chunkEntries {
		x.closed = append(x.closed, pack(x.open[:chunkEntries]))
		x.open = x.open[:copy(x.open, x.open[chunkEntries:])]
	}
	x.open = append(x.open, e)
}

// end is the log position after the newest batch, 0 when there is none.
func (x *index) end() int64 {
	switch {
	case len(x.open) > 0:
		return x.open[len(x.open)-1].End()
	case len(x.closed) > 0:
		return x.closed[len(x.closed)-1].end
	}
	return 0
}

// from returns the batches from the first one that reached accepts. reached gets the offset and the
// position after a batch, and must accept all later ones too.
func (x *index) from(reached func(next, end int64) bool) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		first := sort.Search(len(x.closed), func(i int) bool { return reached(x.closed[i].next, x.closed[i].end) })
		for i := first; i < len(x.closed); i++ {
			for e := range x.closed[i].entries() {
				if (i > first || reached(e.Next(), e.End())) && !yield(e) {
					return
				}
			}
		}
		for _, e := range x.open[sort.Search(len(x.open), func(i int) bool { return reached(x.open[i].Next(), x.open[i].End()) }):] {
			if !yield(e) {
				return
			}
		}
	}
}

// since returns the batches, but skips most that have no record at or after that time (ms). The
// caller may raise the time while it reads.
func (x *index) since(timestamp *int64) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for i := range x.closed {
			if x.closed[i].latest < *timestamp {
				continue
			}
			for e := range x.closed[i].entries() {
				if !yield(e) {
					return
				}
			}
		}
		for _, e := range x.open {
			if !yield(e) {
				return
			}
		}
	}
}

// drop forgets batches that have no record from an offset on, but not all of them.
func (x *index) drop(offset int64) {
	if gone := sort.Search(len(x.closed), func(i int) bool { return x.closed[i].next > offset }); gone > 0 {
		x.closed = append([]chunk(nil), x.closed[gone:]...)
	}
	if len(x.closed) == 0 {
		gone := sort.Search(len(x.open), func(i int) bool { return x.open[i].Next() > offset })
		x.open = x.open[:copy(x.open, x.open[gone:])]
	}
}

// correct sets the MaxTimestamp of the batch at an offset.
func (x *index) correct(baseOffset, latest int64) {
	for i := range x.open {
		if x.open[i].BaseOffset == baseOffset {
			x.open[i].MaxTimestamp = latest
			return
		}
	}
	i := sort.Search(len(x.closed), func(i int) bool { return x.closed[i].next > baseOffset })
	if i == len(x.closed) {
		return
	}
	var entries []Entry
	for e := range x.closed[i].entries() {
		if e.BaseOffset == baseOffset {
			e.MaxTimestamp = latest
		}
		entries = append(entries, e)
	}
	x.closed[i] = pack(entries)
}
