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

	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/internal/vfs"
)

// A log that no longer begins at position 0 has a file that says where it begins. It is a
// checkpoint without segments, and has the state after the removed frames. The file is durable
// before any segment is removed. Open removes the segments that are left before its boundary.
//
// After a Reset, segments of the old log may be left for a while. Their headers have a smaller life
// than the file.
const (
	startName  = "start"
	startDraft = "start.tmp"
	trimDraft  = "trim.tmp" // TrimHead's, which may be written during a Reset
)

// StartFile is the name of the file that records where a log begins.
const StartFile = startName

// IsStartDraft reports whether a file is the next version of StartFile.
func IsStartDraft(name string) bool { return name == startDraft || name == trimDraft }

// WrittenStart returns where the log is to begin, by a write of b at off in such a file. anew says
// that the log is reset. ok is false if that write does not tell.
func WrittenStart(off int64, b []byte) (at Boundary, anew, ok bool) {
	if off != int64(checkpointHead) {
		return at, false, false
	}
	r := checkpointReader{Reader: bufio.NewReader(bytes.NewReader(b))}
	c := r.checkpoint()
	return c.at, c.anew, r.err == nil
}

// startOf reads the file, and calls read, if not nil, with the state in it. Without a file there is
// a checkpoint of zeros.
func startOf(fsys vfs.FS, read func(at Boundary, state io.Reader) error) (checkpoint, error) {
	file, err := fsys.Open(startName, false)
	if errors.Is(err, fs.ErrNotExist) {
		return checkpoint{}, nil
	}
	if err != nil {
		return checkpoint{}, fmt.Errorf("commit log: open %s: %w", startName, err)
	}
	defer file.Close()
	c, err := checkFile(file)
	if errors.Is(err, durable.ErrLater) {
		return c, later(startName)
	}
	if errors.Is(err, errNoCheckpoint) {
		return c, &CorruptError{File: startName, Reason: "the start of the log cannot be read: " + err.Error()}
	}
	if err != nil {
		return c, fmt.Errorf("commit log: read %s: %w", startName, err)
	}
	if read != nil {
		err = loadFrom(file, func(state io.Reader) error { return read(c.at, state) })
	}
	return c, err
}

// Start returns the boundary at which the log begins.
func (l *Log) Start() Boundary {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start
}

// Trimmable returns the boundary up to which TrimHead may remove segments. It is the start of the
// first segment that wanted keeps. The last segment always stays.
func (l *Log) Trimmable(wanted func(Closed) bool) Boundary {
	l.mu.Lock()
	defer l.mu.Unlock()
	to := l.start
	for _, next := range l.segments[1:] {
		if wanted(Closed{End: next.base, Until: next.created}) {
			break
		}
		to = next.index[0]
	}
	return to
}

// Closed is a segment that another one follows.
type Closed struct {
	End   int64 // the position after it
	Until int64 // Unix nanoseconds: when the next segment began, which ended appends to this one
}

// TrimHead removes all segments before a boundary for good. A segment must begin there. state is
// the state after all frames before the boundary; see Options.Restore and Before. Appends may go on
// meanwhile. Unless an error matches ErrFailed or ErrClosed, nothing has happened; ErrPosition says
// that the log was truncated.
func (l *Log) TrimHead(to Boundary, state io.WriterTo) error {
	if err := l.writable(); err != nil {
		return err
	}
	l.writer <- struct{}{} // it guards life
	c := checkpoint{life: l.life, at: to}
	<-l.writer
	if err := l.draft(trimDraft, c, state); err != nil {
		_ = l.fs.Remove(trimDraft) // it may have taken the last free space
		return fmt.Errorf("write %s: %w", trimDraft, err)
	}
	release, err := l.exclusive()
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
	if err := l.rename(trimDraft, startName); err != nil {
		return err
	}
	l.mu.Lock()
	removed := slices.Clone(l.segments[:keep])
	l.segments = slices.Clone(l.segments[keep:])
	l.start = to
	l.recent = l.recent[before(l.recent, to.Position-1):]
	l.mu.Unlock()
	l.opts.Logger.Info("commit log: segments removed from its start", "position", to.Position, "segments", len(removed))
	var errs []error
	for _, s := range removed {
		errs = append(errs, s.file.Close(), l.fs.Remove(s.name))
	}
	if err := errors.Join(append(errs, l.fs.SyncDir())...); err != nil {
		return l.fail("remove old segments", err)
	}
	return nil
}

// rename puts a draft in the place of a file, durably. Errors match ErrRefused or ErrFailed.
func (l *Log) rename(draft, name string) error {
	if err := l.fs.Rename(draft, name); err != nil {
		return l.refuse("replace "+name, err)
	}
	if err := l.fs.SyncDir(); err != nil {
		return l.fail("sync the directory with "+name, err)
	}
	return nil
}

