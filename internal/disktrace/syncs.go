package disktrace

import (
	"slices"
	"time"
)

// maxSyncClockError is the shortest delay (ns) that a slow disk adds to a sync.
const maxSyncClockError = int64(5 * time.Millisecond)

// ShowsSyncsAt reports whether the trace can show that a request at a time did not wait for a delayed
// sync. The disks must be in use, and all their syncs must be recorded on a precise clock.
func (t *Trace) ShowsSyncsAt(at int64) bool {
	inUse := slices.ContainsFunc(t.Disks, func(d *Disk) bool { return len(d.WritesBetween(at, Never)) > 0 })
	incomplete := slices.ContainsFunc(t.Disks, func(d *Disk) bool { return d.Blind != "" || !d.Covers(at, at) })
	return inUse && !incomplete && t.ClockError < maxSyncClockError
}

// maxSyncWait is the longest (ns) that a write waits for its own sync: for two, on the slowest disk. The
// kernel's writeback takes longer.
const maxSyncWait = int64(4 * time.Second)

// SyncsEveryFile reports whether each file that was written since a time had most of those writes synced
// promptly. If not, that file may hold the messages, and a request may have waited for the sync of another.
func (t *Trace) SyncsEveryFile(since int64) bool {
	for _, d := range t.Disks {
		promptOverLate := make(map[int32]int)
		for _, w := range d.WritesBetween(since, Never) {
			if !w.MaybeLost && w.Synced-w.At <= maxSyncWait {
				promptOverLate[w.File]++
			} else {
				promptOverLate[w.File]--
			}
		}
		for _, balance := range promptOverLate {
			if balance < 0 {
				return false
			}
		}
	}
	return true
}

// SyncedAll returns the nodes that wrote in a period, and had made all those writes durable before a time.
func (t *Trace) SyncedAll(from, to, before int64) (nodes []string) {
	for _, d := range t.Disks {
		writes := d.WritesBetween(from, to)
		isLate := func(w Write) bool { return w.MaybeLost || w.Synced >= before }
		if len(writes) > 0 && !slices.ContainsFunc(writes, isLate) {
			nodes = append(nodes, d.Node)
		}
	}
	return nodes
}
