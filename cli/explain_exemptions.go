// This file has the exemptions for `assay explain`. An exemption is a documented exception to a
// guarantee, such as data loss after an unclean leader election.

package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
)

const exemptionKind = "an exemption"

// sharedExemptionsNote follows the exemptions of a target. Its argument is the program's name.
const sharedExemptionsNote = `
Shared exemptions apply too:
  %[1]s explain judge/              to every target
  %[1]s explain generic/            to environments and to your own targets
  %[1]s explain event-log/          to the reference broker in a simulation
  %[1]s explain existing-cluster/   with --bootstrap
`

// explainExemptions describes each exemption once, even if several systems share it.
func explainExemptions(catalog *experiment.Catalog) (entries []glossaryEntry) {
	definitions := slices.Clone(catalog.Exemptions)
	for _, t := range catalog.Targets {
		definitions = append(definitions, t.Exemptions...)
	}
	for i := range definitions {
		if d := &definitions[i]; !slices.ContainsFunc(entries, func(e glossaryEntry) bool { return e.id == d.Name }) {
			entries = append(entries, explainExemption(d))
		}
	}
	return entries
}

func explainExemption(d *contract.Definition) glossaryEntry {
	effect := "Allows: "
	if d.Unspecified {
		effect = "Leaves unspecified, so that the verdict is UNKNOWN: "
	}
	effect += strings.Join(plainStrings(d.Classes), ", ") + "."
	if d.Mechanism != "" {
		effect += fmt.Sprintf(" It covers only messages that its mechanism (%s) can reach.", d.Mechanism)
	}
	condition := strings.ReplaceAll(d.Condition, "`", "")
	return glossaryEntry{
		id: d.Name, kind: exemptionKind, text: effect,
		details: []string{"Condition: " + condition + ".", "Reason: " + d.Reason + ".", "Source: " + d.Source},
	}
}

// exemptionsWithPrefix returns the exemptions whose names begin with a prefix such as "judge/".
// A word that does not end in a slash is no prefix.
func exemptionsWithPrefix(entries []glossaryEntry, prefix string) []glossaryEntry {
	if !strings.HasSuffix(prefix, "/") {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e glossaryEntry) bool {
		return e.kind != exemptionKind || !strings.HasPrefix(e.id, strings.ToLower(prefix))
	})
}

// explainTarget prints the exemptions of a target, which is a name or a target file.
func (a *app) explainTarget(name string, asJSON bool) error {
	t, err := a.catalog.TargetOf(experiment.Spec{Target: name})
	if err != nil {
		return err
	}
	entries := convertAll(t.Exemptions, explainExemption)
	text := a.glossaryEntriesText(entries)
	if len(entries) == 0 {
		text = "The target names no exemptions of its own.\n"
	}
	return a.printExplained(asJSON, entries, text+fmt.Sprintf(sharedExemptionsNote, a.programName()))
}
