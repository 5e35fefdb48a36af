package recorded

import (
	"iter"
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/rows"
)

var _ histories.Reader = (*Run)(nil)

// opPair is a client operation, as the positions of its invocation and completion. done is -1 if it
// never completed.
type opPair struct{ invoke, done int32 }

// prescan is the result of a first pass over the history. Its counts presize the run's slices,
// because growing them would take half of the indexing time. It also finds when each topic was
// created and deleted. That needs its own pass, because a Delete counts from its invocation, but
// only if it is not rejected later.
type prescan struct {
	sends, reads int
	txns         int // an estimate: the number of commits and aborts
	incarnations incarnations
}

func (s *prescan) add(op *histories.Op) {
	switch {
	case op.Process != histories.NemesisProcess && (op.F == histories.Create || op.F == histories.Delete):
		if s.incarnations == nil {
			s.incarnations = make(incarnations)
		}
		s.incarnations.add(op)
	case op.Type == histories.Invoke && op.F == histories.Send:
		s.sends += max(1, len(op.Msgs))
	case op.Type == histories.OK && (op.F == histories.Poll || op.F == histories.Final || op.F == histories.Scan):
		s.reads++
	case op.Type == histories.Invoke && (op.F == histories.CommitTxn || op.F == histories.AbortTxn):
		s.txns++
	}
}

// indexer has the methods that change a Run, which is read only once it has been built.
type indexer struct{ *Run }

// buildIndex fills in a Run that so far has only its ops.
func (v indexer) buildIndex(scan prescan) *Run {
	v.passes, v.Scanned = new(atomic.Int64), Never
	v.derived, v.invoked = new(sync.Map), make(map[string]int)
	v.Topics, v.Firsts, v.parts, v.incarnations = make(map[int32]string), make(map[string][]int32), make(map[int32]*Part), scan.incarnations
	// The garbage collector may not scan these slices, so their strings and messages must point to
	// memory that the ops keep alive.
	v.Sends, v.Reads = rows.MakeNoScan[Send](scan.sends, v.packed), rows.MakeNoScan[Read](scan.reads, v.packed)
	v.Txns = slices.Grow(v.Txns, scan.txns)
	v.pairs = make([]opPair, 0, v.Len()/2)
	v.Events = v.indexOps()
	v.completeSampledLeaders()
	v.Strikes, v.Timeline = v.Events.DisturbingNodes().Struck(), timeline.Of(v.Events)
	v.LoadOver = v.Events.LoadOver()
	v.FaultsOver, v.FinalPhase = v.LoadOver, max(v.LoadOver, v.Events.FirstRecovery())
	for i := range v.Events.Strikes {
		if s := &v.Events.Strikes[i]; v.IsClosing(s) {
			v.FaultsOver = max(v.FaultsOver, s.Inject, s.Heal)
		}
	}
	v.indexParts()
	return v.Run
}

// indexParts derives the rest of a Run from its sends and reads.
func (v indexer) indexParts() {
	v.findWorkloadBounds()
	v.initParts()
	for _, p := range v.Parts {
		v.buildChains(p)
		v.findFinalLog(p)
		v.findVisibility(p)
	}
}

// indexOps indexes the sends, reads and lookups, and returns the nemesis events.
func (v indexer) indexOps() *histories.Events {
	var events histories.EventReader
	var a, b histories.Op
	c := cursor{Run: v.Run, reuseBatch: true}
	open := make(map[int]int32) // by process: the position of its invocation
	for i := range v.Len() {
		op := c.opAt(i, &b)
		if op.Process == histories.NemesisProcess {
			op = v.opAt(i)
			events.Add(op)
			isSample := op.F == histories.Note && (op.Fault == histories.NoteObserved || op.Fault == histories.NoteOverload)
			if !isSample {
				v.Nemesis = append(v.Nemesis, op)
			}
			continue
		}
		if op.Type == histories.Invoke {
			open[op.Process] = int32(i)
		} else if invoke, ok := open[op.Process]; ok {
			delete(open, op.Process)
			v.addPair(opPair{invoke, int32(i)}, c.opAt(int(invoke), &a), op)
		}
	}
	for _, invoke := range slices.Sorted(maps.Values(open)) {
		v.addPair(opPair{invoke, -1}, c.opAt(int(invoke), &a), nil)
	}
	return events.Events()
}

