package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/internal/text"
)

// ruleCounts are the counts of each invariant, summed over seeds and ordered by rule number.
type ruleCounts []ruleCount

type ruleCount struct{ checker.RuleCount }

func (all *ruleCounts) add(c checker.RuleCount) {
	i, found := slices.BinarySearchFunc(*all, c, func(a ruleCount, b checker.RuleCount) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Rule, b.Rule))
	})
	if !found {
		*all = slices.Insert(*all, i, ruleCount{checker.RuleCount{Rule: c.Rule, Number: c.Number, Exempted: map[string]int{}}})
	}
	sum := &(*all)[i]
	sum.Checked += c.Checked
	sum.Violated += c.Violated
	sum.Missing = cmp.Or(sum.Missing, c.Missing)
	for name, n := range c.Exempted {
		sum.Exempted[name] += n
	}
}

// sumRules replaces the counts of each seed by their sum, which keeps the result files small.
func (r *result) sumRules() {
	for i := range r.Outcomes {
		if covered := r.Outcomes[i].Covered; covered != nil {
			for _, c := range covered.Rules {
				r.Rules.add(c)
			}
			covered.Rules = nil
		}
	}
}

// Unchecked lists the rules that never decided a case.
func (all ruleCounts) Unchecked() (names []string) {
	for _, c := range all {
		switch {
		case c.Checked > 0:
		case c.Missing != "":
			names = append(names, fmt.Sprintf("%s (missing evidence: %s)", c.Rule, c.Missing))
		default:
			names = append(names, c.Rule)
		}
	}
	return names
}

// UnusedExemptions lists the exemptions that never applied, as "rule/exemption".
func (all ruleCounts) UnusedExemptions() (names []string) {
	for _, c := range all {
		for _, name := range slices.Sorted(maps.Keys(c.Exempted)) {
			if c.Exempted[name] == 0 {
				names = append(names, c.Rule+"/"+name)
			}
		}
	}
	return names
}

// Exemptions lists each exemption of the rule with its count.
func (c ruleCount) Exemptions() (all []string) {
	for _, name := range slices.Sorted(maps.Keys(c.Exempted)) {
		all = append(all, name+": "+text.Thousands(c.Exempted[name]))
	}
	return all
}
