package powerfs

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// flatDir has each regular file under the number of its inode, so that it outlives its names. The
// files in the Tree are hard links to these.
const flatDir = "inodes"

func (d *Disk) flat(n *inode) string {
	return filepath.Join(d.dir, flatDir, strconv.FormatUint(n.id, 10))
}

func (d *Disk) inTree(dir *inode, name string) string {
	return filepath.Join(d.dir, Tree, dir.path(), name)
}

// mirror makes an inode appear at a path of the Tree.
func (d *Disk) mirror(path string, n *inode) (err error) {
	switch n.mode & syscall.S_IFMT {
	case syscall.S_IFREG:
		return unix.Link(d.flat(n), path)
	case syscall.S_IFDIR:
		err = unix.Mkdir(path, 0o700)
	case syscall.S_IFLNK:
		err = unix.Symlink(n.target, path)
	case syscall.S_IFIFO, syscall.S_IFSOCK:
		err = unix.Mknod(path, n.mode, 0)
	default:
		err = syscall.EPERM
	}
	if err == nil {
		n.copyAttributes(path)
	}
	return err
}

func (d *Disk) mirrorAttributes(n *inode) {
	if n.is(syscall.S_IFREG) {
		n.copyAttributes(d.flat(n))
	} else if n.is(syscall.S_IFDIR) && n.links > 0 {
		n.copyAttributes(d.inTree(n, ""))
	}
}

// copyAttributes does what the host allows: processes see the attributes in memory. The owner keeps
// all access, so that the Tree can be deleted, and nothing on the host becomes setuid.
func (n *inode) copyAttributes(path string) {
	_ = unix.Lchown(path, int(n.uid), int(n.gid))
	if n.is(syscall.S_IFREG) {
		_ = unix.Chmod(path, n.mode&0o777|0o600)
	} else if n.is(syscall.S_IFDIR) {
		_ = unix.Chmod(path, n.mode&0o777|0o700)
	}
}

// load forgets all inodes and reads the Tree.
func (d *Disk) load() error {
	tree, flat := filepath.Join(d.dir, Tree), filepath.Join(d.dir, flatDir)
	if err := errors.Join(os.MkdirAll(tree, 0o755), os.RemoveAll(flat), os.Mkdir(flat, 0o700)); err != nil {
		return err
	}
	d.inodes, d.dirty, d.deleted = map[uint64]*inode{}, map[*inode]bool{}, map[*inode]bool{}
	d.serial, d.pages, d.journal, d.moved = 0, 0, nil, nil // FUSE wants the root to be number 1
	root, err := d.loadPath(tree, map[uint64]*inode{})
	if err != nil {
		return err
	}
	d.root, root.links = root, 1
	return nil
}

// loadPath imports what is at path. seen has the files by the host's numbers, for hard links.
func (d *Disk) loadPath(path string, seen map[uint64]*inode) (*inode, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	st := info.Sys().(*syscall.Stat_t)
	if n := seen[st.Ino]; n != nil {
		return n, nil
	}
	n := d.newInode(attributes{mode: st.Mode, uid: st.Uid, gid: st.Gid})
	n.mtime = info.ModTime()
	switch n.mode & syscall.S_IFMT {
	case syscall.S_IFREG:
		seen[st.Ino] = n
		n.size, n.stored, n.extent = st.Size, st.Size, st.Size
		n.allocated = st.Size // the Tree does not show which holes were preallocated
		err = os.Link(path, d.flat(n))
	case syscall.S_IFLNK:
		n.target, err = os.Readlink(path)
	case syscall.S_IFDIR:
		var list []os.DirEntry
		list, err = os.ReadDir(path)
		for _, e := range list {
			k, err := d.loadPath(filepath.Join(path, e.Name()), seen)
			if err != nil {
				return nil, err
			}
			d.attach(n, e.Name(), k)
			n.durable[e.Name()] = k
		}
	}
	return n, err
}

// clearTree empties the Tree. The directory itself stays: it is a mount point for others.
func (d *Disk) clearTree() error {
	list, err := os.ReadDir(d.inTree(d.root, ""))
	for _, e := range list {
		err = errors.Join(err, os.RemoveAll(d.inTree(d.root, e.Name())))
	}
	return err
}
