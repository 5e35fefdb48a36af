package experiment

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// shiftsClocks reports whether the plan has a clock fault. Real servers must be prepared for one
// before they start.
func (p *prepared) shiftsClocks() bool {
	return slices.ContainsFunc(p.plan.Strikes, func(s harness.Strike) bool {
		name, _, _ := histories.SplitFault(s.Fault)
		return slices.ContainsFunc(p.catalog.Faults, func(k nemesis.Kind) bool {
			return k.Name == name && k.Traits.Has(histories.ShiftsClock)
		})
	})
}
