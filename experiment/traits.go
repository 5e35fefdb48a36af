package experiment

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// plans reports whether the plan has a fault with one of the traits.
func (p *prepared) plans(traits histories.Traits) bool {
	return slices.ContainsFunc(p.plan.Strikes, func(s harness.Strike) bool { return p.faults.Traits(s.Fault).Has(traits) })
}

// shiftsClocks reports whether the plan has a clock fault. Real servers must be prepared for one
// before they start.
func (p *prepared) shiftsClocks() bool { return p.plans(histories.ShiftsClock) }

// performs reports whether the workload has operations of a function.
func (p *prepared) performs(function string) bool {
	return slices.ContainsFunc(p.workload.Functions(), func(f harness.Function) bool { return f.Name == function })
}
