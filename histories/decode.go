package histories

// maxInterned limits the number of distinct strings that a decoder interns. Further strings are
// allocated each time.
const maxInterned = 4096

// arenaSize is the number of messages that are allocated at once. Without an arena, small polls
// would cause most allocations.
const arenaSize = 1024

// decoder decodes history lines. Its fast path interns strings and allocates messages from an
// arena. It never reuses memory that it has returned, so a copy of an Op stays valid. It is not
// safe for concurrent use.
type decoder struct {
	interned   map[string]string
	recent     [64]string // fast cache of interned, indexed by length and last byte
	scratch    []Message
	arena      []Message
	singleLine bool // only one line is decoded, so no arena is needed
}

// DecodeOp decodes one line, with or without its newline. It is strict, and rejects an unknown or
// duplicate key; a missing i, t, type, p or f; a value of the wrong type, including null and
// fractions; and any text after the object. Syntax errors include the byte position. Unlike Read,
// it does not upgrade an op of an older format.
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
	return decodeOpSlow(line, op)
}

// cloneMsgs copies msgs out of a reused buffer. Small slices are allocated from the arena.
func (d *decoder) cloneMsgs(msgs []Message) []Message {
	if len(msgs) > len(d.arena) {
		if len(msgs) > arenaSize/4 || d.singleLine {
			return append([]Message(nil), msgs...)
		}
		d.arena = make([]Message, arenaSize)
	}
	n := copy(d.arena, msgs)
	clone := d.arena[:n:n]
	d.arena = d.arena[n:]
	return clone
}

func (d *decoder) intern(b []byte) string {
	if len(b) == 0 {
		return ""
	}
	recent := &d.recent[(7*len(b)+int(b[len(b)-1]))%len(d.recent)]
	if *recent == string(b) {
		return *recent
	}
	if s, ok := d.interned[string(b)]; ok {
		*recent = s
		return s
	}
	s := string(b)
	if d.interned == nil {
		d.interned = make(map[string]string)
	}
	if len(d.interned) < maxInterned {
		d.interned[s] = s
	}
	return s
}
