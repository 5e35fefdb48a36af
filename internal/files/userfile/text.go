// Package userfile reads users' files: text in common encodings, Java properties, and PEM files for
// TLS. It is independent of any system's settings.
package userfile

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// DecodeText decodes a file as UTF-16 if it has a UTF-16 byte order mark, as UTF-8 if it is valid
// UTF-8, and otherwise as ISO 8859-1, which is Java's encoding for properties.
func DecodeText(b []byte) string {
	encoding := unicode.UTF8BOM
	switch {
	case strings.HasPrefix(string(b), "\xff\xfe"), strings.HasPrefix(string(b), "\xfe\xff"):
		encoding = unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM)
	case !utf8.Valid(b):
		encoding = charmap.ISO8859_1
	}
	text, _ := encoding.NewDecoder().Bytes(b) // these decoders replace invalid input instead of failing
	return string(text)
}
