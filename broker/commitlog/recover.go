package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/assay-project/assay/internal/vfs"
)

// Recovery is the result of Open.
type Recovery struct {
	Frames int64 // number of entries, including those removed from the start of the log
	// Unchecked is the position up to which Open relied on a checkpoint. 0: it read everything.
	Unchecked int64
	// TruncatedBytes is the length of the torn tail that Open cut off: writes that no flush had
	// covered. 0: there was none.
	TruncatedBytes int64
	File           string // the file that was cut, or empty
	Offset         int64  // where in that file
	Reason         string // what was damaged there
	// Proof says whether confirmed frames may be missing, according to the log's own record. See
	// Log.Prove.
	Proof   Proof
	Anew    bool  // the log had been reset (Reset), and has no record since: see Proof
	Durable int64 // the position up to which the log was durable, according to its record; 0: no record
	// Loose says that, according to its record, the log had confirmed more than was durable.
	Loose bool
}

// recoverer is the state of Open.
type recoverer struct {
	log     *Log
	visit   func(Frame) error
	claim   int64  // the highest flushed position that a valid frame claims
	life    uint32 // the highest seen in a valid header or frame
	damage  error  // why the last segment's scan ended before the file did; nil if it did not
	rewrite bool   // the last segment has no header yet
	wrote   uint32 // the highest life seen in a valid frame
	fresh   bool   // there was no log

	start      checkpoint  // of where the log begins
	leftover   []string    // segments that the log does not need any more
	entry      []Frame     // the frames of an entry that is not whole yet
	state      vfs.File    // the checkpoint's, if there is one
	checkpoint *checkpoint // of the segments that are still to be opened; nil: of none
	stale      bool        // the checkpoint's file is unusable
	marks      []int64     // bases of the segments that are marked as early
	previous   *segment    // the one before an early last segment; it may not be durable
}

// Open recovers the log in fsys, or creates one. It calls visit, if not nil, for every frame in
// order. Payloads are valid only during the call. visit gets only frames of whole entries. If visit
// fails, Open returns its error as it is.
//
// Damage below a durable position is a *CorruptError. Then Open changes nothing. A later frame's
// header or a later segment shows what was durable (but see early.go). Damage above that is the
// torn tail of a crash. Open cuts it off, logs it, and reports it in Recovery. In the last flush
// group, damage to durable bytes looks the same as a torn write. When Open returns, everything is
// durable.
//
// If a long log has a checkpoint, Open reads only what follows it. Options.Restore loads the state
// of the rest.
//
// Open ignores files whose names do not end in ".seg" or ".early", except for "proof",
// "checkpoint", "start", the last two with ".tmp", and "trim.tmp".
func Open(fsys vfs.FS, o Options, visit func(Frame) error) (*Log, error) {
	l, err := open(fsys, o, visit, true)
	if errors.Is(err, errNoCheckpoint) { // it does not fit the segments
		o.withDefaults().Logger.Warn("commit log: scanning the whole log", "why", err)
		l, err = open(fsys, o, visit, false)
	}
	return l, err
}

// open opens the log, with its checkpoint's help if it may.
func open(fsys vfs.FS, o Options, visit func(Frame) error, helped bool) (*Log, error) {
	l := &Log{
		fs:     fsys,
		opts:   o.withDefaults(),
		writer: make(chan struct{}, 1),
		syncer: make(chan struct{}, 1),
		recent: []Boundary{{}},
	}
	if visit == nil {
		visit = func(Frame) error { return nil }
	}
	r := &recoverer{log: l, visit: visit}
	err := r.readStart()
	if err == nil {
		err = r.readCheckpoint(helped)
	}
	if err == nil {
		_, err = restoredStart(fsys, l.opts.Restore)
	}
	if err == nil {
		err = r.scan()
	}
	if r.checkpoint != nil && errors.Is(err, ErrCorrupt) { // or the checkpoint is an older one
		err = fmt.Errorf("%w: %w", errNoCheckpoint, err)
	}
	if err == nil && r.checkpoint != nil {
		err = fmt.Errorf("%w: it ends after the log", errNoCheckpoint)
	}
	if r.state != nil {
		err = errors.Join(err, r.state.Close())
	}
	if err == nil && l.opts.Whole && l.recovery.TruncatedBytes > 0 {
		err = r.keepDurable()
	}
	if err == nil {
		err = r.repair()
	}
	if err == nil {
		err = r.judgeProof()
	}
	if err != nil {
		for _, s := range l.segments {
			_ = s.file.Close() // err is the one that matters
		}
		return nil, err
	}
	return l, nil
}

