package commitlog

import (
	"math/bits"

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
