// A history op takes 330 bytes of memory, and a node event takes 200. A packed run stores both as
// rows of integers, in a sixth of that space, and unpacks them on demand.

package recorded

import (
	"io"
	"slices"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/rows"
)

// packedOps is a well-formed history in packed form.
type packedOps struct {
	rows.Table
	rare []rareFields
	// msgs has one slice per partition, indexed by offset, so that a message is stored once however
	// often it is read. msgs[0] has the messages that do not fit there, in arrival order.
	msgs    [][]histories.Message
	parts   map[int32]*packedPart
	prescan prescan
}

// rareFields has the Op fields that only the nemesis, group members, transactional producers and
// reads of corrupt data set.
type rareFields struct {
	member        *histories.Member
	transactor    *histories.Transactor
	event         *histories.Event
	fault, effect string
	excerpts      *[]histories.Excerpt // a pointer keeps the struct comparable
}

type packedPart struct {
	msgs int64 // index into packedOps.msgs
	seen int64 // the number of ops and messages; limits how far the slice may grow
}

// ReadPacked is like Of, but reads the history from r, with the errors of histories.Read. The Run
// takes a third of the memory, and uses a temporary file if it is long.
func ReadPacked(r io.Reader) (*Run, histories.Warnings, error) {
	p := newPackedOps()
	warnings, err := histories.ReadEach(r, p.add)
	if err != nil {
		return nil, warnings, err
	}
	p.Seal()
	for i := range p.msgs {
		p.msgs[i] = append([]histories.Message{}, p.msgs[i]...) // drop the spare capacity
	}
	return indexer{&Run{packed: p}}.buildIndex(p.prescan), warnings, nil
}

func newPackedOps() *packedOps {
	return &packedOps{msgs: [][]histories.Message{{}}, parts: make(map[int32]*packedPart)}
}

func (p *packedOps) add(op *histories.Op) {
	p.prescan.add(op)
	r := rows.Row{
		op.Time, int64(op.Type), int64(op.Process), p.Intern(op.F), p.Intern(op.Node), p.Intern(op.Topic), int64(op.Part),
		int64(op.Producer), op.Seq, p.Intern(op.Acks), op.Key, op.Nth, op.Value + 1, op.Offset + 1, op.From + 1, op.HW + 1,
		op.Bytes, op.Stamp, op.Start, p.Intern(op.Err),
	}
	r[20], r[21] = p.storeMessages(op)
	if op.Msgs != nil {
		r[22] = int64(len(op.Msgs)) + 1
	}
	x := rareFields{op.Member, op.Transactor, op.Event, op.Fault, op.Effect, nil}
	if op.Excerpts != nil {
		x.excerpts = new(op.Excerpts)
	}
	if x != (rareFields{}) {
		p.rare = append(p.rare, x)
		r[23] = int64(len(p.rare))
	}
	r[24] = p.Intern(string(op.Code))
	r[25], r[26], r[27] = op.Txn, op.LSO, op.Next
	if op.ReadCommitted {
		r[1] |= readCommittedBit
	}
	p.Add(&r)
}

// readCommittedBit shares a column with the op's type, which takes the low 8 bits.
const readCommittedBit = 1 << 8

func (p *packedOps) unpack(i int, op *histories.Op, c *cursor) *histories.Op {
	var r rows.Row
	p.Get(i, &r, &c.cache)
	op.Index, op.Time, op.Type, op.Process = int64(i), r[0], histories.Type(r[1]), int(r[2])
	op.F, op.Node, op.Topic, op.Part = p.Text(r[3]), p.Text(r[4]), p.Text(r[5]), int32(r[6])
	op.Producer, op.Seq, op.Acks, op.Key, op.Nth = int(r[7]), r[8], p.Text(r[9]), r[10], r[11]
	op.Value, op.Offset, op.From, op.HW = r[12]-1, r[13]-1, r[14]-1, r[15]-1
	op.Bytes, op.Stamp, op.Start, op.Err = r[16], r[17], r[18], p.Text(r[19])
	op.Code = histories.Code(p.Text(r[24]))
	op.Txn, op.LSO, op.Next, op.ReadCommitted = r[25], r[26], r[27], r[1]&readCommittedBit != 0
	op.Msgs, op.Member, op.Transactor, op.Event, op.Fault, op.Effect = nil, nil, nil, nil, "", ""
	op.Excerpts = nil
	end := r[21] + r[22] - 1
	if r[20] == consecutiveValues {
		if !c.reuseBatch {
			c.batch = nil
		}
		c.batch = c.batch[:0]
		for value := r[21]; value != end; value++ {
			c.batch = append(c.batch, histories.Message{Offset: histories.Unset, Value: value})
		}
		op.Msgs = c.batch
	} else if r[22] > 0 {
		op.Msgs = p.msgs[r[20]][r[21]:end:end]
	}
	if r[23] > 0 {
		x := &p.rare[r[23]-1]
		op.Member, op.Transactor, op.Event, op.Fault, op.Effect = x.member, x.transactor, x.event, x.fault, x.effect
		if x.excerpts != nil {
			op.Excerpts = *x.excerpts
		}
	}
	return op
}

// consecutiveValues replaces the index into msgs for an invocation whose values are consecutive.
// Only the first value is stored.
const consecutiveValues = -1

// storeMessages stores the messages of an op, and returns where they begin in msgs.
func (p *packedOps) storeMessages(op *histories.Op) (list, at int64) {
	n := int64(len(op.Msgs))
	if n == 0 && op.F != histories.Send {
		return 0, 0
	}
	part := p.parts[op.Part]
	if part == nil {
		part = &packedPart{msgs: int64(len(p.msgs))}
		p.parts[op.Part], p.msgs = part, append(p.msgs, nil)
	}
	part.seen += n + 1
	if n == 0 {
		return 0, 0
	}
	if at = op.Msgs[0].Offset; at >= 0 && at < 2*part.seen && storeAtOffsets(&p.msgs[part.msgs], op.Msgs) {
		return part.msgs, at
	}
	next := histories.Message{Offset: histories.Unset, Value: op.Msgs[0].Value - 1}
	if op.Type == histories.Invoke &&
		!slices.ContainsFunc(op.Msgs, func(m histories.Message) bool { next.Value++; return m != next }) {
		return consecutiveValues, op.Msgs[0].Value
	}
	p.msgs[0] = append(p.msgs[0], op.Msgs...)
	return 0, int64(len(p.msgs[0])) - n
}

// storeAtOffsets stores messages at their offsets in log, where the zero Message marks a free slot.
// It fails if the offsets are not consecutive, or hold other messages.
func storeAtOffsets(log *[]histories.Message, msgs []histories.Message) bool {
	at := int(msgs[0].Offset)
	if more := at + len(msgs) - len(*log); more > 0 {
		*log = append(*log, make([]histories.Message, more)...)
	}
	slots := (*log)[at:][:len(msgs)]
	for i, m := range msgs {
		if m == (histories.Message{}) || m.Offset != int64(at+i) || slots[i] != m && slots[i] != (histories.Message{}) {
			return false
		}
		slots[i] = m
	}
	return true
}
