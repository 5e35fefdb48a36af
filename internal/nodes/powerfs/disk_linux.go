package powerfs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/disktrace/recorder"
	"github.com/assay-project/assay/internal/records/eventlog"
)

const (
	commitInterval       = 5 * time.Second      // ext4's commit interval
	defaultMaxDirtyPages = 256 << 20 / pageSize // more dirty pages trigger writeback
	maxOrderedPages      = 16 << 20 / pageSize  // most dirty pages that a journal entry may carry
	tickInterval         = 250 * time.Millisecond
)

var errMounted = errors.New("the disk is still mounted")

// Disk is a simulated disk that is served over FUSE. It is safe for concurrent use.
type Disk struct {
	dir           string
	opts          Options
	maxDirtyPages int           // defaultMaxDirtyPages, except in tests
	closed        chan struct{} // closed by Close
	ticker        sync.WaitGroup

	mu               sync.Mutex // guards the fields below and all inodes; released during injected delays
	root             *inode
	inodes           map[uint64]*inode
	lastSeq          uint64          // last number assigned to an inode, directory entry or journal entry
	journal          []*journalEntry // oldest first; under POSIX, some may be committed already
	lastDirRename    *journalEntry
	dirtyFiles       map[*inode]bool // files that await writeback
	dirtyPages       int             // total over all files
	orphans          map[*inode]bool // unlinked inodes that have not been freed yet
	poweredOff       chan struct{}   // closed by PowerOff, replaced by ApplyPowerLoss
	powerLossPending bool            // from PreparePowerLoss until ApplyPowerLoss
	mounted          bool
	hold             HoldFunc // of the current mount; may be nil
	faults           Faults
	counters         Counters
	trace            *recorder.Recorder
	traceFile        *eventlog.Writer // nil without Options.TraceDir
	stepState
	holdState
	busyState
}

// Open opens the disk in dir, creating it if necessary. The subdirectory Tree mirrors the disk's
// visible files, and its existing contents count as durable, unless the disk was suspended. So a
// crash of the FUSE server has the same effect as a complete writeback.
func Open(dir string, o Options) (*Disk, error) {
	d := &Disk{
		dir:           dir,
		opts:          o,
		maxDirtyPages: defaultMaxDirtyPages,
		closed:        make(chan struct{}),
		poweredOff:    make(chan struct{}),
		busyState:     busyState{lastTick: time.Now(), costs: make(map[*inode]time.Duration)},
	}
	load := d.load
	if IsSuspended(dir) {
		load = d.resume
	}
	err := load()
	if err == nil {
		err = d.openTrace()
	}
	if err != nil {
		return nil, fmt.Errorf("open the disk in %s: %w", dir, err)
	}
	d.ticker.Go(func() {
		t := time.NewTicker(tickInterval)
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

// Close releases the disk. Unless it suspends the disk, it removes all of its files except the Tree.
// Call it once, after the disk is unmounted.
func (d *Disk) Close() error {
	d.PowerOff()
	close(d.closed)
	d.ticker.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closeFiles()
	d.closeTrace()
	if d.opts.Suspends && d.hasUnsyncedState() {
		return d.suspend()
	}
	return os.RemoveAll(filepath.Join(d.dir, backingDir))
}

// tick does the kernel's periodic work: writeback, journal commits and freeing orphaned inodes.
func (d *Disk) tick(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if age := d.opts.Writeback; age > 0 && !d.isPoweredOff() {
		defer d.traceCommittedNames(d.uncommittedNames())
		for n := range d.dirtyFiles {
			if now.Sub(n.dirtySince) >= age {
				d.writeBack(n)
			}
		}
		if !d.opts.POSIX {
			age = min(age, commitInterval)
		}
		d.commitUntil(now.Add(-age))
	}
	d.journal = slices.DeleteFunc(d.journal, (*journalEntry).isCommitted)
	d.traceBusy()
	d.freeOrphans()
	d.trace.Note(disktrace.KindAlive, "")
}

// PreparePowerLoss must be called before the disk's processes are killed for a power loss. The
// kernel will close their files, possibly before PowerOff. Until ApplyPowerLoss, closing a file
// makes nothing durable.
func (d *Disk) PreparePowerLoss() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.powerLossPending = true
}

// PowerOff must be called after the disk's processes have been sent SIGKILL for a power loss. Until
// ApplyPowerLoss, nothing becomes durable, and every sync fails immediately with EIO, including
// syncs in progress.
func (d *Disk) PowerOff() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isPoweredOff() {
		close(d.poweredOff)
	}
}

func (d *Disk) isPoweredOff() bool {
	select {
	case <-d.poweredOff:
		return true
	default:
		return false
	}
}

// SetFaults replaces the faults of the disk.
func (d *Disk) SetFaults(f Faults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f.StopAt != d.faults.StopAt && !d.isKilled {
		d.stop, d.stopEntry = Stop{}, nil
		d.unblock()
	}
	d.updateHolds(f)
	d.faults = f
}

// Counters returns the current counters.
func (d *Disk) Counters() Counters {
	d.mu.Lock()
	defer d.mu.Unlock()
	counters := d.counters
	if d.mounted && !d.isKilled {
		counters.Stop = d.stop
	}
	return counters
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
		for name, k := range dir.children {
			if k.hasType(syscall.S_IFREG) {
				files[filepath.Join(dir.path(), name)] = k.inode
			}
		}
	}
	return files
}

// SetOwner makes the root directory private to a user, as PostgreSQL requires. Files from later calls of
// Put belong to that user too. The disk must not be mounted.
func (d *Disk) SetOwner(uid, gid uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.root.attributes = attributes{mode: syscall.S_IFDIR | 0o700, uid: uid, gid: gid}
	d.mirrorAttributes(d.root)
}

// Put writes a file and makes it durable immediately, regardless of faults. It creates missing
// directories and replaces any existing file. The disk must not be mounted.
func (d *Disk) Put(path string, data []byte) error {
	return d.install(path, attributes{mode: syscall.S_IFREG | 0o644}, data)
}

// Symlink is like Put, for a symbolic link.
func (d *Disk) Symlink(path, target string) error {
	return d.install(path, attributes{mode: syscall.S_IFLNK | 0o777, target: target}, nil)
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
	for ; n != nil; n, dir = dir, dir.parentOrNil() {
		n.lastLinkChange.commit()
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
		if dir = next; !dir.hasType(syscall.S_IFDIR) {
			return nil, syscall.ENOTDIR
		}
	}
	return dir, nil
}

// Wipe empties the disk, which must not be mounted. Faults and counters are kept.
func (d *Disk) Wipe() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mounted {
		return errMounted
	}
	d.closeFiles()
	d.trace.Reset()
	if err := d.clearTree(); err != nil {
		return err
	}
	return d.load()
}
