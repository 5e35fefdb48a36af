package partitions

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"sort"
)

// kept are the oldest records of a partition, in memory. They stand for all its batches before end.
// The batches never change, so that machines and images can share them.
type kept struct {
	batches   []keptBatch // by offset; the last one reaches end
	bytes     int64       // of them
	clean     int64       // offset before which they are compacted; clean <= end
	end       int64       // offset
	tombstone int64       // ms; the first pass over the tombstone that expires next; 0: none will
	aborted   abortIndex  // the transactions whose marker is in [clean, end); earlier ones have no records left
}

type keptBatch struct {
	data    []byte // ready for the wire
	latest  int64  // ms; its greatest timestamp
	cleaned int64  // ms; its first pass, or for a marker the last that saw its records; 0: it had none
}

// entry describes the batch as one that ends where every log begins.
func (b *keptBatch) entry() Entry {
	be, size := binary.BigEndian, len(b.data)
	return Entry{
		BaseOffset: int64(be.Uint64(b.data)), LastDelta: int32(be.Uint32(b.data[batchLastDeltaAt:])),
		MaxTimestamp: b.latest, Start: -int64(size), Size: int32(size),
	}
}

// Kept reports whether a batch is not read from the log, but with Index.AppendKept.
func (e Entry) Kept() bool { return e.Start < 0 }

// from returns the batches that have a record from an offset on.
func (k *kept) from(offset int64) []keptBatch {
	return k.batches[sort.Search(len(k.batches), func(i int) bool { return k.batches[i].entry().Next() > offset }):]
}

// drop forgets the others.
func (k *kept) drop(offset int64) {
	left := k.from(offset)
	if gone := k.batches[:len(k.batches)-len(left)]; len(gone) > 0 {
		for _, b := range gone {
			k.bytes -= int64(len(b.data))
		}
		k.batches = slices.Clone(left)
	}
}

// keep has readers get k, if it reaches further than what they get now, or with again as far.
func (p *Index) keep(k kept, again bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if k.end > p.kept.end || again && k.end == p.kept.end {
		p.kept = k
		p.rewrites++
		p.kept.drop(p.start)
	}
}

// from returns the batches that consumers get from an offset on. The caller holds mu.
func (p *Index) from(offset int64) iter.Seq[Entry] {
	return p.keptThen(offset, p.index.from(func(next, _ int64) bool { return next > max(offset, p.kept.end) }))
}

// keptThen returns the kept batches from an offset on, and then the logged ones that follow them.
func (p *Index) keptThen(offset int64, logged iter.Seq[Entry]) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, b := range p.kept.from(offset) {
			if !yield(b.entry()) {
				return
			}
		}
		for e := range logged {
			if e.Next() > p.kept.end && !yield(e) {
				return
			}
		}
	}
}

// AppendKept appends the batches from offset on that are in memory to dst, with the limits of
// Batches. The log has those from next on. If next is -1, it stopped at a limit instead.
func (p *Index) AppendKept(dst []byte, offset, limit int64, maxBytes int) (_ []byte, next int64) {
	p.mu.RLock()
	k := p.kept
	p.mu.RUnlock()
	sum := 0
	for i, b := range k.from(offset) {
		if sum += len(b.data); b.entry().Next() > limit || i > 0 && sum > maxBytes {
			return dst, -1
		}
		dst = append(dst, b.data...)
	}
	return dst, max(offset, k.end)
}

// Logged returns the offset from which on the log has the partition's records. It is LogStart,
// unless the start of the log carries some.
func (p *Index) Logged() int64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return max(p.start, p.carried)
}

// Dirty returns the offset from which on records are neither removed, carried nor compacted.
func (p *Index) Dirty() int64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return max(p.start, p.carried, p.kept.clean)
}

// Weigh adds the bytes that Carry would keep of the partition to weights: at i those between the
// log positions ends[i-1] and ends[i]. It returns how many of the ends leave them within MaxKept.
func (p *Index) Weigh(ends, weights []int64) int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	i, sum := 0, int64(0)
	for e := range p.from(p.start) {
		for i < len(ends) && e.End() > ends[i] {
			i++
		}
		if sum += int64(e.Size); i == len(ends) || sum > MaxKept {
			return i
		}
		weights[i] += int64(e.Size)
	}
	return len(ends)
}

func (k *kept) addTo(i *Image) {
	i.uint(uint64(k.clean))
	i.uint(uint64(k.tombstone))
	i.uint(uint64(len(k.batches)))
	for _, b := range k.batches {
		i.uint(uint64(b.cleaned))
		i.int(b.latest)
		i.bytes(b.data)
	}
}

// kept reads what an image carries of a partition.
func (r *imageReader) kept(p *Index) {
	k := kept{clean: r.int64(), tombstone: r.int64()}
	r.list(func() {
		b := keptBatch{cleaned: r.int64(), latest: r.signed(), data: r.bytes(int(MaxKept - k.bytes))}
		if h, err := ParseBatch(b.data); err != nil || h.BaseOffset < k.end || b.entry().Next() <= h.BaseOffset {
			r.fail(fmt.Errorf("%w: a kept batch of %s-%d is damaged", ErrImage, p.Name, p.Number))
			return
		}
		k.batches, k.bytes, k.end = append(k.batches, b), k.bytes+int64(len(b.data)), b.entry().Next()
	})
	if k.clean > k.end || k.end > 0 && k.end != p.next {
		r.fail(fmt.Errorf("%w: the kept batches of %s-%d end at offset %d (want %d)", ErrImage, p.Name, p.Number, k.end, p.next))
	}
	p.kept, p.carried = k, k.end
}
