package commitlog

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// A checkpoint lets Open skip the log before a boundary. It stores the segment indexes up to that
// boundary, and a snapshot of the state that the caller derived from those frames. Open checks the
// sizes of the skipped segments but not their contents, which Scrub and every read verify.
//
//	magic "ASLGCKP2" | crc32c of the body u32 | body
//	body: generation | 1 after a reset, else 0 | boundary | number of segments |
//	      per segment: header crc, number of boundaries, boundaries | the caller's state, until EOF
//
// Numbers are varints. A boundary is encoded as its position, ordinal, epoch and chain hash. The
// last byte of the magic is the format version. A file in a newer format begins with its magic and
// the crc32c of that magic.
const (
	checkpointName       = "checkpoint"
	checkpointTempName   = "checkpoint.tmp"
	checkpointMagic      = "ASLGCKP2"
	checkpointHeaderSize = len(checkpointMagic) + 4
)

// checkpoint is the log's metadata in a checkpoint file or start file. It excludes the caller's
// state.
type checkpoint struct {
	generation uint32
	isReset    bool // start file only: the log was reset, and segments of older generations are stale
	at         Boundary
	segments   []segmentSummary
}

// segmentSummary is a segment's header checksum and sparse index, as stored in a checkpoint.
type segmentSummary struct {
	seed  uint32
	index []Boundary
}

func appendBoundary(b []byte, at Boundary) []byte {
	b = binary.AppendUvarint(b, uint64(at.Position))
	b = binary.AppendUvarint(b, uint64(at.Ordinal))
	b = binary.AppendUvarint(b, uint64(at.Epoch))
	return binary.BigEndian.AppendUint64(b, at.Chain)
}

