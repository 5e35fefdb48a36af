package table

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"

	"github.com/assay-project/assay/internal/files/textfile"
)

// Sizes in bytes.
const (
	headSize = 256 << 10 // the prefix used to detect the format
	// MaxRecordSize limits the length of a line or JSON value.
	MaxRecordSize = 16 << 20
)

// newDecodingReader decompresses r, and decodes it to UTF-8.
func newDecodingReader(r io.Reader, enc encoding.Encoding) (io.Reader, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	head, _ := in.Peek(4) // the next read reports the error
	hasMagic := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	var err error
	switch {
	case hasMagic("\x1f\x8b"):
		r, err = gzip.NewReader(in)
	case hasMagic("\x28\xb5\x2f\xfd"):
		r, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1)) // a synchronous decoder needs no Close
	case hasMagic("PK\x03\x04"), hasMagic("\xd0\xcf\x11\xe0"):
		return nil, errors.New("it is a spreadsheet or a ZIP archive: save it as CSV, or unpack it")
	default:
		r = in
	}
	if err != nil {
		return nil, fmt.Errorf("decompressing: %w", err)
	}
	return textfile.NewReader(r, enc), nil
}

// input is a buffer whose content can be parsed in place.
type input struct {
	src           io.Reader
	buf           []byte
	rest          []byte // the unparsed part of buf
	eof           bool
	crLineEndings bool  // a carriage return alone ends a line
	lines         int64 // the number of lines before rest
	err           error
}

// fill reads more data into rest, which invalidates earlier slices of the buffer. It returns false
// at the end of the input, and after an error.
func (in *input) fill() bool {
	if in.eof {
		return false
	}
	if len(in.rest) >= MaxRecordSize {
		in.eof, in.err = true, fmt.Errorf("line %d is longer than %d MiB, or has an unterminated quote",
			in.lines+1, MaxRecordSize>>20)
		return false
	}
	if 2*len(in.rest) >= len(in.buf) {
		in.buf = make([]byte, max(headSize, 2*len(in.buf)))
	}
	kept := copy(in.buf, in.rest)
	end := kept
	for end < len(in.buf) && !in.eof {
		n, err := in.src.Read(in.buf[end:])
		end, in.eof = end+n, err != nil
		if err != nil && !errors.Is(err, io.EOF) {
			in.err = fmt.Errorf("reading: %w", err)
		}
	}
	in.rest = in.buf[:end]
	in.normalizeLineEndings(kept)
	return end > kept && in.err == nil
}

// normalizeLineEndings replaces lone carriage returns with line feeds, starting at index from in
// rest.
func (in *input) normalizeLineEndings(from int) {
	for i := max(from-1, 0); in.crLineEndings && i < len(in.rest)-1; i++ {
		if in.rest[i] == '\r' && in.rest[i+1] != '\n' {
			in.rest[i] = '\n'
		}
	}
}

// readLine returns the next line without its line ending. unterminated means that the input ended
// before a newline.
func (in *input) readLine() (line []byte, unterminated, ok bool) {
	end := bytes.IndexByte(in.rest, '\n')
	for end < 0 && in.fill() {
		end = bytes.IndexByte(in.rest, '\n')
	}
	if end < 0 {
		line, in.rest = in.rest, nil
	} else {
		line, in.rest = in.rest[:end], in.rest[end+1:]
	}
	in.lines++
	return bytes.TrimSuffix(line, []byte("\r")), end < 0, in.err == nil && (end >= 0 || len(line) > 0)
}

// trim is like bytes.TrimSpace, but faster if there is nothing to trim.
func trim(b []byte) []byte {
	if n := len(b); n > 0 && b[0]-'!' < 94 && b[n-1]-'!' < 94 {
		return b
	}
	return bytes.TrimSpace(b)
}

// isCommentOrBlank reports whether a line has no data: it is blank, a comment, a horizontal rule, a
// Markdown fence, or a kcat status message.
func isCommentOrBlank(line []byte) bool {
	if line = trim(line); len(line) == 0 {
		return true
	}
	switch line[0] {
	case '#', '%':
		return len(line) == 1 || line[1] == ' ' || line[1] == '#'
	case '/', '`':
		return len(line) > 1 && line[1] == line[0]
	case '-', '+', '|', '=':
		return len(line) > 2 && len(bytes.Trim(line, "-+|=: ")) == 0
	}
	return false
}
