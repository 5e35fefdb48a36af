package experiment

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// planHasTrait reports whether the fault plan has a fault with one of the traits. Traits are bit
// flags that describe what a fault does, such as crashing a node or shifting its clock.
func (p *Prepared) planHasTrait(traits histories.Traits) bool {
	return slices.ContainsFunc(p.plan.Strikes, func(s harness.Strike) bool { return p.faults.Traits(s.Fault).Has(traits) })
}

// environmentTraits returns the traits of the planned faults, except those on single messages, which a
// proxy injects.
func (p *Prepared) environmentTraits() (all histories.Traits) {
	for _, s := range slices.Concat(p.plan.Strikes, p.plan.Closing) {
		if traits := p.faults.Traits(s.Fault); !traits.Has(histories.SelectsMessages) {
			all |= traits
		}
	}
	return all
}

// shiftsClocks reports whether the plan has a clock fault. Real servers must be prepared for one
// before they start.
func (p *Prepared) shiftsClocks() bool { return p.planHasTrait(histories.ShiftsClock) }

// workloadPerforms reports whether the workload has an operation type, such as histories.CommitTxn.
func (p *Prepared) workloadPerforms(function string) bool {
	return slices.ContainsFunc(p.workload.Functions(), func(f harness.Function) bool { return f.Name == function })
}
