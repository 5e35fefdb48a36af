package powerfs

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
)

// cut is one power loss.
type cut struct {
	*Disk
	rng           *rand.Rand
	data, entries float64          // the probability with which a page or an entry survives
	firstLost     uint64           // the serial of the first lost entry
	floors        map[*inode]int64 // files with a lost change of size: from where on nothing survives
	loss          Loss
}

// Cut leaves what a power loss would leave, and ends Off. The disk must not be mounted. The seed
// decides how much of what was not synced survives: in half of all cuts, nothing.
func (d *Disk) Cut(seed uint64) (Loss, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mounted {
		return Loss{}, errMounted
	}
	c := &cut{Disk: d, rng: rand.New(rand.NewPCG(seed, 0x706f776572)), firstLost: math.MaxUint64, floors: map[*inode]int64{}}
	if c.rng.IntN(2) == 0 {
		shares := []float64{0.5, 0.97, c.rng.Float64()}
		c.data, c.entries = shares[c.rng.IntN(3)], shares[c.rng.IntN(3)]
	}
	c.loss.Dropped = map[string]int64{}
	c.replayJournal()
	err := c.restoreAll()
	d.moved, d.doomed, d.off = nil, false, make(chan struct{})
	if err != nil {
		return Loss{}, fmt.Errorf("cut the power of the disk in %s: %w", d.dir, err)
	}
	return c.loss, nil
}

// replayJournal commits the entries that survive, and drops the others.
func (c *cut) replayJournal() {
	journal := slices.DeleteFunc(c.journal, (*entry).committed)
	prefix := c.part(int64(len(journal)), c.entries)
	for i, e := range journal {
		survives := int64(i) < prefix
		if c.opts.POSIX {
			survives = c.rng.Float64() < c.entries && !slices.ContainsFunc(e.after, func(b *entry) bool { return !b.done })
		}
		if survives {
			e.commit()
			continue
		}
		c.loss.LostEntries++
		c.firstLost = min(c.firstLost, e.serial)
		if floor, ok := c.floors[e.file]; e.file != nil && (!ok || e.size < floor) {
			c.floors[e.file] = e.size
		}
	}
	c.journal = nil
}

// part draws how many of n things in a row survive.
func (c *cut) part(n int64, share float64) int64 {
	if share == 0 {
		return 0
	}
	if c.rng.Float64() < share/2 {
		return n
	}
	return c.rng.Int64N(n + 1)
}

// restoreAll makes inodes and Tree what the medium holds.
func (c *cut) restoreAll() error {
	ids := slices.Sorted(maps.Keys(c.inodes))
	paths := map[*inode][]string{}
	for path, n := range c.filesByPath() {
		paths[n] = append(paths[n], path)
	}
	for _, n := range c.inodes {
		n.links, n.named = 0, nil
		clear(n.names)
		clear(n.pending)
	}
	c.root.links = 1
	if err := errors.Join(c.clearTree(), c.restoreNames(c.root)); err != nil {
		return err
	}
	after := c.filesByPath()
	for path, n := range after {
		if !slices.Contains(paths[n], path) { // its deletion or rename was rolled back
			c.loss.Dropped[path] = 0
		}
	}
	for _, id := range ids {
		n := c.inodes[id]
		if n.is(syscall.S_IFREG) {
			if err := c.restoreAndCount(n, paths[n], after); err != nil {
				return err
			}
		}
		if n.links == 0 {
			c.free(n)
		}
	}
	return nil
}

// restoreAndCount restores a file and records its loss. paths are its names before the power loss,
// and after has the files that survive.
func (c *cut) restoreAndCount(n *inode, paths []string, after map[string]*inode) error {
	size, written := n.size, min(n.size, n.extent)
	unsynced, lost, err := c.restore(n)
	if n.links == 0 {
		lost = unsynced
	}
	if len(paths) > 0 && unsynced > 0 {
		c.loss.Files++
		c.loss.UnsyncedBytes += unsynced
		c.loss.LostBytes += lost
	}
	for _, path := range paths {
		if after[path] != n {
			c.loss.Dropped[path] = written
		} else if lost > 0 || n.size != size {
			c.loss.Dropped[path] = lost
		}
	}
	return err
}

func (c *cut) restoreNames(dir *inode) error {
	for _, name := range slices.Sorted(maps.Keys(dir.durable)) {
		n := dir.durable[name]
		c.attach(dir, name, n)
		if err := errors.Join(c.mirror(c.inTree(dir, name), n), c.restoreNames(n)); err != nil {
			return err
		}
	}
	return nil
}

// survivingSize draws how much of what was appended to a file is still part of it.
func (c *cut) survivingSize(n *inode) int64 {
	// In ext4, a new size is in the journal, behind the entries that were there before the write.
	if _, lost := c.floors[n]; lost || n.size <= n.stored || !c.opts.POSIX && n.grown >= c.firstLost {
		return n.stored
	}
	size := n.stored + c.part(n.size-n.stored, c.data)
	if size < n.size && (!c.opts.POSIX || c.rng.IntN(2) == 0) {
		size = max(n.stored, size/sectorSize*sectorSize)
	}
	return size
}