// segmentBases returns the base positions of the segments, ascending.
func (r *recoverer) segmentBases() ([]int64, error) {
	names, err := r.log.fs.List()
	if err != nil {
		return nil, fmt.Errorf("commit log: list segments: %w", err)
	}
	var bases []int64
	for _, name := range names { // lexical order is numeric order
		if name == checkpointDraft || name == startDraft || name == trimDraft {
			r.leftover = append(r.leftover, name)
		}
		if base, ok := parseMarkName(name); ok {
			r.marks = append(r.marks, base)
		}
		base, ok, err := parseSegmentName(name)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		if old, err := r.remains(base); err != nil {
			return nil, err
		} else if old {
			r.leftover = append(r.leftover, name)
			continue
		}
		bases = append(bases, base)
	}
	return bases, nil
}

// scan reads everything and changes nothing.
func (r *recoverer) scan() error {
	l := r.log
	bases, err := r.segmentBases()
	if err != nil {
		return err
	}
	for i, base := range bases {
		if i == 0 && base != r.start.at.Position {
			return r.elsewhere(base)
		}
		last := i == len(bases)-1
		size, err := r.openSegment(base, last)
		if err != nil {
			return err
		}
		if r.rewrite {
			return nil
		}
		if r.checkpoint != nil {
			if err := r.vouch(size); err != nil {
				return err
			}
		}
		if err := r.scanSegment(size); err != nil {
			return err
		}
		if last {
			return r.judgeTail(size)
		}
		if next := bases[i+1]; i+2 == len(bases) && slices.Contains(r.marks, next) {
			if r.damage != nil || l.tail.Position != next {
				return r.judgeOvertaken(size, next)
			}
			r.previous = l.segments[i]
		} else if err := r.judgeClosed(next); err != nil {
			return err
		}
		l.segments[i].close(l.opts.IndexInterval)
	}
	if !r.start.anew && (l.opts.Existing || r.start.at.Position > 0) {
		return &CorruptError{File: segmentName(r.start.at.Position), Reason: "the file is missing, but this node had a log"}
	}
	r.rewrite, r.fresh = true, l.start.Position == 0 // an empty directory
	return nil
}

// elsewhere is the error for a log whose first segment is not where the log begins.
func (r *recoverer) elsewhere(first int64) error {
	if r.start.at.Position == 0 {
		return &CorruptError{File: segmentName(0), Reason: fmt.Sprintf(
			"the file is missing, or the file %s, which says where the log begins; the first segment is %s", startName, segmentName(first))}
	}
	return &CorruptError{File: startName, Reason: fmt.Sprintf(
		"the log begins at %d, but the first segment is %s: the file is of another time, or segments are missing", r.start.at.Position, segmentName(first))}
}

// openSegment opens the segment that starts at the present end of the log and checks its header.
func (r *recoverer) openSegment(base int64, last bool) (size int64, err error) {
	l := r.log
	seg := &segment{name: segmentName(base), base: base, index: []Boundary{l.tail}}
	if seg.file, err = l.opts.Shared.file(l.fs, seg.name, false); err != nil {
		return 0, fmt.Errorf("commit log: open segment: %w", err)
	}
	l.segments = append(l.segments, seg)
	if size, err = seg.file.Size(); err != nil {
		return 0, fmt.Errorf("commit log: size of %s: %w", seg.name, err)
	}
	var b [segmentHeader]byte
	if _, err := seg.file.ReadAt(b[:min(size, segmentHeader)], 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("commit log: read %s: %w", seg.name, err)
	}
	h, version, ok := decodeHeader(b[:min(size, segmentHeader)])
	corrupt := func(reason string) error {
		return &CorruptError{File: seg.name, Position: base, Reason: reason}
	}
	switch {
	case !ok && base == r.start.at.Position && l.opts.Existing && !r.start.anew:
		return 0, corrupt(fmt.Sprintf("the file has %d bytes and no intact header, but this node had a log", size))
	case !ok && last && size <= segmentHeader:
		// The header is durable before the first frame is written: this roll was not finished, and
		// there are no frames.
		r.rewrite, r.fresh = true, base == 0
		l.segments = l.segments[:len(l.segments)-1]
		return size, seg.file.Close()
	case !ok:
		return 0, corrupt("the segment header is damaged")
	case version != segmentVersion:
		return 0, later(seg.name)
	case h.base != base:
		return 0, corrupt(fmt.Sprintf("the segment header has start position %d", h.base))
	case h.chain != l.tail.Chain:
		return 0, corrupt(fmt.Sprintf("it does not continue the segment before it: chain %016x (want %016x)", h.chain, l.tail.Chain))
	}
	seg.seed, seg.created = h.seed, h.created
	r.life = max(r.life, h.life)
	return size, nil
}

