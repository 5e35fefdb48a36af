package histories

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// maxLineBytes limits the length of a line, so that a file in another format cannot exhaust memory.
const maxLineBytes = 16 << 20

// LineError is an error at one line of a history file.
type LineError struct {
	Line int64 // from 1
	Err  error
}

// Error implements error.
func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *LineError) Unwrap() error { return e.Err }

// Warnings describes the input that a reader skipped without an error.
type Warnings struct {
	// TornLine is the number, from 1, of a truncated last line, or 0 if there is none. A killed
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

// String describes the skipped input. It is empty if there are no warnings.
func (w Warnings) String() string {
	var parts []string
	if w.TornLine != 0 {
		parts = append(parts, fmt.Sprintf("line %d is truncated: %d bytes of an unfinished write were ignored",
			w.TornLine, w.TornBytes))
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
	r              *bufio.Reader
	longLine       []byte // a line that is longer than r's buffer
	line           int64  // number of the last line read, from 1
	bytesDelivered int64  // total length of the lines that forEachLine has delivered
	sawOp          bool   // at least one op was decoded
	dec            decoder
	upgrader       upgrader
	warnings       Warnings
}

func newScanner(r io.Reader) (*scanner, error) {
	b, err := newDecompressingReader(r)
	return &scanner{r: b}, err
}

// next decodes the next op into *op. It returns io.EOF at the end.
func (s *scanner) next(op *Op) error {
	for {
		line, err := s.readLine()
		ok, err := s.handleLine(line, err, op)
		if ok {
			op.Code = s.upgrader.codeOf(op)
		}
		if ok || err != nil {
			return err
		}
	}
}

// handleLine decodes the result of readLine, and reports whether it was an op. Empty lines are
// counted and skipped.
func (s *scanner) handleLine(line []byte, err error, op *Op) (bool, error) {
	if errors.Is(err, io.EOF) {
		err = s.decodeTail(line, op)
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

// decodeTail decodes the bytes after the last newline. Trailing zeros are space that a killed
// Appender had preallocated. A complete op is accepted, because an editor may have dropped the
// newline.
func (s *scanner) decodeTail(line []byte, op *Op) error {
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

// decode decodes one line. If the first line is not an op, it tries to identify the file's real
// format.
func (s *scanner) decode(line []byte, op *Op) error {
	err := s.dec.decode(line, op)
	if err == nil {
		s.sawOp = true
		return nil
	}
	if !s.sawOp {
		err = cmp.Or(detectForeignFormat(line), err)
	}
	return &LineError{Line: s.line, Err: err}
}

// readLine returns the next line with its newline. At the end of the file, it returns any
// unterminated remainder and io.EOF.
func (s *scanner) readLine() ([]byte, error) {
	line, err := s.readLongLine()
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the gzip file is truncated")
	}
	return line, err
}

// readLongLine reads up to a newline, even if the line is longer than the buffer.
func (s *scanner) readLongLine() ([]byte, error) {
	line, err := s.r.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return line, err
	}
	s.longLine = s.longLine[:0]
	for errors.Is(err, bufio.ErrBufferFull) {
		s.longLine = append(s.longLine, line...)
		if len(s.longLine) > maxLineBytes {
			return nil, fmt.Errorf("longer than %d bytes", maxLineBytes)
		}
		line, err = s.r.ReadSlice('\n')
	}
	s.longLine = append(s.longLine, line...)
	return s.longLine, err
}

// Read reads and validates a history. The error is a *LineError if one line caused it. A last line
// that is truncated is only a warning. The ops of an older format are upgraded: see Upgrade.
func Read(r io.Reader) (History, Warnings, error) { return readWithSizeHint(r, 0) }

// maxGrowth limits the factor by which growForAppend grows a slice.
const maxGrowth = 32

// growForAppend returns items with capacity for at least one more. The items were decoded from the
// first bytesRead bytes of a file of the given size. Copying costs more than decoding, so it
// allocates for the estimated rest of the file. It doubles the capacity if the size is of no use,
// because it is unknown (0) or the file is compressed.
func growForAppend[T any](items []T, bytesRead, size int64) []T {
	n := len(items)
	if n < cap(items) {
		return items
	}
	capacity := 2 * n
	if 0 < bytesRead && bytesRead <= size {
		capacity = int(float64(n) * min(1.1*float64(size)/float64(bytesRead), maxGrowth))
	}
	return append(make([]T, 0, capacity+16), items...)
}

// fileSize returns the size of f in bytes, or 0 if it is unknown.
func fileSize(f *os.File) int64 {
	info, err := f.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// readWithSizeHint implements Read. size is the file size in bytes, or 0 if unknown.
func readWithSizeHint(r io.Reader, size int64) (History, Warnings, error) {
	s, err := newScanner(r)
	if err != nil {
		return nil, Warnings{}, err
	}
	h := History{}
	err = s.forEachOp(func(op *Op) {
		if len(op.Msgs) > 0 {
			op.Msgs = s.dec.cloneMsgs(op.Msgs)
		}
		h = append(growForAppend(h, s.bytesDelivered, size), *op)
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
	h, w, err := readWithSizeHint(f, fileSize(f))
	if err != nil {
		return nil, w, fmt.Errorf("reading the history %s: %w", path, err)
	}
	return h, w, nil
}
