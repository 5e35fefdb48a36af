package powerfs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	journalAge = 5 * time.Second      // ext4's commit interval
	dirtyLimit = 256 << 20 / pageSize // pages of a disk that may wait to be written back
	maxOrdered = 16 << 20 / pageSize  // pages in one journal entry; a larger file is written back
	slowWrites = 20                   // a slow disk delays a sync so many times longer than a write
	tickEvery  = 250 * time.Millisecond
)

var errMounted = errors.New("the disk is still mounted")

// Disk is one disk. It is safe for concurrent use.
type Disk struct {
	dir    string
	opts   Options
	limit  int           // dirtyLimit, but for tests
	closed chan struct{} // closed by Close
	ticker sync.WaitGroup

	mu       sync.Mutex // guards what follows, and all inodes. No sync waits with it.
	root     *inode
	inodes   map[uint64]*inode
	serial   uint64          // the last number given to an inode, a name or an entry
	journal  []*entry        // oldest first; under POSIX, some may be committed already
	moved    *entry          // the last rename of a directory
	dirty    map[*inode]bool // files that wait to be written back
	pages    int             // dirty pages of all files
	deleted  map[*inode]bool // inodes without a name, until they are collected
	off      chan struct{}   // closed by Off, replaced by Cut
	doomed   bool            // from Doom until Cut
	mounted  bool
	faults   Faults
	counters Counters
}

// Open opens the disk in dir, and creates it if need be. What is in its Tree counts as durable. So
// the sudden death of a disk's server is as if the kernel had written everything back.
func Open(dir string, o Options) (*Disk, error) {
	d := &Disk{dir: dir, opts: o, limit: dirtyLimit, closed: make(chan struct{}), off: make(chan struct{})}
	if err := d.load(); err != nil {
		return nil, fmt.Errorf("open the disk in %s: %w", dir, err)
	}
	d.ticker.Go(func() {
		t := time.NewTicker(tickEvery)
		defer t.Stop()
		for {
			select {
			case now := <-t.C:
				d.tick(now)
			case <-d.closed:
				return
			}
		}
	})
	return d, nil
}

// Close leaves only the Tree behind. Call it once, when the disk is no longer mounted.
func (d *Disk) Close() error {
	d.Off()
	close(d.closed)
	d.ticker.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closeFiles()
	return os.RemoveAll(filepath.Join(d.dir, flatDir))
}

// tick does what a kernel does in the background.
func (d *Disk) tick(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if age := d.opts.Writeback; age > 0 && !d.isOff() {
		for n := range d.dirty {
			if now.Sub(n.dirtied) >= age {
				d.writeBack(n)
			}
		}
		if !d.opts.POSIX {
			age = min(age, journalAge)
		}
		d.commitUntil(now.Add(-age))
	}
	d.journal = slices.DeleteFunc(d.journal, (*entry).committed)
	d.collect()
}

// Doom tells the disk that its processes are about to be killed for a power loss. The kernel will
// close their files, perhaps before Off. Until Cut, that makes nothing durable.
func (d *Disk) Doom() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.doomed = true
}

// Off tells the disk that its processes have been sent SIGKILL for a power loss. Until Cut, nothing
// becomes durable, and every sync ends at once with EIO, even one that is already waiting.
func (d *Disk) Off() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isOff() {
		close(d.off)
	}
}

func (d *Disk) isOff() bool {
	select {
	case <-d.off:
		return true
	default:
		return false
	}
}

// SetFaults replaces the faults of the disk.
func (d *Disk) SetFaults(f Faults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = f
}

// Counters returns the present counters.
func (d *Disk) Counters() Counters {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.counters
}

// delay waits for a part of what a slow disk adds to a sync. It gives up the lock meanwhile.
func (d *Disk) delay(part time.Duration) {
	f, off := d.faults, d.off
	if f.SlowMax <= 0 || d.isOff() {
		return
	}
	took := (f.SlowMin + rand.N(max(0, f.SlowMax-f.SlowMin)+1)) / part
	d.counters.SlowedOps++
	d.counters.SlowedTime += took
	d.mu.Unlock()
	defer d.mu.Lock()
	select {
	case <-time.After(took):
	case <-off:
	}
}