// scanSegment visits the frames of the last segment in l.segments up to the first damage, which it
// leaves in r.damage.
func (r *recoverer) scanSegment(size int64) error {
	l := r.log
	seg := l.segments[len(l.segments)-1]
	w := l.opts.Shared.window(seg.file, size, largeBlock)
	defer l.release(w)
	r.damage, r.entry = nil, r.entry[:0]
	for at := l.tail; seg.offset(at.Position) < size; {
		f, life, err := w.frame(seg, at.Position)
		switch {
		case err != nil && !damaged(err):
			return fmt.Errorf("commit log: read %s: %w", seg.name, err)
		case err != nil:
			r.damage = err
			return nil
		case chainOf(at.Chain, &f) != f.Chain:
			r.damage = fmt.Errorf("%w: it does not continue the chain", errBadFrame)
			return nil
		}
		r.life, r.wrote, r.claim = max(r.life, life), max(r.wrote, life), max(r.claim, f.Flushed)
		at = at.after(f)
		if err := r.take(f); err != nil {
			return err
		}
	}
	if len(r.entry) > 0 {
		r.damage = fmt.Errorf("%w: the rest of its entry is missing", errBadFrame)
	}
	return nil
}

// take takes the next frame of the log, which becomes a part of it with the last frame of its
// entry.
func (r *recoverer) take(f Frame) error {
	if f.More {
		f.Payload = bytes.Clone(f.Payload)
		r.entry = append(r.entry, f)
		return nil
	}
	r.entry = append(r.entry, f)
	for _, f := range r.entry {
		r.log.note(r.log.tail.after(f))
		if err := r.visit(f); err != nil {
			return err
		}
	}
	clear(r.entry) // no reference to payloads is kept
	r.entry = r.entry[:0]
	return nil
}

// corrupt is the error for damage at the present end of the log.
func (r *recoverer) corrupt(reason string) *CorruptError {
	l := r.log
	seg := l.segments[len(l.segments)-1]
	return &CorruptError{File: seg.name, Offset: seg.offset(l.tail.Position), Position: l.tail.Position, Reason: reason}
}

// judgeClosed judges a segment that has one behind it, which proves that all of it was durable.
// For the exception, see judgeOvertaken.
func (r *recoverer) judgeClosed(next int64) error {
	if r.damage != nil {
		return r.corrupt(fmt.Sprintf("%v, but the segment at %d proves that it was durable", r.damage, next))
	}
	if end := r.log.tail.Position; end != next {
		return r.corrupt(fmt.Sprintf("the segment ends at %d and the next one starts at %d", end, next))
	}
	r.claim = next
	return nil
}

// judgeTail tells a torn tail from corruption. It looks after the damage for a valid frame whose
// header says that the damaged place was durable.
//
// Such a claim can be trusted, and none is missed. A frame at p claims a flushed position c <= p
// that was true when it was written. So only a frame after the damage has c > damage. A truncation
// leaves no frame, and so no claim, after its end. If the file system still shows stale bytes, they
// have a smaller life than later frames: the life grows with every truncation and restart.
func (r *recoverer) judgeTail(size int64) error {
	if r.damage == nil {
		return nil
	}
	l := r.log
	seg := l.segments[len(l.segments)-1]
	start := seg.offset(l.tail.Position)
	if err := r.judgeClaims(seg, start+1, size); err != nil {
		return err
	}
	l.recovery.TruncatedBytes = size - start
	l.recovery.File, l.recovery.Offset, l.recovery.Reason = seg.name, start, r.damage.Error()
	return nil
}

// judgeClaims returns an error if a frame of a segment, from an offset on, claims that the damage
// at the end of the log was durable.
func (r *recoverer) judgeClaims(seg *segment, off, size int64) error {
	l := r.log
	w := l.opts.Shared.window(seg.file, size, largeBlock)
	defer l.release(w)
	for off+frameOverhead <= size {
		position := seg.base + off - segmentHeader
		if f, life, err := w.frame(seg, position); err == nil {
			if life >= r.life && f.Flushed > l.tail.Position {
				return r.corrupt(fmt.Sprintf("%v, but the frame at position %d proves that everything before %d was durable", r.damage, f.Position, f.Flushed))
			}
			off = seg.offset(f.End)
			continue
		} else if !damaged(err) {
			return fmt.Errorf("commit log: read %s: %w", seg.name, err)
		}
		next, err := w.findFrame(off + 1)
		if err != nil {
			return fmt.Errorf("commit log: read %s: %w", seg.name, err)
		}
		off = next
	}
	return nil
}

