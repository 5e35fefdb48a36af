package table

import (
	"bytes"
	"encoding/json"
	"regexp"
)

// This file parses a stream or an array of JSON values. It also accepts the near-JSON that
// applications print: single quotes, unquoted keys and trailing commas. encoding/json rejects
// those, and is ten times slower.

const maxDepth = 64 // limits the nesting of objects and arrays

// jsonParser parses a JSON file, with one row per value.
type jsonParser struct {
	*Table
	inArray         bool
	startsWithArray bool
	events          *verifiableParser // nil: the file is not from Kafka's verifiable clients
	wrapper         *regexp.Regexp    // matches the key of the row array in a wrapper object; nil without a wrapper
}

// tryJSON selects a jsonParser if the first lines look like JSON, and reports whether it did.
func (t *Table) tryJSON(lines [][]byte) bool {
	var first []byte
	objects, count := 0, 0
	for _, line := range lines {
		if line = trim(line); isCommentOrBlank(line) {
			continue
		}
		count++
		if first == nil {
			first = line
		}
		if line[0] == '{' && (line[len(line)-1] == '}' || count == 1 && !bytes.ContainsAny(line, "}\t")) {
			objects++
		}
	}
	array := regexp.MustCompile(`^\[\s*($|[]{["']|-?\d+\s*(,|]$|$))`).Match(first)
	if !array && (objects == 0 || objects*2 < count && first[0] != '{') && !bytes.HasPrefix(first, []byte(`{"`)) {
		return false
	}
	if !array && objects*2 < count && first[len(first)-1] == '}' && t.mostLinesHaveLabels(lines) {
		return false // a log that begins with its configuration
	}
	p := &jsonParser{Table: t, startsWithArray: array}
	if isVerifiable(lines) {
		p.events = &verifiableParser{Table: t}
	}
	pos := bytes.Index(t.in.rest, first)
	if !array && first[0] == '{' && p.events == nil {
		if start, key := findWrappedArray(t.in.rest[pos:]); start > 0 {
			t.in.lines = int64(bytes.Count(t.in.rest[:pos+start], []byte("\n")))
			t.in.rest, p.inArray, p.wrapper = t.in.rest[pos+start:], true, regexp.MustCompile(`"`+regexp.QuoteMeta(key)+`"\s*:\s*\[`)
		}
	}
	t.Format, t.parse = "JSON", p.readRow
	return true
}

// findWrappedArray returns where the rows begin in a file like {"messages": [...]}, and the name of
// their array; 0 for other files. If more objects follow, the array must be the first field.
func findWrappedArray(head []byte) (pos int, name string) {
	dec := json.NewDecoder(bytes.NewReader(head))
	multipleValues := dec.Decode(new(json.RawMessage)) == nil && dec.More()
	dec = json.NewDecoder(bytes.NewReader(head))
	for n := 0; !multipleValues || n <= 2; n++ {
		token, err := dec.Token()
		if err != nil {
			break
		}
		if token == json.Delim('[') && name != "headers" && dec.More() {
			if pos = int(dec.InputOffset()); n == 2 && !multipleValues ||
				bytes.HasPrefix(bytes.TrimSpace(head[pos:]), []byte("{")) {
				return pos, name
			}
		}
		name, _ = token.(string)
	}
	return 0, ""
}

// readRow reads the next value.
func (p *jsonParser) readRow() (bool, error) {
	for in := &p.in; len(in.rest) > 0 || in.fill(); {
		p.Line = in.lines + 1
		switch c := in.rest[0]; {
		case c == '\n':
			in.lines++
		case c <= ' ' && p.noise.block != pythonFrame, c == ',':
		case c == '[' && !p.inArray && (p.Format == "JSON array" || p.startsArray()):
			p.inArray, p.Format = true, "JSON array"
		case c == ']' && p.inArray && p.wrapper != nil:
			if err := p.seekNextArray(); err != nil {
				return false, err
			}
			continue
		case c == ']' && p.inArray:
			p.inArray = false
		case c == '{', p.inArray && c != '/' && c != '#':
			p.noise.block = noBlock
			if ok, err := p.parseRow(); ok || err != nil {
				return ok, err
			}
			continue
		default:
			if line, _, _ := in.readLine(); !isCommentOrBlank(line) {
				p.skipLine(line)
			}
			continue
		}
		in.rest = in.rest[1:]
	}
	return false, nil
}

