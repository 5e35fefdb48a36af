// Package saved reads users' files: text in common encodings, Java properties, and PEM for TLS. It
// knows no system's settings.
package saved

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// Text returns the text of a file in UTF-8, UTF-16 with its mark, or else Java's ISO 8859-1.
func Text(b []byte) string {
	encoding := unicode.UTF8BOM
	switch {
	case strings.HasPrefix(string(b), "\xff\xfe"), strings.HasPrefix(string(b), "\xfe\xff"):
		encoding = unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM)
	case !utf8.Valid(b):
		encoding = charmap.ISO8859_1
	}
	text, _ := encoding.NewDecoder().Bytes(b) // these replace what they cannot decode
	return string(text)
}
