package jepsen

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxDepth limits the nesting of values, so that no file can exhaust the stack.
	maxDepth = 500
	// maxSorted is the size of the largest map or set whose items are sorted. Clojure prints larger
	// ones in hash order, so equal ones already have the same text.
	maxSorted = 32
)

// errTruncated is returned when the text ends inside a value.
var errTruncated = errors.New("the text ends inside a value")

// decoder parses EDN (https://github.com/edn-format/edn), Clojure's other printed forms, and JSON.
// It accepts more than these grammars, because the errors in a history can contain anything.
type decoder struct {
	data   []byte
	pos    int
	isJSON bool
	out    []byte // the canonical form of the parsed values
}

// isDelimiter reports whether c ends a number, a keyword or a symbol.
func isDelimiter(c byte) bool {
	switch c {
	case ',', '[', ']', '{', '}', '(', ')', '"', ';':
		return true
	}
	return c <= ' '
}

// isKeyword reports whether text, which begins with a colon, is a single keyword.
func isKeyword(text []byte) bool { return len(text) > 1 && !slices.ContainsFunc(text, isDelimiter) }

func (d *decoder) hasPrefix(prefix string) bool {
	return bytes.HasPrefix(d.data[d.pos:], []byte(prefix))
}

// skipIgnored skips white space, comments, metadata and discarded (#_) values.
func (d *decoder) skipIgnored(depth int) error {
	for d.pos < len(d.data) {
		switch c := d.data[d.pos]; {
		case c <= ' ' || c == ',' || c == ':' && d.isJSON:
			d.pos++
		case c == ';':
			for d.pos < len(d.data) && d.data[d.pos] != '\n' {
				d.pos++
			}
		case c == '^' || c == '#' && d.hasPrefix("#_"):
			d.pos++
			if c == '#' {
				d.pos++
			}
			before := len(d.out)
			if err := d.parseValue(depth + 1); err != nil {
				return err
			}
			d.out = d.out[:before]
		default:
			return nil
		}
	}
	return nil
}

// peek returns the first byte of the next value, or a closing bracket.
func (d *decoder) peek(depth int) (byte, error) {
	if err := d.skipIgnored(depth); err != nil {
		return 0, err
	}
	if d.pos == len(d.data) {
		return 0, errTruncated
	}
	return d.data[d.pos], nil
}

// readToken reads a number, a keyword or a symbol.
func (d *decoder) readToken() []byte {
	start := d.pos
	for d.pos < len(d.data) && !isDelimiter(d.data[d.pos]) {
		d.pos++
	}
	return d.data[start:d.pos]
}

// parseValue appends the next value to d.out.
func (d *decoder) parseValue(depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("values nest deeper than %d", maxDepth)
	}
	c, err := d.peek(depth)
	if err != nil {
		return err
	}
	switch c {
	case '[':
		return d.parseCollection("[", ']', depth)
	case '(':
		return d.parseCollection("[", ')', depth)
	case '{':
		return d.parseCollection("{", '}', depth)
	case ']', ')', '}':
		return fmt.Errorf("%q where a value is expected", c)
	case '"':
		return d.parseString()
	case '#':
		return d.parseDispatch(depth)
	case '\\': // a character, which may be a bracket
		start := d.pos
		d.pos = min(d.pos+2, len(d.data))
		d.readToken()
		d.out = strconv.AppendQuote(d.out, string(d.data[start:d.pos]))
		return nil
	}
	token := d.readToken()
	switch {
	case d.isJSON && string(token) == "null":
		token = []byte(Nil)
	case c == '+' || token[len(token)-1] == 'N': // 1, +1 and 1N are the same
		if n, ok := new(big.Int).SetString(strings.TrimSuffix(string(token), "N"), 10); ok {
			token = n.Append(nil, 10)
		}
	}
	d.out = append(d.out, token...)
	return nil
}

