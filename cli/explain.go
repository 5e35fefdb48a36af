package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/matrix"
	"github.com/assay-project/assay/internal/output/usage"
)

// itemMark begins a paragraph that is an item of a list.
const itemMark = "- "

// glossaryEntry explains a name or ID that appears in assay's output.
type glossaryEntry struct {
	id, kind, text string
	details        []string // further paragraphs, which may begin with itemMark
	alias          string   // another id, or ""
	items          []string // a list after the paragraphs
	command        string   // the arguments of an assay command that demonstrates the entry
}

// explainResult is the JSON output of `assay explain`: the requested entries, or all of them.
type explainResult struct {
	Entries []explainedEntry `json:"entries"`
}

// explainedEntry is the JSON form of a glossaryEntry.
type explainedEntry struct {
	ID      string   `json:"id"`
	Alias   string   `json:"alias,omitempty"`
	Kind    string   `json:"kind"`
	Text    string   `json:"text"`
	Details []string `json:"details"`
	Items   []string `json:"items"`
	Command string   `json:"command,omitempty"`
}

func (a *app) newExplainedEntry(e *glossaryEntry) explainedEntry {
	_, kind, _ := strings.Cut(e.kind, " ") // without its article
	entry := explainedEntry{
		ID: e.id, Alias: e.alias, Kind: kind, Text: e.text, Items: plainStrings(e.items),
		Details: slices.DeleteFunc(plainStrings(e.details), func(paragraph string) bool { return paragraph == "" }),
	}
	if e.command != "" {
		entry.Command = a.programName() + " " + e.command
	}
	return entry
}

func (a *app) explainCommand() *cobra.Command {
	var asJSON bool
	var target string
	cmd := &cobra.Command{
		Use:   "explain [ID]",
		Short: "Explain a term, verdict, anomaly class, cause, exemption or rule",
		Example: `  assay explain lost-write       an anomaly class
  assay explain swarm            a term of the glossary
  assay explain PERMITTED        a verdict
  assay explain never-copied     a cause of an anomaly
  assay explain isr/empty-isr    an exemption
  assay explain log-matching     a replication rule
  assay explain rule 3           a replication rule, by number
  assay explain VMS-04           a verification matrix row
  assay explain judge/           all exemptions with this prefix
  assay explain --target kafka   the exemptions of a target
  assay explain                  list all IDs`,
		RunE: func(_ *cobra.Command, args []string) error {
			switch {
			case target == "":
				return a.explain(args, asJSON)
			case len(args) > 0:
				return errors.New("give either an ID or --target, not both")
			}
			return a.explainTarget(target, asJSON)
		},
	}
	cmd.Flags().StringVar(&target, "target", "", "print the exemptions of this target, as NAME or FILE.yaml; see assay list targets")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	return cmd
}

func (a *app) explain(args []string, asJSON bool) error {
	entries, err := buildGlossary(&a.catalog)
	if err != nil {
		return err
	}
	if len(args) == 0 {
		return a.printExplained(asJSON, entries, glossaryIndexText(entries))
	}
	word := strings.Join(args, " ")
	found := exemptionsWithPrefix(entries, word)
	if len(found) == 0 {
		e, err := a.findGlossaryEntry(entries, word)
		if err != nil {
			return err
		}
		found = []glossaryEntry{*e}
	}
	return a.printExplained(asJSON, found, a.glossaryEntriesText(found))
}

// printExplained prints either the entries as JSON, or the text.
func (a *app) printExplained(asJSON bool, entries []glossaryEntry, text string) error {
	return a.printResult(asJSON, explainResult{convertAll(entries, a.newExplainedEntry)}, 0, func() error { return a.printf("%s", text) })
}

// buildGlossary returns all entries of `assay explain`, grouped by kind.
func buildGlossary(catalog *experiment.Catalog) ([]glossaryEntry, error) {
	anomalies, err := explainAnomalies()
	if err != nil {
		return nil, err
	}
	rows, err := matrix.Rows(experiment.EnvSim)
	if err != nil {
		return nil, err
	}
	return appendTerms(slices.Concat(anomalies, explainExemptions(catalog),
		convertAll(invariants.Catalog(), explainRule), convertAll(rows, explainMatrixRow), explainVerdicts()))
}

