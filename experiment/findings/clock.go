package findings

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// shiftsClocks reports whether a plan mentions a fault that shifts clocks.
func shiftsClocks(plan *yaml.Node) bool {
	name, _, _ := histories.SplitFault(plan.Value)
	shifts := func(k nemesis.Kind) bool { return k.Name == name && k.Traits.Has(histories.ShiftsClock) }
	return slices.ContainsFunc(nemesis.Builtin(), shifts) || slices.ContainsFunc(plan.Content, shiftsClocks)
}