// Before replays the frames before a boundary. restore gets the state of the removed frames, if
// there are any. Then visit gets the others in order. Payloads are valid only during a call. Errors
// are those of a read, which match ErrPosition after a truncation, or visit's.
func (l *Log) Before(to Boundary, restore func(state io.Reader) error, visit func(Frame) error) error {
	at, err := restoredStart(l.fs, restore)
	for err == nil && at.Position < to.Position {
		var s span
		if s, err = l.spanAt(at.Position); err == nil {
			s.end = min(s.end, to.Position)
			at, err = l.replay(s, at, visit)
		}
	}
	return err
}

// restoredStart loads the state at the start of the log, and returns its boundary.
func restoredStart(fsys vfs.FS, restore func(state io.Reader) error) (Boundary, error) {
	c, err := startOf(fsys, func(_ Boundary, state io.Reader) error {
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
	_, err := startOf(l.fs, read)
	return err
}

// Anew is in the text of the error of a Reset that failed when the old log was gone. There is no
// way back then, so even a full disk fails the log. The next Open completes the Reset.
const Anew = "begin anew"

// Reset replaces the whole log with an empty one that begins at a boundary of another log. state is
// the state after all frames before it. The caller must have stopped its appends. A crash leaves
// the old log or the new one. After an error that does not match ErrFailed or ErrClosed, nothing
// has happened.
func (l *Log) Reset(at Boundary, state io.WriterTo) error {
	release, err := l.exclusive()
	if err != nil {
		return err
	}
	defer release()
	if err := l.draft(startDraft, checkpoint{life: l.life + 1, at: at, anew: true}, state); err != nil {
		err = errors.Join(fmt.Errorf("write %s: %w", startDraft, err), l.fs.Remove(startDraft))
		if vfs.CauseOf(err) != vfs.Medium {
			err = fmt.Errorf("%w: %w", ErrRefused, err)
		}
		return err
	}
	if err := l.withdraw(0); err != nil {
		return l.fail("remove "+checkpointName, err)
	}
	l.life++
	if err := l.rename(startDraft, startName); err != nil {
		return err
	}
	l.mu.Lock()
	removed, old := l.segments, l.tail
	l.cuts++ // readers know before anything is gone
	l.unchecked = 0
	l.mu.Unlock()
	for i := len(removed) - 1; i >= 0; i-- {
		if err := l.removeSegment(removed[i]); err != nil {
			return l.fail("remove "+removed[i].name, err)
		}
	}
	seg, err := l.createSegment(at)
	for vfs.CauseOf(err) == vfs.Process { // there is no way back
		time.Sleep(retryOpen)
		seg, err = l.createSegment(at)
	}
	if err != nil {
		return l.fail(Anew+": create "+segmentName(at.Position), err)
	}
	l.mu.Lock()
	l.segments, l.start, l.tail, l.recent, l.flushed = []*segment{seg}, at, at, append(l.recent[:0], at), at.Position
	l.cuts++ // also for readers who have begun since, in an old segment
	l.mu.Unlock()
	l.opts.Logger.Warn("commit log: reset", "position", at.Position, "old_end", old.Position)
	if err := l.settleStart(); err != nil {
		return l.fail(Anew, err)
	}
	if err := l.restate(at); err != nil {
		return l.fail(Anew, err)
	}
	return nil
}

// settleStart records that no segments of the old log are left after a Reset.
func (l *Log) settleStart() error {
	c, err := startOf(l.fs, func(at Boundary, state io.Reader) error {
		return l.draft(startDraft, checkpoint{life: l.life, at: at}, copied{state})
	})
	if err != nil || !c.anew {
		return err
	}
	return l.rename(startDraft, startName)
}

// copied writes what it reads.
type copied struct{ io.Reader }

// WriteTo implements io.WriterTo.
func (c copied) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, c.Reader) }

// readStart finds out where the log begins.
func (r *recoverer) readStart() error {
	l := r.log
	c, err := startOf(l.fs, nil)
	if err != nil {
		return err
	}
	r.start = c
	l.start, l.tail, l.recent = c.at, c.at, []Boundary{c.at}
	return nil
}

// remains reports whether the log no longer needs a segment. Nothing is removed unless the log's
// first segment is in place: see scan.
func (r *recoverer) remains(base int64) (bool, error) {
	if !r.start.anew {
		return base < r.start.at.Position, nil
	}
	file, err := r.log.fs.Open(segmentName(base), false)
	if err != nil {
		return false, fmt.Errorf("commit log: open segment: %w", err)
	}
	defer file.Close()
	var b [segmentHeader]byte
	n, err := file.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("commit log: read %s: %w", segmentName(base), err)
	}
	if h, _, ok := decodeHeader(b[:n]); ok {
		return h.life < r.start.life, nil
	}
	size, err := file.Size()
	return size <= segmentHeader && base != r.start.at.Position, err // the old log had begun it
}