// startsArray reports whether the next bracket opens an array, rather than a line like "[main]
// WARN".
func (p *jsonParser) startsArray() bool {
	rest := bytes.TrimLeft(p.in.rest[1:], " \t\r\n")
	return p.startsWithArray && len(p.Sample) == 0 && p.replayed < 0 &&
		(len(rest) == 0 || bytes.IndexByte([]byte(`{["']-0123456789`), rest[0]) >= 0)
}

// seekNextArray advances to the row array of the next wrapper object. An array with a different key
// is an error.
func (p *jsonParser) seekNextArray() error {
	in := &p.in
	pos := p.wrapper.FindIndex(in.rest)
	for pos == nil && len(in.rest) < MaxRecordSize/2 && in.fill() {
		pos = p.wrapper.FindIndex(in.rest)
	}
	if pos == nil {
		pos = []int{0, len(in.rest)}
		if !in.eof || regexp.MustCompile(`"\s*:\s*\[\s*[^\s\]]`).Match(in.rest) {
			return p.errorf("has more data after a JSON array (extract the message array, for example with jq)")
		}
	}
	in.lines += int64(bytes.Count(in.rest[:pos[1]], []byte("\n")))
	in.rest = in.rest[pos[1]:]
	return nil
}

// parseRow parses the next value into the current row. It returns false if it skipped the value.
func (p *jsonParser) parseRow() (bool, error) {
	if p.events != nil && p.in.rest[0] == '{' {
		if consumed, row, err := p.events.consumeSummaryEvent(); consumed {
			return row, err
		}
	}
	for {
		s := jsonScanner{t: p.Table, b: p.in.rest}
		var ok bool
		switch s.b[0] {
		case '{':
			ok = s.parseObject(&p.root, 0)
		case '[':
			ok = s.parseArray(&p.root, 0)
		default:
			ok = s.parseValue(p.childColumn(&p.root, []byte("value")), 0) && (s.pos < len(s.b) || p.in.eof)
		}
		switch {
		case ok:
			p.in.rest, p.in.lines = s.b[s.pos:], p.in.lines+s.lines
			return true, nil
		case s.pos < len(s.b) && s.lines == 0 && !p.inArray && len(p.Sample) > 0:
			p.skipTornLine()
			return false, nil
		case s.pos < len(s.b):
			p.Line += s.lines
			return false, p.errorf("is not JSON, near %q", s.b[max(0, s.pos-20):min(len(s.b), s.pos+10)])
		}
		clear(p.Row)
		if !p.in.fill() {
			p.in.rest = nil
			p.skipUnparsed() // the file ends inside the value
			return false, nil
		}
	}
}

// skipTornLine skips a line that its writer did not finish. After a restart, the next row may
// follow on the same line, and is kept.
func (p *jsonParser) skipTornLine() {
	in := &p.in
	for bytes.IndexByte(in.rest, '\n') < 0 && in.fill() {
		continue
	}
	line, _, _ := bytes.Cut(in.rest, []byte("\n"))
	start, _, _ := bytes.Cut(line, []byte(":"))
	if next := bytes.Index(line[1:], start); next >= 0 && len(start) > 1 {
		line = line[:1+next]
	}
	in.rest = in.rest[len(line):]
	clear(p.Row)
	p.skipUnparsed()
}

// jsonScanner parses one value into the cells of a row. If a method returns false, pos is at the
// syntax error or at the end of b.
type jsonScanner struct {
	t     *Table
	b     []byte
	pos   int
	lines int64
}

// peek skips white space, and returns the next byte; 0 at the end.
func (s *jsonScanner) peek() byte {
	for ; s.pos < len(s.b); s.pos++ {
		c := s.b[s.pos]
		if c > ' ' {
			return c
		}
		if c == '\n' {
			s.lines++
		}
	}
	return 0
}

