// This file keeps a disk's unsynced state while no process serves it, as the page cache outlives a
// program. A container's FUSE server exits with its node.

package powerfs

import (
	"bufio"
	"encoding/gob"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// savedDisk is the contents of StateFile. It refers to an inode by its ID, and to a journal entry
// by its sequence number. 0 stands for no inode, and for a committed entry.
type savedDisk struct {
	LastSeq, LastDirRename uint64
	Inodes                 []savedInode
	Journal                []savedEntry
}

type savedInode struct {
	ID, LastLinkChange, ReplacedID           uint64
	Mode, UID, GID                           uint32
	Target                                   string
	Atime, Mtime, Ctime                      time.Time
	Children, Durable, Pending               map[string]uint64
	Size, DurableSize, WrittenEnd, Allocated int64
	ReplacedSize, LastWrittenPage            int64
	AwaitsWriteback, HadMessages             bool
	Dirty, Failed                            pageSet
	DurablePages                             map[int64][]byte
	DirtySince                               time.Time
	LastResize, ExtendedAtSeq                uint64
}

type savedEntry struct {
	Seq, File uint64
	LoggedAt  time.Time
	Deps      []uint64
	Dirents   []savedDirent
	Size      int64
	Shrink    bool
	Ordered   map[int64][]byte
}

type savedDirent struct {
	Dir, Node uint64
	Name      string
}

// IsSuspended reports whether Open will resume the disk in dir. Until then, nothing may change
// the contents of its Tree.
func IsSuspended(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, StateFile))
	return err == nil
}

