package commitlog

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// A log that no longer begins at position 0 records its log start in the start file. The file has
// the format of a checkpoint without segments, and holds a snapshot of the caller's state after the
// removed frames. It is made durable before any segment is removed. Open removes any segments that
// remain before the log start.
//
// After a Reset, segments of the old log may remain for a while. Their headers have a lower
// generation than the start file.
const (
	startName     = "start"
	startTempName = "start.tmp"
	trimTempName  = "trim.tmp" // separate, because TrimHead may write it during a Reset
)

// StartFile is the name of the file that records where a log begins.
const StartFile = startName

// IsStartDraft reports whether name is a temporary file that will be renamed to StartFile.
func IsStartDraft(name string) bool { return name == startTempName || name == trimTempName }

// WrittenStart decodes the new log start from a write of b at off to a temporary start file.
// isReset reports whether the log is being reset. ok is false if the write does not contain the log
// start.
func WrittenStart(off int64, b []byte) (at Boundary, isReset, ok bool) {
	if off != int64(checkpointHeaderSize) {
		return at, false, false
	}
	r := checkpointReader{Reader: bufio.NewReader(bytes.NewReader(b))}
	c := r.readMetadata()
	return c.at, c.isReset, r.err == nil
}

// readStartFile returns the start file's metadata, and calls read, if not nil, with its state
// snapshot. If the file does not exist, it returns the zero checkpoint.
func readStartFile(fsys vfs.FS, read func(at Boundary, state io.Reader) error) (checkpoint, error) {
	file, err := fsys.Open(startName, false)
	if errors.Is(err, fs.ErrNotExist) {
		return checkpoint{}, nil
	}
	if err != nil {
		return checkpoint{}, fmt.Errorf("commit log: open %s: %w", startName, err)
	}
	defer file.Close()
	c, err := readCheckpointFile(file)
	if errors.Is(err, durable.ErrLater) {
		return c, newerFormatError(startName)
	}
	if errors.Is(err, errNoCheckpoint) {
		return c, &CorruptError{File: startName, Reason: "the start of the log cannot be read: " + err.Error()}
	}
	if err != nil {
		return c, fmt.Errorf("commit log: read %s: %w", startName, err)
	}
	if read != nil {
		err = restoreStateFrom(file, func(state io.Reader) error { return read(c.at, state) })
	}
	return c, err
}

// Start returns the boundary at which the log begins.
func (l *Log) Start() Boundary {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start
}

// Trimmable returns the boundary up to which TrimHead may remove segments: the start of the first
// segment for which retain returns true. The active segment is always retained.
func (l *Log) Trimmable(retain func(Closed) bool) Boundary {
	l.mu.Lock()
	defer l.mu.Unlock()
	to := l.start
	for _, next := range l.segments[1:] {
		if retain(Closed{End: next.base, Until: next.created}) {
			break
		}
		to = next.index[0]
	}
	return to
}

// Closed describes a closed (inactive) segment, for retention decisions.
type Closed struct {
	End   int64 // the segment's end position
	Until int64 // the time at which the next segment was rolled, in Unix nanoseconds
}

// TrimHead advances the log start to a segment boundary, and permanently deletes all earlier
// segments. state is the caller's state after applying all frames before the boundary; see
// Options.Restore and Before. Appends may run concurrently. After an error, the log is unchanged
// unless the error matches ErrFailed or ErrClosed. ErrPosition means that the log was truncated.
func (l *Log) TrimHead(to Boundary, state io.WriterTo) error {
	if err := l.checkWritable(); err != nil {
		return err
	}
	l.writeLock <- struct{}{} // guards generation
	c := checkpoint{generation: l.generation, at: to}
	<-l.writeLock
	if err := l.writeCheckpointFile(trimTempName, c, state); err != nil {
		_ = l.fs.Remove(trimTempName) // it may have filled the disk
		return fmt.Errorf("write %s: %w", trimTempName, err)
	}
	release, err := l.lockExclusive()
	if err != nil {
		return err
	}
	defer release()
	l.mu.Lock()
	keep := slices.IndexFunc(l.segments, func(s *segment) bool { return s.index[0] == to })
	l.mu.Unlock()
	if keep < 0 {
		return fmt.Errorf("%w: no segment begins at %d, or the log before it has changed", ErrPosition, to.Position)
	}
	if err := l.renameDurably(trimTempName, startName); err != nil {
		return err
	}
	l.mu.Lock()
	removed := slices.Clone(l.segments[:keep])
	l.segments = slices.Clone(l.segments[keep:])
	l.start = to
	l.recent = l.recent[countAtOrBefore(l.recent, to.Position-1):]
	l.mu.Unlock()
	l.opts.Logger.Info("commit log: deleted segments before the log start", "position", to.Position, "segments", len(removed))
	var errs []error
	for _, s := range removed {
		errs = append(errs, s.file.Close(), l.fs.Remove(s.name))
	}
	if err := errors.Join(append(errs, l.fs.SyncDir())...); err != nil {
		return l.fail("remove old segments", err)
	}
	return nil
}

