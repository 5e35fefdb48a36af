// A history takes 280 bytes for each line, and node events take 200. A packed run keeps both as
// rows of numbers, in a sixth of that, and unpacks what is asked for.

package recorded

import (
	"encoding/binary"
	"io"
	"math/bits"
	"slices"

	"github.com/assay-project/assay/histories"
)

// row is an op or a node event as numbers. Most of them are zero.
type row [26]int64

// blockRows is so few that the bytes of a block can be counted in 16 bits.
const blockRows = 256

// table is a list of rows. A number that is not zero takes one byte for its column and its length,
// and then its bytes, the lowest first.
type table struct {
	blocks [][]byte // each has 8 bytes of slack, so that a number is loaded at once
	ends   []uint16 // of the rows in their blocks
	open   []byte   // the block that is being filled
	texts  []string // by number, from 1
	known  map[string]int64
	recent [64]int64 // numbers of texts, by their length and last byte: faster than the map
}

func (t *table) add(r *row) {
	b := slices.Grow(t.open, 9*len(r))
	at := len(b)
	b = b[:cap(b)]
	for i, n := range r {
		if n != 0 {
			more := (bits.Len64(uint64(n)) - 1) / 8
			b[at] = byte(i<<3 | more)
			binary.LittleEndian.PutUint64(b[at+1:], uint64(n))
			at += 2 + more
		}
	}
	if t.open, t.ends = b[:at], append(t.ends, uint16(at)); len(t.ends)%blockRows == 0 {
		t.seal()
	}
}

// seal ends a block. The last one needs that too, before rows are read.
func (t *table) seal() {
	t.blocks, t.open = append(t.blocks, slices.Concat(t.open, make([]byte, 8))), t.open[:0]
}

// get sets the numbers of r, which is zero.
func (t *table) get(i int, r *row) {
	b, at, end := t.blocks[i/blockRows], 0, int(t.ends[i])
	if i%blockRows > 0 {
		at = int(t.ends[i-1])
	}
	for at < end {
		more := int(b[at] & 7)
		r[b[at]>>3] = int64(binary.LittleEndian.Uint64(b[at+1:]) & (^uint64(0) >> uint(56-8*more)))
		at += 2 + more
	}
}

// number returns what stands for a text in a row.
func (t *table) number(text string) int64 {
	if text == "" {
		return 0
	}
	recent := &t.recent[(7*len(text)+int(text[len(text)-1]))%len(t.recent)]
	if t.text(*recent) == text {
		return *recent
	}
	if *recent = t.known[text]; *recent == 0 {
		if t.texts = append(t.texts, text); t.known == nil {
			t.known = make(map[string]int64)
		}
		*recent = int64(len(t.texts))
		t.known[text] = *recent
	}
	return *recent
}

func (t *table) text(n int64) string {
	if n == 0 {
		return ""
	}
	return t.texts[n-1]
}

// packedOps is a valid history.
type packedOps struct {
	table
	rare []rare
	// msgs[0] has messages as they came. Each other one has those of a partition at their offsets, so
	// that a message is kept once, however often it is read.
	msgs  [][]histories.Message
	parts map[int32]*packedPart
	room  room
}

// rare is what only the nemesis and the members of groups say.
type rare struct {
	member        *histories.Member
	event         *histories.Event
	fault, effect string
}

type packedPart struct {
	msgs int64 // index into packedOps.msgs
	seen int64 // ops and messages: they bound the offsets that are worth a place
}

// ReadPacked is Of for a history that is read from r, with the errors of histories.Read. The Run
// takes less than half the memory. Its Ops are valid for their turn only.
func ReadPacked(r io.Reader) (*Run, histories.Warnings, error) {
	p := newPackedOps()
	warnings, err := histories.ReadEach(r, p.add)
	if err != nil {
		return nil, warnings, err
	}
	p.seal()
	return (&Run{packed: p}).index(p.room), warnings, nil
}

func newPackedOps() *packedOps {
	return &packedOps{msgs: [][]histories.Message{{}}, parts: make(map[int32]*packedPart)}
}

func (p *packedOps) add(op *histories.Op) {
	p.room.add(op)
	r := row{
		op.Time, int64(op.Type), int64(op.Process), p.number(op.F), p.number(op.Node), p.number(op.Topic), int64(op.Part),
		int64(op.Producer), op.Seq, p.number(op.Acks), op.Key, op.Nth, op.Value + 1, op.Offset + 1, op.From + 1, op.HW + 1,
		op.Bytes, op.Stamp, op.Start, p.number(op.Err),
	}
	if r[20], r[21] = p.keep(op); op.Msgs != nil {
		r[22] = int64(len(op.Msgs)) + 1
	}
	if op.Member != nil || op.Event != nil || op.Fault != "" || op.Effect != "" {
		p.rare = append(p.rare, rare{op.Member, op.Event, op.Fault, op.Effect})
		r[23] = int64(len(p.rare))
	}
	p.table.add(&r)
}

func (p *packedOps) unpack(i int, op *histories.Op) *histories.Op {
	var r row
	p.get(i, &r)
	op.Index, op.Time, op.Type, op.Process = int64(i), r[0], histories.Type(r[1]), int(r[2])
	op.F, op.Node, op.Topic, op.Part = p.text(r[3]), p.text(r[4]), p.text(r[5]), int32(r[6])
	op.Producer, op.Seq, op.Acks, op.Key, op.Nth = int(r[7]), r[8], p.text(r[9]), r[10], r[11]
	op.Value, op.Offset, op.From, op.HW = r[12]-1, r[13]-1, r[14]-1, r[15]-1
	op.Bytes, op.Stamp, op.Start, op.Err = r[16], r[17], r[18], p.text(r[19])
	op.Msgs, op.Member, op.Event, op.Fault, op.Effect = nil, nil, nil, "", ""
	if end := r[21] + r[22] - 1; r[22] > 0 {
		op.Msgs = p.msgs[r[20]][r[21]:end:end]
	}
	if r[23] > 0 {
		x := &p.rare[r[23]-1]
		op.Member, op.Event, op.Fault, op.Effect = x.member, x.event, x.fault, x.effect
	}
	return op
}

// keep keeps the messages of an op, and returns where they begin in msgs.
func (p *packedOps) keep(op *histories.Op) (list, at int64) {
	n := int64(len(op.Msgs))
	if n == 0 && op.F != histories.Send {
		return 0, 0
	}
	part := p.parts[op.Part]
	if part == nil {
		part = &packedPart{msgs: int64(len(p.msgs))}
		p.parts[op.Part], p.msgs = part, append(p.msgs, nil)
	}
	if part.seen += n + 1; n == 0 {
		return 0, 0
	}
	if at = op.Msgs[0].Offset; at >= 0 && at < 2*part.seen && place(&p.msgs[part.msgs], op.Msgs) {
		return part.msgs, at
	}
	p.msgs[0] = append(p.msgs[0], op.Msgs...)
	return 0, int64(len(p.msgs[0])) - n
}

// place puts messages at their offsets in a log, in which the zero Message is a free place. It
// fails if they do not follow each other, or if other ones are there.
func place(log *[]histories.Message, msgs []histories.Message) bool {
	at := int(msgs[0].Offset)
	if more := at + len(msgs) - len(*log); more > 0 {
		*log = append(*log, make([]histories.Message, more)...)
	}
	places := (*log)[at:][:len(msgs)]
	for i, m := range msgs {
		if m == (histories.Message{}) || m.Offset != int64(at+i) || places[i] != m && places[i] != (histories.Message{}) {
			return false
		}
		places[i] = m
	}
	return true
}
