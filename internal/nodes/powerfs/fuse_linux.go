package powerfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// cacheSeconds is how long the kernel may cache directory entries and attributes. They cannot
// become stale, because all changes pass through the kernel.
const cacheSeconds = 3600

// Serve handles the FUSE requests of one mount. It takes ownership of fd, a /dev/fuse descriptor
// that was mounted with MountData. wait returns when the disk is unmounted and all requests have
// finished. Unsynced data outlives the mount, as the page cache outlives a process. If hold is nil,
// no write overlaps a sync of its file.
func (d *Disk) Serve(fd int, hold HoldFunc) (wait func(), err error) {
	d.mu.Lock()
	busy := d.mounted
	if !busy {
		d.mounted, d.hold = true, hold
	}
	d.mu.Unlock()
	if busy {
		return nil, errors.Join(errMounted, unix.Close(fd))
	}
	handler := &server{RawFileSystem: fuse.NewDefaultRawFileSystem(), d: d, syncWrites: map[writer]pageRange{}}
	s, err := fuse.NewServer(handler, fmt.Sprintf("/dev/fd/%d", fd), &fuse.MountOptions{
		Name: "assay", MaxWrite: maxRequest, MaxBackground: 64,
		DisableXAttrs: true, DisableReadDirPlus: true, DisableSplice: true, ExplicitDataCacheControl: true,
		Logger: log.New(io.Discard, "", 0), // go-fuse logs every failed response to a killed process
		PanicHandler: func(v any) fuse.Status { // EIO would make our bug look like the program's
			fmt.Fprintf(os.Stderr, "panic in the disk: %v\n%s", v, debug.Stack())
			panic(v)
		},
	})
	if err != nil {
		d.onUnmount()
		return nil, fmt.Errorf("serve the disk in %s: %w", d.dir, err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Serve()
		d.onUnmount()
	}()
	return func() { <-done }, nil
}

// onUnmount drops the kernel's inode references, because the kernel does not release them at
// unmount.
func (d *Disk) onUnmount() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mounted = false
	for _, n := range d.inodes {
		n.lookups, n.openCount = 0, 0
		n.closeBackingFile()
	}
}

// server translates FUSE requests into Disk calls. It ignores interrupts, as a local disk does. The
// kernel turns O_SYNC, O_DSYNC and msync into fsync, and handles file locks itself.
type server struct {
	fuse.RawFileSystem
	d *Disk
	// syncWrites has the pages of each write with O_SYNC or O_DSYNC that is in progress. The kernel
	// ends that write with an fsync from the same thread, but omits the range. d.mu guards the map.
	syncWrites map[writer]pageRange
}

// writer is a thread that writes to an inode.
type writer struct {
	thread uint32
	inode  uint64
}

// withInode calls f with an inode, under the disk's lock.
func (s *server) withInode(id uint64, f func(n *inode) error) fuse.Status {
	arrived := time.Now()
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	n := s.d.inodes[id]
	if n == nil {
		return fuse.Status(syscall.ESTALE)
	}
	if !s.d.delaysOnPurpose() {
		defer s.d.charge(n, arrived)
	}
	err := f(n)
	if err == nil {
		return fuse.OK
	}
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok {
		errno = syscall.EIO
	}
	if s.d.isHostError(errno) { // the program under test would be blamed for any error returned
		fmt.Fprintf(os.Stderr, "the host file system failed while storing the disk in %s: %v\n", s.d.dir, err)
		os.Exit(1)
	}
	return fuse.Status(errno)
}

// isHostError reports whether an error comes from the host, rather than from the program or an
// injected fault.
func (d *Disk) isHostError(errno syscall.Errno) bool {
	switch errno {
	case syscall.ENOSPC:
		return !d.faults.Full
	case syscall.EIO:
		return !d.faults.FailSync && !d.faults.FailMultiPageSync && !d.isPoweredOff()
	case syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EROFS:
		return true
	default:
		return false
	}
}

func (n *inode) stat(out *fuse.Attr) {
	size := uint64(n.size) + uint64(len(n.target))
	*out = fuse.Attr{
		Ino:     n.id,
		Mode:    n.mode,
		Nlink:   uint32(n.links),
		Owner:   fuse.Owner{Uid: n.uid, Gid: n.gid},
		Blksize: pageSize,
	}
	if n.hasType(syscall.S_IFDIR) {
		size = pageSize // a link count of 1 means that subdirectories are not counted
	}
	out.Size, out.Blocks = size, (size+sectorSize-1)/sectorSize
	out.SetTimes(&n.atime, &n.mtime, &n.ctime)
}

// addLookup fills in a lookup response, and counts the kernel's reference to the inode until
// Forget.
func (n *inode) addLookup(out *fuse.EntryOut) {
	n.lookups++
	out.NodeId, out.EntryValid, out.AttrValid = n.id, cacheSeconds, cacheSeconds
	n.stat(&out.Attr)
}

