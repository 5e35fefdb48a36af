package promise

import (
	"slices"

	"github.com/assay-project/assay/checker/contract"
)

// matrixSource starts each exemption's citation. It is followed by row ids, such as VRF-03, of the
// verification matrix: the table of claims about each configuration under each fault.
const matrixSource = "docs/spec/matrix.md: "

// Exemptions returns the exemptions of all replication modes. An exemption allows certain anomalies
// under a stated condition, such as lost writes after a forced failover.
func Exemptions() (all []contract.Definition) {
	for _, r := range slices.Concat(Rules(), ElectedRules(), InSyncRules()) {
		all = append(all, r.definition())
	}
	return append(all, staleOffsetTable, pendingOffsetsLost)
}

func (r *Rule) definition() contract.Definition {
	return contract.Definition{
		Name: r.Name, Classes: r.Permits, Condition: r.When, Reason: r.Reason,
		Source: matrixSource + r.Rows, Mechanism: r.mechanism, Unspecified: r.unspecified,
	}
}