// cursor reads ops by position. A packed run stores its ops as rows of integers (packed.go), and
// the cursor caches the state for unpacking them.
type cursor struct {
	*Run
	cache      rows.Cache
	reuseBatch bool // the messages of an invocation are valid until the next one only
	batch      []histories.Message
}

// opAt returns the op at a position, or nil for -1. A packed op is unpacked into buf, or into a new
// Op if buf is nil.
func (c *cursor) opAt(i int, buf *histories.Op) *histories.Op {
	switch {
	case i < 0:
		return nil
	case c.packed == nil:
		return &c.ops[i]
	case buf == nil:
		buf = new(histories.Op)
	}
	return c.packed.unpack(i, buf, c)
}

// opAt returns a single op. Use a cursor to read many.
func (v *Run) opAt(i int) *histories.Op { return (&cursor{Run: v}).opAt(i, nil) }

// WithNodes is like WithNodeLog, for events in memory. nil means that there are no event logs.
func (v *Run) WithNodes(events []histories.NodeEvent) *Run {
	if events == nil {
		return v.WithNodeLog(nil)
	}
	return v.WithNodeLog(&NodeLog{plain: events})
}

// Ops iterates over all ops in history order. The caller may retain them, as a user's checker may
// do.
func (v *Run) Ops() iter.Seq[*histories.Op] { return v.walkOps(false) }

// WalkOps is like Ops, but faster for a packed run. Each op is valid only until the next iteration.
func (v *Run) WalkOps() iter.Seq[*histories.Op] { return v.walkOps(true) }

func (v *Run) walkOps(reuse bool) iter.Seq[*histories.Op] {
	v.passes.Add(1)
	return func(yield func(*histories.Op) bool) {
		c := cursor{Run: v}
		var buf *histories.Op
		if reuse {
			buf = new(histories.Op)
		}
		for i := range v.Len() {
			if !yield(c.opAt(i, buf)) {
				return
			}
		}
	}
}

// Pairs iterates over the client operations as invocation and completion, like histories.Pairs. The
// completion may be nil. The caller may retain the ops.
func (v *Run) Pairs() iter.Seq2[*histories.Op, *histories.Op] { return v.walk(nil, nil) }

// Walk is like Pairs, but faster for a packed run. The ops are valid only until the next iteration.
func (v *Run) Walk() iter.Seq2[*histories.Op, *histories.Op] {
	return v.walk(new(histories.Op), new(histories.Op))
}

func (v *Run) walk(invoke, done *histories.Op) iter.Seq2[*histories.Op, *histories.Op] {
	v.passes.Add(1)
	return func(yield func(invoke, done *histories.Op) bool) {
		c := cursor{Run: v, reuseBatch: invoke != nil}
		for _, p := range v.pairs {
			if !yield(c.opAt(int(p.invoke), invoke), c.opAt(int(p.done), done)) {
				return
			}
		}
	}
}

// Op returns the op with an index; nil if there is none.
func (v *Run) Op(index int64) *histories.Op { return v.opAt(v.position(index)) }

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

// Invocation returns the invocation of the completion at an op index, or nil if that op is not a
// completion.
func (v *Run) Invocation(index int64) *histories.Op {
	at := int32(v.position(index))
	i := sort.Search(len(v.pairs), func(i int) bool { return v.pairs[i].done < 0 || v.pairs[i].done >= at })
	if at < 0 || i == len(v.pairs) || v.pairs[i].done != at {
		return nil
	}
	return v.opAt(int(v.pairs[i].invoke))
}

// Passes returns how often Ops, WalkOps, Pairs, Walk and WalkByKey were called. A pass over a long
// run is expensive, so tests bound this number.
func (v *Run) Passes() int { return int(v.passes.Load()) }

// Len returns the number of ops.
func (v *Run) Len() int {
	if v.packed != nil {
		return v.packed.Len()
	}
	return len(v.ops)
}

// End returns the time of the last op in ns, or 0 if the history is empty.
func (v *Run) End() int64 {
	if v.Len() == 0 {
		return 0
	}
	return v.opAt(v.Len() - 1).Time
}
