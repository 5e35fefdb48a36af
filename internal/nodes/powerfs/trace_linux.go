package powerfs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/disktrace/recorder"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// maxRemovedBytes limits the search for the messages that a truncation removes, which delays the program.
const maxRemovedBytes = 8 << 20

// tracedFile is a file's identity in the trace. Unlike fileData, it outlasts a power loss.
type tracedFile struct {
	traceID     int32  // 0 before the first traced write
	tracedPath  string // the name in the trace; empty after a deletion
	hadMessages bool
	names       []fileName // oldest first; some may have been removed
}

// fileName is a hard link.
type fileName struct {
	dir  *inode
	name string
}

// linkPath returns the path of a file's oldest link, because a newer one is usually a backup. A deleted file
// keeps its last path.
func (n *inode) linkPath() string {
	if len(n.names) == 0 {
		return ""
	}
	oldest := n.names[max(0, slices.IndexFunc(n.names, n.hasName))]
	return filepath.Join(oldest.dir.path(), oldest.name)
}

func (n *inode) hasName(link fileName) bool { return link.dir.child(link.name) == n }

// moveName makes a renamed link keep its age.
func (n *inode) moveName(from, to fileName) {
	if i := slices.Index(n.names, from); i >= 0 {
		n.names[i] = to
	}
}

// forgetRemovedNames leaves only the current links of a file, unless it has none.
func (n *inode) forgetRemovedNames() {
	if n.links > 0 {
		n.names = slices.DeleteFunc(n.names, func(link fileName) bool { return !n.hasName(link) })
	}
}

// openTrace starts the recording. Without Options.TraceDir, it serves only Usage.Messages.
func (d *Disk) openTrace() error {
	if d.opts.TraceDir == "" {
		d.trace = recorder.New(func(*disktrace.Record) {})
		return nil
	}
	w, err := eventlog.NewWriter(d.opts.TraceDir, func(reason error) {
		fmt.Fprintf(os.Stderr, "the disk in %s is no longer traced: %v\n", d.dir, reason)
	})
	if err != nil {
		return fmt.Errorf("create its trace: %w", err)
	}
	d.traceFile = w
	d.trace = recorder.New(func(r *disktrace.Record) {
		w.Add(func(line []byte, now int64) []byte {
			r.Time = now
			return r.Append(line)
		})
	})
	return nil
}

// closeTrace ends the recording. The caller holds d.mu.
func (d *Disk) closeTrace() {
	d.trace.Note(disktrace.KindClose, "")
	if d.traceFile != nil {
		d.traceFile.Close()
	}
}

// MissesSyncs records why some syncs of the disk's program will not reach the disk.
func (d *Disk) MissesSyncs(reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trace.Note(disktrace.KindBlind, reason)
}

// writeAndTrace executes and records a program's write. The caller holds d.mu.
func (d *Disk) writeAndTrace(n *inode, data []byte, offset int64, mapped bool) error {
	d.counters.Usage.Record(data)
	replaced := d.messagesIn(n, offset, offset+int64(len(data)))
	if err := d.write(n, data, offset); err != nil {
		return err
	}
	d.traceWrite(n, offset, len(data), mapped)
	d.traceOverwrite(n, offset, len(data), replaced)
	return nil
}

// traceWrite records a program's completed write. The caller holds d.mu.
func (d *Disk) traceWrite(n *inode, offset int64, size int, mapped bool) {
	if n.traceID == 0 {
		n.tracedPath = n.linkPath()
		n.traceID = d.trace.NewFile(n.tracedPath)
	}
	n.unsyncedWrites = append(n.unsyncedWrites, pagesOf(offset, size))
	record := d.trace.Wrote
	if mapped {
		record = d.trace.WroteMapped
	}
	if record(n.traceID, n.file, offset, size) {
		d.counters.Usage.Messages, n.hadMessages = true, true
	}
}

// messagesIn returns the sorted messages between two offsets of a file. The caller holds d.mu.
func (d *Disk) messagesIn(n *inode, from, to int64) []int64 {
	to = min(to, n.size, n.writtenEnd, from+maxRemovedBytes)
	if !n.hadMessages || from >= to || d.openBackingFile(n) != nil {
		return nil
	}
	return d.trace.MessagesIn(n.file, from, to-from)
}

// traceOverwrite records which of the messages that a range had before a write are gone. The caller holds d.mu.
func (d *Disk) traceOverwrite(n *inode, offset int64, size int, before []int64) {
	if len(before) == 0 {
		return
	}
	after := d.messagesIn(n, offset, offset+int64(size))
	gone := slices.DeleteFunc(before, func(value int64) bool {
		_, remains := slices.BinarySearch(after, value)
		return remains
	})
	if len(gone) > 0 {
		d.trace.Removed(disktrace.KindOverwrite, n.traceID, gone)
	}
}

// traceTruncation records that a file was shortened. The caller holds d.mu.
func (d *Disk) traceTruncation(n *inode, removed []int64) {
	if n.traceID != 0 {
		d.trace.Removed(disktrace.KindTruncate, n.traceID, removed)
	}
}

// traceNames records the deletion or the new path of a file, or of each file below a directory. The caller
// holds d.mu.
func (d *Disk) traceNames(n *inode) {
	for _, child := range n.children {
		d.traceNames(child.inode)
	}
	switch {
	case n.traceID == 0:
	case n.links == 0:
		n.tracedPath = ""
		d.trace.Removed(disktrace.KindDelete, n.traceID, nil)
	case n.tracedPath != n.linkPath():
		n.tracedPath = n.linkPath()
		d.trace.Renamed(n.traceID, n.tracedPath)
	}
}

// traceSync records that a file's writes became durable, or failed to. The caller holds d.mu.
func (d *Disk) traceSync(n *inode, ok bool) {
	if n.traceID != 0 {
		d.trace.Synced(n.traceID, 0, ok)
	}
	if ok {
		n.unsyncedWrites = nil
	}
}

// traceRangeSync records that some pages of a file became durable. That covers each write that
// overlaps them, so that no durable message appears as unsynced. The caller holds d.mu.
func (d *Disk) traceRangeSync(n *inode, pages pageRange) {
	var ages []int64
	for i, written := range n.unsyncedWrites {
		if pages.overlaps(written) {
			ages = append(ages, int64(len(n.unsyncedWrites)-1-i))
		}
	}
	if len(ages) > 0 {
		n.unsyncedWrites = slices.DeleteFunc(n.unsyncedWrites, pages.overlaps)
		d.trace.SyncedRange(n.traceID, ages)
	}
}

// uncommittedNames counts the journal entries that can make data durable without a sync of its file: a
// name, or the contents of a file that replaces another. The caller holds d.mu.
func (d *Disk) uncommittedNames() (count int) {
	for _, e := range d.journal {
		if !e.isCommitted() && (e.dirents != nil || e.ordered != nil) {
			count++
		}
	}
	return count
}

// traceCommittedNames records it if any such entry was committed since they were counted.
func (d *Disk) traceCommittedNames(before int) {
	if d.uncommittedNames() < before {
		d.trace.SyncedDir()
	}
}
