package powerfs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/assay-project/assay/internal/disktrace"
	"github.com/assay-project/assay/internal/disktrace/recorder"
	"github.com/assay-project/assay/internal/eventlog"
)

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

// traceWrite records a program's completed write. The caller holds d.mu.
func (d *Disk) traceWrite(n *inode, offset int64, size int, mapped bool) {
	if n.traceID == 0 {
		path := n.linkName
		if n.linkDir != nil {
			path = filepath.Join(n.linkDir.path(), path)
		}
		n.traceID = d.trace.NewFile(path)
	}
	n.unsyncedWrites = append(n.unsyncedWrites, pagesOf(offset, size))
	record := d.trace.Wrote
	if mapped {
		record = d.trace.WroteMapped
	}
	if record(n.traceID, n.file, offset, size) {
		d.counters.Usage.Messages = true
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
