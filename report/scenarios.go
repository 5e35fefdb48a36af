package report

import (
	"fmt"
	"strings"

	"github.com/assay-project/assay/checker/judge"
)

// scenarioSuffix names the scenario after the description of a fault.
func scenarioSuffix(name string) string {
	if name == "" {
		return ""
	}
	return " (scenario " + name + ")"
}

// scenarioStarts lists each scenario with the time of its first injected fault. A fault that was
// skipped has no nodes and no effect.
func scenarioStarts(faults []judge.FaultRecord) (all []string) {
	seen := make(map[string]bool)
	for i := range faults {
		f := &faults[i]
		if injected := len(f.Nodes) > 0 || f.Effect != ""; injected && f.Scenario != "" && !seen[f.Scenario] {
			seen[f.Scenario] = true
			all = append(all, f.Scenario+" at "+seconds(ms(f.AtMS)))
		}
	}
	return all
}

// scenarioRows returns the text report's row of scenarios, or nil if the run had none.
func scenarioRows(faults []judge.FaultRecord) [][]string {
	const limit = 12
	all := scenarioStarts(faults)
	if len(all) == 0 {
		return nil
	}
	if len(all) > limit {
		all = append(all[:limit], fmt.Sprintf("and %d more", len(all)-limit))
	}
	return [][]string{{"scenarios", clean(strings.Join(all, ", "))}}
}
