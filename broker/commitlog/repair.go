package commitlog

import (
	"errors"
	"fmt"
)

// repair makes the recovered frames durable and prepares the log for appends. A crash before its
// final sync leaves the log as it was.
func (r *recoverer) repair() error {
	l := r.log
	l.generation = max(r.maxGeneration, r.start.generation) + 1
	l.recent = append(make([]Boundary, 0, 2*minRecentBoundaries), l.recent...)
	if r.staleCheckpoint {
		r.obsoleteFiles = append(r.obsoleteFiles, checkpointName)
	}
	if len(r.obsoleteFiles) > 0 {
		// The files may be obsolete only because of a rename that a killed process did not sync.
		if err := l.fs.SyncDir(); err != nil {
			return fmt.Errorf("commit log: sync directory: %w", err)
		}
	}
	for _, name := range r.obsoleteFiles {
		if err := l.fs.Remove(name); err != nil {
			return fmt.Errorf("commit log: remove %s: %w", name, err)
		}
	}
	if err := l.fs.SyncDir(); err != nil {
		return fmt.Errorf("commit log: sync directory: %w", err)
	}
	if err := r.repairTail(); err != nil {
		return err
	}
	for _, base := range r.markers {
		l.removeMarker(base)
	}
	if r.needsSegment {
		seg, err := l.createSegment(l.tail)
		switch {
		case errors.Is(err, ErrRefused) && len(l.segments) > 0: // the log is readable, and the next append retries
			l.opts.Logger.Warn("commit log: cannot roll a new segment yet", "why", err)
		case err != nil:
			return fmt.Errorf("commit log: create %s: %w", segmentName(l.tail.Position), err)
		default:
			l.segments = append(l.segments, seg)
		}
	}
	l.flushed, l.recovery.Frames = l.tail, l.tail.Ordinal
	if r.start.isReset {
		return l.clearResetFlag()
	}
	return nil
}

// repairTail truncates a torn tail, rewrites all bytes that may not be on disk, and syncs. The
// rewrite is needed because a sync may have failed before the restart. Pages can then be clean in
// the page cache but missing on disk, and another sync alone would skip them.
func (r *recoverer) repairTail() error {
	l := r.log
	if len(l.segments) == 0 {
		return nil
	}
	seg := l.segments[len(l.segments)-1]
	end := seg.fileOffset(l.tail.Position)
	proven, err := r.provenDurablePosition()
	if err != nil {
		return err
	}
	r.knownFlushed = max(r.knownFlushed, proven)
	if p := r.previous; p != nil && p != seg { // p == seg if the early segment has no header and will be recreated
		if err := r.rewriteAndSync(p, p.fileOffset(seg.base)); err != nil {
			return err
		}
	}
	if rec := l.recovery; rec.TruncatedBytes > 0 {
		l.opts.Logger.Warn("commit log: torn tail truncated", "file", rec.File, "offset", rec.Offset,
			"position", l.tail.Position, "bytes", rec.TruncatedBytes, "reason", rec.Reason)
		if err := seg.file.Truncate(end); err != nil {
			return fmt.Errorf("commit log: truncate the torn tail of %s: %w", seg.name, err)
		}
	}
	return r.rewriteAndSync(seg, end)
}

// rewriteAndSync rewrites seg from the known flushed position up to file offset end, and syncs it.
func (r *recoverer) rewriteAndSync(seg *segment, end int64) error {
	l := r.log
	from := max(seg.fileOffset(r.knownFlushed), segmentHeaderSize)
	if end == segmentHeaderSize {
		from = 0 // only a frame proves that the header was synced
	}
	br := l.opts.Shared.acquireReader(seg.file, end, largeBlock)
	defer l.releaseReader(br)
	for off := from; off < end; {
		b, err := br.bytesAt(off, int(min(largeBlock, end-off)))
		if err != nil {
			return fmt.Errorf("commit log: read %s: %w", seg.name, err)
		}
		if _, err := seg.file.WriteAt(b, off); err != nil {
			return fmt.Errorf("commit log: rewrite %s: %w", seg.name, err)
		}
		off += int64(len(b))
	}
	seg.file.markDirty() // an earlier process may have left unsynced writes
	if err := seg.file.Sync(); err != nil {
		return fmt.Errorf("commit log: sync %s: %w", seg.name, err)
	}
	return nil
}
