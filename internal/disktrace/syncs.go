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
