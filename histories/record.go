package histories

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// opsPerChunk is the capacity of each chunk of a Recorder's in-memory history.
const opsPerChunk = 1024

// Recorder appends ops to a history as they happen. Each line has reached w when Record returns, so
// with a file as w the history survives a kill of this process with at most its last line torn; it
// is not synced, so it need not survive a power loss.
//
// It is safe for concurrent use, and may be used inside a synctest bubble when w does not block on
// anything in the bubble: a lock is held during the write.
type Recorder struct {
	mu           sync.Mutex // guards everything below, and orders the lines
	w            io.Writer
	clock        func() time.Duration
	line         []byte // the reused encoding buffer
	validator    Validator
	chunks       []History // the in-memory history; growing one slice would cost more than recording
	keepInMemory bool
	mask         func(string) string // nil: texts are recorded as they are
	err          error               // the first failed write; sticky
}

// NewRecorder returns a Recorder that writes to w. clock returns the time since the start of the
// run. If it goes backwards, ops get the latest time so far.
func NewRecorder(w io.Writer, clock func() time.Duration) *Recorder {
	return &Recorder{w: w, clock: clock}
}

// Keep makes the Recorder also keep the ops in memory, for History, and returns the Recorder. Call
// it before the first Record.
func (r *Recorder) Keep() *Recorder {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepInMemory = true
	return r
}

// Mask makes the Recorder pass each text that can quote another program through a function, which
// removes secrets. It must keep the words by which checkers judge an exit, such as "runtime error:"
// and "panicked at". Call Mask before the first Record.
func (r *Recorder) Mask(mask func(text string) string) *Recorder {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mask = mask
	return r
}

// maskTexts does not modify anything that op points to.
func (op *Op) maskTexts(mask func(string) string) {
	for _, text := range [...]*string{&op.Err, &op.Effect} {
		if *text != "" {
			*text = mask(*text)
		}
	}
	if op.Event == nil || op.Event.Exit == nil {
		return
	}
	event, exit := *op.Event, *op.Event.Exit
	exit.Panic, exit.LastLines = mask(exit.Panic), slices.Clone(exit.LastLines)
	for i, line := range exit.LastLines {
		exit.LastLines[i] = mask(line)
	}
	event.Exit, op.Event = &exit, &event
}

// Record gives op its index and time, writes it, and returns it as written. The Msgs of op belong
// to the Recorder afterwards. Long texts, such as a server's error message, are shortened.
//
// If op would make the history invalid, Record writes nothing and returns an error that wraps
// ErrInvalid. After a failed write, this and every later call returns the error: the file may end
// in a part of a line, so nothing more can be appended.
func (r *Recorder) Record(op Op) (Op, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return op, r.err
	}
	op.Index = r.validator.nextIndex
	op.Time = max(int64(r.clock()), r.validator.lastTime)
	if r.mask != nil { // before a text is shortened, which could split a secret
		op.maskTexts(r.mask)
	}
	op.limitTexts()
	if err := r.encodeIfValid(&op); err != nil {
		return op, fmt.Errorf("recording an op: %w", err)
	}
	if _, err := r.w.Write(r.line); err != nil {
		r.err = fmt.Errorf("recording op %d: the history ends before it: %w", op.Index, err)
		return op, r.err
	}
	if r.keepInMemory {
		r.store(&op)
	}
	return op, nil
}

// encodeIfValid encodes op into r.line and adds it to the validator, unless a reader would reject it.
func (r *Recorder) encodeIfValid(op *Op) error {
	if err := checkEvent(op); err != nil { // an invalid event cannot be encoded
		return err
	}
	r.line = append(AppendOp(r.line[:0], op), '\n')
	if len(r.line) > maxLineBytes {
		return invalidf("op %d, a %s with %d messages, takes %d bytes (want at most %d)",
			op.Index, op.F, len(op.Msgs), len(r.line), maxLineBytes)
	}
	return r.validator.Add(op)
}

// store keeps op in memory.
func (r *Recorder) store(op *Op) {
	last := len(r.chunks) - 1
	if last < 0 || len(r.chunks[last]) == opsPerChunk {
		r.chunks = append(r.chunks, make(History, 0, opsPerChunk))
		last++
	}
	r.chunks[last] = append(r.chunks[last], *op)
}

// Err returns the error of the first failed write, or nil.
func (r *Recorder) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Len returns the number of ops recorded.
func (r *Recorder) Len() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.validator.nextIndex
}

// History returns a copy of the ops recorded since Keep, or nil if Keep was not called.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Concat(r.chunks...)
}

// Now returns the time that an op would get now, in ns.
func (r *Recorder) Now() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(int64(r.clock()), r.validator.lastTime)
}
