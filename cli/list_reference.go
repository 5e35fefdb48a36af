// This file prints the reference of faults and episodes that `assay list` adds with --all.

package cli

import (
	_ "embed" // for list.yaml
	"fmt"
	"slices"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/files/yamlfile"
	"github.com/assay-project/assay/nemesis"
)

//go:embed list.yaml
var listYAML string

// listReference is the content of list.yaml.
type listReference struct {
	Faults                                     map[string]faultReference
	Roles, Messages, Triggers, States, Crashes []experiment.Entry
	Episodes                                   map[string]string
}

// faultReference describes a built-in fault.
type faultReference struct {
	Effect   string // what a run measures to confirm that the fault took place
	Note     string // requirements and limits
	Variants []experiment.Entry
}

func readListReference() (listReference, error) {
	ref, err := yamlfile.Decode[listReference](listYAML)
	if err != nil {
		return ref, fmt.Errorf("parsing list.yaml: %w", err)
	}
	return ref, nil
}

// faultDetails describes the requirements, impact and variants of a fault. A custom fault has only
// an impact.
func (r *listReference) faultDetails(kinds []nemesis.Kind, name string) string {
	fault := r.Faults[name]
	text := wrapIndented(4, fault.Note)
	if i := slices.IndexFunc(kinds, func(k nemesis.Kind) bool { return k.Name == name }); i >= 0 {
		text += wrapIndented(4, "Impact: "+string(kinds[i].Harm))
	}
	if fault.Effect != "" {
		text += wrapIndented(4, "Measured effect: "+fault.Effect)
	}
	for _, v := range fault.Variants {
		text += wrapHanging("    - ", "/"+v.Name+" "+v.Doc)
	}
	return text
}

// faultLegend describes the suffixes that several faults share.
func (r *listReference) faultLegend() string {
	return "\nRoles\n" + entriesText("  ", r.Roles) +
		"\nMessage types of hold and drop in sim; a capitalized variant is a Kafka API\n" + entriesText("  ", r.Messages) +
		"\nTriggers in sim\n" + entriesText("  ", r.Triggers)
}

// episodesText describes the episodes that a variant of --nemesis swarm selects, and the states
// of all episodes.
func (r *listReference) episodesText() string {
	text := "\nDecisive episodes, for --nemesis swarm/NAME; swarm/decisive runs them all\n\n"
	for _, e := range nemesis.DecisiveEpisodes() {
		text += e.Name + "\n" + wrapIndented(4, e.Why+" "+r.Episodes[e.Name])
	}
	text += "\nCrash episodes, for --nemesis swarm/NAME; swarm/crash-steps finds the steps\n\n"
	for _, e := range r.Crashes {
		text += e.Name + "\n" + wrapIndented(4, e.Doc)
	}
	return text + "\nStates for which a step of an episode can wait\n" + entriesText("  ", r.States)
}