// parseObject parses an object into the child columns of parent. If parent is nil, the values are
// discarded.
func (s *jsonScanner) parseObject(parent *Column, depth int) bool {
	var none *Column
	expected := &none
	if parent != nil {
		expected = &parent.firstChildHint
	}
	for s.pos++; s.peek() != '}'; {
		label, ok := s.parseScalar()
		if !ok || s.peek() != ':' {
			return false
		}
		s.pos++
		c := *expected
		if parent != nil && (c == nil || c.Label != string(label)) {
			c = s.t.childColumn(parent, label)
			*expected = c
		}
		if c != nil {
			expected = &c.nextHint
		}
		if !s.parseValue(c, depth) || !s.skipComma('}') {
			return false
		}
	}
	s.pos++
	return true
}

// skipComma consumes the comma after a value. It reports whether it found a comma or the closing
// bracket end.
func (s *jsonScanner) skipComma(end byte) bool {
	c := s.peek()
	if c == ',' {
		s.pos++
	}
	return c == ',' || c == end
}

// parseArray parses the array in column parent. Its items become cells only if the array is a whole
// row, or kcat's headers, in which names and values alternate.
func (s *jsonScanner) parseArray(parent *Column, depth int) bool {
	s.pos++
	for n := 1; s.peek() != ']'; n++ {
		var c *Column
		if parent == &s.t.root {
			c = s.t.positionalColumn(n)
		} else if parent != nil && parent.Label == "headers" && s.peek() == '"' {
			name, ok := s.parseScalar()
			if !ok || !s.skipComma(']') {
				return false
			} else if s.peek() == ']' {
				break
			}
			c = s.t.childColumn(parent, name)
		}
		if !s.parseValue(c, depth) || !s.skipComma(']') {
			return false
		}
	}
	s.pos++
	return true
}

// parseValue parses a value into column c. If c is nil, the value is discarded.
func (s *jsonScanner) parseValue(c *Column, depth int) (ok bool) {
	first, from := s.peek(), s.pos
	var cell []byte
	switch first {
	case '{':
		ok = depth < maxDepth && s.parseObject(c, depth+1)
		cell = s.b[from:s.pos]
	case '[':
		ok = depth < maxDepth && s.parseArray(c, depth+1)
		cell = s.b[from:s.pos]
	default:
		if cell, ok = s.parseScalar(); first == 'n' || first == 'N' && string(cell) == "None" {
			cell = nil
		}
	}
	s.t.setCell(c, cell)
	return ok
}

// parseScalar parses a string, a number or a bare word.
func (s *jsonScanner) parseScalar() (text []byte, ok bool) {
	b, from := s.b, s.pos
	if from == len(b) {
		return nil, false
	}
	quote, i := b[from], from
	if quote != '"' && quote != '\'' {
		for i < len(b) && (b[i]-'0' < 10 || b[i]|' '-'a' < 26 || b[i] == '.' || b[i] == '-' || b[i] == '+' || b[i] == '_') {
			i++
		}
		s.pos = i
		return b[from:i], i > from
	}
	escaped := false
	for i++; i < len(b); i++ {
		switch b[i] {
		case quote:
			s.pos, text = i+1, b[from+1:i]
			if escaped {
				return s.unescape(text), true
			}
			return trim(text), true
		case '\\':
			escaped = true
			i++
		case '\n':
			s.pos = i
			return nil, false
		}
	}
	s.pos = len(b)
	return nil, false
}

// unescape decodes the escape sequences of a string.
func (s *jsonScanner) unescape(text []byte) []byte {
	from := len(s.t.scratch)
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '\\' {
			i++
			if c = text[i]; c-'a' < 26 { // \n, \u00e4
				var decoded string
				if json.Unmarshal(append(append([]byte{'"'}, text...), '"'), &decoded) != nil {
					return text
				}
				return trim([]byte(decoded))
			}
		}
		s.t.scratch = append(s.t.scratch, c)
	}
	return trim(s.t.scratch[from:])
}