// hasUnsyncedState reports whether a power loss could change the disk.
func (d *Disk) hasUnsyncedState() bool {
	for _, n := range d.inodes {
		if d.dirtyFiles[n] || len(n.failed) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(d.journal, func(e *journalEntry) bool { return !e.isCommitted() })
}

func idOf(n *inode) uint64 {
	if n == nil {
		return 0
	}
	return n.id
}

func seqOf(e *journalEntry) uint64 {
	if e.isCommitted() {
		return 0
	}
	return e.seq
}

func convertValues[From, To any](from map[string]From, convert func(From) To) map[string]To {
	to := make(map[string]To, len(from))
	for name, value := range from {
		to[name] = convert(value)
	}
	return to
}

// suspend writes StateFile. The caller holds d.mu.
func (d *Disk) suspend() error {
	saved := savedDisk{LastSeq: d.lastSeq, LastDirRename: seqOf(d.lastDirRename)}
	for _, n := range d.inodes {
		saved.Inodes = append(saved.Inodes, d.saveInode(n))
	}
	for _, e := range d.journal {
		if !e.isCommitted() {
			saved.Journal = append(saved.Journal, saveEntry(e))
		}
	}
	path := filepath.Join(d.dir, StateFile)
	file, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	if err := errors.Join(gob.NewEncoder(file).Encode(saved), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

func (d *Disk) saveInode(n *inode) savedInode {
	return savedInode{
		ID: n.id, LastLinkChange: seqOf(n.lastLinkChange), ReplacedID: n.replaced.id, ReplacedSize: n.replaced.size,
		Mode: n.mode, UID: n.uid, GID: n.gid, Target: n.target, Atime: n.atime, Mtime: n.mtime, Ctime: n.ctime,
		Children: convertValues(n.children, func(child dirent) uint64 { return child.id }),
		Durable:  convertValues(n.durable, idOf), Pending: convertValues(n.pending, seqOf),
		Size: n.size, DurableSize: n.durableSize, WrittenEnd: n.writtenEnd, Allocated: n.allocated,
		AwaitsWriteback: d.dirtyFiles[n], HadMessages: n.hadMessages, LastWrittenPage: n.lastWrittenPage,
		Dirty: n.dirty, Failed: n.failed, DurablePages: n.durablePages, DirtySince: n.dirtySince,
		LastResize: seqOf(n.lastResize), ExtendedAtSeq: n.extendedAtSeq,
	}
}

func saveEntry(e *journalEntry) savedEntry {
	saved := savedEntry{Seq: e.seq, File: idOf(e.file), LoggedAt: e.loggedAt, Size: e.size, Shrink: e.shrink, Ordered: e.ordered}
	for _, dep := range e.deps {
		if !dep.isCommitted() {
			saved.Deps = append(saved.Deps, dep.seq)
		}
	}
	for _, change := range e.dirents {
		saved.Dirents = append(saved.Dirents, savedDirent{Dir: change.dir.id, Node: idOf(change.node), Name: change.name})
	}
	return saved
}

// resume restores the state in StateFile. It removes that file, which the first write would outdate.
func (d *Disk) resume() error {
	file, err := os.Open(filepath.Join(d.dir, StateFile))
	if err != nil {
		return err
	}
	defer file.Close()
	var saved savedDisk
	if err := errors.Join(gob.NewDecoder(bufio.NewReader(file)).Decode(&saved), os.Remove(file.Name())); err != nil {
		return err
	}
	d.inodes, d.dirtyFiles, d.orphans = map[uint64]*inode{}, map[*inode]bool{}, map[*inode]bool{}
	for _, s := range saved.Inodes {
		d.inodes[s.ID] = &inode{id: s.ID}
	}
	entries := d.restoreJournal(saved.Journal)
	for _, s := range saved.Inodes {
		d.restoreInode(s, entries)
	}
	d.lastSeq, d.lastDirRename = saved.LastSeq, entries[saved.LastDirRename]
	const rootID = 1
	d.root = d.inodes[rootID]
	d.root.links = 1
	for _, s := range saved.Inodes {
		for name, id := range s.Children {
			d.attach(d.inodes[s.ID], name, d.inodes[id])
		}
	}
	delete(d.orphans, d.root)
	return d.loadOwners(d.root, filepath.Join(d.dir, Tree))
}

// loadOwners takes the owners of a directory tree from the Tree, as load does. The node may have
// another user than before, who was given its files.
func (d *Disk) loadOwners(n *inode, path string) error {
	var st syscall.Stat_t
	if err := syscall.Lstat(path, &st); err != nil {
		return &os.PathError{Op: "lstat", Path: path, Err: err}
	}
	n.uid, n.gid = st.Uid, st.Gid
	for name, child := range n.children {
		if err := d.loadOwners(d.inodes[child.id], filepath.Join(path, name)); err != nil {
			return err
		}
	}
	return nil
}

// restoreJournal returns the entries by their sequence numbers. It omits changes to freed inodes,
// which no power loss can restore.
func (d *Disk) restoreJournal(saved []savedEntry) map[uint64]*journalEntry {
	entries := map[uint64]*journalEntry{}
	for _, s := range saved {
		e := &journalEntry{seq: s.Seq, loggedAt: s.LoggedAt, file: d.inodes[s.File], size: s.Size, shrink: s.Shrink, ordered: s.Ordered}
		for _, seq := range s.Deps { // they precede it
			e.deps = append(e.deps, entries[seq])
		}
		for _, change := range s.Dirents {
			if dir := d.inodes[change.Dir]; dir != nil {
				e.dirents = append(e.dirents, direntChange{dir, change.Name, d.inodes[change.Node]})
			}
		}
		entries[s.Seq], d.journal = e, append(d.journal, e)
	}
	return entries
}

// restoreInode restores an inode as an orphan without children.
func (d *Disk) restoreInode(s savedInode, entries map[uint64]*journalEntry) {
	n := d.inodes[s.ID]
	n.attributes = attributes{mode: s.Mode, uid: s.UID, gid: s.GID, target: s.Target}
	n.atime, n.mtime, n.ctime = s.Atime, s.Mtime, s.Ctime
	n.lastLinkChange, n.replaced, n.hadMessages = entries[s.LastLinkChange], replacement{s.ReplacedID, s.ReplacedSize}, s.HadMessages
	n.fileData = fileData{
		size: s.Size, durableSize: s.DurableSize, writtenEnd: s.WrittenEnd, allocated: s.Allocated,
		dirty: s.Dirty, failed: s.Failed, durablePages: s.DurablePages, dirtySince: s.DirtySince,
		lastWrittenPage: s.LastWrittenPage, lastResize: entries[s.LastResize], extendedAtSeq: s.ExtendedAtSeq,
	}
	if n.hasType(syscall.S_IFDIR) {
		n.children = map[string]dirent{}
		n.durable = convertValues(s.Durable, func(id uint64) *inode { return d.inodes[id] })
		n.pending = convertValues(s.Pending, func(seq uint64) *journalEntry { return entries[seq] })
	}
	if s.AwaitsWriteback {
		d.dirtyFiles[n] = true
	}
	d.dirtyPages += n.dirty.len()
	d.orphans[n] = true
}
