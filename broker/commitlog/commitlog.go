// Package commitlog is a broker's on-disk log: an append-only sequence of checksummed frames in
// segment files, on top of vfs.FS. It corresponds to Kafka's LocalLog and RocketMQ's CommitLog.
//
// The package uses these terms:
//
//   - A frame is one checksummed record with an opaque payload.
//   - An entry is one or more frames that are appended atomically. It never spans segments.
//   - A position is a byte offset in the log. A frame has the same length on every replica, so
//     positions are the same too. A boundary is a position between two frames.
//   - A frame's chain hash covers the whole log up to the end of that frame. Two logs with equal
//     chain hashes at a position therefore have equal prefixes.
//   - A run is a sequence of consecutive frames in wire format, as sent to another replica.
//   - The generation is a local counter that increases when the log is opened, truncated or reset.
//     It is stored in every frame, so that recovery can recognize stale frames.
//
// The package interprets only frame headers. It has no index by partition or offset, has no
// retention policy, and does not replicate.
//
// One goroutine may append, one may flush, and any number may read. format.go describes the disk
// format, and recover.go explains crash recovery and why it is correct.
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

	"github.com/assay-project/assay/broker/internal/wall"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

var (
	// ErrCorrupt is matched by errors about bytes that were durable and are now damaged or missing.
	// A *CorruptError always wraps it, and names the file and the offset.
	ErrCorrupt = errors.New("the commit log is corrupt")
	// ErrFailed is returned by every append, flush and truncation after a write or sync has failed,
	// except in the cases that ErrRefused covers. It wraps the cause. Earlier frames can still be
	// read. After a restart, the frames of the failed append may or may not be in the log.
	ErrFailed = errors.New("the commit log has failed and accepts no more writes")
	// ErrRefused is a temporary rejection: the disk is full, or the process is out of file
	// descriptors. It wraps the cause (see vfs.CauseOf). The operation has no effect, even after a
	// crash. The log accepts writes again when the shortage ends.
	ErrRefused = errors.New("the commit log is temporarily rejecting writes")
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

// maxKind is the largest Kind. In the encoding, the next higher bit holds Frame.More.
const maxKind Kind = 127

// Frame is one record of the log.
type Frame struct {
	Position int64  // where it starts
	End      int64  // where the next frame starts
	Kind     Kind   // 1 to 127
	More     bool   // the next frame belongs to the same entry
	Epoch    uint32 // never less than the previous frame's
	Chain    uint64 // hash of the log up to End
	Flushed  int64  // the log's flushed position when the frame was written: 0 <= Flushed <= Position
	Payload  []byte
	// Rest is an optional second part of the payload, which saves callers of AppendAll a copy. It
	// is nil in frames read from the log.
	Rest []byte
}

// Boundary is a position between two frames, with values that identify the log before it.
type Boundary struct {
	Position int64
	Ordinal  int64  // number of entries up to here
	Epoch    uint32 // leader epoch of the frame that ends here; 0 at position 0
	Chain    uint64 // chain hash of the frame that ends here; 0 at position 0
}

// Options configures a log. The zero value has usable defaults. A log may be reopened with
// different options.
type Options struct {
	// SegmentBytes is the maximum total size of a segment's frames. An entry that is larger gets
	// its own segment. Default 64 MiB.
	SegmentBytes int64
	// MaxPayload is the maximum payload size in bytes. The default is 8 MiB plus 64 KiB, and the
	// upper limit is 1 GiB.
	MaxPayload int
	// IndexInterval is the distance in bytes between two entries of the sparse index, 32 bytes of
	// memory each. Default 4096.
	IndexInterval int
	// CheckedBytes is the log size up to which Open always verifies every frame. In a longer log,
	// Open verifies only the frames after the last checkpoint; see Scrub. Default 256 MiB.
	CheckedBytes int64
	// Restore loads a state snapshot that was passed to Checkpoint or TrimHead. If both exist, it
	// receives the log start's snapshot first, so a checkpoint need not repeat its contents. Open
	// then visits the frames after the last snapshot. A failed call must have no effect. If Restore
	// is nil, Open reads all frames.
	Restore func(state io.Reader) error
	// Existing requires the log to exist already. A missing or empty first segment is then
	// corruption rather than a new log.
	Existing bool
	// Whole forbids recovery to discard durable data, for callers that cannot continue without it.
	// If the proof file shows that a damaged tail was durable, Open then fails and changes nothing.
	// Without Whole, Open truncates that tail and reports the loss in Recovery.Proof.
	Whole bool
	// Shared is the file cache and buffer pool for all logs of a node. If nil, the log creates its
	// own.
	Shared *Shared
	// Failed is called if the background sync of a closed segment fails, since that sync has no
	// caller to return the error to. It runs in its own goroutine. If nil, only the next write or
	// flush reports the error.
	Failed func(error)
	// Clock provides the creation times of segments. Default: the system clock.
	Clock wall.Clock
	// Logger receives truncations and failures. Default: none.
	Logger *slog.Logger

	// Test hooks: noEarlyRoll makes every roll sync the previous segment first, and spawn starts
	// the background sync after an early roll.
	noEarlyRoll bool
	spawn       func(func())
}

func (o Options) withDefaults() Options {
	if o.SegmentBytes <= 0 {
		o.SegmentBytes = 64 << 20
	}
	if o.MaxPayload <= 0 {
		o.MaxPayload = 8<<20 + 64<<10
	}
	o.MaxPayload = min(o.MaxPayload, maxBodySize-bodyHeaderSize)
	if o.IndexInterval <= 0 {
		o.IndexInterval = 4096
	}
	if o.CheckedBytes == 0 {
		o.CheckedBytes = 256 << 20
	}
	if o.spawn == nil {
		o.spawn = func(f func()) { go f() }
	}
	if o.Shared == nil {
		o.Shared = NewShared(defaultMaxOpenFiles)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// minRecentBoundaries is the minimum number of recent frame boundaries that are kept in memory.
const minRecentBoundaries = 512

// Log is an open commit log. Only one goroutine at a time may call Append, AppendRaw and Truncate.
// Any goroutine may call everything else at any time.
type Log struct {
	fs       vfs.FS
	opts     Options
	recovery Recovery

	// writeLock is a channel used as a mutex. Append, AppendRaw, Truncate and Close hold it. It
	// guards generation.
	writeLock chan struct{}
	// syncLock is a channel used as a mutex. It is held while files are synced, created or removed,
	// and guards proof. Lock order: writeLock, then syncLock.
	syncLock chan struct{}
	proof    proofState
	// generation is stored in every frame, and increases with every Open, Truncate and Reset.
	// Changing it requires both locks, and reading it requires either one.
	generation uint32

	segmentBytesOverride atomic.Int64 // needs no lock; see SetSegmentBytes

	mu           sync.Mutex // guards the fields below; never held across I/O
	start        Boundary   // the log start, where the first segment begins
	segments     []*segment // sorted by base, never empty; the last is the active segment
	tail         Boundary   // the end of the log
	flushed      Boundary   // at or before tail
	recent       []Boundary // the newest frame boundaries, ascending; the last is tail
	checkpointed int64      // position of the last checkpoint; 0 if there is none
	scrubEnd     int64      // Scrub reads up to here; a truncation lowers it
	truncations  uint64     // counts truncations and resets, so that concurrent readers can detect them
	failure      error      // wraps ErrFailed; never changes once set
	closed       bool
}

// segment is one file. Its frames lie at file offset segmentHeaderSize + (position - base).
type segment struct {
	name    string
	file    *cachedFile
	base    int64
	seed    uint32 // the header's checksum, which seeds every frame's checksum
	created int64  // Unix nanoseconds
	// index is the sparse index. It holds a boundary about every IndexInterval bytes in ascending
	// order, and index[0] is at base. See thinIndex for closed segments. Guarded by Log.mu.
	index []Boundary
}

// closedIndexFactor is the distance between a closed segment's index entries, as a multiple of
// IndexInterval. This saves memory in long logs, whose old segments are rarely read.
const closedIndexFactor = 16

// thinIndex drops most index entries of a segment that is no longer active.
func (s *segment) thinIndex(interval int) {
	var kept []Boundary
	for _, b := range s.index {
		if len(kept) == 0 || b.Position-kept[len(kept)-1].Position >= int64(closedIndexFactor*interval) {
			kept = append(kept, b)
		}
	}
	s.index = slices.Clip(kept)
}

func (s *segment) fileOffset(position int64) int64 { return segmentHeaderSize + position - s.base }

// CorruptError is returned when bytes that were durable are damaged. Nothing was changed on disk.
type CorruptError struct {
	File     string // the segment file
	Offset   int64  // byte offset in the file
	Position int64  // position in the log
	Reason   string
	Recorded bool // only the proof file shows that the bytes were durable
}

// Error implements error.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("%v: file %s, offset %d (log position %d): %s; nothing was changed; restore the file, or wipe this node's disk only if all of its data is replicated on other nodes",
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

// Flushed returns the position up to which the log is durable. It never advances after a failed
// sync.
func (l *Log) Flushed() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.flushed.Position
}

// FlushedTail returns the boundary at the position that Flushed returns.
func (l *Log) FlushedTail() Boundary {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.flushed
}

// Recovery returns the result of the recovery that Open performed.
func (l *Log) Recovery() Recovery { return l.recovery }

// Err returns the error that permanently stopped writes, which matches ErrFailed, or nil.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure
}

// checkWritable returns an error if the log is closed or has failed.
func (l *Log) checkWritable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrClosed
	}
	return l.failure
}

