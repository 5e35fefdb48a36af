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
)

// ErrForeign is wrapped by the error for a file that another program wrote, or that is compressed
// in a format other than gzip.
var ErrForeign = errors.New("this is not a history in assay's JSON Lines format")

// byteOrderMark is what some editors put before a text in UTF-8.
const byteOrderMark = "\xef\xbb\xbf"

// unpacked returns what r holds: without a byte order mark, and unpacked where it is a gzip file.
func unpacked(r io.Reader) (*bufio.Reader, error) {
	const buffer = 1 << 16
	b := bufio.NewReaderSize(r, buffer)
	if head, _ := b.Peek(2); string(head) == "\x1f\x8b" { // the next read returns the error
		z, err := gzip.NewReader(b)
		if err != nil {
			return nil, fmt.Errorf("decompressing the gzip file: %w", err)
		}
		b = bufio.NewReaderSize(z, buffer)
	}
	if head, _ := b.Peek(len(byteOrderMark)); string(head) == byteOrderMark {
		_, _ = b.Discard(len(byteOrderMark)) // they were peeked at, so they are there
	}
	return b, nil
}

// magics are how files begin that people take for a history.
var magics = []struct{ begins, is string }{
	{"\x28\xb5\x2f\xfd", "a file compressed with zstd: decompress it first"},
	{"\xfd7zXZ", "a file compressed with xz: decompress it first"},
	{"BZh", "a file compressed with bzip2: decompress it first"},
	{"\x04\x22\x4d\x18", "a file compressed with lz4: decompress it first"},
	{"PK\x03\x04", "a zip archive: extract it first"},
	{"\xff\xfe", "UTF-16 text: save it as UTF-8"},
	{"\xfe\xff", "UTF-16 text: save it as UTF-8"},
	{"{\x00", "UTF-16 text: save it as UTF-8"},
	{"\x00{", "UTF-16 text: save it as UTF-8"},
	{"{:", "a Jepsen history in EDN"},
	{"[{:", "a Jepsen history in EDN"},
	{"#jepsen", "a Jepsen history in EDN"},
	{"[", "one JSON array, as Elle reads it"},
	{"<", "an HTML or XML document"},
}

// foreign says what a file looks like whose first line is no op; nil when it may be a damaged
// history of ours.
func foreign(line []byte) error {
	text := bytes.TrimSpace(line)
	for _, m := range magics {
		if bytes.HasPrefix(text, []byte(m.begins)) {
			return looksLike(m.is)
		}
	}
	const tarMagic = 257 // where a tar archive says that it is one
	var object map[string]json.RawMessage
	switch {
	case len(line) > tarMagic && bytes.HasPrefix(line[tarMagic:], []byte("ustar")):
		return looksLike("a tar archive: extract it, and pass the run directory")
	case string(text) == "{":
		return looksLike("a multi-line JSON document, such as a run's manifest or verdict: pass the run directory")
	case bytes.Contains(text, []byte("}\r{")):
		return looksLike("text with CR line endings: save it with LF line endings")
	case bytes.Contains(text, []byte("jepsen")):
		return looksLike("the console log of a Jepsen run")
	case len(text) > 0 && text[0] != '{':
		return looksLike(fmt.Sprintf("text that begins with %.20q", text))
	case json.Unmarshal(text, &object) != nil || len(object) == 0 || object["i"] != nil:
		return nil
	}
	if object["versions"] != nil || object["summary"] != nil {
		return looksLike("a run's manifest or verdict: pass the run directory")
	}
	keys := slices.Sorted(maps.Keys(object))
	return looksLike(fmt.Sprintf("JSON Lines from another program, with the keys %.100s", strings.Join(keys, ", ")))
}

func looksLike(what string) error { return fmt.Errorf("%w: %w", ErrForeign, guessedFormat(what)) }

// guessedFormat is the part of an ErrForeign that says what the file is instead.
type guessedFormat string

// Error implements error.
func (g guessedFormat) Error() string { return "it looks like " + g.GuessedFormat() }

// GuessedFormat lets callers find the guess with errors.As.
func (g guessedFormat) GuessedFormat() string { return string(g) }
