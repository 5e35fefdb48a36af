// Package jepsen imports and exports histories in the formats of Jepsen (https://jepsen.io). It
// reads EDN, the equivalent JSON, Jepsen's log lines and history.txt. Porcupine's test data uses
// these formats too.
//
// It does not interpret operations: package models checks them.
package jepsen

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/text/encoding"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/textfile"
)

// ErrNoHistory is returned for a file that contains no Jepsen op.
var ErrNoHistory = errors.New("not a Jepsen history (want ops with a type and an f, in EDN or JSON, or Jepsen log lines)")

// Never is the Return of an indeterminate op, which may still take effect.
const Never = math.MaxInt

// Place is the location of an invocation or a completion in a file. The zero Place means that there
// is none.
type Place struct {
	Index int64 // its :index, or else its position among the ops of the file, from 0
	Line  int   // from 1
}

// Op is one operation of a client: an invocation with its completion.
type Op struct {
	F       string
	Type    histories.Type // OK, Fail or Info; an op that never completed is Info
	Process Value
	Key     Value // its :key, if it has one
	In, Out Value // the values of the invocation and of the completion; Nil for none
	Error   Value // the :error of a fail completion, if it has one
	// Mismatch marks an ok cas that changed nothing, because it found another value than the expected
	// one. Read never sets it: a :fail does not say why an operation had no effect.
	Mismatch bool
	// More is a map of the other fields that a checker needs: see isExtraField.
	More Value
	// Call and Return are unique positions in the file, which is in real-time order. The :time
	// fields are ignored, because Jepsen's threads read the clock before they write.
	Call, Return int
	Invoke, Done Place
}

// Last returns the location of op's completion, or of its invocation if it never completed.
func (op *Op) Last() Place { return cmp.Or(op.Done, op.Invoke) }

// String returns op in one line: its process, function, value and result.
func (op *Op) String() string {
	text := op.F
	if op.Process != "" {
		text = "process " + op.Process.Short() + " " + text
	}
	if op.In != Nil {
		text += " " + op.In.Short()
	}
	if op.Done.Line == 0 {
		return text + ": never completed"
	}
	text += ": " + op.Type.String()
	if op.Out != op.In {
		text += " " + op.Out.Short()
	}
	return text
}

// History is a parsed Jepsen history.
type History struct {
	Format  string   // the display name of the file format
	Ops     []Op     // in invocation order
	Nemesis int      // the number of nemesis ops, which are omitted from Ops
	Notes   []string // warnings about the file
	// TruncatedLine is the number of the last line if the file ends inside its op, and 0 otherwise.
	TruncatedLine int
	// Abridged is set for the text formats, which omit the fields of Op.More.
	Abridged bool
}

// event is an invocation or a completion.
type event struct {
	typ, f, process, value, key, index, more, err Value
	hasAssayField                                 bool // it has a field of assay's own format
}

// reader parses events, and pairs invocations with completions.
type reader struct {
	decoder
	h          History
	open       map[Value]int // the pending op of each process, as an index into h.Ops
	interned   map[string]Value
	eventCount int
	lastIndex  int64 // the :index of the previous event
	line       int   // the line number at byte linePos
	linePos    int
	// orphans counts the completions without an invocation. firstUnorderedLine is the first line
	// whose :index is lower than the previous one.
	orphans, firstUnorderedLine int
}

