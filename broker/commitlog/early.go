// A new segment usually waits until the one before it is durable, and so proves that to recovery.
// With much unsynced data, appends would stand still for seconds. So then the segment is early:
//
//  1. An empty file <base>.early, its mark, is made durable.
//  2. The segment is created, and takes appends.
//  3. The previous segment is synced, in the background or by the next flush.
//  4. The mark is removed.
//
// No flush covers a frame of the early segment before step 3, and no further segment begins. So
// only the last two segments can have unsynced frames, and the flushed position stays a prefix.
//
// To recovery, a last segment with a mark proves nothing. Damage in the previous one is a torn
// tail, unless a frame in either claims that it was durable. The early segment goes with that tail.
// A mark that outlives step 4 hides no more than the last flush group does in any segment.

package commitlog

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// mostUnsynced is for how many bytes a new segment waits at most: 64 MiB took 0.3 s. For short
// segments the bound is an eighth of one, so that simulations have early segments, too.
const mostUnsynced = 8 << 20

const markSuffix = ".early"

func markName(base int64) string {
	return strings.TrimSuffix(segmentName(base), segmentSuffix) + markSuffix
}

// parseMarkName returns the base position in the name of a mark; ok is false for other files.
func parseMarkName(name string) (base int64, ok bool) {
	digits, ok := strings.CutSuffix(name, markSuffix)
	if !ok {
		return 0, false
	}
	base, _, err := parseSegmentName(digits + segmentSuffix)
	return base, err == nil
}

// endSegment lets a new segment begin at the end of the log, which it returns. It syncs the last
// one, or marks the new one as early. The caller holds writer and syncer.
func (l *Log) endSegment(hurry bool) (tail Boundary, early bool, err error) {
	if err := l.syncPrevious(); err != nil {
		return tail, false, err
	}
	if tail = l.Tail(); hurry && tail.Position-l.Flushed() > min(mostUnsynced, l.segmentBytes()/8) {
		if mark, err := l.fs.Open(markName(tail.Position), true); err == nil { // else the sync does it
			if err := errors.Join(mark.Close(), l.fs.SyncDir()); err != nil {
				return tail, false, l.fail("create "+markName(tail.Position), err)
			}
			return tail, true, nil
		}
	}
	tail, err = l.syncTail()
	return tail, false, err
}

// catchUp does steps 3 and 4 in the background.
func (l *Log) catchUp() {
	var err error
	l.syncer <- struct{}{}
	if l.writable() == nil {
		err = l.syncPrevious()
	}
	<-l.syncer
	if err != nil && l.opts.Failed != nil {
		l.opts.Failed(err)
	}
}

// syncPrevious does steps 3 and 4, if the last segment is early. The caller holds syncer.
func (l *Log) syncPrevious() error {
	l.mu.Lock()
	last := len(l.segments) - 1
	start := l.segments[last].index[0]
	if l.flushed >= start.Position {
		l.mu.Unlock()
		return nil
	}
	previous := l.segments[last-1] // the first segment begins at a flushed position
	l.mu.Unlock()
	if _, err := l.syncTo(previous, start); err != nil {
		return err
	}
	l.unmark(start.Position)
	return nil
}

// unmark removes a mark. If it stays, the next Open removes it.
func (l *Log) unmark(base int64) { _ = l.fs.Remove(markName(base)) }

// judgeOvertaken judges a segment of a size that is not whole, and has an early one behind it.
func (r *recoverer) judgeOvertaken(size, next int64) error {
	l := r.log
	if l.tail.Position >= next { // no crash adds to a segment
		return r.judgeClosed(next)
	}
	if r.damage == nil {
		r.damage = fmt.Errorf("the segment ends at %d and the next one starts at %d", l.tail.Position, next)
	}
	if err := r.judgeTail(size); err != nil {
		return err
	}
	seg := &segment{name: segmentName(next), base: next}
	var err error
	if seg.file, err = l.opts.Shared.file(l.fs, seg.name, false); err != nil {
		return fmt.Errorf("commit log: open segment: %w", err)
	}
	defer seg.file.Close() // it was only read
	var b [segmentHeader]byte
	if size, err = seg.file.Size(); err == nil {
		_, err = seg.file.ReadAt(b[:min(size, segmentHeader)], 0)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("commit log: read %s: %w", seg.name, err)
	}
	h, version, ok := decodeHeader(b[:min(size, segmentHeader)])
	switch {
	case ok && version != segmentVersion:
		return later(seg.name)
	case !ok && size > segmentHeader: // its claims cannot be read
		return &CorruptError{File: seg.name, Position: next, Reason: "the segment header is damaged"}
	}
	seg.seed = h.seed
	if err := r.judgeClaims(seg, segmentHeader, size); err != nil {
		return err
	}
	r.life = max(r.life, h.life)
	l.recovery.TruncatedBytes += max(size, 1) // never 0: something is cut off
	r.leftover = append(r.leftover, seg.name)
	return nil
}