// parseCollection reads a collection, from its opening bracket to its closing one.
func (d *decoder) parseCollection(open string, closing byte, depth int) error {
	start := len(d.out)
	d.out = append(d.out, open...)
	n := 0
	for d.pos++; ; n++ {
		c, err := d.peek(depth)
		if err != nil {
			return err
		}
		if c == closing {
			break
		}
		if n > 0 {
			d.out = append(d.out, ' ')
		}
		if err := d.parseValue(depth + 1); err != nil {
			return err
		}
	}
	d.pos++
	if open == "[" {
		d.out = append(d.out, ']')
		return nil
	}
	d.out = append(d.out, '}')
	const jsonSet = `{"#set" [`
	switch {
	case n == 2 && bytes.HasPrefix(d.out[start:], []byte(jsonSet)):
		d.out = append(append(d.out[:start], "#{"...), d.out[start+len(jsonSet):len(d.out)-1]...)
		d.out[len(d.out)-1] = '}'
	case open == "#{" && 1 < n && n <= maxSorted:
		d.sortCollection(start, open, 1)
	case open == "{" && 2 < n && n <= 2*maxSorted && n%2 == 0:
		d.sortCollection(start, open, 2)
	}
	return nil
}

// sortCollection sorts the collection at d.out[start:]. groupSize is 1 for a set, and 2 for the
// keys and values of a map.
func (d *decoder) sortCollection(start int, open string, groupSize int) {
	var groups []string
	for items := range slices.Chunk(slices.Collect(Value(d.out[start:]).Items()), groupSize) {
		text := string(items[0])
		if len(items) == 2 {
			text += " " + string(items[1])
		}
		groups = append(groups, text)
	}
	slices.Sort(groups)
	d.out = append(d.out[:start], open+strings.Join(groups, " ")+"}"...)
}

// parseString reads a string.
func (d *decoder) parseString() error {
	start, plain := d.pos, true
	for d.pos++; d.pos < len(d.data) && d.data[d.pos] != '"'; d.pos++ {
		c := d.data[d.pos]
		if c == '\\' {
			d.pos++
		}
		plain = plain && c != '\\' && ' ' <= c && c <= '~'
	}
	if d.pos >= len(d.data) {
		d.pos = len(d.data)
		return errTruncated
	}
	d.pos++
	quoted := d.data[start:d.pos]
	if plain && d.isJSON && quoted[1] == ':' && isKeyword(quoted[1:len(quoted)-1]) {
		quoted = quoted[1 : len(quoted)-1] // some converters keep the colon of a keyword
	}
	if plain {
		d.out = append(d.out, quoted...)
		return nil
	}
	text, err := strconv.Unquote(string(quoted))
	if err != nil && json.Unmarshal(quoted, &text) != nil {
		text = strings.ToValidUTF8(string(quoted[1:len(quoted)-1]), "\ufffd") // several lines, or a regular expression
	}
	d.out = strconv.AppendQuote(d.out, text)
	return nil
}

// parseDispatch parses a form that begins with the dispatch character #.
func (d *decoder) parseDispatch(depth int) error {
	switch {
	case d.hasPrefix("#{"):
		d.pos++
		return d.parseCollection("#{", '}', depth)
	case d.hasPrefix("##") || d.hasPrefix("#'"): // a symbolic value such as ##Inf, or a var
		d.out = append(d.out, d.readToken()...)
		return nil
	case d.hasPrefix("#<"): // an object, as old versions of Clojure print it
		start := d.pos
		for open := 0; d.pos < len(d.data); {
			c := d.data[d.pos]
			d.pos++
			switch c {
			case '<':
				open++
			case '>':
				if open--; open == 0 {
					d.out = strconv.AppendQuote(d.out, string(d.data[start:d.pos]))
					return nil
				}
			}
		}
		return errTruncated
	}
	d.readToken() // a tag, the name of a record, or the namespace of a map's keys
	return d.parseValue(depth + 1)
}
