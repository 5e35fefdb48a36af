package recorded

import (
	"iter"
	"sort"

	"github.com/assay-project/assay/histories"
)

var _ histories.Reader = (*Run)(nil)

// pair is an operation of a client: positions in Run.ops. done is -1 if it never completed.
type pair struct{ invoke, done int32 }

func (v *Run) opsOf(p pair) (invoke, done *histories.Op) {
	if p.done >= 0 {
		done = &v.ops[p.done]
	}
	return &v.ops[p.invoke], done
}

// WithNodes returns the same run with the events of its nodes.
func (v *Run) WithNodes(events []histories.NodeEvent) *Run {
	with := *v
	with.Nodes = events
	return &with
}

// Ops implements histories.Reader. The ops stay valid after their turn.
func (v *Run) Ops() iter.Seq[*histories.Op] {
	v.passes.Add(1)
	return v.ops.Ops()
}

// Pairs is histories.Pairs without the work of matching. The ops stay valid after their turn.
func (v *Run) Pairs() iter.Seq2[*histories.Op, *histories.Op] {
	v.passes.Add(1)
	return func(yield func(invoke, done *histories.Op) bool) {
		for _, p := range v.pairs {
			if !yield(v.opsOf(p)) {
				return
			}
		}
	}
}

// Op returns the op with an index; nil if there is none.
func (v *Run) Op(index int64) *histories.Op {
	if index >= 0 && index < int64(len(v.ops)) && v.ops[index].Index == index {
		return &v.ops[index]
	}
	// Only an excerpt of a history has gaps in its indexes.
	i := sort.Search(len(v.ops), func(i int) bool { return v.ops[i].Index >= index })
	if i == len(v.ops) || v.ops[i].Index != index {
		return nil
	}
	return &v.ops[i]
}

// Invocation returns the invocation of the completion with an index; nil if that is no completion.
func (v *Run) Invocation(index int64) *histories.Op {
	i := sort.Search(len(v.pairs), func(i int) bool { return v.pairs[i].done < 0 || v.ops[v.pairs[i].done].Index >= index })
	if i < len(v.pairs) {
		if invoke, done := v.opsOf(v.pairs[i]); done != nil && done.Index == index {
			return invoke
		}
	}
	return nil
}

// Passes returns how often Ops and Pairs were called. A pass over a long run is expensive, so tests
// bound this number.
func (v *Run) Passes() int { return int(v.passes.Load()) }

// Len returns the number of ops.
func (v *Run) Len() int { return len(v.ops) }

// End returns the time of the last op, ns; 0 without any.
func (v *Run) End() int64 {
	if len(v.ops) == 0 {
		return 0
	}
	return v.ops[len(v.ops)-1].Time
}
