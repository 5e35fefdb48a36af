// What the log does ahead of time, so that appends do not wait for the disk.

package commitlog

import (
	"math/bits"
	"time"

	"github.com/assay-project/assay/internal/vfs"
)

// A file takes its blocks in steps of at most an eighth of its length, within these bounds, in
// bytes. So thousands of short logs take no more room than they need.
const (
	leastStep = 1 << 20
	mostStep  = 32 << 20
)

// blocksAhead returns up to which offset a file takes blocks before a write from one offset to
// another; 0 if it has them, or is too short for that. It is never beyond limit.
func blocksAhead(from, to, limit int64) int64 {
	step := min(int64(1)<<bits.Len64(uint64(to))/16, mostStep)
	if step < leastStep || from/step == to/step || to >= limit {
		return 0
	}
	return min((to/step+1)*step, limit)
}

// allocate comes before a write of so many bytes at a position.
func (l *Log) allocate(seg *segment, position int64, bytes int) {
	from := seg.offset(position)
	if end := blocksAhead(from, from+int64(bytes), segmentHeader+l.segmentBytes()); end > 0 {
		_ = seg.file.with(false, func(v vfs.File) error { // the write reports what is wrong
			vfs.Allocate(v, from, end-from)
			return nil
		})
	}
}

const (
	// mostUnsynced is how many bytes may always wait for a flush, or an eighth of a longer segment.
	mostUnsynced = 8 << 20
	// busyFor is how long after its last flush of its own a log counts as under lasting load.
	busyFor = 5 * time.Second
)

// flushBehind starts a flush if the next segment would otherwise wait long for this one: with
// 64 MiB unsynced, appends stalled for 0.3 s. Recovery does not rely on it. room is what the segment
// still takes, in bytes.
//
// A flush slows appends down. So a burst stays in the page cache until more is unsynced than there
// is room left. Under lasting load the disk is the limit, and must not rest that long.
func (l *Log) flushBehind(unsynced, room int64) {
	if unsynced <= max(mostUnsynced, l.segmentBytes()/8) || unsynced <= room && time.Now().UnixNano() >= l.busy.Load() {
		return
	}
	if l.flushing.CompareAndSwap(false, true) {
		go func() {
			defer l.flushing.Store(false)
			_, _ = l.Flush() // after an error the next append fails
			l.busy.Store(time.Now().Add(busyFor).UnixNano())
		}()
	}
}
