package recorded

import (
	"iter"
	"maps"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/rows"
)

var _ histories.Reader = (*Run)(nil)

// pair is an operation of a client: positions in Run.ops. done is -1 if it never completed.
type pair struct{ invoke, done int32 }

// room is how long the lists of a run get, at most. Growing them by copies would be half of all the
// work. It has the lives of topics, too: a Delete ends one only if it is not refused later.
type room struct {
	sends, reads int
	txns         int // an estimate: the number of commits and aborts
	lives        lives
}

func (r *room) add(op *histories.Op) {
	switch {
	case op.Process != histories.NemesisProcess && (op.F == histories.Create || op.F == histories.Delete):
		if r.lives == nil {
			r.lives = make(lives)
		}
		r.lives.add(op)
	case op.Type == histories.Invoke && op.F == histories.Send:
		r.sends += max(1, len(op.Msgs))
	case op.Type == histories.OK && (op.F == histories.Poll || op.F == histories.Final || op.F == histories.Scan):
		r.reads++
	case op.Type == histories.Invoke && (op.F == histories.CommitTxn || op.F == histories.AbortTxn):
		r.txns++
	}
}

// index completes a run that has only its ops.
func (v *Run) index(need room) *Run {
	v.passes, v.Scanned = new(atomic.Int64), Never
	v.Topics, v.Firsts, v.parts, v.lives = make(map[int32]string), make(map[string][]int32), make(map[int32]*Part), need.lives
	// Their texts and messages must be those of the ops.
	v.Sends, v.Reads = rows.Unscanned[Send](need.sends, v.packed), rows.Unscanned[Read](need.reads, v.packed)
	v.Txns = slices.Grow(v.Txns, need.txns)
	v.pairs = make([]pair, 0, v.Len()/2)
	v.Events = v.read()
	v.Strikes, v.Timeline = v.Events.DisturbingNodes().Struck(), timeline.Of(v.Events)
	v.LoadOver = v.Events.LoadOver()
	v.spanLoad()
	v.sortParts()
	for _, p := range v.Parts {
		v.chains(p)
		v.findTruth(p)
		v.findVisibility(p)
	}
	return v
}

// read sorts the ops into sends, reads and look-ups, and returns the events among them.
func (v *Run) read() *histories.Events {
	var events histories.EventReader
	var a, b histories.Op
	c := cursor{Run: v, reuses: true}
	open := make(map[int]int32) // by process: the position of its invocation
	for i := range v.Len() {
		op := c.at(i, &b)
		if op.Process == histories.NemesisProcess {
			op = v.at(i)
			events.Add(op)
			if op.F != histories.Note || op.Fault != histories.NoteObserved {
				v.Nemesis = append(v.Nemesis, op)
			}
			continue
		}
		if op.Type == histories.Invoke {
			open[op.Process] = int32(i)
		} else if invoke, ok := open[op.Process]; ok {
			delete(open, op.Process)
			v.add(pair{invoke, int32(i)}, c.at(int(invoke), &a), op)
		}
	}
	for _, invoke := range slices.Sorted(maps.Values(open)) {
		v.add(pair{invoke, -1}, c.at(int(invoke), &a), nil)
	}
	return events.Events()
}

// cursor is one reader of the ops.
type cursor struct {
	*Run
	cache  rows.Cache
	reuses bool // the messages of an invocation are valid until the next one only
	batch  []histories.Message
}

// at returns the op at a position; nil for -1. A packed one is unpacked into room, or without room
// into a new Op.
func (c *cursor) at(i int, room *histories.Op) *histories.Op {
	switch {
	case i < 0:
		return nil
	case c.packed == nil:
		return &c.ops[i]
	case room == nil:
		room = new(histories.Op)
	}
	return c.packed.unpack(i, room, c)
}

// at is for a single op.
func (v *Run) at(i int) *histories.Op { return (&cursor{Run: v}).at(i, nil) }

// WithNodes returns the same run with the events of its nodes.
func (v *Run) WithNodes(events []histories.NodeEvent) *Run {
	with := *v
	with.Nodes, with.log = events, nil
	return &with
}

// Ops implements histories.Reader. The ops stay valid after their turn, unless they are packed.
func (v *Run) Ops() iter.Seq[*histories.Op] {
	v.passes.Add(1)
	return func(yield func(*histories.Op) bool) {
		c, op := cursor{Run: v}, new(histories.Op)
		for i := range v.Len() {
			if !yield(c.at(i, op)) {
				return
			}
		}
	}
}

// Pairs is histories.Pairs without the work of matching. The ops stay valid after their turn.
func (v *Run) Pairs() iter.Seq2[*histories.Op, *histories.Op] { return v.walk(nil, nil) }

// Walk is Pairs, and faster if the run is packed: the ops are valid for their turn only.
func (v *Run) Walk() iter.Seq2[*histories.Op, *histories.Op] {
	return v.walk(new(histories.Op), new(histories.Op))
}

func (v *Run) walk(invoke, done *histories.Op) iter.Seq2[*histories.Op, *histories.Op] {
	v.passes.Add(1)
	return func(yield func(invoke, done *histories.Op) bool) {
		c := cursor{Run: v, reuses: invoke != nil}
		for _, p := range v.pairs {
			if !yield(c.at(int(p.invoke), invoke), c.at(int(p.done), done)) {
				return
			}
		}
	}
}

// Op returns the op with an index; nil if there is none.
func (v *Run) Op(index int64) *histories.Op { return v.at(v.position(index)) }

// position returns where the op with an index is; -1 if there is none.
func (v *Run) position(index int64) int {
	if index >= 0 && index < int64(v.Len()) && (v.packed != nil || v.ops[index].Index == index) {
		return int(index)
	}
	// Only an excerpt of a history has gaps in its indexes.
	i := sort.Search(len(v.ops), func(i int) bool { return v.ops[i].Index >= index })
	if i == len(v.ops) || v.ops[i].Index != index {
		return -1
	}
	return i
}

// Invocation returns the invocation of the completion with an index; nil if that is no completion.
func (v *Run) Invocation(index int64) *histories.Op {
	at := int32(v.position(index))
	i := sort.Search(len(v.pairs), func(i int) bool { return v.pairs[i].done < 0 || v.pairs[i].done >= at })
	if at < 0 || i == len(v.pairs) || v.pairs[i].done != at {
		return nil
	}
	return v.at(int(v.pairs[i].invoke))
}

// Passes returns how often Ops, Pairs and Walk were called. A pass over a long run is expensive, so
// tests bound this number.
func (v *Run) Passes() int { return int(v.passes.Load()) }

// Len returns the number of ops.
func (v *Run) Len() int {
	if v.packed != nil {
		return v.packed.Len()
	}
	return len(v.ops)
}

// End returns the time of the last op, ns; 0 without any.
func (v *Run) End() int64 {
	if v.Len() == 0 {
		return 0
	}
	return v.at(v.Len() - 1).Time
}
