package partitions

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/google/uuid"
)

// The first number of an image is its version. An image has the lowest version that can store its
// state, so that earlier releases can read it if possible.
const (
	imageVersion = 2
	carryVersion = 3 // carries records
	txnVersion   = 4 // has transaction state
)

// Image is the state of a machine at one moment. It is written to a checkpoint or sent to another
// node. It is a list of numbers (varints) and bytes:
//
//	version | group | groups | epoch | position before which all batches are removed | topics, by name:
//	    id [16] | name | partitions | log position after its frame | settings: name, value | those of this group:
//	        number | first offset | next offset | epochs: epoch, first offset
//	        closed parts of the index: base, start, next, end, latest, packed
//	        batches behind those: base offset, time, start, size, last delta
//	        producers, by age: id, epoch, batches: first and last sequence number, base offset, end
//	        from version 3: offset before which it is compacted | time of the oldest tombstone |
//	            kept batches: time of the first pass, greatest timestamp, record batch
//	        from version 4: transaction state (see image_transactions.go)
//
// Lists and bytes begin with their lengths. An image has no checksum of its own.
type Image struct {
	parts [][]byte // the packed ones are the machine's, which never changes them
	last  []byte
}

func (i *Image) uint(v uint64) { i.last = binary.AppendUvarint(i.last, v) }
func (i *Image) int(v int64)   { i.last = binary.AppendVarint(i.last, v) }

func (i *Image) bytes(b []byte) {
	i.uint(uint64(len(b)))
	if len(b) < 64 {
		i.last = append(i.last, b...)
		return
	}
	i.parts = append(i.parts, i.last, b)
	i.last = nil
}

// WriteTo implements io.WriterTo.
func (i *Image) WriteTo(w io.Writer) (written int64, err error) {
	for _, p := range append(i.parts[:len(i.parts):len(i.parts)], i.last) {
		n, err := w.Write(p)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// Image returns the present state. Only the goroutine that applies frames may call it. Another
// goroutine may write the image while the machine goes on.
func (m *Machine) Image() *Image {
	i, version := &Image{}, uint64(imageVersion)
	if m.transactional() {
		version = txnVersion
	} else if m.carries {
		version = carryVersion
	}
	i.uint(version)
	i.uint(uint64(m.group))
	i.uint(uint64(m.groups))
	i.uint(uint64(m.epoch))
	i.uint(uint64(m.removed))
	topics := m.Topics()
	i.uint(uint64(len(topics)))
	for _, t := range topics {
		i.last = append(i.last, t.ID[:]...)
		i.bytes([]byte(t.Name))
		i.uint(uint64(t.Partitions))
		i.uint(uint64(t.End))
		i.uint(uint64(len(t.Configs)))
		for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
			i.bytes([]byte(name))
			i.bytes([]byte(t.Configs[name]))
		}
		i.uint(uint64(len(t.local)))
		for _, p := range t.local {
			p.addTo(i)
			var carried kept
			if m.carries {
				carried = p.kept
			}
			if version >= carryVersion {
				carried.addTo(i)
			}
			if version >= txnVersion {
				p.addTransactionsTo(i, carried.aborted)
			}
		}
	}
	return i
}

func (p *Index) addTo(i *Image) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	i.uint(uint64(p.Number))
	i.uint(uint64(p.start))
	i.uint(uint64(p.next))
	i.uint(uint64(len(p.epochs)))
	for _, e := range p.epochs {
		i.uint(uint64(e.epoch))
		i.uint(uint64(e.start))
	}
	i.uint(uint64(len(p.index.closed)))
	for _, c := range p.index.closed {
		i.uint(uint64(c.base))
		i.uint(uint64(c.start))
		i.uint(uint64(c.next))
		i.uint(uint64(c.end))
		i.int(c.latest)
		i.bytes(c.packed)
	}
	i.uint(uint64(len(p.index.open)))
	for _, e := range p.index.open {
		i.uint(uint64(e.BaseOffset))
		i.int(e.MaxTimestamp)
		i.uint(uint64(e.Start))
		i.uint(uint64(e.Size))
		i.uint(uint64(e.LastDelta))
	}
	i.uint(uint64(p.producers.byAge.Len()))
	for el := p.producers.byAge.Front(); el != nil; el = el.Next() {
		r := el.Value.(*producer)
		i.uint(uint64(r.id))
		i.int(int64(r.epoch))
		i.uint(uint64(len(r.batches)))
		for _, b := range r.batches {
			i.uint(uint64(b.baseSeq))
			i.uint(uint64(b.lastSeq))
			i.uint(uint64(b.baseOffset))
			i.uint(uint64(b.end))
		}
	}
}

// ErrImage is returned when bytes are not an image of a machine of the same group.
var ErrImage = errors.New("bad image of the log's state")

// imageReader keeps the first error, after which everything is zero.
type imageReader struct {
	r       *bufio.Reader
	version uint64
	err     error
}

