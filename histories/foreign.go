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
var ErrForeign = errors.New("this is not assay's own JSON Lines history")

// byteOrderMark is what some editors put before a text in UTF-8.
const byteOrderMark = "\xef\xbb\xbf"

// unpacked returns what r holds: without a byte order mark, and unpacked where it is a gzip file.
func unpacked(r io.Reader) (*bufio.Reader, error) {
	const buffer = 1 << 16
	b := bufio.NewReaderSize(r, buffer)
	if head, _ := b.Peek(2); string(head) == "\x1f\x8b" { // the next read returns the error
		z, err := gzip.NewReader(b)
		if err != nil {
			return nil, fmt.Errorf("unpacking the gzip file: %w", err)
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
	{"\x28\xb5\x2f\xfd", "a file packed with zstd: unpack it first"},
	{"\xfd7zXZ", "a file packed with xz: unpack it first"},
	{"BZh", "a file packed with bzip2: unpack it first"},
	{"\x04\x22\x4d\x18", "a file packed with lz4: unpack it first"},
	{"PK\x03\x04", "a zip archive: unpack it first"},
	{"\xff\xfe", "text in UTF-16: save it as UTF-8"},
	{"\xfe\xff", "text in UTF-16: save it as UTF-8"},
	{"{\x00", "text in UTF-16: save it as UTF-8"},
	{"\x00{", "text in UTF-16: save it as UTF-8"},
	{"{:", "a Jepsen history in EDN"},
	{"[{:", "a Jepsen history in EDN"},
	{"#jepsen", "a Jepsen history in EDN"},
	{"[", "one JSON array, as Elle reads it"},
	{"<", "a page in HTML or XML"},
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
		return looksLike("a tar archive: unpack it, and give the run's directory")
	case string(text) == "{":
		return looksLike("a JSON document of many lines, such as a run's manifest or verdict: give the run's directory")
	case bytes.Contains(text, []byte("}\r{")):
		return looksLike("text whose lines end in a carriage return alone: save it with the line ends of Unix")
	case bytes.Contains(text, []byte("jepsen")):
		return looksLike("the console log of a Jepsen run")
	case len(text) > 0 && text[0] != '{':
		return looksLike(fmt.Sprintf("text that begins with %.20q", text))
	case json.Unmarshal(text, &object) != nil || len(object) == 0 || object["i"] != nil:
		return nil
	}
	if object["versions"] != nil || object["summary"] != nil {
		return looksLike("a run's manifest or verdict: give the run's directory")
	}
	keys := slices.Sorted(maps.Keys(object))
	return looksLike(fmt.Sprintf("JSON Lines of another program, with the keys %.100s", strings.Join(keys, ", ")))
}

func looksLike(what string) error { return fmt.Errorf("%w: %w", ErrForeign, guessedFormat(what)) }

// guessedFormat is the part of an ErrForeign that says what the file is instead.
type guessedFormat string

// Error implements error.
func (g guessedFormat) Error() string { return "it looks like " + g.GuessedFormat() }

// GuessedFormat lets callers find the guess with errors.As.
func (g guessedFormat) GuessedFormat() string { return string(g) }
