// This file has the anomaly classes, the observed invariants and the causes for `assay explain`.

package cli

import (
	_ "embed" // for explain.yaml and explain_causes.yaml
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/files/yamlfile"
)

var (
	//go:embed explain.yaml
	explainYAML string
	//go:embed explain_causes.yaml
	causesYAML string
)

// anomalyTable is the content of explain.yaml.
type anomalyTable struct {
	Classes, Invariants []anomalyDefinition
}

type anomalyDefinition struct {
	ID, Alias, Text string
	Details         string // see splitDetails
}

// causeNotes is what explain_causes.yaml adds to the meaning of a cause.
type causeNotes struct {
	Details string // see splitDetails
	Command string // the arguments of an assay command that produces the cause
	Mutant  string // the deliberate bug that Command needs, or ""
	Example string // the cause as a report words it
}

func readAnomalyTable() (anomalyTable, error) {
	table, err := yamlfile.Decode[anomalyTable](explainYAML)
	if err != nil {
		return table, fmt.Errorf("parsing explain.yaml: %w", err)
	}
	return table, nil
}

// classMeanings returns the short description of each class, by its name.
func (t anomalyTable) classMeanings() map[string]string {
	meanings := make(map[string]string)
	for _, d := range t.Classes {
		meanings[d.ID] = d.Text
	}
	return meanings
}

func (d *anomalyDefinition) entry(kind string) glossaryEntry {
	return glossaryEntry{id: d.ID, alias: d.Alias, kind: kind, text: d.Text, details: splitDetails(d.Details)}
}

// explainAnomalies returns the entries of the classes, the causes and the observed invariants.
func explainAnomalies() ([]glossaryEntry, error) {
	table, err := readAnomalyTable()
	if err != nil {
		return nil, err
	}
	entries := convertAll(table.Classes, explainClass)
	slices.SortFunc(entries, func(a, b glossaryEntry) int { return strings.Compare(a.id, b.id) })
	if entries, err = appendCauses(entries); err != nil {
		return nil, err
	}
	for i := range table.Invariants {
		entries = append(entries, table.Invariants[i].entry("an invariant"))
	}
	return entries, nil
}

func explainClass(d *anomalyDefinition) glossaryEntry {
	e := d.entry("an anomaly class")
	if loss := judge.RequiredLoss(checker.Class(d.ID)); loss != "" {
		e.details = append(e.details, "It can be the consequence of a loss, on this condition: "+loss)
	}
	return e
}

// appendCauses appends the causes to entries. A cause that has the name of an anomaly class becomes
// part of that entry.
func appendCauses(entries []glossaryEntry) ([]glossaryEntry, error) {
	notes, err := yamlfile.Decode[map[string]causeNotes](causesYAML)
	if err != nil {
		return nil, fmt.Errorf("parsing explain_causes.yaml: %w", err)
	}
	for _, m := range cause.Meanings() {
		n := notes[m.Name]
		e := glossaryEntry{id: m.Name, kind: "a cause", text: m.Text, details: splitDetails(n.Details), command: n.Command}
		if n.Example != "" {
			e.details = append(e.details, "Example: "+n.Example)
		}
		if n.Mutant != "" {
			e.details = append(e.details, "The command needs a binary that was built with the mutants, and ASSAY_MUTANT="+n.Mutant+" in its environment.")
		}
		if i := slices.IndexFunc(entries, func(class glossaryEntry) bool { return class.id == m.Name }); i >= 0 {
			entries[i].details = slices.Concat(entries[i].details, []string{"It is also the cause of a later loss of such a message."}, e.details)
			continue
		}
		entries = append(entries, e)
	}
	return entries, nil
}
