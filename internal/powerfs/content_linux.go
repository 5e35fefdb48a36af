package powerfs

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"iter"
	"maps"
	"math/bits"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// content is the part of an inode that only regular files use. The flat file holds what processes
// see. The medium holds the same, up to stored, except in the pages that are dirty or failed.
type content struct {
	file  *os.File // the flat file, if it is open
	opens int

	size      int64
	stored    int64 // the size on the medium
	extent    int64 // from here on, nothing was ever written
	allocated int64 // how far fallocate has reserved room

	dirty   pageSet
	failed  pageSet          // clean since a failed sync, but not on the medium; never dirty too
	old     map[int64][]byte // dirty and failed pages as the medium has them, unless all zeros
	dirtied time.Time        // since when it waits to be written back
	last    int64            // the page that was written last

	resized *entry // the last change of size in the journal
	grown   uint64 // the disk's serial when a write last extended the file
	emptied bool   // truncated to nothing, and not closed since
}

// pageSet is a sparse set of page numbers, 64 to a word.
type pageSet map[int64]uint64

func (s pageSet) has(p int64) bool { return s[p/64]>>(p%64)&1 != 0 }

func (s pageSet) add(p int64) { s[p/64] |= 1 << (p % 64) }

func (s pageSet) remove(p int64) {
	if s.has(p) {
		s[p/64] &^= 1 << (p % 64)
	}
}

