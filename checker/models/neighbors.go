package models

import (
	"slices"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

// maxNeighbors is the most ops that Neighbors returns.
const maxNeighbors = 12

// Neighbors returns the context of an anomaly's witnesses, in call order: the ops of their key that
// overlap one of them, and the last two that ended before each.
func (r *Result) Neighbors(a *Anomaly) (all []*jepsen.Op) {
	const preceding = 2
	for _, w := range slices.Backward(a.Witnesses) {
		earlier := 0
		for _, o := range slices.Backward(r.ops) {
			if len(all) == maxNeighbors || earlier == preceding {
				break
			}
			beganLater := o.Call > w.Return || !isOK(w) && o.Call > w.Call
			if o.Key != w.Key || o.Type == histories.Fail || beganLater {
				continue
			}
			if o.Return < w.Call {
				earlier++
			}
			isSame := func(other *op) bool { return other.Call == o.Call }
			if !slices.ContainsFunc(a.Witnesses, isSame) && !slices.ContainsFunc(all, isSame) {
				all = append(all, o)
			}
		}
	}
	slices.SortFunc(all, func(a, b *op) int { return a.Call - b.Call })
	return all
}
