// Package commitlog is the log of a broker: an append-only sequence of checksummed frames in
// segment files, over vfs.FS.
//
// An entry is a frame, or a run of frames that belong together. The log has the whole entry or
// nothing of it. An entry lies in one segment.
//
// A position is a number of bytes from the start of the log. A frame has the same length on every
// replica, so positions are the same, too. The chain value of a frame is a hash of the whole log up
// to its end. So two logs with equal chain values at a position have equal prefixes.
//
// The package interprets only the headers of its frames. It has no index by partition or offset,
// decides nothing about retention, and does not replicate.
//
// One goroutine may append, one may flush, and any number may read. format.go has the format, and
// recover.go the recovery rule and its proof.
package commitlog

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/broker/wall"
	"github.com/assay-project/assay/internal/vfs"
)

var (
	// ErrCorrupt is matched by errors about bytes that were durable and are now damaged or missing.
	// A *CorruptError always wraps it, and names the file and the offset.
	ErrCorrupt = errors.New("the commit log is corrupt")
	// ErrFailed is returned by every append, flush and truncation after a write or a sync has
	// failed, unless it is ErrRefused. It wraps the cause. Frames appended before can still be read.
	// After a restart, the frames of the failed append may be in the log or not.
	ErrFailed = errors.New("the commit log has failed and takes no more writes")
	// ErrRefused is returned when the disk is full, or when the process has no file descriptor left.
	// It wraps the cause (see vfs.CauseOf). Nothing was done, now or after a crash. The log goes on
	// when there is space, or a descriptor, again.
	ErrRefused = errors.New("the commit log takes no writes for now")
	// ErrClosed is returned by every operation after Close.
	ErrClosed = errors.New("the commit log is closed")
	// ErrPosition is returned when a position is not a frame boundary of this log, or not the
	// boundary that the operation needs.
	ErrPosition = errors.New("no such position in the commit log")
	// ErrChain is returned by AppendRaw when the frames do not continue this log's history.
	ErrChain = errors.New("the frames do not continue this commit log")
	// ErrInvalid is returned when the input breaks a rule, for example a payload over the limit, a
	// decreasing epoch, or a malformed run.
	ErrInvalid = errors.New("invalid frame for the commit log")
)

// Kind is the type of a frame's payload, 1 to 127. The caller defines what each value means.
type Kind uint8

// mostKind is the greatest Kind; the bit above it says that more frames of the entry follow.
const mostKind Kind = 127

// Frame is one record of the log.
type Frame struct {
	Position int64  // where it starts
	End      int64  // where the next frame starts
	Kind     Kind   // 1 to 127
	More     bool   // the next frame belongs to the same entry
	Epoch    uint32 // never less than the previous frame's
	Chain    uint64 // hash of the log up to End
	Flushed  int64  // the writer's flushed position at that time: 0 <= Flushed <= Position
	Payload  []byte
	// Rest continues Payload, for a caller of AppendAll that has a payload in two pieces. It is nil
	// in frames that are read.
	Rest []byte
}

// Boundary is a position between two frames, with values that identify the log before it.
type Boundary struct {
	Position int64
	Ordinal  int64  // number of entries up to here
	Epoch    uint32 // of the frame that ends here; 0 at position 0
	Chain    uint64 // of the frame that ends here; 0 at position 0
}

// Options configures a log. The zero value has usable defaults. All options may change between two
// runs on the same files.
type Options struct {
	// SegmentBytes is the size of a segment's frames, in bytes. A segment has at least one frame,
	// whatever its size. Default 64 MiB.
	SegmentBytes int64
	// MaxPayload is the size of the largest payload, in bytes. Default 8 MiB and 64 KiB, at most 1
	// GiB.
	MaxPayload int
	// IndexInterval is the distance in bytes between two entries of the sparse index, 24 bytes of
	// memory each. Default 4096.
	IndexInterval int
	// CheckedBytes is the size of a log that Open always checks as a whole. Of a longer log, it
	// checks only what follows the last checkpoint; see Scrub. Default 256 MiB.
	CheckedBytes int64
	// Restore loads the state that was passed to Checkpoint or TrimHead. With both, it gets the
	// start first, so a checkpoint need not repeat all of that. The frames after the last one
	// follow. If it fails, it must have loaded nothing. nil: Open reads all frames.
	Restore func(state io.Reader) error
	// Existing says that there must be a log already. Then a missing or empty first segment is
	// corruption, not a new log.
	Existing bool
	// Whole says that nobody can go on without bytes that were durable. Open then refuses a damaged
	// end that its own record covers, and changes nothing. Otherwise it cuts that off: see
	// Recovery.Proof.
	Whole bool
	// Shared is shared by all logs of a node. nil: this log shares nothing.
	Shared *Shared
	// Failed is called if the sync of a closed segment fails in the background, where no call of the
	// log returns the error. It runs in a goroutine of its own. nil: the next call tells.
	Failed func(error)
	// Clock dates the segments. nil: the machine's.
	Clock wall.Clock
	// Logger receives truncations and failures. Default: none.
	Logger *slog.Logger

	// For tests: no segment is early, and what starts the sync behind an early one.
	neverEarly bool
	background func(func())
}

