package histories

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"sync"
)

// maxLine bounds one line, in bytes, so that a file that is no history cannot take all memory.
const maxLine = 16 << 20

// LineError is an error at one line of a history file.
type LineError struct {
	Line int64 // from 1
	Err  error
}

// Error implements error.
func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *LineError) Unwrap() error { return e.Err }

// Warnings lists what a reader skipped without an error.
type Warnings struct {
	// TornLine is the number, from 1, of a last line that is cut short; 0: there is none. A killed
	// harness may leave one. The line is dropped, and the operation that it completed stays open.
	// Zero bytes at the end of the file do not count.
	TornLine int64
	// TornBytes is the length of that line.
	TornBytes int
	// EmptyLines counts the empty lines. Editors may leave them.
	EmptyLines int
}

// Any reports whether there is a warning.
func (w Warnings) Any() bool { return w != Warnings{} }

// String says what was skipped; empty if nothing was.
func (w Warnings) String() string {
	var parts []string
	if w.TornLine != 0 {
		parts = append(parts, fmt.Sprintf("line %d is truncated: %d bytes of an unfinished write were ignored", w.TornLine, w.TornBytes))
	}
	switch w.EmptyLines {
	case 0:
	case 1:
		parts = append(parts, "1 empty line was ignored")
	default:
		parts = append(parts, fmt.Sprintf("%d empty lines were ignored", w.EmptyLines))
	}
	return strings.Join(parts, "; ")
}

// scanner reads ops line by line.
type scanner struct {
	r        *bufio.Reader
	long     []byte // a line that is longer than r's buffer
	line     int64  // of the line read last, from 1
	bytes    int64  // of the lines that were handed over
	some     bool   // an op was read
	dec      decoder
	warnings Warnings
}

func newScanner(r io.Reader) (*scanner, error) {
	b, err := unpacked(r)
	return &scanner{r: b}, err
}

// next decodes the next op into *op. It returns io.EOF at the end.
func (s *scanner) next(op *Op) error {
	for {
		line, err := s.readLine()
		if ok, err := s.take(line, err, op); ok || err != nil {
			return err
		}
	}
}

// take decodes what readLine returned, and reports whether that was an op. Empty lines say nothing.
func (s *scanner) take(line []byte, err error, op *Op) (bool, error) {
	if errors.Is(err, io.EOF) {
		err = s.last(line, op)
		return err == nil, err
	}
	s.line++
	if err != nil {
		return false, &LineError{Line: s.line, Err: err}
	}
	if line[0] != '{' && len(bytes.TrimSpace(line)) == 0 {
		s.warnings.EmptyLines++
		return false, nil
	}
	err = s.decode(line, op)
	return err == nil, err
}

// last decodes what follows the last newline. Zeros are the room that a killed Appender had made.
// An op that is whole counts: an editor may have dropped the newline.
func (s *scanner) last(line []byte, op *Op) error {
	line = bytes.TrimRight(line, "\x00")
	if len(bytes.TrimSpace(line)) == 0 {
		return io.EOF
	}
	s.line++
	err := s.decode(line, op)
	if err == nil || errors.Is(err, ErrForeign) {
		return err
	}
	s.warnings.TornLine, s.warnings.TornBytes = s.line, len(line)
	return io.EOF
}

// decode decodes one line. A first one that is no op may tell what the file is instead.
func (s *scanner) decode(line []byte, op *Op) error {
	err := s.dec.decode(line, op)
	if err == nil {
		s.some = true
		return nil
	}
	if !s.some {
		err = cmp.Or(foreign(line), err)
	}
	return &LineError{Line: s.line, Err: err}
}

// readLine returns the next line with its newline; at the end of the file io.EOF with what is there
// without one.
func (s *scanner) readLine() ([]byte, error) {
	line, err := s.readLong()
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the gzip file is truncated")
	}
	return line, err
}

// readLong reads up to a newline, also beyond the end of the buffer.
func (s *scanner) readLong() ([]byte, error) {
	line, err := s.r.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return line, err
	}
	s.long = s.long[:0]
	for errors.Is(err, bufio.ErrBufferFull) {
		s.long = append(s.long, line...)
		if len(s.long) > maxLine {
			return nil, fmt.Errorf("longer than %d bytes", maxLine)
		}
		line, err = s.r.ReadSlice('\n')
	}
	s.long = append(s.long, line...)
	return s.long, err
}

