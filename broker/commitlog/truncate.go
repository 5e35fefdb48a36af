package commitlog

import (
	"fmt"
	"slices"
)

// lockExclusive blocks writes and flushes until release is called. It also completes any pending
// early roll. Errors match ErrFailed or ErrClosed.
func (l *Log) lockExclusive() (release func(), err error) {
	l.writeLock <- struct{}{}
	l.syncLock <- struct{}{}
	release = func() {
		<-l.syncLock
		<-l.writeLock
	}
	if err = l.checkWritable(); err == nil {
		err = l.syncPreviousSegment()
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// Truncate durably removes all frames after a frame boundary. The caller must have stopped its
// appends.
//
// It first lowers the durable position in the proof file (see Prove). It then removes whole
// segments, newest first, and makes each removal durable before the next. Finally it truncates the
// file that contains the boundary. A crash at any step leaves a prefix of the old log that includes
// all frames before the boundary. Readers see the new end immediately. Errors match ErrPosition or
// ErrRefused (the log is unchanged), ErrFailed or ErrClosed.
func (l *Log) Truncate(to int64) error {
	release, err := l.lockExclusive()
	if err != nil {
		return err
	}
	defer release()
	at, err := l.BoundaryAt(to)
	if err != nil {
		return err
	}
	old := l.Tail()
	if to == old.Position {
		return nil
	}
	l.generation++
	if l.Flushed() < to { // the remaining frames are about to be recorded as durable
		if _, err := l.syncTail(); err != nil {
			return err
		}
	}
	if err := l.rewriteProofSlots(at); err != nil {
		return err
	}
	if err := l.invalidateCheckpoint(to); err != nil {
		return l.fail("remove "+checkpointName, err)
	}
	removed := l.truncateInMemory(at)
	l.opts.Logger.Info("commit log truncated", "from", old.Position, "to", to, "segments", len(removed))
	for i := len(removed) - 1; i >= 0; i-- {
		if err := l.removeSegment(removed[i]); err != nil {
			return l.fail("remove "+removed[i].name, err)
		}
	}
	l.mu.Lock()
	seg := l.segments[len(l.segments)-1]
	l.mu.Unlock()
	if err := seg.file.Truncate(seg.fileOffset(to)); err != nil {
		return l.fail("truncate "+seg.name, err)
	}
	if err := seg.file.Sync(); err != nil {
		return l.fail("sync "+seg.name, err)
	}
	l.mu.Lock()
	l.flushed = at
	l.mu.Unlock()
	return nil
}

// truncateInMemory makes at the end of the log for readers, and returns the segments after it,
// which the caller must remove.
func (l *Log) truncateInMemory(at Boundary) []*segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	keep := len(l.segments)
	for keep > 1 && l.segments[keep-1].base > at.Position {
		keep--
	}
	removed := slices.Clone(l.segments[keep:])
	l.segments = l.segments[:keep]
	seg := l.segments[keep-1]
	seg.index = seg.index[:countAtOrBefore(seg.index, at.Position)]
	l.recent = l.recent[:countAtOrBefore(l.recent, at.Position)]
	l.tail = at
	if l.flushed.Position > at.Position {
		l.flushed = at
	}
	l.truncations++
	l.scrubEnd = min(l.scrubEnd, at.Position)
	return removed
}

func (l *Log) removeSegment(s *segment) error {
	if err := s.file.Close(); err != nil {
		return fmt.Errorf("close: %w", err)
	}
	if err := l.fs.Remove(s.name); err != nil {
		return err
	}
	return l.fs.SyncDir()
}
