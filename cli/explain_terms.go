// This file has the verdicts and the glossary's terms for `assay explain`.

package cli

import (
	_ "embed" // for glossary.yaml
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/files/yamlfile"
)

//go:embed glossary.yaml
var glossaryYAML string

// glossarySection is a section of glossary.yaml, from which docs/glossary.md is generated too.
type glossarySection struct {
	Title string
	Terms []glossaryTerm
}

// glossaryTerm defines one term, or two related ones.
type glossaryTerm struct {
	Names   []string
	Page    bool   // docs/glossary.md shows it
	Text    string // Markdown
	Details string // see splitDetails
}

func readGlossary() ([]glossarySection, error) {
	sections, err := yamlfile.Decode[[]glossarySection](glossaryYAML)
	if err != nil {
		return nil, fmt.Errorf("parsing glossary.yaml: %w", err)
	}
	return sections, nil
}

// markupPattern matches a Markdown link, whose text it captures, or a code or emphasis mark.
var markupPattern = regexp.MustCompile("\\[([^]]*)\\]\\([^)]*\\)|[`*]")

// appendTerms appends the glossary's terms to entries. A term that is already the ID of an entry,
// such as the anomaly class "invariant", becomes a paragraph of that entry.
func appendTerms(entries []glossaryEntry) ([]glossaryEntry, error) {
	sections, err := readGlossary()
	for _, section := range sections {
		for _, term := range section.Terms {
			entry := explainTerm(term)
			if i := slices.IndexFunc(entries, func(e glossaryEntry) bool { return strings.EqualFold(e.id, entry.id) }); i >= 0 {
				entries[i].details = slices.Concat(entries[i].details, []string{"As a term: " + entry.text}, entry.details)
				continue
			}
			entries = append(entries, entry)
		}
	}
	return entries, err
}

func explainTerm(term glossaryTerm) glossaryEntry {
	id := func(name string) string { return strings.ReplaceAll(name, " ", "-") }
	entry := glossaryEntry{
		id: id(term.Names[0]), kind: "a term",
		text: markupPattern.ReplaceAllString(term.Text, "$1"), details: splitDetails(term.Details),
	}
	if len(term.Names) > 1 {
		entry.alias = id(term.Names[1])
	}
	return entry
}

func explainVerdicts() []glossaryEntry {
	verdict := func(id, text string) glossaryEntry { return glossaryEntry{id: id, kind: "a verdict", text: text} }
	return []glossaryEntry{
		verdict("VALID", "No anomaly was found (exit 0). The history may still be not linearizable, if that is not guaranteed."),
		verdict("PERMITTED", "Anomalies were found, and the guarantee allows all of them (exit 4). "+
			"Messages may have been lost. Change the configuration if you need a stronger guarantee."),
		verdict("INVALID", "The system violated the configuration's guarantee, or a gate such as --fail-on failed (exit 3)."),
		verdict("UNKNOWN", "The run has too little evidence, or it is unclear whether the guarantee allows an anomaly (exit 2). "+
			"The output gives the reason."),
	}
}