// renameDurably replaces a file with a temporary file, and syncs the directory. Errors match
// ErrRefused or ErrFailed.
func (l *Log) renameDurably(tempName, name string) error {
	if err := l.fs.Rename(tempName, name); err != nil {
		return l.rejectOrFail("replace "+name, err)
	}
	if err := l.fs.SyncDir(); err != nil {
		return l.fail("sync the directory after replacing "+name, err)
	}
	return nil
}

// restoreStartState loads the state at the start of the log, and returns its boundary.
func restoreStartState(fsys vfs.FS, restore func(state io.Reader) error) (Boundary, error) {
	c, err := readStartFile(fsys, func(_ Boundary, state io.Reader) error {
		if restore == nil {
			return nil
		}
		return restore(state)
	})
	return c.at, err
}

// ReadStart calls read with the boundary at which the log begins, and the state there. If the log
// begins at position 0, it does nothing.
func (l *Log) ReadStart(read func(at Boundary, state io.Reader) error) error {
	_, err := readStartFile(l.fs, read)
	return err
}

// Anew is the text that identifies the error of a Reset that failed after deleting the old log.
// Such a reset cannot be rolled back, so even a full disk fails the log. The next Open completes
// the reset.
const Anew = "begin anew"

// Reset installs a snapshot: it replaces the whole log with an empty one that begins at a boundary
// of another replica's log. state is the state after applying all frames before that boundary. The
// caller must have stopped its appends. A crash leaves either the old log or the new one. After an
// error, the log is unchanged unless the error matches ErrFailed or ErrClosed.
func (l *Log) Reset(at Boundary, state io.WriterTo) error {
	release, err := l.lockExclusive()
	if err != nil {
		return err
	}
	defer release()
	if err := l.writeCheckpointFile(startTempName, checkpoint{generation: l.generation + 1, at: at, isReset: true}, state); err != nil {
		err = errors.Join(fmt.Errorf("write %s: %w", startTempName, err), l.fs.Remove(startTempName))
		if vfs.CauseOf(err) != vfs.MediaFailure {
			err = fmt.Errorf("%w: %w", ErrRefused, err)
		}
		return err
	}
	if err := l.invalidateCheckpoint(0); err != nil {
		return l.fail("remove "+checkpointName, err)
	}
	l.generation++
	if err := l.renameDurably(startTempName, startName); err != nil {
		return err
	}
	l.mu.Lock()
	removed, old := l.segments, l.tail
	l.truncations++ // invalidate readers before any file is removed
	l.scrubEnd = 0
	l.mu.Unlock()
	for i := len(removed) - 1; i >= 0; i-- {
		if err := l.removeSegment(removed[i]); err != nil {
			return l.fail("remove "+removed[i].name, err)
		}
	}
	seg, err := l.createSegment(at)
	for vfs.CauseOf(err) == vfs.ResourceLimit { // the old log is deleted, so wait for a descriptor
		time.Sleep(maxOpenBackoff)
		seg, err = l.createSegment(at)
	}
	if err != nil {
		return l.fail(Anew+": create "+segmentName(at.Position), err)
	}
	l.mu.Lock()
	l.segments, l.start, l.tail, l.recent, l.flushed = []*segment{seg}, at, at, append(l.recent[:0], at), at
	l.truncations++ // invalidate readers that have since started in an old segment
	l.mu.Unlock()
	l.opts.Logger.Warn("commit log: reset", "position", at.Position, "old_end", old.Position)
	if err := l.clearResetFlag(); err != nil {
		return l.fail(Anew, err)
	}
	if err := l.rewriteProofSlots(at); err != nil {
		return l.fail(Anew, err)
	}
	return nil
}

// clearResetFlag rewrites the start file to record that no segments from before a Reset remain.
func (l *Log) clearResetFlag() error {
	c, err := readStartFile(l.fs, func(at Boundary, state io.Reader) error {
		return l.writeCheckpointFile(startTempName, checkpoint{generation: l.generation, at: at}, copyingReader{state})
	})
	if err != nil || !c.isReset {
		return err
	}
	return l.renameDurably(startTempName, startName)
}

// copyingReader adapts an io.Reader to io.WriterTo.
type copyingReader struct{ io.Reader }

// WriteTo implements io.WriterTo.
func (c copyingReader) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, c.Reader) }

// readStart initializes the log start from the start file.
func (r *recoverer) readStart() error {
	l := r.log
	c, err := readStartFile(l.fs, nil)
	if err != nil {
		return err
	}
	r.start = c
	l.start, l.tail, l.recent = c.at, c.at, []Boundary{c.at}
	return nil
}

// isObsoleteSegment reports whether a segment is left over from TrimHead or Reset. Recovery removes
// it only after scan has validated the log's first segment.
func (r *recoverer) isObsoleteSegment(base int64) (bool, error) {
	if !r.start.isReset {
		return base < r.start.at.Position, nil
	}
	file, err := r.log.fs.Open(segmentName(base), false)
	if err != nil {
		return false, fmt.Errorf("commit log: open segment: %w", err)
	}
	defer file.Close()
	var b [segmentHeaderSize]byte
	n, err := file.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("commit log: read %s: %w", segmentName(base), err)
	}
	if h, _, ok := decodeHeader(b[:n]); ok {
		return h.generation < r.start.generation, nil
	}
	size, err := file.Size()
	return size <= segmentHeaderSize && base != r.start.at.Position, err // an unfinished roll of the old log
}
