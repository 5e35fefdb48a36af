package recorded

import (
	"sync"

	"github.com/assay-project/assay/internal/files/rows"
)

type writesKey struct{ function string }

// WritesAsSends returns a view of the run in which the operations of one function, such as enqueue,
// are the only sends, and nothing was read. The ops themselves are unchanged.
func (v *Run) WritesAsSends(function string) *Run {
	return v.once(writesKey{function}, func() any {
		view := indexer{&Run{
			Events: v.Events, Strikes: v.Strikes, Timeline: v.Timeline, Nemesis: v.Nemesis,
			LoadOver: v.LoadOver, FaultsOver: v.FaultsOver, FinalPhase: v.FinalPhase, Scanned: Never, Topics: v.Topics, Firsts: v.Firsts,
			ops: v.ops, packed: v.packed, pairs: v.pairs, passes: v.passes, derived: new(sync.Map),
			parts: make(map[int32]*Part),
		}}
		view.Sends = rows.MakeNoScan[Send](v.invoked[function], v.packed)
		for inv, done := range v.Walk() {
			if inv.F == function {
				view.addSend(inv, done)
			}
		}
		view.indexParts()
		return view.Run
	}).(*Run)
}

// once is like Derived, but concurrent checkers wait for a large index instead of each building it.
func (v *Run) once(key any, build func() any) any {
	return v.Derived(key, func() any { return sync.OnceValue(build) }).(func() any)()
}