func (r *imageReader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// uint reads a number of at most so much.
func (r *imageReader) uint(most uint64) uint64 {
	if r.err != nil {
		return 0
	}
	v, err := binary.ReadUvarint(r.r)
	if err == nil && v > most {
		err = fmt.Errorf("%w: it has the number %d (want at most %d)", ErrImage, v, most)
	}
	if err != nil {
		r.fail(err)
		return 0
	}
	return v
}

const (
	most32 = 1<<31 - 1
	most64 = 1<<63 - 1
)

func (r *imageReader) int32() int32 { return int32(r.uint(most32)) }
func (r *imageReader) int64() int64 { return int64(r.uint(most64)) }

func (r *imageReader) signed() int64 {
	if r.err != nil {
		return 0
	}
	v, err := binary.ReadVarint(r.r)
	if err != nil {
		r.fail(err)
	}
	return v
}

// bytes reads at most so many.
func (r *imageReader) bytes(most int) []byte {
	b := make([]byte, r.uint(uint64(most)))
	if r.err == nil {
		if _, err := io.ReadFull(r.r, b); err != nil {
			r.fail(err)
		}
	}
	return b
}

// list calls read for each entry of a list.
func (r *imageReader) list(read func()) {
	for n := r.int64(); n > 0 && r.err == nil; n-- {
		read()
	}
}

// Load returns the machine whose image it reads. Errors match ErrImage, or are the reader's.
func Load(from io.Reader, group, groups int32) (*Machine, error) {
	r := &imageReader{r: bufio.NewReaderSize(from, 64<<10)}
	m := New(group, groups)
	if r.version = r.uint(most32); r.err == nil && (r.version < imageVersion || r.version > txnVersion) {
		return nil, fmt.Errorf("%w: it has version %d (want %d to %d)", ErrImage, r.version, imageVersion, txnVersion)
	}
	if g, all := r.int32(), r.int32(); r.err == nil && (g != group || all != groups) {
		return nil, fmt.Errorf("%w: it belongs to group %d of %d (want group %d of %d)", ErrImage, g, all, group, groups)
	}
	m.epoch, m.removed = r.int32(), r.int64()
	r.list(func() {
		t := r.topic()
		if r.err == nil && (m.byID[t.ID] != nil || m.byName[t.Name] != nil) {
			r.fail(fmt.Errorf("%w: duplicate topic %q", ErrImage, t.Name))
		}
		m.byID[t.ID], m.byName[t.Name] = t, t
	})
	if r.err != nil {
		if errors.Is(r.err, io.EOF) || errors.Is(r.err, io.ErrUnexpectedEOF) {
			r.err = fmt.Errorf("%w: it ends too early", ErrImage)
		}
		return nil, r.err
	}
	for _, t := range m.byID {
		for _, p := range t.local {
			m.known = max(m.known, p.index.end())
		}
	}
	return m, nil
}

func (r *imageReader) topic() *Topic {
	t := &Topic{}
	if r.err == nil {
		if _, err := io.ReadFull(r.r, t.ID[:]); err != nil {
			r.fail(err)
		}
	}
	t.Name = string(r.bytes(MaxTopicName))
	t.Partitions = int32(r.uint(MaxPartitions))
	t.End = r.int64()
	r.list(func() {
		if t.Configs == nil {
			t.Configs = make(map[string]string)
		}
		name := string(r.bytes(math.MaxUint8))
		t.Configs[name] = string(r.bytes(math.MaxUint8))
	})
	r.list(func() { t.local = append(t.local, r.partition(t.ID, t.Name)) })
	return t
}

func (r *imageReader) partition(topic uuid.UUID, name string) *Index {
	p := &Index{Topic: topic, Name: name, Number: r.int32(), start: r.int64(), next: r.int64()}
	r.list(func() { p.epochs = append(p.epochs, epochStart{epoch: r.int32(), start: r.int64()}) })
	r.list(func() {
		c := chunk{base: r.int64(), start: r.int64(), next: r.int64(), end: r.int64(), latest: r.signed(), packed: r.bytes(chunkEntries * 4 * binary.MaxVarintLen64)}
		if r.err == nil && !c.sound() {
			r.fail(fmt.Errorf("%w: the index of %s-%d is damaged", ErrImage, name, p.Number))
		}
		p.index.closed = append(p.index.closed, c)
	})
	r.list(func() {
		p.index.open = append(p.index.open, Entry{BaseOffset: r.int64(), MaxTimestamp: r.signed(), Start: r.int64(), Size: r.int32(), LastDelta: r.int32()})
	})
	r.list(func() {
		w := &producer{id: r.int64(), epoch: int16(r.signed())}
		r.list(func() {
			w.batches = append(w.batches, producedBatch{baseSeq: r.int32(), lastSeq: r.int32(), baseOffset: r.int64(), end: r.int64()})
		})
		p.producers.restore(w)
	})
	if r.version >= carryVersion {
		r.kept(p)
	}
	if r.version >= txnVersion {
		r.transactions(p)
	}
	return p
}

// sound reports whether the packed entries match the chunk's summary.
func (c *chunk) sound() bool {
	n, last := 0, Entry{}
	for e := range c.entries() {
		n, last = n+1, e
	}
	return n == chunkEntries && last.Next() == c.next && last.End() == c.end
}
