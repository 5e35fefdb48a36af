// Package textfile decodes the text of a file to UTF-8. It never guesses an encoding: a byte order
// mark decides, or else the caller.
package textfile

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrInvalid is wrapped by the error for a value that IsValid rejects.
var ErrInvalid = errors.New("is not valid text")

func newDecoder(enc encoding.Encoding) transform.Transformer {
	return unicode.BOMOverride(cmp.Or(enc, encoding.Nop).NewDecoder())
}

// NewReader decodes r by its byte order mark, or else as enc. A nil enc means UTF-8, whose invalid
// bytes are left unchanged.
func NewReader(r io.Reader, enc encoding.Encoding) io.Reader {
	return transform.NewReader(r, newDecoder(enc))
}

// Decode is NewReader for a whole file.
func Decode(file []byte, enc encoding.Encoding) []byte {
	text, _, _ := transform.Bytes(newDecoder(enc), file) // decoders replace invalid input instead of failing
	return text
}

// IsValid reports whether text is UTF-8 without U+FFFD. Decoders put that character in place of any
// invalid input, so texts that contain it may have been different in the file.
func IsValid(text []byte) bool { return !bytes.ContainsRune(text, utf8.RuneError) }