func (s *server) Lookup(_ <-chan struct{}, h *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return s.withInode(h.NodeId, func(dir *inode) error {
		if len(name) > maxName {
			return syscall.ENAMETOOLONG
		}
		out.EntryValid = cacheSeconds // also lets the kernel cache a negative lookup
		if n := dir.child(name); n != nil {
			n.addLookup(out)
		}
		return nil
	})
}

func (s *server) Forget(id, lookups uint64) {
	s.withInode(id, func(n *inode) error {
		n.lookups -= min(lookups, n.lookups)
		return nil
	})
}

func (s *server) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return s.withInode(in.NodeId, func(n *inode) error {
		out.AttrValid = cacheSeconds
		n.stat(&out.Attr)
		return nil
	})
}

func (s *server) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return s.withInode(in.NodeId, func(n *inode) error {
		if size, ok := in.GetSize(); ok {
			truncate := func() error { return s.d.truncate(n, int64(size)) }
			if err := s.d.step(n.stepOf(disktrace.OpTruncate), truncate); err != nil {
				return err
			}
		}
		before := n.attributes
		if mode, ok := in.GetMode(); ok {
			n.mode = n.mode&syscall.S_IFMT | mode&0o7777
		}
		if uid, ok := in.GetUID(); ok {
			n.uid = uid
		}
		if gid, ok := in.GetGID(); ok {
			n.gid = gid
		}
		if n.attributes != before {
			s.d.mirrorAttributes(n)
		}
		if t, ok := in.GetATime(); ok {
			n.atime = t
		}
		if t, ok := in.GetMTime(); ok {
			n.mtime = t
			if n.hasType(syscall.S_IFREG) {
				_ = os.Chtimes(s.d.backingPath(n), t, t) // best effort: processes see n.mtime
			}
		}
		n.ctime, out.AttrValid = time.Now(), cacheSeconds
		n.stat(&out.Attr)
		return nil
	})
}

// createInode creates an inode that the calling user owns. If name is empty, it is not linked into
// the directory.
func (s *server) createInode(h *fuse.InHeader, name string, a attributes, out *fuse.EntryOut) fuse.Status {
	return s.withInode(h.NodeId, func(dir *inode) error {
		a.uid, a.gid = h.Uid, h.Gid
		create := func() error {
			n, err := s.d.createUnlinked(a)
			if err == nil && name != "" {
				err = s.d.link(dir, name, n)
			}
			if err == nil {
				n.addLookup(out)
			}
			return err
		}
		if name == "" {
			return create()
		}
		return s.d.changeEntry(disktrace.OpCreate, dir, name, create)
	})
}

func (s *server) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if status := s.createInode(&in.InHeader, name, attributes{mode: syscall.S_IFREG | in.Mode&0o7777}, &out.EntryOut); !status.Ok() {
		return status
	}
	return s.open(out.NodeId, &out.OpenOut)
}

func (s *server) Tmpfile(cancel <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	return s.Create(cancel, in, "", out)
}

func (s *server) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	return s.createInode(&in.InHeader, name, attributes{mode: in.Mode}, out)
}

func (s *server) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return s.createInode(&in.InHeader, name, attributes{mode: syscall.S_IFDIR | in.Mode&0o7777}, out)
}

func (s *server) Symlink(_ <-chan struct{}, h *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	return s.createInode(h, name, attributes{mode: syscall.S_IFLNK | 0o777, target: target}, out)
}

func (s *server) Readlink(_ <-chan struct{}, h *fuse.InHeader) (target []byte, status fuse.Status) {
	status = s.withInode(h.NodeId, func(n *inode) error {
		target = []byte(n.target)
		return nil
	})
	return target, status
}

func (s *server) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	return s.withInode(in.NodeId, func(dir *inode) error {
		n := s.d.inodes[in.Oldnodeid]
		err := s.d.changeEntry(disktrace.OpCreate, dir, name, func() error { return s.d.link(dir, name, n) })
		if err == nil {
			n.addLookup(out)
		}
		return err
	})
}

func (s *server) Unlink(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	return s.withInode(h.NodeId, func(dir *inode) error {
		return s.d.changeEntry(disktrace.OpDelete, dir, name, func() error { return s.d.remove(dir, name) })
	})
}

func (s *server) Rmdir(cancel <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	return s.Unlink(cancel, h, name)
}

func (s *server) Rename(_ <-chan struct{}, in *fuse.RenameIn, name, newName string) fuse.Status {
	return s.withInode(in.NodeId, func(from *inode) error {
		to := s.d.inodes[in.Newdir]
		err := s.d.changeEntry(disktrace.OpRename, from, name, func() error { return s.d.rename(from, name, to, newName, uint(in.Flags)) })
		if err == nil {
			to.lastEntryChange = from.lastEntryChange
		}
		return err
	})
}

func (s *server) OpenDir(<-chan struct{}, *fuse.OpenIn, *fuse.OpenOut) fuse.Status { return fuse.OK }