// sync is fsync of a file or a directory, or syncfs if n is nil.
func (d *Disk) sync(n *inode) error { return d.flush(n, false) }

// datasync is fdatasync. Unlike fsync, it does not commit the journal for a new modification time.
func (d *Disk) datasync(n *inode) error { return d.flush(n, n.is(syscall.S_IFREG)) }

func (d *Disk) flush(n *inode, dataOnly bool) error {
	d.delay(1)
	if d.isOff() {
		return syscall.EIO
	}
	settle := d.writeBack
	if d.faults.FailSync {
		settle = d.failPages
	}
	if n == nil {
		for file := range d.dirty {
			settle(file)
		}
	} else if n.is(syscall.S_IFREG) {
		settle(n)
	}
	switch {
	case d.faults.FailSync:
		d.counters.FailedSyncs++
		return syscall.EIO
	case n == nil || !d.opts.POSIX && !dataOnly:
		d.commitAll()
	default:
		for _, e := range n.pending {
			e.commit()
		}
	}
	return nil
}

// Files returns the regular files, sorted by path.
func (d *Disk) Files() []File {
	d.mu.Lock()
	defer d.mu.Unlock()
	var files []File
	for path, n := range d.filesByPath() {
		files = append(files, File{Path: path, Size: n.size, Modified: n.mtime})
	}
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Path, b.Path) })
	return files
}

func (d *Disk) filesByPath() map[string]*inode {
	files := map[string]*inode{}
	for _, dir := range d.inodes {
		for name, k := range dir.names {
			if k.is(syscall.S_IFREG) {
				files[filepath.Join(dir.path(), name)] = k.inode
			}
		}
	}
	return files
}

// Put writes a file that is durable at once, whatever the faults. It makes missing directories and
// replaces what has that name. The disk must not be mounted.
func (d *Disk) Put(path string, data []byte) error {
	return d.install(path, attributes{mode: syscall.S_IFREG | 0o644}, data)
}

// Symlink is like Put, for a symbolic link.
func (d *Disk) Symlink(path, to string) error {
	return d.install(path, attributes{mode: syscall.S_IFLNK | 0o777, target: to}, nil)
}

func (d *Disk) install(path string, a attributes, data []byte) (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer func() {
		if err != nil {
			err = &fs.PathError{Op: "put", Path: path, Err: err}
		}
	}()
	if d.mounted {
		return errMounted
	}
	if path = filepath.Clean(path); !filepath.IsLocal(path) || path == "." {
		return fs.ErrInvalid
	}
	a.uid, a.gid = d.root.uid, d.root.gid
	dir, err := d.makeParents(path)
	if err != nil {
		return err
	}
	name := filepath.Base(path)
	if dir.child(name) != nil {
		if err := d.remove(dir, name); err != nil {
			return err
		}
	}
	n, err := d.create(dir, name, a)
	if err != nil {
		return err
	}
	if len(data) > 0 {
		err = d.write(n, data, 0)
		d.writeBack(n)
	}
	for ; n != nil; n, dir = dir, dir.up() {
		n.named.commit()
	}
	return err
}

func (d *Disk) makeParents(path string) (dir *inode, err error) {
	dir = d.root
	names := strings.Split(path, "/")
	for _, name := range names[:len(names)-1] {
		next := dir.child(name)
		if next == nil {
			if next, err = d.create(dir, name, attributes{mode: syscall.S_IFDIR | 0o755, uid: dir.uid, gid: dir.gid}); err != nil {
				return nil, err
			}
		}
		if dir = next; !dir.is(syscall.S_IFDIR) {
			return nil, syscall.ENOTDIR
		}
	}
	return dir, nil
}

// Wipe empties the disk, which must not be mounted. Faults and counters stay.
func (d *Disk) Wipe() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mounted {
		return errMounted
	}
	d.closeFiles()
	if err := d.clearTree(); err != nil {
		return err
	}
	return d.load()
}