// survivingBytes draws how many bytes at the start of a page have reached the medium.
func (c *cut) survivingBytes(n *inode, p, size int64) int64 {
	start, kept := p*pageSize, int64(pageSize)
	switch {
	case n.failed.has(p):
		return 0
	case !c.opts.POSIX && size > n.stored && start+pageSize > n.stored: // data first, then the size
	case c.rng.Float64() >= c.data:
		return 0
	case p == n.last && c.rng.IntN(2) == 0:
		kept = sectorSize * c.rng.Int64N(pageSize/sectorSize)
	}
	if floor, ok := c.floors[n]; ok {
		kept = min(kept, max(0, floor-start))
	}
	return kept
}

// restore makes a file what the medium holds. It returns how many bytes were unsynced, and are
// lost.
func (c *cut) restore(n *inode) (unsynced, lost int64, err error) {
	if !c.dirty[n] && n.failed == nil {
		return 0, 0, nil
	}
	if err := c.open(n); err != nil {
		return 0, 0, err
	}
	defer n.close()
	size, touched := c.survivingSize(n), pageSet{}
	maps.Copy(touched, n.failed)
	for i, word := range n.dirty {
		touched[i] |= word
	}
	for p := range touched.all() {
		seen, err := c.page(n, p)
		if err != nil {
			return 0, 0, err
		}
		start, left := p*pageSize, make([]byte, pageSize)
		upTo := func(b []byte, end int64) []byte { return b[:min(max(0, end-start), pageSize)] }
		copy(left, n.old[p])
		was := differing(upTo(seen, min(n.size, n.extent)), upTo(left, n.stored))
		copy(left, seen[:c.survivingBytes(n, p, size)])
		unsynced += was
		lost += min(was, differing(upTo(seen, min(n.size, n.extent)), upTo(left, size)))
		if start < size && !bytes.Equal(left, seen) {
			if _, err := n.file.WriteAt(left, start); err != nil {
				return 0, 0, err
			}
		}
	}
	err = n.file.Truncate(size)
	c.clean(n)
	n.content = content{file: n.file, size: size, stored: size, extent: min(size, n.extent), allocated: min(size, n.allocated)}
	return unsynced, lost, err
}

// differing returns the length of the shortest part of a that has all the bytes that b lacks.
func differing(a, b []byte) int64 {
	from, to := 0, len(a)
	for from < min(len(a), len(b)) && a[from] == b[from] {
		from++
	}
	for to > from && to <= len(b) && a[to-1] == b[to-1] {
		to--
	}
	return int64(to - from)
}

// Bits flip in one page, or in so many in a row at most. So much at the end of a file has one
// flipped bit at most: an entry that is whole there proves that the damage is no torn write.
const (
	worstPages = 64
	intactEnd  = 256 << 10
)

// Corrupt inverts one bit of a file, or one in each of several consecutive pages, on the medium and
// in the Tree. It spares the zeros at the end of a preallocated file. The kernel may still have the
// old pages in its cache: another process must drop them.
func (d *Disk) Corrupt(path string, seed uint64) (Flip, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.root
	for name := range strings.SplitSeq(path, "/") {
		if n = n.child(name); n == nil {
			return Flip{}, &fs.PathError{Op: "corrupt", Path: path, Err: fs.ErrNotExist}
		}
	}
	if !n.is(syscall.S_IFREG) {
		return Flip{}, &fs.PathError{Op: "corrupt", Path: path, Err: fs.ErrInvalid}
	}
	end, err := d.written(n)
	if end == 0 {
		return Flip{}, err
	}
	rng := rand.New(rand.NewPCG(seed, 0x636f7272757074))
	flip, pages := Flip{Offset: rng.Int64N(end), Bit: uint8(rng.IntN(8))}, 1
	if rng.IntN(2) == 0 {
		pages = 1 + rng.IntN(worstPages)
	}
	for at := flip.Offset; flip.Pages == 0 || flip.Pages < pages && at < end-intactEnd; at += pageSize {
		if err := d.flip(n, at, flip.Bit); err != nil {
			return flip, err
		}
		flip.Pages++
	}
	return flip, nil
}

// written returns the size of a file without the zeros at its end.
func (d *Disk) written(n *inode) (int64, error) {
	buf := make([]byte, maxRequest)
	for end := min(n.size, n.extent); end > 0; end -= maxRequest {
		start := max(0, end-maxRequest)
		b, err := d.read(n, buf[:end-start], start)
		if err != nil {
			return 0, err
		}
		if !allZero(b) {
			return start + int64(len(bytes.TrimRight(b, "\x00"))), nil
		}
	}
	return 0, nil
}

func (d *Disk) flip(n *inode, at int64, bit uint8) error {
	b, err := d.read(n, make([]byte, 1), at)
	if err != nil || len(b) == 0 {
		return err
	}
	if p := at / pageSize; at < n.stored && (n.dirty.has(p) || n.failed.has(p)) {
		if n.old[p] == nil {
			n.old[p] = make([]byte, pageSize)
		}
		n.old[p][at%pageSize] ^= 1 << bit
	}
	_, err = n.file.WriteAt([]byte{b[0] ^ 1<<bit}, at)
	return err
}
