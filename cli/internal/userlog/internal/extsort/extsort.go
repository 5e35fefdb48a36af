// Package extsort implements an external merge sort. Records beyond a memory limit are spilled as
// sorted runs to one unlinked temporary file, so no file is left however the process exits.
//
// Nothing in it is safe for concurrent use.
package extsort

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"
)

// Key orders records: by Hi, then by Lo. Records with equal keys come in any order.
type Key struct{ Hi, Lo uint64 }

func (k Key) less(o Key) bool { return k.Hi < o.Hi || k.Hi == o.Hi && k.Lo < o.Lo }

const (
	chunkSize     = 1 << 20 // allocation unit for record data, in bytes
	entrySize     = 24      // size of an entry, in bytes
	headerSize    = 20      // on-disk record header: key and length
	runBufferSize = 64 << 10
)

// MaxRecord is the length of the longest record, in bytes.
const MaxRecord = runBufferSize - headerSize

// entry locates a record in memory.
type entry struct {
	Key
	offset, size uint32
}

// Sorter takes records with Add, and after Sort returns them with Next.
type Sorter struct {
	// Key and Data are the current record, set by Next. Data is valid until the next call.
	Key  Key
	Data []byte

	limit        int
	chunks       [][]byte
	end          int // end offset of the records in chunks
	entries      []entry
	file         *os.File
	written      int64
	runs         []*run // a min-heap after Sort
	started      bool
	prefetchSink byte // keeps the compiler from optimizing prefetch away
	err          error
}

// run is a sorted part of the file.
type run struct {
	offset, size int64
	in           *bufio.Reader
	key          Key
	data         []byte
}

// New returns a sorter that keeps about limit bytes in memory, at most 2 GiB. Merging takes another
// 64 KiB for each time that the limit was reached.
func New(limit int) *Sorter { return &Sorter{limit: min(limit, math.MaxInt32)} }

// Add copies a record of at most MaxRecord bytes. Err reports a failure.
func (s *Sorter) Add(k Key, data []byte) {
	if len(data) > MaxRecord {
		panic("record too long") // callers bound their fields
	}
	if s.end+len(s.entries)*entrySize >= s.limit {
		s.spill()
	}
	if s.end%chunkSize+len(data) >= chunkSize {
		s.end += chunkSize - s.end%chunkSize
	}
	if s.end/chunkSize == len(s.chunks) {
		s.chunks = append(s.chunks, make([]byte, chunkSize))
	}
	if n := len(s.entries); n == cap(s.entries) { // grow by 16x: append would copy the entries five times as often
		s.entries = append(make([]entry, 0, min(max(16*n, 1<<8), s.limit/entrySize+2)), s.entries...)
	}
	s.entries = append(s.entries, entry{k, uint32(s.end), uint32(len(data))})
	s.end += copy(s.chunks[s.end/chunkSize][s.end%chunkSize:], data)
}

func (s *Sorter) data(e *entry) []byte {
	return s.chunks[e.offset/chunkSize][e.offset%chunkSize:][:e.size]
}

// prefetchCount is the number of records that are prefetched at a time.
const prefetchCount = 64

// prefetch loads the next records into the CPU cache. Sorted records are scattered across memory,
// and many overlapping cache misses cost little more than one.
func (s *Sorter) prefetch(next []entry) {
	var sum byte
	for _, e := range next[:min(prefetchCount, len(next))] {
		chunk := s.chunks[e.offset/chunkSize]
		sum += chunk[e.offset%chunkSize] + chunk[e.offset%chunkSize+e.size]
	}
	s.prefetchSink = sum
}

// spill moves the records in memory to a new run.
func (s *Sorter) spill() {
	defer func() { s.entries, s.end = s.entries[:0], 0 }()
	if s.file == nil && s.err == nil {
		if s.file, s.err = os.CreateTemp("", "assay-sort-"); s.err == nil {
			_ = os.Remove(s.file.Name()) // if the OS cannot unlink an open file, Close removes it
		}
	}
	if s.err != nil {
		return
	}
	sortEntries(s.entries)
	r, out := &run{offset: s.written}, bufio.NewWriterSize(s.file, chunkSize)
	for i := range s.entries {
		if i%prefetchCount == 0 {
			s.prefetch(s.entries[i:])
		}
		e := &s.entries[i]
		b := binary.LittleEndian.AppendUint64(out.AvailableBuffer(), e.Hi)
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(b, e.Lo), e.size)
		n, _ := out.Write(append(b, s.data(e)...)) // Flush reports the error
		r.size += int64(n)
	}
	s.err = out.Flush()
	s.written += r.size
	s.runs = append(s.runs, r)
}

// Sort ends the input and prepares for calls to Next.
func (s *Sorter) Sort() {
	if s.runs == nil {
		sortEntries(s.entries)
		return
	}
	s.spill()
	s.chunks, s.entries = nil, nil
	all := s.runs
	s.runs = nil
	for _, r := range all {
		r.in = bufio.NewReaderSize(io.NewSectionReader(s.file, r.offset, r.size), runBufferSize)
		if s.advance(r) {
			s.runs = append(s.runs, r)
		}
	}
	for i := len(s.runs) / 2; i >= 0; i-- {
		s.siftDown(i)
	}
}

// Next advances to the next record. It returns false after the last one, and after an error.
func (s *Sorter) Next() bool {
	if len(s.entries) > 0 {
		if len(s.entries)%prefetchCount == 0 {
			s.prefetch(s.entries)
		}
		s.Key, s.Data = s.entries[0].Key, s.data(&s.entries[0])
		s.entries = s.entries[1:]
		return s.err == nil
	}
	if last := len(s.runs) - 1; s.started && last >= 0 {
		if !s.advance(s.runs[0]) {
			s.runs[0], s.runs = s.runs[last], s.runs[:last]
		}
		s.siftDown(0)
	}
	s.started = true
	if len(s.runs) == 0 || s.err != nil {
		return false
	}
	s.Key, s.Data = s.runs[0].key, s.runs[0].data
	return true
}

// advance reads the next record of a run.
func (s *Sorter) advance(r *run) bool {
	if r.size == 0 || s.err != nil {
		return false
	}
	b, err := r.in.Peek(headerSize)
	if err == nil {
		b, err = r.in.Peek(headerSize + int(binary.LittleEndian.Uint32(b[16:])))
	}
	s.err = err
	if err != nil {
		return false
	}
	r.key, r.data = Key{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}, b[headerSize:]
	r.size -= int64(len(b))
	_, _ = r.in.Discard(len(b)) // the bytes stay valid until the next Peek
	return true
}

// siftDown moves a run down the heap to its place.
func (s *Sorter) siftDown(i int) {
	for child := 2*i + 1; child < len(s.runs); i, child = child, 2*child+1 {
		if child+1 < len(s.runs) && s.runs[child+1].key.less(s.runs[child].key) {
			child++
		}
		if !s.runs[child].key.less(s.runs[i].key) {
			return
		}
		s.runs[i], s.runs[child] = s.runs[child], s.runs[i]
	}
}

// Err returns the first I/O error on the temporary file. After an error, the output is incomplete.
func (s *Sorter) Err() error {
	if s.err == nil {
		return nil
	}
	return fmt.Errorf("sort in a temporary file (set TMPDIR to a directory with free space): %w", s.err)
}

// Close frees the memory and the file. Err keeps working.
func (s *Sorter) Close() {
	if s.file != nil {
		_, _ = s.file.Close(), os.Remove(s.file.Name()) // the contents are no longer needed
	}
	*s = Sorter{err: s.err}
}
