// A roll normally syncs the previous segment first, so recovery can treat a segment's existence as
// proof that its predecessor is durable. With a lot of unflushed data, that sync would stall
// appends for seconds. In that case the log rolls early, before the sync:
//
//  1. An empty marker file, <base>.early, is made durable.
//  2. The new ("early") segment is created and accepts appends.
//  3. The previous segment is synced, in the background or by the next flush.
//  4. The marker is removed.
//
// Until step 3, no flush covers a frame of the early segment, and the log does not roll again. So
// only the last two segments can have unflushed frames, and the flushed frames remain a prefix of
// the log.
//
// If the last segment has a marker, recovery does not assume that the previous segment is durable.
// Damage in that segment is a torn tail, unless the flushed position in a frame of either segment
// shows that it was durable. The early segment is discarded along with the torn tail. If a stale
// marker survives step 4, it can only mask damage to the frames of the last flush, which looks like
// a torn write in any segment.

package commitlog

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// earlyRollThreshold is the number of unflushed bytes above which the log rolls early. (Syncing 64
// MiB was measured at 0.3 s.) For small segments the threshold is an eighth of the segment size, so
// that simulations exercise early rolls too.
const earlyRollThreshold = 8 << 20

const markerSuffix = ".early"

func markerName(base int64) string {
	return strings.TrimSuffix(segmentName(base), segmentSuffix) + markerSuffix
}

// parseMarkerName returns the base position in a marker file's name. ok is false for other files.
func parseMarkerName(name string) (base int64, ok bool) {
	digits, ok := strings.CutSuffix(name, markerSuffix)
	if !ok {
		return 0, false
	}
	base, _, err := parseSegmentName(digits + segmentSuffix)
	return base, err == nil
}

// prepareRoll either syncs the active segment or creates the marker for an early roll. It returns
// the end of the log, where the new segment will start. The caller holds writeLock and syncLock.
func (l *Log) prepareRoll(allowEarly bool) (tail Boundary, early bool, err error) {
	if err := l.syncPreviousSegment(); err != nil {
		return tail, false, err
	}
	if tail = l.Tail(); allowEarly && tail.Position-l.Flushed() > min(earlyRollThreshold, l.segmentBytes()/8) {
		if marker, err := l.fs.Open(markerName(tail.Position), true); err == nil { // otherwise fall back to a sync
			if err := errors.Join(marker.Close(), l.fs.SyncDir()); err != nil {
				return tail, false, l.fail("create "+markerName(tail.Position), err)
			}
			return tail, true, nil
		}
	}
	tail, err = l.syncTail()
	return tail, false, err
}

// finishEarlyRoll runs syncPreviousSegment as a background task, and reports an error to
// Options.Failed.
func (l *Log) finishEarlyRoll() {
	var err error
	l.syncLock <- struct{}{}
	if l.checkWritable() == nil {
		err = l.syncPreviousSegment()
	}
	<-l.syncLock
	if err != nil && l.opts.Failed != nil {
		l.opts.Failed(err)
	}
}

// syncPreviousSegment completes a pending early roll, if any (steps 3 and 4). The caller holds
// syncLock.
func (l *Log) syncPreviousSegment() error {
	l.mu.Lock()
	last := len(l.segments) - 1
	start := l.segments[last].index[0]
	if l.flushed.Position >= start.Position {
		l.mu.Unlock()
		return nil
	}
	previous := l.segments[last-1] // the first segment begins at a flushed position
	l.mu.Unlock()
	if _, err := l.syncSegment(previous, start); err != nil {
		return err
	}
	l.removeMarker(start.Position)
	return nil
}

// removeMarker removes an early-roll marker. If that fails, the next Open removes it.
func (l *Log) removeMarker(base int64) { _ = l.fs.Remove(markerName(base)) }

// checkSegmentBeforeEarlyRoll handles a damaged or incomplete segment of the given file size that
// is followed by an early segment at next. It returns an error if the damage is corruption. If it
// is a torn tail, the early segment is scheduled for removal.
func (r *recoverer) checkSegmentBeforeEarlyRoll(size, next int64) error {
	l := r.log
	if l.tail.Position >= next { // a crash cannot make a segment longer
		return r.checkClosedSegment(next)
	}
	if r.damage == nil {
		r.damage = fmt.Errorf("the segment ends at %d and the next one starts at %d", l.tail.Position, next)
	}
	if err := r.checkTornTail(size); err != nil {
		return err
	}
	seg := &segment{name: segmentName(next), base: next}
	var err error
	if seg.file, err = l.opts.Shared.openFile(l.fs, seg.name, false); err != nil {
		return fmt.Errorf("commit log: open segment: %w", err)
	}
	defer seg.file.Close() // it was only read
	var b [segmentHeaderSize]byte
	if size, err = seg.file.Size(); err == nil {
		_, err = seg.file.ReadAt(b[:min(size, segmentHeaderSize)], 0)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("commit log: read %s: %w", seg.name, err)
	}
	h, version, ok := decodeHeader(b[:min(size, segmentHeaderSize)])
	switch {
	case ok && version != segmentVersion:
		return newerFormatError(seg.name)
	case !ok && size > segmentHeaderSize: // its frames cannot be verified without the header
		return &CorruptError{File: seg.name, Position: next, Reason: "the segment header is damaged"}
	}
	seg.seed = h.seed
	if err := r.checkDamageUnflushed(seg, segmentHeaderSize, size); err != nil {
		return err
	}
	r.maxGeneration = max(r.maxGeneration, h.generation)
	l.recovery.TruncatedBytes += max(size, 1) // must be nonzero, even for an empty file
	r.obsoleteFiles = append(r.obsoleteFiles, seg.name)
	return nil
}