// Read parses a history, which may be gzip-compressed. enc is its encoding if it has no byte order
// mark; nil means UTF-8. The error is a *histories.LineError if one line caused it. A truncated last
// op only sets TruncatedLine, unless the ops are in a vector.
func Read(file []byte, enc encoding.Encoding) (*History, error) {
	data, err := normalizeText(file, enc)
	if err != nil {
		return nil, err
	}
	r := &reader{decoder: decoder{data: data}, open: make(map[Value]int), interned: make(map[string]Value), line: 1}
	const shortestOp = 64 // bytes of an invocation and its completion
	r.h.Ops = make([]Op, 0, min(bytes.Count(data, []byte("invoke")), len(data)/shortestOp))
	if r.skipIgnored(0) == nil && regexp.MustCompile(`^(#[^\s{]*\s*)?([\[(]\s*([\])#;^]|$)|[\[(]?\s*\{)`).Match(data[r.pos:]) {
		err = r.readMaps()
	} else {
		err = r.readLogLines()
	}
	switch {
	case errors.Is(err, ErrNoHistory):
		return nil, err
	case err != nil:
		return nil, &histories.LineError{Line: int64(r.lineAt(r.pos)), Err: err}
	}
	if r.orphans > 0 {
		r.addNote("completions without an invocation, treated as invoked before the history starts: %d", r.orphans)
		r.moveOrphansToFront()
	}
	if r.firstUnorderedLine > 0 {
		r.addNote("the indexes decrease at line %d: using line order instead", r.firstUnorderedLine)
	}
	return &r.h, nil
}

// normalizeText returns a file's decompressed text in UTF-8, without a byte order mark.
func normalizeText(data []byte, enc encoding.Encoding) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\x1f\x8b")) {
		z, err := gzip.NewReader(bytes.NewReader(data))
		if err == nil {
			data, err = io.ReadAll(z)
		}
		if err != nil {
			return nil, fmt.Errorf("decompressing the gzip file: %w", err)
		}
	}
	data = textfile.Decode(data, enc)
	if bytes.Count(data[:min(len(data), 2)], []byte{0}) == 1 {
		return nil, fmt.Errorf("it %w, and looks like UTF-16 without a byte order mark: "+
			"use --encoding utf-16le or utf-16be", textfile.ErrInvalid)
	}
	if bytes.IndexByte(data, '\n') < 0 {
		data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	}
	return data, nil
}

func (r *reader) addNote(format string, args ...any) {
	r.h.Notes = append(r.h.Notes, fmt.Sprintf(format, args...))
}

// lineAt returns the line number of the byte at pos, which must not decrease between calls.
func (r *reader) lineAt(pos int) int {
	r.line += bytes.Count(r.data[r.linePos:pos], []byte("\n"))
	r.linePos = pos
	return r.line
}

// readMaps reads ops that are EDN maps or JSON objects, either at the top level or in a vector or
// list.
func (r *reader) readMaps() error {
	r.h.Format = "EDN"
	if r.isJSON = regexp.MustCompile(`^\[?\s*\{\s*"`).Match(r.data[r.pos:]); r.isJSON {
		r.h.Format = "JSON"
	}
	inList := false
	for {
		c, err := r.peek(0)
		switch {
		case errors.Is(err, errTruncated) && inList:
			return errors.New("the file is truncated: its list of ops is not closed")
		case errors.Is(err, errTruncated):
			return nil
		case err != nil:
			return err
		case c == '#':
			r.readToken() // the tag of a record
		case (c == '[' || c == '(') && !inList, (c == ']' || c == ')') && inList:
			inList = !inList
			r.pos++
		case c != '{':
			return fmt.Errorf("%.20q where an op is expected", r.data[r.pos:])
		default:
			if err := r.readOp(inList); err != nil {
				return err
			}
		}
	}
}

// readOp reads one map. After an error, r.pos is the start of the map.
func (r *reader) readOp(inList bool) error {
	start := r.pos
	e, err := r.readFields()
	switch {
	case errors.Is(err, errTruncated) && !inList && r.eventCount > 0 &&
		!bytes.Contains(bytes.TrimSpace(r.data[start:]), []byte("\n")):
		r.h.TruncatedLine = r.lineAt(start)
		return nil
	case err == nil && r.eventCount == 0 && (e.typ == "" && e.f == "" || e.hasAssayField && e.process == ""):
		return ErrNoHistory
	case err == nil:
		err = r.addEvent(&e, r.lineAt(start))
	}
	if err != nil {
		r.pos = start
	}
	return err
}

// isExtraField reports whether Op.More keeps a field.
func isExtraField(name []byte) bool {
	switch string(name) {
	case "seek-to-beginning?", "rebalance-log", "final?", "from", "next", "start", "end":
		return true
	}
	return false
}

