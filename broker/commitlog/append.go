package commitlog

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/assay-project/assay/internal/vfs"
)

// writeBatch is how many bytes AppendRaw writes at once, at least, if there are so many. More
// would not stay in the processor's cache.
const writeBatch = 256 << 10

// Append adds one frame, for the leader. Epochs never decrease. The Payload of the returned Frame
// is the caller's slice: the log keeps no reference to it. The frame is readable at once, but
// durable only after a Flush. Errors match ErrInvalid or ErrRefused (nothing happened), ErrFailed
// or ErrClosed.
func (l *Log) Append(epoch uint32, kind Kind, payload []byte) (Frame, error) {
	frames := []Frame{{Epoch: epoch, Kind: kind, Payload: payload}}
	if _, err := l.AppendAll(frames); err != nil {
		return Frame{}, err
	}
	return frames[0], nil
}

// AppendAll is Append for several frames, with as few writes as possible. It takes Epoch, Kind,
// Payload and Rest of each, and fills in the other fields. It returns how many of them are in the
// log: after ErrInvalid none, after another error perhaps some.
func (l *Log) AppendAll(frames []Frame) (int, error) {
	l.writer <- struct{}{}
	defer func() { <-l.writer }()
	if err := l.writable(); err != nil {
		return 0, err
	}
	w := l.opts.Shared.writer()
	defer l.opts.Shared.put(w)
	w.frames = w.frames[:0]
	tail := l.Tail()
	for _, f := range frames {
		if err := l.checkInput(tail, f.Kind, f.Epoch, len(f.Payload)+len(f.Rest)); err != nil {
			return 0, err
		}
		next := tail.next(f.Kind, f.Epoch, f.Payload, f.Rest)
		w.frames, tail = append(w.frames, next), tail.after(next)
	}
	written, err := l.write(w)
	return copy(frames, w.frames[:written]), err
}

func (l *Log) checkInput(tail Boundary, kind Kind, epoch uint32, size int) error {
	switch {
	case kind == 0 || kind > mostKind:
		return fmt.Errorf("%w: bad kind %d (want 1 to 127)", ErrInvalid, kind)
	case size > l.opts.MaxPayload:
		return fmt.Errorf("%w: payload of %d bytes (want at most %d)", ErrInvalid, size, l.opts.MaxPayload)
	case epoch < tail.Epoch:
		return fmt.Errorf("%w: epoch %d after epoch %d", ErrInvalid, epoch, tail.Epoch)
	default:
		return nil
	}
}

// AppendRaw adds a run of frames in wire form, for a follower. It checks the whole run before it
// writes anything. The run must start at the end of this log (else ErrPosition), continue its chain
// frame by frame (else ErrChain), and keep the rules of Append (else ErrInvalid). It may be empty.
//
// After writing the run, it calls visit, if not nil, for every frame in order. The payload is a
// part of raw, and visit must not append. AppendRaw returns the number of frames that visit
// accepted. If visit fails, its error is returned as it is, but the whole run is in the log.
func (l *Log) AppendRaw(raw []byte, visit func(Frame) error) (int, error) {
	l.writer <- struct{}{}
	defer func() { <-l.writer }()
	if err := l.writable(); err != nil {
		return 0, err
	}
	w := l.opts.Shared.writer()
	defer l.opts.Shared.put(w)
	var err error
	if w.frames, err = decodeRun(w.frames[:0], raw); err != nil {
		return 0, err
	}
	if err := l.checkRun(w.frames); err != nil {
		return 0, err
	}
	written, err := l.write(w)
	for i, f := range w.frames[:written] {
		if visit == nil {
			continue
		}
		if err := visit(f); err != nil {
			return i, err
		}
	}
	return written, err
}

func (l *Log) checkRun(frames []Frame) error {
	tail := l.Tail()
	if n := len(frames); n > 0 && frames[n-1].More {
		return fmt.Errorf("%w: the run ends within an entry", ErrInvalid)
	}
	for _, f := range frames {
		if f.Position != tail.Position {
			return fmt.Errorf("%w: the frames start at %d (want %d, the end of the log)", ErrPosition, f.Position, tail.Position)
		}
		if err := l.checkInput(tail, f.Kind, f.Epoch, len(f.Payload)); err != nil {
			return err
		}
		if want := chainOf(tail.Chain, &f); want != f.Chain {
			return fmt.Errorf("%w: the frame at position %d does not continue the chain %016x: it has %016x", ErrChain, f.Position, want, f.Chain)
		}
		tail = tail.after(f)
	}
	return nil
}

