package series

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
)

// AddRules adds the invariant counts of a run to a sum, which it keeps ordered by rule number.
// sum must be nil or the result of an earlier call.
func AddRules(sum, run []checker.RuleCount) []checker.RuleCount {
	for _, c := range run {
		i, found := slices.BinarySearchFunc(sum, c, func(a, b checker.RuleCount) int {
			return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Rule, b.Rule))
		})
		if !found {
			sum = slices.Insert(sum, i, checker.RuleCount{Rule: c.Rule, Number: c.Number, Exempted: map[string]int{}})
		}
		sum[i].Checked += c.Checked
		sum[i].Violated += c.Violated
		sum[i].Missing = cmp.Or(sum[i].Missing, c.Missing)
		for name, n := range c.Exempted {
			sum[i].Exempted[name] += n
		}
	}
	return sum
}