func (o Options) withDefaults() Options {
	if o.SegmentBytes <= 0 {
		o.SegmentBytes = 64 << 20
	}
	if o.MaxPayload <= 0 {
		o.MaxPayload = 8<<20 + 64<<10
	}
	o.MaxPayload = min(o.MaxPayload, maxBody-bodyHeader)
	if o.IndexInterval <= 0 {
		o.IndexInterval = 4096
	}
	if o.CheckedBytes == 0 {
		o.CheckedBytes = 256 << 20
	}
	if o.background == nil {
		o.background = func(f func()) { go f() }
	}
	if o.Shared == nil {
		o.Shared = NewShared(defaultFiles)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// recentBoundaries is the least number of recent frame boundaries that are kept in memory.
const recentBoundaries = 512

// Log is an open commit log. Only one goroutine at a time may call Append, AppendRaw and Truncate.
// Any goroutine may call everything else at any time.
type Log struct {
	fs       vfs.FS
	opts     Options
	recovery Recovery

	// writer has one token: it is held by Append, AppendRaw, Truncate and Close. It guards life.
	writer chan struct{}
	// syncer has one token: it is held while files are synced, created or removed. Taken after
	// writer, never before. It guards proof.
	syncer chan struct{}
	proof  proof
	life   uint32 // stamped on frames: grows with every Open and Truncate; changed with both tokens, read with one

	resized atomic.Int64 // by itself; see SetSegmentBytes

	mu        sync.Mutex // guards what follows; never held across I/O
	start     Boundary   // of the first segment
	segments  []*segment // by base, at least one; only the last is appended to
	tail      Boundary   // the end of the log
	flushed   int64      // 0 <= flushed <= tail.Position
	recent    []Boundary // the newest frame boundaries, ascending; the last is tail
	vouched   int64      // the last checkpoint is of the log up to here; 0: there is none
	unchecked int64      // Scrub reads up to here; a truncation lowers it
	cuts      uint64     // number of truncations: tells a reader that its bytes were taken away
	failed    error      // wraps ErrFailed; never changes again
	closed    bool
}

// segment is one file. Its frames lie at file offset segmentHeader + (position - base).
type segment struct {
	name    string
	file    *file
	base    int64
	seed    uint32 // the checksum of the header, from which every frame's checksum continues
	created int64  // Unix nanoseconds
	// index holds a boundary about every IndexInterval bytes, ascending; index[0] is at base. In a
	// closed segment it is thinner: see close. Guarded by Log.mu.
	index []Boundary
}

// closedInterval is the distance between a closed segment's index entries, in IndexIntervals. Logs
// are long, and old parts are rarely read.
const closedInterval = 16

// close thins the index of a segment that is no longer the last.
func (s *segment) close(interval int) {
	var kept []Boundary
	for _, b := range s.index {
		if len(kept) == 0 || b.Position-kept[len(kept)-1].Position >= int64(closedInterval*interval) {
			kept = append(kept, b)
		}
	}
	s.index = slices.Clip(kept)
}

func (s *segment) offset(position int64) int64 { return segmentHeader + position - s.base }

// CorruptError is returned when bytes that were durable are damaged. Nothing was changed on disk.
type CorruptError struct {
	File     string // the segment file
	Offset   int64  // in the file, in bytes
	Position int64  // in the log
	Reason   string
	Recorded bool // only the log's own record, the file proof, says that they were durable
}

// Error implements error.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("%v: file %s, offset %d (log position %d): %s; nothing was changed; restore the file; only if other nodes have everything that this one has, empty its disk",
		ErrCorrupt, e.File, e.Offset, e.Position, e.Reason)
}

// Unwrap makes the error match ErrCorrupt.
func (e *CorruptError) Unwrap() error { return ErrCorrupt }

// Tail returns the end of the log, which is always a frame boundary.
func (l *Log) Tail() Boundary {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tail
}

