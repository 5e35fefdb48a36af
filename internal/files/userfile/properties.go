// Package userfile reads users' files: Java properties, and PEM files for TLS. It is independent of
// any system's settings.
package userfile

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Property is one entry of a Java properties file.
type Property struct {
	Key string // with escapes resolved
	// Raw is the value as written, including trailing white space. Unescape gives Java's value.
	Raw  string
	Line int // the entry's first line, 1-based
}

// Continuation reports whether an entry continues after a line. If so, head is the line without its
// continuation mark.
type Continuation func(line string) (head string, continues bool)

// Backslash is Java's Continuation: the line ends with an odd number of backslashes.
func Backslash(line string) (head string, continues bool) {
	backslashes := len(line) - len(strings.TrimRight(line, `\`))
	return strings.TrimSuffix(line, `\`), backslashes%2 == 1
}

// SingleLine is the Continuation of formats in which a backslash is an ordinary character.
func SingleLine(string) (head string, continues bool) { return "", false }

// ParseProperties splits a file's text into its entries, in order, as java.util.Properties.load
// does. It also accepts any Unicode space as indentation. Every line is valid.
func ParseProperties(text string, continuation Continuation) (all []Property) {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
	var entry string
	var start int
	for i, line := range append(lines, "") { // the empty line ends a continued last entry
		line = strings.TrimLeftFunc(line, unicode.IsSpace)
		if entry == "" {
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			start = i + 1
		}
		if head, continues := continuation(line); continues {
			entry += head
			continue
		}
		key, value := splitEntry(entry + line)
		all, entry = append(all, Property{Key: Unescape(key), Raw: value, Line: start}), ""
	}
	return all
}

// splitEntry cuts an entry at its first unescaped "=", ":" or blank.
func splitEntry(entry string) (key, value string) {
	const blanks = " \t\f"
	for i := 0; i < len(entry); i++ {
		if entry[i] == '\\' {
			i++
		} else if strings.IndexByte("=:"+blanks, entry[i]) >= 0 {
			value = strings.TrimLeft(entry[i:], blanks)
			if value != "" && (value[0] == '=' || value[0] == ':') {
				value = strings.TrimLeft(value[1:], blanks)
			}
			return entry[:i], value
		}
	}
	return entry, ""
}

var escapeOrText = regexp.MustCompile(`(?s)\\u[0-9a-fA-F]{4}|\\.|[^\\]+`)

// Unescape resolves Java's backslash escapes. A malformed \u, which Java rejects, becomes "u".
func Unescape(raw string) string {
	if !strings.Contains(raw, `\`) {
		return raw
	}
	var units []uint16
	for _, part := range escapeOrText.FindAllString(raw, -1) {
		text, escaped := strings.CutPrefix(part, `\`)
		if escaped && len(text) == len("u0000") {
			unit, _ := strconv.ParseUint(text[1:], 16, 16) // the pattern has checked it
			units = append(units, uint16(unit))
			continue
		}
		if i := strings.Index("tnrf", text); escaped && i >= 0 {
			text = "\t\n\r\f"[i : i+1]
		}
		units = append(units, utf16.Encode([]rune(text))...)
	}
	return string(utf16.Decode(units))
}
