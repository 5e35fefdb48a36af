package jepsen

import (
	"errors"
	"iter"
	"strconv"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

// Value is an EDN or JSON value in canonical EDN form, so that equal values are equal strings. One
// space separates items, a list becomes a vector, and tags are omitted. The empty Value means
// "absent".
type Value string

// Nil is EDN's nil and JSON's null.
const Nil Value = "nil"

// ParseValue reads one value in EDN.
func ParseValue(text string) (Value, error) {
	d := decoder{data: []byte(text)}
	if err := d.parseValue(0); err != nil {
		return "", err
	}
	v := Value(d.out)
	if err := d.skipIgnored(0); err != nil || d.pos < len(d.data) {
		return "", errors.New("more than one value")
	}
	return v, nil
}

// IsList reports whether v is a vector, a list or a set.
func (v Value) IsList() bool { return v != "" && (v[0] == '[' || strings.HasPrefix(string(v), "#{")) }

// IsMap reports whether v is a map.
func (v Value) IsMap() bool { return v != "" && v[0] == '{' }

// Items iterates over the items of a list, or over the alternating keys and values of a map. Other
// values have no items.
func (v Value) Items() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		if !v.IsList() && !v.IsMap() {
			return
		}
		rest := strings.TrimPrefix(string(v), "#")
		for rest = rest[1 : len(rest)-1]; rest != ""; {
			n := firstItemLen(rest)
			if !yield(Value(rest[:n])) {
				return
			}
			rest = rest[min(n+1, len(rest)):]
		}
	}
}

// firstItemLen returns the length of the first item in a space-separated sequence.
func firstItemLen(items string) int {
	depth, quoted := 0, false
	for i := 0; i < len(items); i++ {
		switch c := items[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		case c == ' ' && depth == 0:
			return i
		}
	}
	return len(items)
}

// Pair returns the items of a two-element vector.
func (v Value) Pair() (a, b Value, ok bool) {
	if v == "" || v[0] != '[' {
		return "", "", false
	}
	items := string(v[1 : len(v)-1])
	n := firstItemLen(items)
	if n == len(items) || firstItemLen(items[n+1:]) != len(items)-n-1 {
		return "", "", false
	}
	return Value(items[:n]), Value(items[n+1:]), true
}

// Entries iterates over a map.
func (v Value) Entries() iter.Seq2[Value, Value] {
	return func(yield func(key, value Value) bool) {
		var key Value
		for item := range v.Items() {
			switch {
			case key == "":
				key = item
			case !yield(key, item):
				return
			default:
				key = ""
			}
		}
	}
}

// Get looks up a keyword or string key in a map. It returns the empty Value if the key is absent.
func (v Value) Get(name string) Value {
	for key, value := range v.Entries() {
		if key.Text() == name {
			return value
		}
	}
	return ""
}

// Text returns the name of a keyword, the content of a string, or else v itself. It hides a
// difference between the formats: JSON has strings where EDN has keywords or numeric map keys.
func (v Value) Text() string {
	if strings.HasPrefix(string(v), `"`) {
		text, _ := strconv.Unquote(string(v)) // the decoder has quoted it
		return text
	}
	return strings.TrimPrefix(string(v), ":")
}

// Int parses v as an integer, and reports whether it is one.
func (v Value) Int() (int64, bool) {
	if v == "" { // a common case, and creating a parse error is slow
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSuffix(string(v), "M"), ".0"), 10, 64)
	return n, err == nil
}

// Short returns v, truncated for use in a message.
func (v Value) Short() string { return text.Shorten(string(v), 60) }