// End returns the position after the last frame.
func (l *Log) End() int64 { return l.Tail().Position }

// LastEpoch returns the epoch of the last frame, 0 for an empty log.
func (l *Log) LastEpoch() uint32 { return l.Tail().Epoch }

// Chain returns the chain value of the whole log, 0 for an empty one.
func (l *Log) Chain() uint64 { return l.Tail().Chain }

// Flushed returns the position up to which the log is durable. It never passes a failed sync.
func (l *Log) Flushed() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.flushed
}

// Recovery returns what Open found.
func (l *Log) Recovery() Recovery { return l.recovery }

// Err returns the error that stopped the log's writes for good (it matches ErrFailed), or nil.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// writable returns why the log takes no writes, or nil.
func (l *Log) writable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrClosed
	}
	return l.failed
}

// fail stops all writes for good, because after a failed write or sync nobody knows what is on the
// disk.
func (l *Log) fail(what string, cause error) error {
	l.mu.Lock()
	first := l.failed == nil
	if first {
		l.failed = fmt.Errorf("%w: %s: %w", ErrFailed, what, final{cause})
	}
	err := l.failed
	l.mu.Unlock()
	if first {
		l.opts.Logger.Error("commit log failed; writes are rejected until the node is restarted", "operation", what, "cause", cause)
	}
	return err
}

// final is the cause of a failure. It never matches ErrRefused: a step that was refused may have
// left the whole half done.
type final struct{ error }

// Is implements the matching of errors.Is.
func (f final) Is(target error) bool {
	return !errors.Is(target, ErrRefused) && errors.Is(f.error, target)
}

// As implements the matching of errors.As.
func (f final) As(target any) bool { return errors.As(f.error, target) }

// Close flushes, unless the log has failed, and closes the files. A second Close does nothing. It
// returns the error that stopped the log, if any.
func (l *Log) Close() error {
	l.writer <- struct{}{}
	defer func() { <-l.writer }()
	l.mu.Lock()
	closed, failed := l.closed, l.failed
	l.mu.Unlock()
	if closed {
		return nil
	}
	if failed == nil {
		_, failed = l.Flush()
	}
	l.syncer <- struct{}{}
	defer func() { <-l.syncer }()
	l.mu.Lock()
	l.closed = true
	segments := slices.Clone(l.segments)
	l.mu.Unlock()
	errs := []error{failed}
	if proof := l.proof.file.Load(); proof != nil {
		errs = append(errs, proof.Close())
	}
	for _, s := range segments {
		errs = append(errs, s.file.Close())
	}
	return errors.Join(errs...)
}

// note records a new end of the log; the caller holds mu or owns the log alone.
func (l *Log) note(b Boundary) {
	l.tail = b
	if len(l.recent) >= 2*recentBoundaries {
		l.recent = l.recent[:copy(l.recent, l.recent[len(l.recent)-recentBoundaries:])]
	}
	l.recent = append(l.recent, b)
	s := l.segments[len(l.segments)-1]
	if b.Position-s.index[len(s.index)-1].Position >= int64(l.opts.IndexInterval) {
		s.index = append(s.index, b)
	}
}

// before returns how many boundaries lie at or before position.
func before(bs []Boundary, position int64) int {
	return sort.Search(len(bs), func(i int) bool { return bs[i].Position > position })
}

// window reads a part of a file through a buffer. It is for one goroutine.
type window struct {
	file  vfs.File
	size  int64 // bytes at and behind it do not exist for this reader
	block int   // how much to read at once
	buf   []byte
	start int64 // file offset of buf[0]
}

func (w *window) reset(file vfs.File, size int64, block int) {
	*w = window{file: file, size: size, block: block, buf: w.buf[:0]}
}

// bytes returns n bytes at off, valid until the next call, or io.ErrUnexpectedEOF when they reach
// behind the window.
func (w *window) bytes(off int64, n int) ([]byte, error) {
	if off < 0 || n < 0 || off > w.size || int64(n) > w.size-off {
		return nil, io.ErrUnexpectedEOF
	}
	if off < w.start || off+int64(n) > w.start+int64(len(w.buf)) {
		want := int(min(int64(max(n, w.block)), w.size-off))
		if cap(w.buf) < want {
			w.buf = make([]byte, want)
		}
		w.buf, w.start = w.buf[:want], off
		if got, err := w.file.ReadAt(w.buf, off); got < want {
			w.buf = w.buf[:0]
			if err == nil || errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
	}
	return w.buf[off-w.start:][:n], nil
}
