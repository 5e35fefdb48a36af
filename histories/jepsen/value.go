package jepsen

import (
	"errors"
	"iter"
	"strconv"
	"strings"
)

// Value is a value of EDN or JSON, as EDN in one spelling: equal values are equal strings. One
// space separates items, a list is a vector, and tags are left out. The empty Value is none.
type Value string

// Nil is EDN's nil and JSON's null.
const Nil Value = "nil"

// ParseValue reads one value in EDN.
func ParseValue(text string) (Value, error) {
	d := decoder{data: []byte(text)}
	if err := d.value(0); err != nil {
		return "", err
	}
	v := Value(d.out)
	if err := d.space(0); err != nil || d.at < len(d.data) {
		return "", errors.New("more than one value")
	}
	return v, nil
}

// IsList reports whether v is a vector, a list or a set.
func (v Value) IsList() bool { return v != "" && (v[0] == '[' || strings.HasPrefix(string(v), "#{")) }

// IsMap reports whether v is a map.
func (v Value) IsMap() bool { return v != "" && v[0] == '{' }

// Items iterates over the items of a list, or over the keys and values of a map in turn. Other
// values have none.
func (v Value) Items() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		if !v.IsList() && !v.IsMap() {
			return
		}
		rest := strings.TrimPrefix(string(v), "#")
		for rest = rest[1 : len(rest)-1]; rest != ""; {
			n := firstItem(rest)
			if !yield(Value(rest[:n])) {
				return
			}
			rest = rest[min(n+1, len(rest)):]
		}
	}
}

// firstItem returns the length of the first of some items.
func firstItem(items string) int {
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

// Pair returns the items of a vector of two.
func (v Value) Pair() (a, b Value, ok bool) {
	if v == "" || v[0] != '[' {
		return "", "", false
	}
	items := string(v[1 : len(v)-1])
	n := firstItem(items)
	if n == len(items) || firstItem(items[n+1:]) != len(items)-n-1 {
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

// Get returns what a map has under a keyword or a string; empty if it has nothing there.
func (v Value) Get(name string) Value {
	for key, value := range v.Entries() {
		if key.Text() == name {
			return value
		}
	}
	return ""
}

// Text returns the name of a keyword, the content of a string, and else v itself. JSON has strings
// where EDN has keywords, or numbers as the keys of a map. Text makes them the same.
func (v Value) Text() string {
	if strings.HasPrefix(string(v), `"`) {
		text, _ := strconv.Unquote(string(v)) // the decoder has quoted it
		return text
	}
	return strings.TrimPrefix(string(v), ":")
}

// Int returns the whole number that v is.
func (v Value) Int() (int64, bool) {
	if v == "" { // often, and an error takes long to make
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSuffix(string(v), "M"), ".0"), 10, 64)
	return n, err == nil
}

// Short returns v for a sentence: the end of a long value is left out.
func (v Value) Short() string {
	const most = 60
	if len(v) <= most {
		return string(v)
	}
	return strings.ToValidUTF8(string(v[:most]), "") + "..."
}