func (s pageSet) len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// all yields the pages in ascending order.
func (s pageSet) all() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for _, i := range slices.Sorted(maps.Keys(s)) {
			for word := s[i]; word != 0; word &= word - 1 {
				if !yield(i*64 + int64(bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

func (d *Disk) open(n *inode) (err error) {
	if n.file == nil {
		n.file, err = os.OpenFile(d.flat(n), os.O_RDWR, 0)
	}
	return err
}

func (n *inode) close() {
	if n.file != nil {
		_ = n.file.Close() // nothing is buffered
		n.file = nil
	}
}

func (d *Disk) closeFiles() {
	for _, n := range d.inodes {
		n.close()
	}
}

// release is the last close of one open file.
func (d *Disk) release(n *inode) (err error) {
	if n.emptied && n.size > 0 && !d.doomed {
		n.emptied = false
		err = d.replacing(n)
	}
	if n.opens--; n.opens <= 0 {
		n.close()
	}
	return err
}

// read returns the part of buf that the file fills.
func (d *Disk) read(n *inode, buf []byte, off int64) ([]byte, error) {
	if err := d.open(n); err != nil {
		return nil, err
	}
	k, err := n.file.ReadAt(buf, off)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return buf[:k], err
}

// page returns a page as processes see it, filled up with zeros.
func (d *Disk) page(n *inode, p int64) ([]byte, error) {
	buf := make([]byte, pageSize)
	_, err := d.read(n, buf, p*pageSize)
	return buf, err
}

func allZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }

// change calls do, which changes the bytes in [from, to) at most, and remembers what they were.
func (d *Disk) change(n *inode, from, to int64, do func() error) error {
	if err := d.open(n); err != nil {
		return err
	}
	if !d.dirty[n] {
		d.dirty[n], n.dirtied = true, time.Now()
	}
	if n.dirty == nil {
		n.dirty = pageSet{}
	}
	if n.old == nil {
		n.old, n.failed = map[int64][]byte{}, pageSet{}
	}
	// What is too large to remember becomes durable at once, as it may.
	huge := (to-from)/pageSize > int64(d.limit)
	for p := from / pageSize; from < to && p*pageSize < to; p++ {
		if n.dirty.has(p) {
			continue
		}
		if !huge && !n.failed.has(p) && p*pageSize < min(n.stored, n.extent) {
			was, err := d.page(n, p)
			if err != nil {
				return err
			}
			if !allZero(was) {
				n.old[p] = was
			}
		}
		n.failed.remove(p)
		n.dirty.add(p)
		d.pages++
	}
	err := do()
	n.modified()
	if huge {
		d.writeBack(n)
	}
	// When the power is off, the kernel still hands over the mapped pages of the dying processes.
	for d.pages > d.limit && !d.isOff() {
		d.writeBack(slices.MaxFunc(slices.Collect(maps.Keys(d.dirty)), func(a, b *inode) int { return a.dirty.len() - b.dirty.len() }))
	}
	return err
}

// space returns how many bytes at the start of [off, end) can be written, and ENOSPC if none can.
func (d *Disk) space(n *inode, off, end int64) (fits int64, err error) {
	if !d.faults.Full {
		return end - off, nil
	}
	if err := d.open(n); err != nil {
		return 0, err
	}
	// The flat file has the same holes, except where fallocate has reserved space.
	limit := max(off, n.allocated)
	if from := limit / sectorSize * sectorSize; from < n.size {
		hole, err := n.file.Seek(from, unix.SEEK_HOLE)
		if err != nil {
			return 0, err
		}
		limit = max(limit, (hole+sectorSize-1)/sectorSize*sectorSize)
	}
	if limit >= end {
		return end - off, nil
	}
	d.counters.FailedWrites++
	if limit == off {
		return 0, syscall.ENOSPC
	}
	return limit - off, nil
}

func (d *Disk) write(n *inode, data []byte, off int64) error {
	end := off + int64(len(data))
	return d.change(n, off, end, func() error {
		if _, err := n.file.WriteAt(data, off); err != nil {
			return errors.Join(err, n.file.Truncate(n.size))
		}
		if end > n.size {
			n.size, n.grown = end, d.serial
		}
		n.extent, n.last = max(n.extent, end), (end-1)/pageSize
		return nil
	})
}

func (d *Disk) truncate(n *inode, size int64) error {
	if size == n.size {
		n.modified()
		return nil
	}
	return d.change(n, size, min(n.size, n.extent), func() error {
		if err := n.file.Truncate(size); err != nil {
			return err
		}
		e := &entry{file: n, size: size, shrink: size < n.size, after: []*entry{n.resized}}
		d.log(e)
		if e.shrink {
			n.allocated, n.emptied = min(n.allocated, size), size == 0
		}
		n.size, n.resized = size, e
		return nil
	})
}

// allocate is fallocate(2). It takes no room on the host.
func (d *Disk) allocate(n *inode, mode uint32, off, end int64) error {
	const zeroing = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_ZERO_RANGE
	if mode&^(zeroing|unix.FALLOC_FL_KEEP_SIZE) != 0 {
		return syscall.EOPNOTSUPP
	}
	if mode&unix.FALLOC_FL_PUNCH_HOLE == 0 {
		if fits, err := d.space(n, off, end); off+fits < end {
			return cmp.Or[error](err, syscall.ENOSPC)
		}
		n.allocated = max(n.allocated, end)
	}
	if to := min(end, n.size, n.extent); mode&zeroing != 0 && off < to {
		err := d.change(n, off, to, func() error {
			return unix.Fallocate(int(n.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, to-off)
		})
		if err != nil {
			return err
		}
	}
	if mode&unix.FALLOC_FL_KEEP_SIZE == 0 && end > n.size {
		return d.truncate(n, end)
	}
	return nil
}

// store changes the size on the medium.
func (n *inode) store(size int64, shrink bool) {
	if !shrink {
		n.stored = max(n.stored, size)
		return
	}
	n.stored = min(n.stored, size)
	for p, was := range n.old {
		if p*pageSize >= size {
			delete(n.old, p)
		} else if p == size/pageSize {
			clear(was[size%pageSize:])
		}
	}
}

// needsJournal reports whether the file's data depends on uncommitted metadata: its name, its size or
// a new block. A page that is all zeros on the medium counts as a new block.
func (n *inode) needsJournal() bool {
	if !n.named.committed() || !n.resized.committed() || n.size != n.stored {
		return true
	}
	for p := range n.dirty.all() {
		if n.old[p] == nil {
			return true
		}
	}
	return false
}

// writeBack makes the dirty pages and the size of a file durable.
func (d *Disk) writeBack(n *inode) {
	if !d.opts.POSIX && n.needsJournal() {
		d.commitAll()
	}
	n.resized.commit()
	maps.DeleteFunc(n.old, func(p int64, _ []byte) bool { return !n.failed.has(p) })
	if len(n.old) == 0 && n.failed.len() == 0 {
		n.old, n.failed = nil, nil // maps never shrink
	}
	n.stored, n.extent = n.size, min(n.extent, n.size)
	d.clean(n)
}

// failPages does what Linux does when it cannot write the dirty pages of a file: it calls them
// clean.
func (d *Disk) failPages(n *inode) {
	for i, word := range n.dirty {
		n.failed[i] |= word
	}
	d.pages -= n.dirty.len()
	n.dirty = nil
}

func (d *Disk) clean(n *inode) {
	d.pages -= n.dirty.len()
	n.dirty = nil
	delete(d.dirty, n)
}
