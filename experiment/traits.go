package experiment

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// planHasTrait reports whether the fault plan has a fault with one of the traits. Traits are bit
// flags that describe what a fault does, such as crashing a node or shifting its clock.
func (p *resolvedSpec) planHasTrait(traits histories.Traits) bool { return p.planTraits().Has(traits) }

// planTraits returns the traits of all planned faults.
func (p *resolvedSpec) planTraits() (all histories.Traits) {
	for _, s := range p.plan.Strikes {
		all |= p.faults.Traits(s.Fault)
	}
	return all
}

// shiftsClocks reports whether the plan has a clock fault. Real servers must be prepared for one
// before they start.
func (p *resolvedSpec) shiftsClocks() bool { return p.planHasTrait(histories.ShiftsClock) }

// workloadPerforms reports whether the workload has an operation type, such as histories.CommitTxn.
func (p *resolvedSpec) workloadPerforms(function string) bool {
	return slices.ContainsFunc(p.workload.Functions(), func(f harness.Function) bool { return f.Name == function })
}