// write adds the writer's frames, which continue the log, and returns how many are in it. It sets
// their Flushed. The caller holds l.writer.
func (l *Log) write(w *writer) (int, error) {
	frames, written := w.frames, 0
	if err := l.ready(); err != nil {
		return 0, err
	}
	for written < len(frames) {
		seg, err := l.room(frames[written].Position, entryEnd(frames[written:]))
		if err != nil {
			return written, err
		}
		batch := frames[written:]
		flushed := l.Flushed()
		w.reset()
		for i := range batch {
			if i > 0 && !batch[i-1].More && (w.size >= writeBatch || entryEnd(batch[i:])-seg.base > l.segmentBytes()) {
				batch = batch[:i]
				break
			}
			batch[i].Flushed = flushed
			w.add(batch[i], l.life, seg.seed)
		}
		l.allocate(seg, batch[0].Position, w.size)
		if n, err := w.writeTo(seg.file, seg.offset(batch[0].Position)); err != nil {
			return written, l.unwritten(seg, batch[0].Position, n, fmt.Errorf("%d of %d bytes written: %w", n, w.size, err))
		}
		l.mu.Lock()
		for _, f := range batch {
			l.note(l.tail.after(f))
		}
		l.mu.Unlock()
		written += len(batch)
	}
	return written, nil
}

// ready opens the files that an append and its flush need. If it cannot, it refuses the append.
func (l *Log) ready() error {
	l.mu.Lock()
	seg := l.segments[len(l.segments)-1]
	l.mu.Unlock()
	err := seg.file.ready()
	if proof := l.proof.file.Load(); err == nil && proof != nil {
		err = proof.ready()
	}
	if err != nil {
		return l.refuse("open "+seg.name, err)
	}
	return nil
}

// refuse returns the error for an operation that did nothing: ErrRefused, or ErrFailed if the
// medium may be at fault.
func (l *Log) refuse(what string, cause error) error {
	if vfs.CauseOf(cause) == vfs.Medium {
		return l.fail(what, cause)
	}
	return fmt.Errorf("%w: %s: %w", ErrRefused, what, cause)
}

// unwritten handles a write that stored only n bytes. It cuts them off durably. Otherwise a power
// loss could turn them into frames whose sender was refused. The caller holds writer.
func (l *Log) unwritten(seg *segment, position int64, n int, cause error) error {
	if vfs.CauseOf(cause) == vfs.Medium {
		return l.fail("write "+seg.name, cause)
	}
	if n > 0 {
		l.syncer <- struct{}{}
		defer func() { <-l.syncer }()
		if err := l.writable(); err != nil { // see roll
			return err
		}
		err := seg.file.Truncate(seg.offset(position))
		if err == nil {
			err = seg.file.Sync()
		}
		if err != nil {
			return l.fail("cut off an unfinished write to "+seg.name, errors.Join(err, cause))
		}
	}
	return l.refuse("write "+seg.name, cause)
}

// entryEnd returns the position behind the first entry of a run.
func entryEnd(frames []Frame) int64 {
	i := 0
	for frames[i].More {
		i++
	}
	return frames[i].End
}

// room returns the segment that takes an entry, after rolling if it does not fit into the present
// one.
func (l *Log) room(position, end int64) (*segment, error) {
	l.mu.Lock()
	seg := l.segments[len(l.segments)-1]
	l.mu.Unlock()
	if position == seg.base || end-seg.base <= l.segmentBytes() {
		return seg, nil
	}
	return l.roll(!l.opts.neverEarly)
}

// roll starts a new segment. It syncs the old one first, so a segment proves that all earlier ones
// are durable. With hurry, the new one may be early instead: see early.go.
func (l *Log) roll(hurry bool) (*segment, error) {
	l.syncer <- struct{}{}
	defer func() { <-l.syncer }()
	// A sync may have failed during the wait. The next one would succeed without its pages.
	if err := l.writable(); err != nil {
		return nil, err
	}
	tail, early, err := l.endSegment(hurry)
	if err != nil {
		return nil, err
	}
	seg, err := l.createSegment(tail)
	if errors.Is(err, ErrRefused) {
		if early {
			l.unmark(tail.Position)
		}
		return nil, err
	}
	if err != nil {
		return nil, l.fail("create "+segmentName(tail.Position), err)
	}
	l.mu.Lock()
	l.segments[len(l.segments)-1].close(l.opts.IndexInterval)
	l.segments = append(l.segments, seg)
	l.mu.Unlock()
	if early {
		l.opts.background(l.catchUp)
	}
	return seg, nil
}

