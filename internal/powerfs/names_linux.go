package powerfs

import (
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const maxName = 255

// attributes are what the creator of an inode chooses.
type attributes struct {
	mode, uid, gid uint32
	target         string // of a symbolic link
}

// inode is a file of any type.
type inode struct {
	id uint64
	attributes
	atime, mtime, ctime time.Time
	links               int    // names that it has now
	lookups             uint64 // references of the kernel
	named               *entry // the last change of its names

	directory
	content
}

// directory is the part of an inode that only directories use.
type directory struct {
	parent  *inode // nil for the root
	name    string
	names   map[string]child  // what processes see
	durable map[string]*inode // what the medium holds
	pending map[string]*entry // the last change of each name, unless it is durable
}

// child is an inode under one name. Its position in listings stays while others come and go.
type child struct {
	*inode
	position uint64
}

func (n *inode) is(kind uint32) bool { return n.mode&syscall.S_IFMT == kind }

func (n *inode) child(name string) *inode { return n.names[name].inode }

// up returns the parent of a directory. That of the root is nil, and so is that of nil.
func (n *inode) up() *inode {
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

func (n *inode) modified() {
	n.mtime = time.Now()
	n.ctime = n.mtime
}

func (d *Disk) next() uint64 {
	d.serial++
	return d.serial
}

func (d *Disk) newInode(a attributes) *inode {
	now := time.Now()
	n := &inode{id: d.next(), attributes: a, atime: now, mtime: now, ctime: now}
	if n.is(syscall.S_IFDIR) {
		n.names, n.durable, n.pending = map[string]child{}, map[string]*inode{}, map[string]*entry{}
	}
	d.inodes[n.id] = n
	return n
}

// attach gives an inode a name, in memory only.
func (d *Disk) attach(dir *inode, name string, n *inode) {
	dir.names[name] = child{n, d.next()}
	n.links++
	delete(d.deleted, n)
	if n.is(syscall.S_IFDIR) {
		n.parent, n.name = dir, name
	}
}

// bind changes names in one atomic step. The caller has changed the Tree already.
func (d *Disk) bind(bindings ...binding) {
	d.logNames(bindings)
	for _, b := range bindings {
		b.dir.modified()
		if old := b.dir.child(b.name); old != nil {
			delete(b.dir.names, b.name)
			old.ctime = b.dir.ctime
			if old.links--; old.links == 0 {
				d.deleted[old] = true
			}
		}
		if b.node != nil {
			b.node.ctime = b.dir.ctime
			d.attach(b.dir, b.name, b.node)
		}
	}
}

// createUnnamed makes an inode that is collected unless it gets a name.
func (d *Disk) createUnnamed(a attributes) (*inode, error) {
	n := d.newInode(a)
	d.deleted[n] = true
	if !n.is(syscall.S_IFREG) {
		return n, nil
	}
	if err := unix.Mknod(d.flat(n), syscall.S_IFREG|0o600, 0); err != nil {
		return nil, err
	}
	d.mirrorAttributes(n)
	return n, nil
}

func (d *Disk) create(dir *inode, name string, a attributes) (*inode, error) {
	n, err := d.createUnnamed(a)
	if err != nil {
		return nil, err
	}
	return n, d.link(dir, name, n)
}

func (d *Disk) link(dir *inode, name string, n *inode) error {
	if err := d.mirror(d.inTree(dir, name), n); err != nil {
		return err
	}
	d.bind(binding{dir, name, n})
	return nil
}

// remove is unlink and rmdir. Here and in rename, the Tree's file system finds what is wrong.
func (d *Disk) remove(dir *inode, name string) error {
	if err := os.Remove(d.inTree(dir, name)); err != nil {
		return err
	}
	d.bind(binding{dir, name, nil})
	return nil
}

func (d *Disk) rename(from *inode, name string, to *inode, as string, flags uint) error {
	if flags&^(unix.RENAME_NOREPLACE|unix.RENAME_EXCHANGE) != 0 {
		return syscall.EINVAL
	}
	n, other := from.child(name), to.child(as)
	if err := unix.Renameat2(unix.AT_FDCWD, d.inTree(from, name), unix.AT_FDCWD, d.inTree(to, as), flags); err != nil || n == other {
		return err
	}
	if flags&unix.RENAME_EXCHANGE == 0 {
		if other != nil && n.is(syscall.S_IFREG) {
			if err := d.replacing(n); err != nil {
				return err
			}
		}
		other = nil
	}
	d.bind(binding{from, name, other}, binding{to, as, n})
	return nil
}

// replacing models ext4's auto_da_alloc for a file that replaces older content. It ties the file's
// current data to a journal entry, but does not commit the journal.
func (d *Disk) replacing(n *inode) error {
	if d.opts.POSIX || d.isOff() || !d.dirty[n] {
		return nil
	}
	if n.dirty.len() > maxOrdered {
		d.writeBack(n)
		return nil
	}
	e := &entry{file: n, size: n.size, ordered: map[int64][]byte{}}
	for p := range n.dirty.all() {
		data, err := d.page(n, p)
		if err != nil {
			return err
		}
		if p*pageSize < n.size {
			e.ordered[p] = data
		}
	}
	d.log(e)
	n.resized = e
	if n.opens == 0 {
		n.close()
	}
	return nil
}

// free forgets an inode.
func (d *Disk) free(n *inode) {
	d.clean(n)
	n.close()
	if n.is(syscall.S_IFREG) {
		_ = os.Remove(d.flat(n)) // Close tries again
	}
	delete(d.inodes, n.id)
	delete(d.deleted, n)
}
