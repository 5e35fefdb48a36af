package histories

import (
	"encoding/binary"
	"math"
	"math/bits"

	"encoding/json/jsontext"
)

// fastParser is the decoder's fast path, which handles nearly all lines of a run: those with the
// encoder's key order and no string escapes. It reports no errors. Any other line falls back to the
// slow path, which defines the format.
type fastParser struct {
	d    *decoder
	rest []byte // the unparsed input; nil if the line needs the slow path
}

// decodeOpFast decodes a line into op, which must be zero. If it returns false, op is undefined and
// the line needs the slow path.
func (d *decoder) decodeOpFast(line []byte, op *Op) bool {
	p := fastParser{d, line}
	op.Index, op.Time = p.requiredInt(`{"i":`), p.requiredInt(`,"t":`)
	op.Type = parseType(p.optionalBytes(`,"type":"`))
	process := p.requiredInt(`,"p":`)
	op.F, op.Node, op.Topic = p.optionalString(`,"f":"`), p.optionalString(`,"node":"`), p.optionalString(`,"topic":"`)
	part, producer := p.optionalInt(`,"part":`, 0), p.optionalInt(`,"producer":`, 0)
	op.Seq, op.Acks = p.optionalInt(`,"seq":`, 0), p.optionalString(`,"acks":"`)
	op.Key, op.Nth = p.optionalInt(`,"key":`, 0), p.optionalInt(`,"nth":`, 0)
	op.Value, op.Offset = p.optionalInt(`,"value":`, Unset), p.optionalInt(`,"offset":`, Unset)
	op.From, op.HW = p.optionalInt(`,"from":`, Unset), p.optionalInt(`,"hw":`, Unset)
	op.Bytes, op.Stamp, op.Start = p.optionalInt(`,"bytes":`, 0), p.optionalInt(`,"stamp":`, 0), p.optionalInt(`,"start":`, 0)
	if p.consumeKey(`,"msgs":[`) {
		op.Msgs = p.parseMsgs()
	}
	op.Member = p.optionalMember()
	p.parseTxn(op)
	if op.Err = p.optionalString(`,"err":"`); op.Err != "" {
		op.Code = Code(p.optionalString(`,"code":"`))
	}
	op.Process, op.Part, op.Producer = int(process), int32(part), int(producer)
	inRange := min(process, part, producer) >= 0 && max(process, part, producer) <= math.MaxInt32
	return string(p.rest) == "}\n" && inRange && op.Type != Invalid && op.F != ""
}

// optionalMember decodes what appendMember writes. Nearly every op of a consumer group has it.
func (p *fastParser) optionalMember() *Member {
	name := p.optionalBytes(`,"member":{"name":"`)
	if name == nil {
		return nil
	}
	m := &Member{
		Name: p.d.intern(name), Instance: p.optionalString(`,"instance":"`), Protocol: p.optionalString(`,"protocol":"`),
		Session: p.optionalInt(`,"session":`, 0), ID: p.optionalString(`,"id":"`), Generation: p.optionalInt(`,"generation":`, 0),
	}
	if p.consumeKey(`,"parts":[`) {
		for more := true; more; more = p.consumeByte(',') {
			part := p.parseInt()
			if part != int64(int32(part)) {
				p.rest = nil
			}
			m.Parts = append(m.Parts, int32(part))
		}
		p.requireByte(']')
	}
	m.Told = p.optionalString(`,"told":"`)
	p.requireByte('}')
	return m
}

// parseTxn decodes the fields that appendTxn writes.
func (p *fastParser) parseTxn(op *Op) {
	op.Txn = p.optionalInt(`,"txn":`, 0)
	if id := p.optionalBytes(`,"transactor":{"id":"`); id != nil {
		op.Transactor = &Transactor{
			ID: p.d.intern(id), Name: p.optionalString(`,"name":"`), ProducerID: p.optionalInt(`,"pid":`, 0),
			Epoch: p.optionalInt(`,"epoch":`, 0), Protocol: p.optionalInt(`,"protocol":`, 0),
			Timeout: p.optionalInt(`,"timeout":`, 0),
		}
		p.requireByte('}')
	}
	op.ReadCommitted = p.consumeKey(`,"read_committed":true`)
	op.LSO, op.Next = p.optionalInt(`,"lso":`, 0), p.optionalInt(`,"next":`, 0)
}

// decodeNodeEventFast is like decodeOpFast, for the frequent kinds of node events. The line must
// not include its newline.
func (d *decoder) decodeNodeEventFast(line []byte, e *NodeEvent) bool {
	p := fastParser{d, line}
	e.Time, e.Node, e.Kind = p.requiredInt(`{"t":`), p.optionalString(`,"node":"`), parseNodeEventKind(p.optionalBytes(`,"did":"`))
	e.Alone, e.Epoch = p.optionalInt(`,"alone":`, 0) != 0, p.optionalInt(`,"epoch":`, 0)
	e.From, e.End, e.Chain = p.optionalInt(`,"from":`, 0), p.optionalInt(`,"end":`, 0), p.optionalHash(`,"chain":"`)
	e.Voters, e.Topic = p.optionalString(`,"voters":"`), p.optionalHash(`,"topic":"`)
	part := p.optionalInt(`,"part":`, 0)
	e.Part, e.Offset, e.Last = int32(part), p.optionalInt(`,"offset":`, 0), p.optionalInt(`,"last":`, 0)
	e.Producer, e.Generation, e.Sequence =
		p.optionalInt(`,"producer":`, 0), p.optionalInt(`,"generation":`, 0), p.optionalInt(`,"sequence":`, 0)
	e.RealTime, e.ClockError = p.consumeKey(`,"real_time":1`), p.optionalInt(`,"clock_error":`, 0)
	e.Contents = p.optionalLastObject(`,"contents":`)
	return string(p.rest) == "}" && e.Kind != 0 && e.Node != "" && int64(e.Part) == part
}