// readFields reads the fields of an op.
func (r *reader) readFields() (e event, err error) {
	var more []byte
	ignored := false // whether the previous field was ignored
	for r.pos++; ; {
		c, err := r.peek(0)
		if err != nil {
			return e, err
		}
		if c == '}' {
			r.pos++
			if more != nil {
				e.more = Value("{" + string(more[1:]) + "}")
			}
			return e, nil
		}
		r.out = r.out[:0]
		if err := r.parseValue(1); err != nil {
			return e, err
		}
		n := len(r.out)
		if c != ':' && c != '"' {
			if ignored { // Clojure does not escape spaces in a keyword
				continue
			}
			return e, fmt.Errorf("%s where a field name is expected", Value(r.out).Short())
		}
		if err := r.parseValue(1); err != nil {
			return e, err
		}
		name := bytes.Trim(r.out[:n], `:"`)
		if slash := bytes.IndexByte(name, '/'); slash >= 0 && bytes.HasPrefix(name, []byte("jepsen")) {
			name = name[slash+1:] // in other namespaces, such as :error/type, a name means something else
		}
		if ignored = !r.setField(&e, name, r.out[n:]); ignored && isExtraField(name) {
			more = fmt.Appendf(more, " :%s %s", name, r.out[n:])
		}
	}
}

// setField sets the named field of e. It returns false for a field that the caller should treat as
// ignored.
func (r *reader) setField(e *event, name, value []byte) bool {
	switch string(name) {
	case "type":
		e.typ = r.intern(value)
	case "f":
		e.f = r.intern(value)
	case "process":
		e.process = r.intern(value)
	case "key":
		e.key = r.intern(value)
	case "value":
		e.value = Value(value)
	case "index":
		e.index = Value(value)
	case "error":
		e.err = Value(value)
		return false // it may be a keyword with spaces, whose other words must be skipped
	case "i", "p":
		e.hasAssayField = r.isJSON
	default:
		return false
	}
	return true
}

// intern returns a shared copy of a value that occurs in many ops.
func (r *reader) intern(text []byte) Value {
	v, ok := r.interned[string(text)]
	if !ok {
		v = Value(text)
		r.interned[string(v)] = v
	}
	return v
}

// readLogLines reads Jepsen's log or history.txt. An op is a process, a type, a function, a value
// and perhaps an error. In the log it follows a logger's prefix, and other lines are between the
// ops.
func (r *reader) readLogLines() error {
	r.h.Format, r.h.Abridged = "Jepsen's log", true
	prefix := regexp.MustCompile(`jepsen\.(util|print|generator\.interpreter)(:| -)? `)
	if bytes.Contains(r.data, []byte("\x1b[")) { // ANSI color codes
		r.data = regexp.MustCompile("\x1b\\[[0-9;]*m").ReplaceAll(r.data, nil)
	}
	r.pos = 0
	pos, sawLoggerPrefix, testEnded := 0, false, false
	for line := range bytes.Lines(r.data) {
		start, rest := pos, line
		pos += len(line)
		testEnded = testEnded || sawLoggerPrefix && bytes.Contains(line, []byte("jepsen.core")) &&
			bytes.Contains(line, []byte("Analyzing"))
		if end := prefix.FindIndex(line); end != nil && isOpLine(line[end[1]:]) {
			rest, sawLoggerPrefix = line[end[1]:], true
		} else if sawLoggerPrefix || !isOpLine(line) { // the results at the end of a log quote ops
			continue
		}
		r.pos = start
		if testEnded {
			return errors.New("a second test begins: put each test in a separate file")
		}
		d := decoder{data: rest}
		var parts [4]Value
		var err error
		for i := 0; i < len(parts) && err == nil; i++ {
			d.out = d.out[:0]
			if err = d.parseValue(0); err == nil {
				parts[i] = Value(d.out)
			}
		}
		if err != nil && !bytes.HasSuffix(line, []byte("\n")) && r.eventCount > 0 {
			r.h.TruncatedLine = r.lineAt(start)
			break
		} else if err != nil && !isNemesis(parts[0]) {
			return fmt.Errorf("the op cannot be read: %w", err)
		}
		e := event{process: parts[0], typ: parts[1], f: parts[2], value: parts[3]}
		if err == nil && e.typ == ":fail" {
			e.err = parseLoggedError(string(bytes.TrimSpace(rest[d.pos:])))
		}
		if err := r.addEvent(&e, r.lineAt(start)); err != nil {
			return err
		}
	}
	if r.eventCount == 0 {
		return ErrNoHistory
	}
	return nil
}