// splitDetails returns the paragraphs of a text from a YAML file, each as one line. A blank line
// starts a paragraph, and so does a line that begins with itemMark.
func splitDetails(text string) (paragraphs []string) {
	for paragraph := range strings.SplitSeq(strings.ReplaceAll(text, "\n"+itemMark, "\n\n"+itemMark), "\n\n") {
		if words := strings.Fields(paragraph); len(words) > 0 {
			paragraphs = append(paragraphs, strings.Join(words, " "))
		}
	}
	return paragraphs
}

func explainMatrixRow(r *matrix.Row) glossaryEntry {
	e := glossaryEntry{id: r.ID, kind: "a matrix row", text: r.What, details: []string{matrix.Notes(r.ID)}}
	if r.Todo == "" {
		e.details = append(e.details, "Expected result: "+r.Expected(), "Recorded results: "+matrix.StoredResults(r.ID))
		e.command = "matrix --rows " + r.ID
	}
	return e
}

func explainRule(d *invariants.Definition) glossaryEntry {
	e := glossaryEntry{id: d.Name, alias: fmt.Sprint("rule-", d.Number), kind: "a replication rule", text: d.Description()}
	checkText := "assay checks it against the nodes' event logs. A violation is an anomaly of the invariant class, " +
		"even if no client lost anything."
	if d.Timed {
		checkText += " The rule is timing-based: it assumes that a node without a fault reacts in time."
	}
	modes := strings.Join(d.Modes.Names(), ", ")
	e.details = []string{checkText, fmt.Sprintf("Modes: %s. Evidence: %s. Source: %s.", modes, d.Needs, d.Source)}
	if len(d.Exemptions) > 0 {
		e.details = append(e.details, "Exemptions:")
	}
	for _, x := range d.Exemptions {
		e.items = append(e.items, x.Name+": "+x.When)
	}
	return e
}

// glossaryIndexText lists the IDs of the entries, grouped by kind.
func glossaryIndexText(entries []glossaryEntry) string {
	var b strings.Builder
	for len(entries) > 0 {
		kind, ids := entries[0].kind, ""
		for ; len(entries) > 0 && entries[0].kind == kind; entries = entries[1:] {
			ids += " " + entries[0].id
		}
		b.WriteString(kind + ":\n" + wrapHanging("  ", ids))
	}
	return b.String()
}

func glossaryIDs(entries []glossaryEntry) []string {
	return convertAll(entries, func(e *glossaryEntry) string { return e.id })
}

// findGlossaryEntry looks up an ID or an alias as it may have been copied from a sentence.
func (a *app) findGlossaryEntry(entries []glossaryEntry, word string) (*glossaryEntry, error) {
	id := strings.ReplaceAll(strings.Trim(word, "(),. "), " ", "-")
	i := slices.IndexFunc(entries, func(e glossaryEntry) bool {
		return strings.EqualFold(e.id, id) || id != "" && strings.EqualFold(e.alias, id) ||
			e.alias == "rule-"+strings.TrimPrefix(strings.ToLower(id), "rule-")
	})
	if i < 0 {
		err := fmt.Errorf("unknown id %q (want one that %s explain lists)", word, a.programName())
		return nil, &usage.NameError{Name: id, Valid: glossaryIDs(entries), Err: err}
	}
	return &entries[i], nil
}

func (a *app) glossaryEntriesText(entries []glossaryEntry) string {
	return strings.Join(convertAll(entries, a.glossaryEntryText), "\n")
}

func (a *app) glossaryEntryText(e *glossaryEntry) string {
	title := e.id
	if e.alias != "" {
		title += " (" + e.alias + ")"
	}
	text := fmt.Sprintf("%s, %s:\n%s", title, e.kind, wrapHanging("  ", e.text))
	for _, paragraph := range e.details {
		if item, isItem := strings.CutPrefix(paragraph, itemMark); isItem {
			text += wrapHanging("  "+itemMark, item)
		} else if paragraph != "" {
			text += "\n" + wrapHanging("  ", paragraph)
		}
	}
	for _, item := range e.items {
		text += wrapHanging("  "+itemMark, item)
	}
	if e.command != "" {
		text += fmt.Sprintf("\nrun it: %s %s\n", a.programName(), e.command)
	}
	return text
}
