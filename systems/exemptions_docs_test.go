package systems_test

import (
	"flag"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/systems"
)

var update = flag.Bool("update", false, "regenerate the manual's tables of exemptions")

func allExemptions() []contract.Definition {
	catalog := systems.Catalog()
	all := catalog.Exemptions
	for _, system := range catalog.Targets {
		all = append(all, system.Exemptions...)
	}
	return all
}

// tableOf returns the name of an exemption's table: the prefix of its name, or "judge".
func tableOf(name string) string {
	if slices.ContainsFunc(judge.Exemptions(), func(d contract.Definition) bool { return d.Name == name }) {
		return "judge"
	}
	return path.Dir(name)
}

func TestExemptionTablesAreCurrent(t *testing.T) {
	tables := make(map[string][]contract.Definition)
	for _, d := range allExemptions() {
		tables[tableOf(d.Name)] = append(tables[tableOf(d.Name)], d)
	}
	for name, rows := range tables {
		requireGenerated(t, "../docs/exemptions.md", name+" exemptions", exemptionTable(rows))
	}
	page, err := os.ReadFile("../docs/exemptions.md")
	require.NoError(t, err)
	require.Equal(t, len(tables), strings.Count(string(page), " exemptions: begin -->"), "a table is unknown or repeated")
}

// requireGenerated requires the text between a page's markers for a block to equal want. With
// -update, it rewrites that text.
func requireGenerated(t *testing.T, page, block, want string) {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	begin, end := "<!-- "+block+": begin -->\n", "<!-- "+block+": end -->"
	head, rest, hasBegin := strings.Cut(string(text), begin)
	got, foot, hasEnd := strings.Cut(rest, end)
	require.True(t, hasBegin && hasEnd, "%s has no block %q", page, block)
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(head+begin+want+end+foot), 0o644))
		return
	}
	require.Equal(t, want, got, "%s is stale: run go test ./systems -run %s -update", page, t.Name())
}

func exemptionTable(rows []contract.Definition) string {
	var b strings.Builder
	b.WriteString("| Exemption | Condition | Allowed anomalies | Reason | Source |\n|---|---|---|---|---|\n")
	for _, d := range rows {
		var classes []string
		for _, class := range d.Classes {
			classes = append(classes, "`"+string(class)+"`")
		}
		allowed, source := strings.Join(classes, ", "), strings.TrimPrefix(d.Source, "docs/spec/matrix.md: ")
		if d.Unspecified {
			allowed = "unspecified (UNKNOWN): " + allowed
		}
		if strings.HasPrefix(source, "https://") && !strings.Contains(source, " ") {
			source = fmt.Sprintf("[%s](%s)", strings.TrimSuffix(strings.TrimPrefix(path.Base(source), "#"), ".md"), source)
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", d.Name, d.Condition, allowed, d.Reason, source)
	}
	return b.String()
}
