package histories

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/files/textfile"
)

// ErrForeign is wrapped by the error for a file that another program wrote, or that is compressed
// in a format other than gzip.
var ErrForeign = errors.New("this is not a history in assay's JSON Lines format")

// newDecompressingReader returns a buffered reader that decompresses r if it is gzip, and decodes
// it by its byte order mark.
func newDecompressingReader(r io.Reader) (*bufio.Reader, error) {
	const bufferSize = 1 << 16
	b := bufio.NewReaderSize(r, bufferSize)
	if head, _ := b.Peek(2); string(head) == "\x1f\x8b" { // the next read returns the error
		z, err := gzip.NewReader(b)
		if err != nil {
			return nil, fmt.Errorf("decompressing the gzip file: %w", err)
		}
		b = bufio.NewReaderSize(z, bufferSize)
	}
	return bufio.NewReaderSize(textfile.NewReader(b, nil), bufferSize), nil
}

// magicPrefixes identifies the file formats that users mistake for a history.
var magicPrefixes = []struct{ prefix, description string }{
	{"\x28\xb5\x2f\xfd", "a file compressed with zstd: decompress it first"},
	{"\xfd7zXZ", "a file compressed with xz: decompress it first"},
	{"BZh", "a file compressed with bzip2: decompress it first"},
	{"\x04\x22\x4d\x18", "a file compressed with lz4: decompress it first"},
	{"PK\x03\x04", "a zip archive: extract it first"},
	{"{:", "a Jepsen history in EDN"},
	{"[{:", "a Jepsen history in EDN"},
	{"#jepsen", "a Jepsen history in EDN"},
	{"[", "one JSON array, as Elle reads it"},
	{"<", "an HTML or XML document"},
}

// detectForeignFormat guesses the format of a file whose first line is not an op, and returns an
// error that wraps ErrForeign. It returns nil if the file may be a damaged assay history.
func detectForeignFormat(line []byte) error {
	text := bytes.TrimSpace(line)
	if len(text) > 1 && (text[0] == 0) != (text[1] == 0) {
		return foreignFormatError("UTF-16 text without a byte order mark: save it as UTF-8")
	}
	for _, m := range magicPrefixes {
		if bytes.HasPrefix(text, []byte(m.prefix)) {
			return foreignFormatError(m.description)
		}
	}
	const tarMagicOffset = 257
	var object map[string]json.RawMessage
	switch {
	case len(line) > tarMagicOffset && bytes.HasPrefix(line[tarMagicOffset:], []byte("ustar")):
		return foreignFormatError("a tar archive: extract it, and pass the run directory")
	case string(text) == "{":
		return foreignFormatError("a multi-line JSON document, such as a run's manifest or verdict: pass the run directory")
	case bytes.Contains(text, []byte("}\r{")):
		return foreignFormatError("text with CR line endings: save it with LF line endings")
	case bytes.Contains(text, []byte("jepsen")):
		return foreignFormatError("the console log of a Jepsen run")
	case len(text) > 0 && text[0] != '{':
		return foreignFormatError(fmt.Sprintf("text that begins with %.20q", text))
	case json.Unmarshal(text, &object) != nil || len(object) == 0 || object["i"] != nil:
		return nil
	}
	if object["versions"] != nil || object["summary"] != nil {
		return foreignFormatError("a run's manifest or verdict: pass the run directory")
	}
	keys := slices.Sorted(maps.Keys(object))
	return foreignFormatError(fmt.Sprintf("JSON Lines from another program, with the keys %.100s", strings.Join(keys, ", ")))
}

func foreignFormatError(description string) error {
	return fmt.Errorf("%w: %w", ErrForeign, guessedFormat(description))
}

// guessedFormat is the part of an ErrForeign that says what the file is instead.
type guessedFormat string

// Error implements error.
func (g guessedFormat) Error() string { return "it looks like " + g.GuessedFormat() }

// GuessedFormat lets callers find the guess with errors.As.
func (g guessedFormat) GuessedFormat() string { return string(g) }
