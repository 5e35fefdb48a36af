package histories

import (
	"fmt"
	"math/bits"
	"slices"
)

// maxInterned limits the number of distinct strings that a decoder interns. Further strings are
// allocated each time.
const maxInterned = 4096

// arenaSize is the number of messages that are allocated at once. Without an arena, small polls
// would cause most allocations.
const arenaSize = 1024

// decoder decodes history lines. It interns strings and allocates messages from an arena. It never
// reuses memory that it has returned, so a copy of an Op stays valid. It is not safe for concurrent
// use.
type decoder struct {
	line       []byte
	pos        int
	interned   map[string]string
	recent     [64]string // fast cache of interned, indexed by length and last byte
	scratch    []Message
	arena      []Message
	singleLine bool // only one line is decoded, so no arena is needed
}

// DecodeOp decodes one line, with or without its newline. It is strict, and rejects an unknown or
// duplicate key; a missing i, t, type, p or f; a value of the wrong type, including null and
// fractions; and any text after the object. Syntax errors include the byte position.
func DecodeOp(line []byte) (Op, error) {
	var (
		d  = decoder{singleLine: true}
		op Op
	)
	err := d.decode(line, &op)
	return op, err
}

// decode decodes line into *op. After an error, *op is undefined.
func (d *decoder) decode(line []byte, op *Op) error {
	*op = (Op{})
	if d.decodeOpFast(line, op) {
		return nil
	}
	return d.decodeOpSlow(line, op)
}

// decodeOpSlow is the general path of decode, which accepts every valid line.
func (d *decoder) decodeOpSlow(line []byte, op *Op) error {
	*op = Op{Value: Unset, Offset: Unset, From: Unset, HW: Unset}
	return d.decodeLine(line, 5, []field{
		{"i", &op.Index}, {"t", &op.Time}, {"type", &op.Type},
		{"p", boundedInt{"process", NemesisProcess, &op.Process}}, {"f", &op.F},
		{"node", &op.Node}, {"topic", &op.Topic}, {"part", &op.Part},
		{"producer", boundedInt{"producer", 0, &op.Producer}}, {"seq", &op.Seq}, {"acks", &op.Acks},
		{"key", &op.Key}, {"nth", &op.Nth}, {"value", &op.Value}, {"offset", &op.Offset},
		{"from", &op.From}, {"hw", &op.HW}, {"bytes", &op.Bytes}, {"stamp", &op.Stamp},
		{"start", &op.Start}, {"msgs", &op.Msgs}, {"member", &op.Member}, {"err", &op.Err},
		{"code", (*string)(&op.Code)}, {"fault", &op.Fault}, {"effect", &op.Effect}, {"event", &op.Event},
		{"txn", &op.Txn}, {"transactor", &op.Transactor}, {"read_committed", &op.ReadCommitted},
		{"lso", &op.LSO}, {"next", &op.Next}, {"excerpts", &op.Excerpts},
	})
}

// field is a JSON key and the destination of its value. See decodeValue for the supported types.
type field struct {
	key string
	dst any
}

// decodeLine decodes a line that consists of one object. The keys of fields[:required] must be
// present.
func (d *decoder) decodeLine(line []byte, required int, fields []field) error {
	d.line, d.pos = line, 0
	d.skipSpace()
	seen, err := d.decodeFields(fields, false)
	if err != nil {
		return err
	}
	d.skipSpace()
	if d.pos < len(d.line) {
		return d.errorf("text after the object")
	}
	if i := bits.TrailingZeros64(^seen); i < required {
		return fmt.Errorf("missing key %q", fields[i].key)
	}
	return nil
}

// decodeObject is like decodeLine, for a nested object.
func (d *decoder) decodeObject(required int, fields []field) error {
	if d.peek() != '{' {
		return d.errorf("want an object")
	}
	seen, err := d.decodeFields(fields, true)
	if i := bits.TrailingZeros64(^seen); err == nil && i < required {
		return d.errorf("missing key %q", fields[i].key)
	}
	return err
}

// decodeFields decodes an object, and rejects duplicate keys and keys that are not in fields. It
// returns a bit mask of the fields that were present. An error in a nested object includes its key
// path.
func (d *decoder) decodeFields(fields []field, nested bool) (seen uint64, err error) {
	err = d.decodeList('{', '}', true, func() error {
		key, err := d.decodeRawString()
		if err != nil {
			return err
		}
		var dst any
		switch i := slices.IndexFunc(fields, func(f field) bool { return f.key == string(key) }); {
		case i >= 0 && seen&(1<<i) != 0:
			return d.errorf("duplicate key %q", key)
		case i >= 0:
			dst, seen = fields[i].dst, seen|1<<i
		case !nested:
			return d.errorf("unknown key %q", key)
		}
		if err := d.expectSeparator(':'); err != nil {
			return err
		}
		if err := d.decodeValue(dst); err != nil {
			return fmt.Errorf("key %q: %w", key, err)
		}
		return nil
	})
	return seen, err
}

// decodeList decodes comma-separated items between the brackets begin and end.
func (d *decoder) decodeList(begin, end byte, mayBeEmpty bool, decodeItem func() error) error {
	if err := d.expect(begin); err != nil {
		return err
	}
	d.skipSpace()
	if mayBeEmpty && d.peek() == end {
		return d.expect(end)
	}
	for {
		if err := decodeItem(); err != nil {
			return err
		}
		d.skipSpace()
		if d.peek() == end {
			return d.expect(end)
		}
		if err := d.expectSeparator(','); err != nil {
			return err
		}
	}
}

func (d *decoder) errorf(format string, args ...any) error {
	return fmt.Errorf("byte %d: %s", d.pos+1, fmt.Sprintf(format, args...))
}

func (d *decoder) skipSpace() {
	for c := d.peek(); c == ' ' || c == '\t' || c == '\r' || c == '\n'; c = d.peek() {
		d.pos++
	}
}

// peek returns the next byte, or 0 at the end of the line.
func (d *decoder) peek() byte {
	if d.pos < len(d.line) {
		return d.line[d.pos]
	}
	return 0
}

// expect consumes the next byte, which must be c.
func (d *decoder) expect(c byte) error {
	switch {
	case d.pos >= len(d.line):
		return d.errorf("the line ends where %q is expected", c)
	case d.line[d.pos] != c:
		return d.errorf("%q where %q is expected", d.line[d.pos], c)
	}
	d.pos++
	return nil
}

// expectSeparator is like expect, but also skips the white space around c.
func (d *decoder) expectSeparator(c byte) error {
	d.skipSpace()
	defer d.skipSpace()
	return d.expect(c)
}