// Read reads and validates a history. The error is a *LineError if one line caused it. A last line
// that is cut short is only a warning.
func Read(r io.Reader) (History, Warnings, error) { return read(r, 0) }

// maxGrowth bounds the room for what a file may still hold, as a multiple of what was decoded.
const maxGrowth = 32

// withRoom returns all with room for one more. all was decoded from the first done bytes of a file
// of size bytes. Copying costs more than decoding, so it makes room for the estimated rest. It
// doubles where the size says nothing: it is unknown (0), or that of a packed file.
func withRoom[T any](all []T, done, size int64) []T {
	n := len(all)
	if n < cap(all) {
		return all
	}
	want := 2 * n
	if 0 < done && done <= size {
		want = int(float64(n) * min(1.1*float64(size)/float64(done), maxGrowth))
	}
	return append(make([]T, 0, want+16), all...)
}

// sizeOf returns the bytes of a file; 0 if that is unknown.
func sizeOf(f *os.File) int64 {
	info, err := f.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// read is Read of a file of size bytes; 0: unknown.
func read(r io.Reader, size int64) (History, Warnings, error) {
	s, err := newScanner(r)
	if err != nil {
		return nil, Warnings{}, err
	}
	h := History{}
	err = s.ops(func(op *Op) {
		if len(op.Msgs) > 0 {
			op.Msgs = s.dec.keep(op.Msgs)
		}
		h = append(withRoom(h, s.bytes, size), *op)
	})
	if err != nil {
		return nil, s.warnings, err
	}
	return h, s.warnings, nil
}

// ReadFile is Read on a file. Its errors name the file.
func ReadFile(path string) (History, Warnings, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, Warnings{}, fmt.Errorf("reading a history: %w", err)
	}
	defer f.Close()
	h, w, err := read(f, sizeOf(f))
	if err != nil {
		return nil, w, fmt.Errorf("reading the history %s: %w", path, err)
	}
	return h, w, nil
}

// File is a history on disk, for histories that do not fit in memory. Every iteration reads the
// file again, and reuses one Op.
type File struct {
	path     string
	ops      int64
	warnings Warnings

	mu  sync.Mutex // guards err, which several iterations may set; never held while reading
	err error
}

var _ Reader = (*File)(nil)

// OpenFile reads and validates the whole file once. It returns the errors of ReadFile. Ops that are
// appended to the file later are not seen.
func OpenFile(path string) (*File, error) {
	f := &File{path: path}
	var v Validator
	err := f.scan(-1, func(op *Op, line int64) error {
		if err := v.Add(op); err != nil {
			return &LineError{Line: line, Err: err}
		}
		f.ops++
		return nil
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Warnings returns what OpenFile skipped.
func (f *File) Warnings() Warnings { return f.warnings }

// Len returns the number of ops.
func (f *File) Len() int64 { return f.ops }

// Err returns the first error that ended an iteration early. The file was valid when it was opened,
// so it has been changed since, or its disk fails. Callers must check Err after the last iteration.
func (f *File) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// Ops implements Reader. The op is overwritten by the next one.
func (f *File) Ops() iter.Seq[*Op] {
	return func(yield func(*Op) bool) {
		errStop := errors.New("stop")
		err := f.scan(f.ops, func(op *Op, _ int64) error {
			if !yield(op) {
				return errStop
			}
			return nil
		})
		if err == nil || errors.Is(err, errStop) {
			return
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.err == nil {
			f.err = err
		}
	}
}

// scan calls do for the first n ops (all with n < 0) until it returns an error.
func (f *File) scan(n int64, do func(op *Op, line int64) error) error {
	file, err := os.Open(f.path)
	if err != nil {
		return fmt.Errorf("reading a history: %w", err)
	}
	defer file.Close()
	var op Op
	s, err := newScanner(file)
	if err != nil {
		return fmt.Errorf("reading the history %s: %w", f.path, err)
	}
	for i := int64(0); n < 0 || i < n; i++ {
		err := s.next(&op)
		if errors.Is(err, io.EOF) && n < 0 {
			f.warnings = s.warnings
			return nil
		}
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("the file ends after %d of %d ops", i, n)
		}
		if err == nil {
			err = do(&op, s.line)
		}
		if err != nil {
			return fmt.Errorf("reading the history %s: %w", f.path, err)
		}
	}
	return nil
}