// findFrame returns the first offset from off on where a frame's magic is in its place, or the end
// of the window.
func (w *window) findFrame(off int64) (int64, error) {
	for off+frameHeader <= w.size {
		b, err := w.bytes(off, int(min(searchBlock, w.size-off)))
		if err != nil {
			return 0, err
		}
		if i := bytes.Index(b[magicAt:], []byte(frameMagic)); i >= 0 {
			return off + int64(i), nil
		}
		off += int64(len(b) - magicAt - len(frameMagic) + 1)
	}
	return w.size, nil
}

// repair makes what was found durable and the log ready for appends. Until the one sync at its end,
// a crash leaves what was there before.
func (r *recoverer) repair() error {
	l := r.log
	l.life = max(r.life, r.start.life) + 1
	l.recent = append(make([]Boundary, 0, 2*recentBoundaries), l.recent...)
	if r.stale {
		r.leftover = append(r.leftover, checkpointName)
	}
	if len(r.leftover) > 0 {
		// They may be unneeded only because of a rename that a killed process did not sync.
		if err := l.fs.SyncDir(); err != nil {
			return fmt.Errorf("commit log: sync directory: %w", err)
		}
	}
	for _, name := range r.leftover {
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
	for _, base := range r.marks {
		l.unmark(base)
	}
	if r.rewrite {
		seg, err := l.createSegment(l.tail)
		switch {
		case errors.Is(err, ErrRefused) && len(l.segments) > 0: // it can be read, and the next append tries again
			l.opts.Logger.Warn("commit log: cannot roll a new segment yet", "why", err)
		case err != nil:
			return fmt.Errorf("commit log: create %s: %w", segmentName(l.tail.Position), err)
		default:
			l.segments = append(l.segments, seg)
		}
	}
	l.flushed, l.recovery.Frames = l.tail.Position, l.tail.Ordinal
	if r.start.anew {
		return l.settleStart()
	}
	return nil
}

// repairTail cuts off a torn tail, writes everything again that may not be on disk, and syncs. A
// sync may have failed before the restart. Then pages may be clean in the cache and missing on the
// disk, and another sync alone would do nothing.
func (r *recoverer) repairTail() error {
	l := r.log
	if len(l.segments) == 0 {
		return nil
	}
	seg := l.segments[len(l.segments)-1]
	end := seg.offset(l.tail.Position)
	recorded, err := r.recorded()
	if err != nil {
		return err
	}
	r.claim = max(r.claim, recorded)
	if p := r.previous; p != nil && p != seg { // else the early one has no header, and is made anew
		if err := r.writeAgain(p, p.offset(seg.base)); err != nil {
			return err
		}
	}
	if rec := l.recovery; rec.TruncatedBytes > 0 {
		l.opts.Logger.Warn("commit log: torn tail truncated", "file", rec.File, "offset", rec.Offset,
			"position", l.tail.Position, "bytes", rec.TruncatedBytes, "reason", rec.Reason)
		if err := seg.file.Truncate(end); err != nil {
			return fmt.Errorf("commit log: cut the torn tail of %s: %w", seg.name, err)
		}
	}
	return r.writeAgain(seg, end)
}

// writeAgain makes a segment durable up to an offset.
func (r *recoverer) writeAgain(seg *segment, end int64) error {
	l := r.log
	from := max(seg.offset(r.claim), segmentHeader)
	if end == segmentHeader {
		from = 0 // only a frame proves that the header was synced
	}
	w := l.opts.Shared.window(seg.file, end, largeBlock)
	defer l.release(w)
	for off := from; off < end; {
		b, err := w.bytes(off, int(min(largeBlock, end-off)))
		if err != nil {
			return fmt.Errorf("commit log: read %s: %w", seg.name, err)
		}
		if _, err := seg.file.WriteAt(b, off); err != nil {
			return fmt.Errorf("commit log: rewrite %s: %w", seg.name, err)
		}
		off += int64(len(b))
	}
	seg.file.wrote() // a process before this one, perhaps
	if err := seg.file.Sync(); err != nil {
		return fmt.Errorf("commit log: sync %s: %w", seg.name, err)
	}
	return nil
}