func (c checkpoint) encode() []byte {
	b := binary.AppendUvarint(nil, uint64(c.generation))
	if c.isReset {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	b = appendBoundary(b, c.at)
	b = binary.AppendUvarint(b, uint64(len(c.segments)))
	for _, s := range c.segments {
		b = binary.AppendUvarint(b, uint64(s.seed))
		b = binary.AppendUvarint(b, uint64(len(s.index)))
		for _, at := range s.index {
			b = appendBoundary(b, at)
		}
	}
	return b
}

// checkpointReader decodes the body of a checkpoint file. It remembers the first error.
type checkpointReader struct {
	*bufio.Reader
	err error
}

func (r *checkpointReader) readUvarint() uint64 {
	if r.err != nil {
		return 0
	}
	v, err := binary.ReadUvarint(r)
	r.err = err
	return v
}

func (r *checkpointReader) readBoundary() Boundary {
	at := Boundary{Position: int64(r.readUvarint()), Ordinal: int64(r.readUvarint()), Epoch: uint32(r.readUvarint())}
	var chain [8]byte
	if r.err == nil {
		_, r.err = io.ReadFull(r, chain[:])
	}
	at.Chain = binary.BigEndian.Uint64(chain[:])
	return at
}

func (r *checkpointReader) readMetadata() checkpoint {
	c := checkpoint{generation: uint32(r.readUvarint()), isReset: r.readUvarint() == 1, at: r.readBoundary()}
	for n := r.readUvarint(); n > 0 && r.err == nil; n-- {
		s := segmentSummary{seed: uint32(r.readUvarint())}
		for n := r.readUvarint(); n > 0 && r.err == nil; n-- {
			s.index = append(s.index, r.readBoundary())
		}
		c.segments = append(c.segments, s)
	}
	return c
}

// checksumWriter writes sequentially to a file, starting at off, and keeps a running checksum.
type checksumWriter struct {
	file vfs.File
	off  int64
	sum  uint32
}

func (w *checksumWriter) Write(b []byte) (int, error) {
	n, err := w.file.WriteAt(b, w.off)
	w.off += int64(n)
	w.sum = crc32.Update(w.sum, castagnoli, b[:n])
	return n, err
}

// CheckpointDue reports whether a checkpoint would save the next Open enough reading to be worth
// its cost. Set closing if the log is about to be closed.
func (l *Log) CheckpointDue(closing bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if closing {
		return l.tail.Position-l.start.Position > l.opts.CheckedBytes && l.checkpointed < l.tail.Position
	}
	return l.tail.Position-max(l.checkpointed, l.start.Position) > max(l.opts.CheckedBytes, (l.checkpointed-l.start.Position)/8)
}

// Checkpoint writes a checkpoint, so that a later Open can skip the frames before at. state is the
// caller's state after applying those frames; see Options.Restore. Checkpoint flushes first, and
// replaces the previous checkpoint. Appends and flushes may run concurrently. After a concurrent
// truncation, it writes no checkpoint and returns ErrPosition. Errors leave the log usable, unless
// they match ErrFailed or ErrClosed. Only one goroutine may call it at a time.
func (l *Log) Checkpoint(at Boundary, state io.WriterTo) error {
	if _, err := l.Flush(); err != nil {
		return err
	}
	c, truncations, err := l.buildCheckpoint(at)
	if err != nil {
		return err
	}
	if err := l.writeCheckpointFile(checkpointTempName, c, state); err != nil {
		_ = l.fs.Remove(checkpointTempName) // it may have filled the disk
		return fmt.Errorf("write %s: %w", checkpointTempName, err)
	}
	l.syncLock <- struct{}{}
	defer func() { <-l.syncLock }()
	l.mu.Lock()
	closed, truncated := l.closed, l.truncations != truncations
	l.mu.Unlock()
	switch {
	case closed:
		return ErrClosed
	case truncated:
		return fmt.Errorf("%w: the log was truncated during the checkpoint at %d", ErrPosition, at.Position)
	}
	l.mu.Lock()
	l.checkpointed = max(l.checkpointed, at.Position) // the file may exist even if the rename fails
	l.mu.Unlock()
	if err := l.fs.Rename(checkpointTempName, checkpointName); err != nil {
		return fmt.Errorf("write %s: %w", checkpointName, err)
	}
	if err := l.fs.SyncDir(); err != nil { // a new segment's directory entry may be lost too
		return l.fail("sync the directory after replacing "+checkpointName, err)
	}
	l.mu.Lock()
	l.checkpointed = at.Position
	l.mu.Unlock()
	return nil
}

// buildCheckpoint collects the metadata for a checkpoint. It also returns the truncation count, so
// that the caller can detect a concurrent truncation.
func (l *Log) buildCheckpoint(at Boundary) (c checkpoint, truncations uint64, err error) {
	l.writeLock <- struct{}{} // guards generation
	defer func() { <-l.writeLock }()
	if b, err := l.BoundaryAt(at.Position); err != nil {
		return c, 0, err
	} else if b != at {
		return c, 0, fmt.Errorf("%w: the log was truncated, and now has different frames before %d", ErrPosition, at.Position)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c = checkpoint{generation: l.generation, at: at}
	if l.closed {
		return c, 0, ErrClosed
	}
	if at.Position > l.flushed.Position {
		return c, 0, fmt.Errorf("%w: the checkpoint is at %d, but the log is flushed only up to %d",
			ErrPosition, at.Position, l.flushed.Position)
	}
	for _, s := range l.segments {
		if s.base <= at.Position {
			c.segments = append(c.segments, segmentSummary{
				seed: s.seed, index: slices.Clone(s.index[:countAtOrBefore(s.index, at.Position)]),
			})
		}
	}
	return c, l.truncations, nil
}

// writeCheckpointFile writes and syncs a temporary file in checkpoint format, which the caller then
// renames into place.
func (l *Log) writeCheckpointFile(name string, c checkpoint, state io.WriterTo) error {
	file, err := l.fs.Open(name, true)
	if err != nil {
		return err
	}
	err = file.Truncate(0)
	body := &checksumWriter{file: file, off: int64(checkpointHeaderSize)}
	buffered := bufio.NewWriterSize(body, checkpointBlock)
	if err == nil {
		_, err = buffered.Write(c.encode())
	}
	if err == nil {
		_, err = state.WriteTo(buffered)
	}
	if err == nil {
		err = buffered.Flush()
	}
	if err == nil {
		_, err = file.WriteAt(binary.BigEndian.AppendUint32([]byte(checkpointMagic), body.sum), 0)
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// invalidateCheckpoint durably removes the checkpoint if it extends beyond position. The caller
// holds syncLock.
func (l *Log) invalidateCheckpoint(position int64) error {
	l.mu.Lock()
	checkpointed := l.checkpointed
	l.mu.Unlock()
	if checkpointed <= position {
		return nil
	}
	if err := l.fs.Remove(checkpointName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := l.fs.SyncDir(); err != nil {
		return err
	}
	l.mu.Lock()
	l.checkpointed = 0
	l.mu.Unlock()
	return nil
}

// errNoCheckpoint means that there is no usable checkpoint.
var errNoCheckpoint = errors.New("no usable checkpoint")

// readCheckpoint opens the checkpoint file, if there is one. It sets r.checkpoint if the checkpoint
// is usable and covers more than Options.CheckedBytes.
func (r *recoverer) readCheckpoint(useCheckpoint bool) error {
	l := r.log
	file, err := l.fs.Open(checkpointName, false)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("commit log: open %s: %w", checkpointName, err)
	}
	r.checkpointFile, r.staleCheckpoint = file, true
	if l.opts.Restore == nil || !useCheckpoint {
		return nil
	}
	c, err := readCheckpointFile(file)
	if errors.Is(err, durable.ErrLater) {
		return newerFormatError(checkpointName)
	}
	if err == nil && c.at.Position-l.start.Position > l.opts.CheckedBytes {
		c.segments = slices.DeleteFunc(c.segments, func(s segmentSummary) bool { return s.index[0].Position < l.start.Position })
		r.checkpoint = &c
	}
	if errors.Is(err, errNoCheckpoint) {
		return nil
	}
	return err
}

// readCheckpointFile verifies the checksum of a file in checkpoint format, and returns its
// metadata.
func readCheckpointFile(file vfs.File) (checkpoint, error) {
	size, err := file.Size()
	if err != nil {
		return checkpoint{}, err
	}
	head := make([]byte, checkpointHeaderSize)
	_, err = file.ReadAt(head, 0)
	if magic := head[:len(checkpointMagic)]; err == nil && string(magic) > checkpointMagic &&
		string(magic[:len(magic)-1]) == checkpointMagic[:len(magic)-1] &&
		crc32.Checksum(magic, castagnoli) == binary.BigEndian.Uint32(head[len(magic):]) {
		return checkpoint{}, durable.ErrLater
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return checkpoint{}, err
	}
	if err != nil || string(head[:len(checkpointMagic)]) != checkpointMagic {
		return checkpoint{}, fmt.Errorf("%w: the file does not begin with a checkpoint's header", errNoCheckpoint)
	}
	sum := crc32.New(castagnoli)
	if _, err := io.CopyBuffer(sum, io.NewSectionReader(file, int64(checkpointHeaderSize), size-int64(checkpointHeaderSize)), make([]byte, checkpointBlock)); err != nil {
		return checkpoint{}, err
	}
	if sum.Sum32() != binary.BigEndian.Uint32(head[len(checkpointMagic):]) {
		return checkpoint{}, fmt.Errorf("%w: checksum mismatch", errNoCheckpoint)
	}
	r := newCheckpointReader(file, size)
	c := r.readMetadata()
	if r.err != nil && !errors.Is(r.err, io.EOF) && !errors.Is(r.err, io.ErrUnexpectedEOF) {
		return checkpoint{}, r.err
	}
	if r.err != nil || slices.ContainsFunc(c.segments, func(s segmentSummary) bool { return len(s.index) == 0 }) {
		return checkpoint{}, fmt.Errorf("%w: the file is truncated", errNoCheckpoint)
	}
	return c, nil
}

func newCheckpointReader(file vfs.File, size int64) *checkpointReader {
	return &checkpointReader{Reader: bufio.NewReaderSize(io.NewSectionReader(file,
		int64(checkpointHeaderSize), size-int64(checkpointHeaderSize)),
		checkpointBlock)}
}

// applyCheckpoint loads the index of the most recently opened segment from the checkpoint instead
// of scanning its frames. At the checkpoint's last segment, it also restores the caller's state.
func (r *recoverer) applyCheckpoint(size int64) error {
	l := r.log
	i := len(l.segments) - 1
	seg, c := l.segments[i], r.checkpoint
	if i >= len(c.segments) {
		return fmt.Errorf("%w: it ends at %d, where no segment ends", errNoCheckpoint, c.at.Position)
	}
	summary, end := c.segments[i], c.at
	if i+1 < len(c.segments) {
		end = c.segments[i+1].index[0]
	}
	if summary.seed != seg.seed || size < seg.fileOffset(end.Position) {
		return fmt.Errorf("%w: %s was replaced or truncated", errNoCheckpoint, seg.name)
	}
	if last := i+1 == len(c.segments); last {
		if err := r.verifyCheckpointEnd(seg, summary.index, end); err != nil {
			return err
		}
	}
	seg.index = summary.index
	l.tail, l.recent = end, []Boundary{end}
	r.knownFlushed, r.maxGeneration, r.maxFrameGeneration = end.Position, max(r.maxGeneration, c.generation), c.generation
	if i+1 < len(c.segments) {
		return nil
	}
	if err := restoreStateFrom(r.checkpointFile, l.opts.Restore); err != nil {
		return fmt.Errorf("%w: %w", errNoCheckpoint, err)
	}
	l.recovery.Unchecked, l.scrubEnd, l.checkpointed = end.Position, end.Position, end.Position
	r.checkpoint, r.staleCheckpoint = nil, false
	return nil
}

// verifyCheckpointEnd checks that the frames of seg lead to the checkpoint's end boundary. An
// outdated checkpoint file may describe frames that have since been truncated. Checking the last
// frame is enough, because its chain hash covers all earlier frames, including those in other
// segments.
func (r *recoverer) verifyCheckpointEnd(seg *segment, index []Boundary, end Boundary) error {
	at := index[max(0, countAtOrBefore(index, end.Position-1)-1)]
	br := r.log.opts.Shared.acquireReader(seg.file, seg.fileOffset(end.Position), smallBlock)
	defer r.log.releaseReader(br)
	for at.Position < end.Position {
		f, _, err := br.frameAt(seg, at.Position)
		switch {
		case err != nil && !isDamage(err):
			return fmt.Errorf("commit log: read %s: %w", seg.name, err)
		case err != nil || chainHash(at.Chain, &f) != f.Chain:
			return fmt.Errorf("%w: %s has different frames before %d", errNoCheckpoint, seg.name, end.Position)
		}
		at = at.after(f)
	}
	if at != end {
		return fmt.Errorf("%w: %s has different frames before %d", errNoCheckpoint, seg.name, end.Position)
	}
	return nil
}

// restoreStateFrom passes the caller's state in a verified checkpoint file to restore.
func restoreStateFrom(file vfs.File, restore func(state io.Reader) error) error {
	size, err := file.Size()
	if err != nil {
		return err
	}
	state := newCheckpointReader(file, size)
	state.readMetadata()
	if state.err != nil { // a further read could succeed at the wrong offset
		return state.err
	}
	return restore(state)
}