// fail permanently stops all writes, because the disk's contents are unknown after a failed write
// or sync. It returns the first failure.
func (l *Log) fail(op string, cause error) error {
	l.mu.Lock()
	first := l.failure == nil
	if first {
		l.failure = fmt.Errorf("%w: %s: %w", ErrFailed, op, fatalCause{cause})
	}
	err := l.failure
	l.mu.Unlock()
	if first {
		l.opts.Logger.Error("commit log failed; writes are rejected until the node is restarted", "operation", op, "cause", cause)
	}
	return err
}

// fatalCause wraps the cause of a failure so that it never matches ErrRefused. Even if one step was
// cleanly rejected, the overall operation may be half done.
type fatalCause struct{ error }

// Is supports errors.Is.
func (f fatalCause) Is(target error) bool {
	return !errors.Is(target, ErrRefused) && errors.Is(f.error, target)
}

// As supports errors.As.
func (f fatalCause) As(target any) bool { return errors.As(f.error, target) }

// Close flushes, unless the log has failed, and closes the files. A second Close does nothing. It
// returns the error that stopped the log, if any.
func (l *Log) Close() error {
	l.writeLock <- struct{}{}
	defer func() { <-l.writeLock }()
	l.mu.Lock()
	closed, failed := l.closed, l.failure
	l.mu.Unlock()
	if closed {
		return nil
	}
	if failed == nil {
		_, failed = l.Flush()
	}
	l.syncLock <- struct{}{}
	defer func() { <-l.syncLock }()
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

// advanceTail moves the end of the log to b, and updates the indexes. The caller holds mu or has
// exclusive access to the log.
func (l *Log) advanceTail(b Boundary) {
	l.tail = b
	if len(l.recent) >= 2*minRecentBoundaries {
		l.recent = l.recent[:copy(l.recent, l.recent[len(l.recent)-minRecentBoundaries:])]
	}
	l.recent = append(l.recent, b)
	s := l.segments[len(l.segments)-1]
	if b.Position-s.index[len(s.index)-1].Position >= int64(l.opts.IndexInterval) {
		s.index = append(s.index, b)
	}
}

// countAtOrBefore returns the number of boundaries at or before position. bs must be sorted.
func countAtOrBefore(bs []Boundary, position int64) int {
	return sort.Search(len(bs), func(i int) bool { return bs[i].Position > position })
}
