package powerfs

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/records/disktrace"
)

const maxName = 255

// attributes are the properties of an inode that are set when it is created.
type attributes struct {
	mode, uid, gid uint32
	target         string // symbolic links only
}

// inode is a file of any type.
type inode struct {
	id uint64
	attributes
	atime, mtime, ctime time.Time
	links               int           // current number of hard links
	lookups             uint64        // references held by the kernel
	lastLinkChange      *journalEntry // the latest journal entry that links or unlinks it
	replaced            replacement

	directory
	fileData
	tracedFile
}

// replacement records that a file was renamed over another.
type replacement struct {
	id   uint64 // of the old file
	size int64  // of the new file, at that time
}

// directory is the part of an inode that only directories use.
type directory struct {
	parent   *inode // nil for the root
	name     string
	children map[string]dirent        // the entries that processes see
	durable  map[string]*inode        // the committed entries
	pending  map[string]*journalEntry // the latest uncommitted change of each name

	lastEntryChange disktrace.Step // since its last sync
}

// dirent is a directory entry. Its position in listings is stable while other entries are added or
// removed.
type dirent struct {
	*inode
	position uint64
}

func (n *inode) hasType(kind uint32) bool { return n.mode&syscall.S_IFMT == kind }

func (n *inode) child(name string) *inode { return n.children[name].inode }

// parentOrNil returns a directory's parent, or nil if n is the root or nil.
func (n *inode) parentOrNil() *inode {
	if n == nil {
		return nil
	}
	return n.parent
}

// path returns the path of a directory from the root.
func (n *inode) path() string {
	if n.parent == nil {
		return ""
	}
	return filepath.Join(n.parent.path(), n.name)
}

func (n *inode) touch() {
	n.mtime = time.Now()
	n.ctime = n.mtime
}

func (d *Disk) nextSeq() uint64 {
	d.lastSeq++
	return d.lastSeq
}

func (d *Disk) newInode(a attributes) *inode {
	now := time.Now()
	n := &inode{id: d.nextSeq(), attributes: a, atime: now, mtime: now, ctime: now}
	if n.hasType(syscall.S_IFDIR) {
		n.children, n.durable, n.pending = map[string]dirent{}, map[string]*inode{}, map[string]*journalEntry{}
	}
	d.inodes[n.id] = n
	return n
}

// attach links an inode into a directory, in memory only.
func (d *Disk) attach(dir *inode, name string, n *inode) {
	dir.children[name] = dirent{n, d.nextSeq()}
	n.links++
	delete(d.orphans, n)
	if n.hasType(syscall.S_IFDIR) {
		n.parent, n.name = dir, name
	} else if link := (fileName{dir, name}); !slices.Contains(n.names, link) {
		n.names = append(n.names, link)
	}
}

// applyDirentChanges journals and applies directory changes atomically. The caller has already made
// them in the host directory that mirrors the disk (Tree).
func (d *Disk) applyDirentChanges(changes ...direntChange) {
	d.journalDirentChanges(changes)
	var unlinked []*inode // a rename links its inode again
	for _, change := range changes {
		change.dir.touch()
		if old := change.dir.child(change.name); old != nil {
			delete(change.dir.children, change.name)
			old.ctime = change.dir.ctime
			unlinked = append(unlinked, old)
			if old.links--; old.links == 0 {
				d.orphans[old] = true
			}
		}
		if change.node != nil {
			change.node.ctime = change.dir.ctime
			d.attach(change.dir, change.name, change.node)
		}
	}
	for _, n := range unlinked {
		n.forgetRemovedNames()
		d.traceNames(n)
	}
}

// createUnlinked creates an orphan inode, which is freed unless it is linked into a directory.
func (d *Disk) createUnlinked(a attributes) (*inode, error) {
	n := d.newInode(a)
	d.orphans[n] = true
	if !n.hasType(syscall.S_IFREG) {
		return n, nil
	}
	if err := unix.Mknod(d.backingPath(n), syscall.S_IFREG|0o600, 0); err != nil {
		return nil, err
	}
	d.mirrorAttributes(n)
	return n, nil
}

func (d *Disk) create(dir *inode, name string, a attributes) (*inode, error) {
	n, err := d.createUnlinked(a)
	if err != nil {
		return nil, err
	}
	return n, d.link(dir, name, n)
}

func (d *Disk) link(dir *inode, name string, n *inode) error {
	if err := d.mirror(d.treePath(dir, name), n); err != nil {
		return err
	}
	d.applyDirentChanges(direntChange{dir, name, n})
	return nil
}

// remove implements unlink and rmdir. Like rename, it relies on the host file system to reject
// invalid operations.
func (d *Disk) remove(dir *inode, name string) error {
	if err := os.Remove(d.treePath(dir, name)); err != nil {
		return err
	}
	d.applyDirentChanges(direntChange{dir, name, nil})
	return nil
}

func (d *Disk) rename(from *inode, name string, to *inode, newName string, flags uint) error {
	if flags&^(unix.RENAME_NOREPLACE|unix.RENAME_EXCHANGE) != 0 {
		return syscall.EINVAL
	}
	n, other := from.child(name), to.child(newName)
	if err := unix.Renameat2(unix.AT_FDCWD, d.treePath(from, name), unix.AT_FDCWD, d.treePath(to, newName), flags); err != nil || n == other {
		return err
	}
	if flags&unix.RENAME_EXCHANGE == 0 {
		if other != nil && n.hasType(syscall.S_IFREG) {
			n.replaced = replacement{other.id, n.size}
			if err := d.orderDataOnReplace(n); err != nil {
				return err
			}
		}
		other = nil
	}
	n.moveName(fileName{from, name}, fileName{to, newName})
	d.applyDirentChanges(direntChange{from, name, other}, direntChange{to, newName, n})
	return nil
}

// orderDataOnReplace models ext4's auto_da_alloc for a file that replaces older content. It ties
// the file's current data to a journal entry, but does not commit the journal.
func (d *Disk) orderDataOnReplace(n *inode) error {
	if d.opts.POSIX || d.isPoweredOff() || !d.dirtyFiles[n] {
		return nil
	}
	if n.dirty.len() > maxOrderedPages {
		d.writeBack(n)
		return nil
	}
	e := &journalEntry{file: n, size: n.size, ordered: map[int64][]byte{}}
	for p := range n.dirty.all() {
		data, err := d.readPage(n, p)
		if err != nil {
			return err
		}
		if p*pageSize < n.size {
			e.ordered[p] = data
		}
	}
	d.appendJournal(e)
	n.lastResize = e
	if n.openCount == 0 {
		n.closeBackingFile()
	}
	return nil
}

// free deletes an inode and its backing file.
func (d *Disk) free(n *inode) {
	d.markClean(n)
	n.closeBackingFile()
	if n.hasType(syscall.S_IFREG) {
		_ = os.Remove(d.backingPath(n)) // Close tries again
	}
	delete(d.inodes, n.id)
	delete(d.orphans, n)
}