// parseLoggedError reads the last column of a text history, in which strings have no quotes.
func parseLoggedError(text string) Value {
	if v, err := ParseValue(text); err == nil || text == "" {
		return v
	}
	return Value(strconv.Quote(text))
}

// isOpLine reports whether the second word of a line is the type of an op.
func isOpLine(line []byte) bool {
	n := 0
	for word := range bytes.FieldsSeq(line) {
		if n++; n == 2 {
			_, err := histories.ParseType(strings.TrimPrefix(string(word), ":"))
			return err == nil && word[0] == ':'
		}
	}
	return false
}

func isNemesis(process Value) bool { return process.Text() == "nemesis" || process == "-1" }

// addEvent adds an event to the op of its process.
func (r *reader) addEvent(e *event, line int) error {
	place := Place{Index: int64(r.eventCount), Line: line}
	if n, ok := e.index.Int(); ok {
		if n < r.lastIndex && r.firstUnorderedLine == 0 {
			r.firstUnorderedLine = line
		}
		place.Index, r.lastIndex = n, n
	}
	r.eventCount++
	process, value := cmp.Or(e.process, e.f, Nil), cmp.Or(e.value, Nil) // without :process, events are paired by :f
	i, open := r.open[process]
	if isNemesis(e.process) || !open && strings.HasPrefix(string(e.process), ":") && e.typ == ":info" {
		r.h.Nemesis++
		return nil
	}
	for _, v := range [...]Value{process, e.f, e.key, value} {
		if !textfile.IsValid([]byte(v)) {
			return fmt.Errorf("%q %w (name the file's encoding with --encoding)", v.Short(), textfile.ErrInvalid)
		}
	}
	typ, err := histories.ParseType(e.typ.Text())
	if err != nil || typ == histories.Weak {
		return fmt.Errorf("unknown op type %q (want invoke, ok, fail or info)", e.typ.Text())
	}
	if e.f == "" && strings.HasPrefix(string(e.value), "[[") {
		e.f = ":txn" // Elle needs no function
	} else if e.f == "" {
		return errors.New("an op without a function (want :f)")
	}
	if typ == histories.Invoke || !open {
		i = len(r.h.Ops)
		r.h.Ops = append(r.h.Ops, Op{
			F: e.f.Text(), Type: histories.Info, Process: e.process, Key: e.key,
			In: value, Out: Nil, More: e.more, Call: r.eventCount, Return: Never,
		})
	}
	op := &r.h.Ops[i]
	switch {
	case typ == histories.Invoke:
		op.Invoke, r.open[process] = place, i
		return nil
	case !open:
		r.orphans++
	case op.F != e.f.Text():
		return fmt.Errorf("process %s completes %q, but it invoked %q in line %d", process, e.f.Text(), op.F, op.Invoke.Line)
	}
	delete(r.open, process)
	op.Type, op.Out, op.Done, op.More = typ, value, place, cmp.Or(e.more, op.More)
	if typ == histories.Fail {
		op.Error = e.err
	}
	if typ != histories.Info {
		op.Return = r.eventCount
	}
	return nil
}

// moveOrphansToFront moves the ops without an invocation to the start, because they may have begun
// at any earlier time.
func (r *reader) moveOrphansToFront() {
	var orphans, others []Op
	for _, op := range r.h.Ops {
		if op.Invoke.Line == 0 {
			op.Call = len(orphans) - r.orphans
			orphans = append(orphans, op)
		} else {
			others = append(others, op)
		}
	}
	r.h.Ops = append(orphans, others...)
}
