package histories

import (
	"fmt"
	"math/bits"
)

// maxInterned bounds how many different texts a decoder remembers to share; beyond it each text is
// its own string.
const maxInterned = 4096

// arenaMsgs is how many messages are allocated at once. Polls of a few messages would otherwise be
// most allocations.
const arenaMsgs = 1024

// Fields of a line, as bits, to find duplicates and what is missing.
const (
	hasIndex = 1 << iota
	hasTime
	hasType
	hasProcess
	hasF
	hasNode
	hasTopic
	hasPart
	hasProducer
	hasSeq
	hasAcks
	hasKey
	hasNth
	hasValue
	hasOffset
	hasFrom
	hasHW
	hasBytes
	hasStamp
	hasStart
	hasMsgs
	hasErr
	hasFault
	hasEffect
	hasEvent

	required = hasIndex | hasTime | hasType | hasProcess | hasF
)

// decoder decodes lines. It shares equal texts and allocates messages in chunks; what it hands out
// is never reused, so that a copy of an Op stays valid. It is not for concurrent use.
type decoder struct {
	line    []byte
	at      int
	texts   map[string]string
	recent  [64]string // some of texts, by their length and last byte: faster than the map
	scratch []Message
	arena   []Message
}

// DecodeOp decodes one line, with or without its newline. It is strict. These are errors, and name
// the byte position: an unknown or duplicate key; a missing i, t, type, p or f; a value of another
// type, null and fractions included; anything after the object.
func DecodeOp(line []byte) (Op, error) {
	var (
		d  decoder
		op Op
	)
	err := d.decode(line, &op)
	return op, err
}

// decode sets *op to what line says. On an error *op is undefined.
func (d *decoder) decode(line []byte, op *Op) error {
	if *op = (Op{}); d.plainOp(line, op) {
		return nil
	}
	return d.anyOp(line, op)
}

// anyOp is decode without the shortcut.
func (d *decoder) anyOp(line []byte, op *Op) error {
	d.line, d.at = line, 0
	*op = Op{Value: Unset, Offset: Unset, From: Unset, HW: Unset}
	seen := 0
	d.space()
	if err := d.expect('{'); err != nil {
		return err
	}
	for first := true; ; first = false {
		d.space()
		if first && d.peek() == '}' {
			d.at++
			break
		}
		if err := d.member(op, &seen); err != nil {
			return err
		}
		d.space()
		if d.peek() == '}' {
			d.at++
			break
		}
		if err := d.expect(','); err != nil {
			return err
		}
	}
	d.space()
	if d.at < len(d.line) {
		return d.errorf("text after the object")
	}
	if missing := required &^ seen; missing != 0 {
		return fmt.Errorf("missing key %q", missingName(missing))
	}
	return nil
}

// member decodes `"key":value` into op.
func (d *decoder) member(op *Op, seen *int) error {
	key, err := d.rawString()
	if err != nil {
		return err
	}
	field := fieldOf(key)
	if field == 0 {
		return d.errorf("unknown key %q", key)
	}
	if *seen&field != 0 {
		return d.errorf("duplicate key %q", key)
	}
	*seen |= field
	d.space()
	if err := d.expect(':'); err != nil {
		return err
	}
	d.space()
	if err := d.value(field, op); err != nil {
		return fmt.Errorf("key %q: %w", key, err)
	}
	return nil
}

// value decodes the value of one field.
func (d *decoder) value(field int, op *Op) (err error) {
	if n := number(field, op); n != nil {
		*n, err = d.integer()
		return err
	}
	if s := text(field, op); s != nil {
		*s, err = d.text()
		return err
	}
	switch field {
	case hasType:
		op.Type, err = d.opType()
	case hasProcess:
		op.Process, err = d.process()
	case hasPart:
		op.Part, err = d.part()
	case hasProducer:
		op.Producer, err = d.producer()
	case hasMsgs:
		op.Msgs, err = d.msgs()
	case hasEvent:
		op.Event, err = d.event()
	}
	return err
}

// number returns where a field of 64 bits belongs; nil for any other.
func number(field int, op *Op) *int64 {
	switch field {
	case hasIndex:
		return &op.Index
	case hasTime:
		return &op.Time
	case hasSeq:
		return &op.Seq
	case hasKey:
		return &op.Key
	case hasNth:
		return &op.Nth
	case hasValue:
		return &op.Value
	case hasOffset:
		return &op.Offset
	case hasFrom:
		return &op.From
	case hasHW:
		return &op.HW
	case hasBytes:
		return &op.Bytes
	case hasStamp:
		return &op.Stamp
	case hasStart:
		return &op.Start
	}
	return nil
}

// text returns where a text belongs; nil for any other field.
func text(field int, op *Op) *string {
	switch field {
	case hasF:
		return &op.F
	case hasNode:
		return &op.Node
	case hasTopic:
		return &op.Topic
	case hasAcks:
		return &op.Acks
	case hasErr:
		return &op.Err
	case hasFault:
		return &op.Fault
	case hasEffect:
		return &op.Effect
	}
	return nil
}

// requiredNames are the keys of the required fields, in the order of their bits.
var requiredNames = [...]string{"i", "t", "type", "p", "f"}

// missingName returns the key of the first of the missing required fields.
func missingName(missing int) string { return requiredNames[bits.TrailingZeros(uint(missing))] }

// fieldOf returns the field that key names, 0 for none. A switch, as this is a third of all
// decoding otherwise.
func fieldOf(key []byte) int {
	switch string(key) {
	case "i":
		return hasIndex
	case "t":
		return hasTime
	case "type":
		return hasType
	case "p":
		return hasProcess
	case "f":
		return hasF
	case "node":
		return hasNode
	case "part":
		return hasPart
	case "topic":
		return hasTopic
	case "producer":
		return hasProducer
	case "seq":
		return hasSeq
	case "acks":
		return hasAcks
	case "key":
		return hasKey
	case "nth":
		return hasNth
	case "bytes":
		return hasBytes
	case "stamp":
		return hasStamp
	case "start":
		return hasStart
	case "value":
		return hasValue
	case "offset":
		return hasOffset
	case "from":
		return hasFrom
	case "hw":
		return hasHW
	case "msgs":
		return hasMsgs
	case "err":
		return hasErr
	case "fault":
		return hasFault
	case "effect":
		return hasEffect
	case "event":
		return hasEvent
	}
	return 0
}

func (d *decoder) errorf(format string, args ...any) error {
	return fmt.Errorf("byte %d: %s", d.at+1, fmt.Sprintf(format, args...))
}

func (d *decoder) space() {
	if d.at < len(d.line) && d.line[d.at] > ' ' {
		return // nearly always: the encoder writes none
	}
	for d.at < len(d.line) {
		switch d.line[d.at] {
		case ' ', '\t', '\r', '\n':
			d.at++
		default:
			return
		}
	}
}

// peek returns the next byte, 0 at the end.
func (d *decoder) peek() byte {
	if d.at < len(d.line) {
		return d.line[d.at]
	}
	return 0
}

// expect skips the byte c, which has to come next.
func (d *decoder) expect(c byte) error {
	if d.peek() != c {
		return d.unexpected(c)
	}
	d.at++
	return nil
}

func (d *decoder) unexpected(want byte) error {
	if d.at >= len(d.line) {
		return d.errorf("the line ends where %q is expected", want)
	}
	return d.errorf("%q where %q is expected", d.line[d.at], want)
}
