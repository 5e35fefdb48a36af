package commitlog

// Flush makes all frames appended before the call durable, and returns the flushed position.
// Concurrent calls share one sync (group commit). After an error, which matches ErrFailed or
// ErrClosed, the log accepts no more writes.
func (l *Log) Flush() (int64, error) {
	target := l.End()
	l.syncLock <- struct{}{}
	defer func() { <-l.syncLock }()
	if err := l.checkWritable(); err != nil {
		return l.Flushed(), err
	}
	if flushed := l.Flushed(); flushed >= target {
		return flushed, nil
	}
	_, err := l.syncTail()
	return l.Flushed(), err
}

// syncTail syncs all unflushed frames, and returns the boundary up to which the log is durable. The
// caller holds syncLock, which excludes rolls and truncations.
func (l *Log) syncTail() (Boundary, error) {
	if err := l.syncPreviousSegment(); err != nil {
		return Boundary{}, err
	}
	l.mu.Lock()
	tail, seg := l.tail, l.segments[len(l.segments)-1]
	l.mu.Unlock()
	return l.syncSegment(seg, tail)
}

// syncSegment syncs seg, whose frames end at tail, advances the flushed position, and returns tail.
// All earlier segments must be durable. The caller holds syncLock.
func (l *Log) syncSegment(seg *segment, tail Boundary) (Boundary, error) {
	flushed := l.Flushed()
	if flushed >= tail.Position {
		return tail, nil
	}
	if err := seg.file.Sync(); err != nil {
		return tail, l.fail("sync "+seg.name, err)
	}
	if err := l.writeProof(tail); err != nil {
		return tail, l.fail("write "+proofName, err)
	}
	l.mu.Lock()
	l.flushed = tail
	l.mu.Unlock()
	return tail, nil
}