func (s *server) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return s.withInode(in.NodeId, func(dir *inode) error {
		var list []fuse.DirEntry
		add := func(name string, n *inode, position uint64) {
			if position > in.Offset {
				list = append(list, fuse.DirEntry{Name: name, Mode: n.mode, Ino: n.id, Off: position})
			}
		}
		add(".", dir, 1)
		add("..", cmp.Or(dir.parent, dir), 2)
		for name, k := range dir.children {
			add(name, k.inode, 2+k.position)
		}
		slices.SortFunc(list, func(a, b fuse.DirEntry) int { return cmp.Compare(a.Off, b.Off) })
		for _, e := range list {
			if !out.AddDirEntry(e) {
				break
			}
		}
		return nil
	})
}

// StatFs reports ample free space regardless of the host's, unless Faults.Full is set. Some servers
// refuse to write to a nearly full disk.
func (s *server) StatFs(_ <-chan struct{}, h *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return s.withInode(h.NodeId, func(*inode) error {
		const blocks, files = 256 << 30 / pageSize, 1 << 24
		*out = fuse.StatfsOut{Bsize: pageSize, Frsize: pageSize, NameLen: maxName, Blocks: blocks, Files: files, Ffree: files}
		if !s.d.faults.Full {
			out.Bfree, out.Bavail = blocks/16*15, blocks/16*15
		}
		return nil
	})
}

func (s *server) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return s.open(in.NodeId, out)
}

func (s *server) open(id uint64, out *fuse.OpenOut) fuse.Status {
	return s.withInode(id, func(n *inode) error {
		n.openCount++
		out.OpenFlags = fuse.FOPEN_KEEP_CACHE
		return nil
	})
}

// Flush returns ENOSYS, so that the kernel stops sending this request on every close.
func (s *server) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.ENOSYS }

func (s *server) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	s.withInode(in.NodeId, s.d.release)
}

func (s *server) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	status := s.withInode(in.NodeId, func(n *inode) (err error) {
		buf, err = s.d.read(n, buf[:in.Size], int64(in.Offset))
		return err
	})
	return fuse.ReadResultData(buf), status
}

func (s *server) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	status := s.withInode(in.NodeId, func(n *inode) error {
		// A write from the page cache comes from a mapped file. The program considers it complete,
		// so faults do not apply.
		if in.WriteFlags&fuse.WRITE_CACHE != 0 {
			return s.d.writeAndTrace(n, data, int64(in.Offset), true)
		}
		s.d.sleep(s.d.chooseDelay(writeDelayDivisor))
		fits, err := s.d.writableBytes(n, int64(in.Offset), int64(in.Offset)+int64(len(data)))
		if err != nil {
			return err
		}
		data = data[:fits]
		if err := s.d.writeInSteps(n, data, int64(in.Offset)); err != nil {
			return err
		}
		s.noteSyncWrite(in, len(data))
		return nil
	})
	return uint32(len(data)), status
}

// noteSyncWrite adds a completed request to syncWrites, if it is synchronous. The kernel splits a large
// write into several requests.
func (s *server) noteSyncWrite(in *fuse.WriteIn, size int) {
	isSynchronous := in.Flags&syscall.O_DSYNC != 0  // O_SYNC includes it, and RWF_DSYNC sets it
	if !isSynchronous || in.Pid == 0 || size == 0 { // the kernel's own threads all have the ID 0
		return
	}
	w, pages := writer{in.Pid, in.NodeId}, pagesOf(int64(in.Offset), size)
	if earlier, ok := s.syncWrites[w]; ok {
		pages = pageRange{min(earlier.first, pages.first), max(earlier.end, pages.end)}
	}
	s.syncWrites[w] = pages
}

func (s *server) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	return s.withInode(in.NodeId, func(n *inode) error {
		return s.d.step(n.stepOf(disktrace.OpTruncate), func() error { // it also sets the size
			return s.d.allocate(n, in.Mode, int64(in.Offset), int64(in.Offset+in.Length))
		})
	})
}

func (s *server) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	const dataOnly = 1 // FUSE_FSYNC_FDATASYNC
	return s.withInode(in.NodeId, func(n *inode) error {
		s.d.counters.Usage.Synced = true
		w := writer{in.Pid, in.NodeId}
		call := syncCall{thread: in.Pid, dataOnly: in.FsyncFlags&dataOnly != 0, only: s.syncWrites[w]}
		delete(s.syncWrites, w)
		return s.d.flush(n, call)
	})
}

func (s *server) FsyncDir(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return s.withInode(in.NodeId, func(dir *inode) error { return s.d.flush(dir, syncCall{thread: in.Pid}) })
}

func (s *server) Ioctl(_ <-chan struct{}, in *fuse.IoctlIn, _ []byte, _ *fuse.IoctlOut, _ []byte) fuse.Status {
	return s.withInode(in.NodeId, func(*inode) error {
		if in.Cmd != SyncIoctl {
			return syscall.ENOTTY
		}
		s.d.counters.SyncAlls++
		return s.d.sync(nil)
	})
}