// optionalLastObject returns the text of a nested object that is the last value of its line.
func (p *fastParser) optionalLastObject(key string) string {
	if !p.consumeKey(key) {
		return ""
	}
	object := p.rest[:max(0, len(p.rest)-1)]
	if !jsontext.Value(object).IsValid(jsontext.AllowInvalidUTF8(true)) || object[0] != '{' || object[len(object)-1] != '}' {
		p.rest = nil
		return ""
	}
	p.rest = p.rest[len(object):]
	return string(object)
}

// consumeKey consumes key if it comes next. It compares the third byte first, because that
// distinguishes most keys.
func (p *fastParser) consumeKey(key string) bool {
	if len(p.rest) < len(key) || p.rest[2] != key[2] || string(p.rest[:len(key)]) != key {
		return false
	}
	p.rest = p.rest[len(key):]
	return true
}

// consumeByte consumes c if it comes next.
func (p *fastParser) consumeByte(c byte) bool {
	if len(p.rest) == 0 || p.rest[0] != c {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *fastParser) requireByte(c byte) {
	if !p.consumeByte(c) {
		p.rest = nil
	}
}

func (p *fastParser) requiredInt(key string) int64 {
	if !p.consumeKey(key) {
		p.rest = nil
	}
	return p.parseInt()
}

func (p *fastParser) optionalInt(key string, defaultValue int64) int64 {
	if !p.consumeKey(key) {
		return defaultValue
	}
	return p.parseInt()
}

func (p *fastParser) parseInt() (n int64) {
	n, p.rest = cutNumber(p.rest)
	return n
}

// maxDigits is the length of the longest int64. Any number of that length fits into a uint64.
const maxDigits = 19

// cutNumber returns the integer at the start of b, and the rest of b. The rest is nil if there is
// no valid integer.
func cutNumber(b []byte) (int64, []byte) {
	sign, digits, n := int64(1), 0, uint64(0)
	if len(b) > 0 && b[0] == '-' {
		sign, b = -1, b[1:]
	}
	if len(b) >= 8 {
		n, digits = parseEightDigits(binary.LittleEndian.Uint64(b))
	}
	for ; digits < len(b) && b[digits]-'0' <= 9; digits++ {
		n = n*10 + uint64(b[digits]-'0')
	}
	if digits == 0 || digits > maxDigits || n > math.MaxInt64 || digits > 1 && b[0] == '0' {
		return 0, nil
	}
	return sign * int64(n), b[digits:]
}

// parseEightDigits returns the number at the start of eight little-endian bytes, and its digit
// count. It is branchless because the lengths of numbers are unpredictable.
func parseEightDigits(text uint64) (n uint64, digits int) {
	const everyByte = 0x0101010101010101
	text ^= '0' * everyByte
	digits = bits.TrailingZeros64((text+(0x80-10)*everyByte|text)&(0x80*everyByte)) / 8
	text <<= 64 - 8*uint(digits)
	text = text * (10<<8 + 1) >> 8 & 0x00ff00ff00ff00ff
	text = text * (100<<16 + 1) >> 16 & 0x0000ffff0000ffff
	return text * (10000<<32 + 1) >> 32, digits
}

// optionalBytes returns the string value of key, or nil if key does not come next. key must include
// the value's opening quote.
func (p *fastParser) optionalBytes(key string) []byte {
	if !p.consumeKey(key) {
		return nil
	}
	rest := p.rest
	for i, c := range rest {
		if c == '"' {
			p.rest = rest[i+1:]
			return rest[:i]
		}
		if c < ' ' || c > '~' || c == '\\' {
			break
		}
	}
	p.rest = nil
	return nil
}

func (p *fastParser) optionalString(key string) string { return p.d.intern(p.optionalBytes(key)) }

func (p *fastParser) optionalHash(key string) (n uint64) {
	if !p.consumeKey(key) {
		return 0
	}
	rest := p.rest
	for i, c := range rest[:min(len(rest), 17)] {
		// This is branchless because digits and letters alternate unpredictably.
		digit := (c + 9*(c>>6)) & 0xf
		if "0123456789abcdef"[digit] != c {
			p.rest = rest[i+1:]
			if c != '"' || i == 0 {
				p.rest = nil
			}
			return n
		}
		n = n<<4 | uint64(digit)
	}
	p.rest = nil
	return 0
}

// parseMsgs decodes a list of messages after its opening bracket.
func (p *fastParser) parseMsgs() []Message {
	if p.consumeByte(']') {
		return []Message{}
	}
	rest, msgs := p.rest, p.d.scratch[:0]
	for len(rest) > 0 && rest[0] == '[' {
		var m Message
		if m.Offset, rest = cutNumber(rest[1:]); len(rest) == 0 || rest[0] != ',' {
			break
		}
		if m.Value, rest = cutNumber(rest[1:]); len(rest) < 2 || rest[0] != ']' {
			break
		}
		msgs = append(msgs, m)
		if rest[1] == ']' {
			p.rest, p.d.scratch = rest[2:], msgs
			return p.d.cloneMsgs(msgs)
		}
		if rest[1] != ',' {
			break
		}
		rest = rest[2:]
	}
	p.rest = nil
	return nil
}