// Roll starts a new segment, unless the last one has no frames. TrimHead can then remove everything
// before the end of the log. Errors match ErrRefused, ErrFailed or ErrClosed.
func (l *Log) Roll() error {
	l.writer <- struct{}{}
	defer func() { <-l.writer }()
	if err := l.writable(); err != nil {
		return err
	}
	l.mu.Lock()
	empty := l.segments[len(l.segments)-1].base == l.tail.Position
	l.mu.Unlock()
	if empty {
		return nil
	}
	_, err := l.roll(false)
	return err
}

// createSegment makes the segment that starts at a boundary, durable with its header and its name.
// The file may exist already, without an intact header. After ErrRefused, there is none.
func (l *Log) createSegment(at Boundary) (*segment, error) {
	name := segmentName(at.Position)
	file, err := l.opts.Shared.file(l.fs, name, true)
	if err != nil {
		return nil, l.absent(name, err)
	}
	h := header{life: l.life, base: at.Position, chain: at.Chain, created: l.opts.Clock.Now().UnixNano()}
	b := h.encode()
	h, _, _ = decodeHeader(b)
	seg := &segment{name: name, file: file, base: at.Position, seed: h.seed, created: h.created, index: []Boundary{at}}
	// The name is durable before the header is: see recovery of a file without a header.
	if err = l.fs.SyncDir(); err == nil {
		err = file.Truncate(0)
	}
	if err == nil {
		if _, err = file.WriteAt(b, 0); err != nil {
			_ = file.Close() // err is the one that matters
			return nil, l.absent(name, err)
		}
		err = file.Sync()
	}
	if err != nil {
		_ = file.Close() // err is the one that matters
		return nil, err
	}
	return seg, nil
}

// absent removes a segment whose creation failed for lack of space or descriptors. After a
// truncation, a leftover would look like proof of missing data.
func (l *Log) absent(name string, cause error) error {
	if vfs.CauseOf(cause) == vfs.Medium {
		return cause
	}
	err := l.fs.Remove(name)
	if err == nil {
		err = l.fs.SyncDir()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, cause)
	}
	return fmt.Errorf("%w: create %s: %w", ErrRefused, name, cause)
}

// Flush makes everything durable that was appended before the call, and returns the flushed
// position. Concurrent calls share one sync. After an error, which matches ErrFailed or ErrClosed,
// the log takes no more writes.
func (l *Log) Flush() (int64, error) {
	target := l.End()
	l.syncer <- struct{}{}
	defer func() { <-l.syncer }()
	if err := l.writable(); err != nil {
		return l.Flushed(), err
	}
	if flushed := l.Flushed(); flushed >= target {
		return flushed, nil
	}
	_, err := l.syncTail()
	return l.Flushed(), err
}

// syncTail syncs all that is unsynced, and returns up to where the log is durable. The caller holds
// syncer, so no roll or truncation comes between.
func (l *Log) syncTail() (Boundary, error) {
	if err := l.syncPrevious(); err != nil {
		return Boundary{}, err
	}
	l.mu.Lock()
	tail, seg := l.tail, l.segments[len(l.segments)-1]
	l.mu.Unlock()
	return l.syncTo(seg, tail)
}

// syncTo makes the log durable up to the end of a segment's frames, and returns that. All earlier
// segments are durable. The caller holds syncer.
func (l *Log) syncTo(seg *segment, tail Boundary) (Boundary, error) {
	flushed := l.Flushed()
	if flushed >= tail.Position {
		return tail, nil
	}
	if err := seg.file.Sync(); err != nil {
		return tail, l.fail("sync "+seg.name, err)
	}
	if err := l.state(tail); err != nil {
		return tail, l.fail("write "+proofName, err)
	}
	l.mu.Lock()
	l.flushed = tail.Position
	l.mu.Unlock()
	return tail, nil
}
