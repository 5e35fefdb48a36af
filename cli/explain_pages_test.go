package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// This file generates the manual's tables of terms and anomaly classes from the texts of `assay explain`.

// requireGenerated requires the text between a page's markers for a block to equal want. With
// -update, it rewrites that text.
func requireGenerated(t *testing.T, page, block, want string) {
	t.Helper()
	begin, end := "<!-- "+block+": begin -->\n", "<!-- "+block+": end -->"
	head, rest, hasBegin := strings.Cut(readPage(t, page), begin)
	got, foot, hasEnd := strings.Cut(rest, end)
	require.True(t, hasBegin && hasEnd, "%s has no block %q", page, block)
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(head+begin+want+end+foot), 0o644))
		return
	}
	require.Equal(t, want, got, "%s is stale: run go test ./cli -run %s -update", page, t.Name())
}

func TestGlossaryPage(t *testing.T) {
	sections, err := readGlossary()
	require.NoError(t, err)
	var b strings.Builder
	for _, section := range sections {
		var rows strings.Builder
		for _, term := range section.Terms {
			if term.Page {
				fmt.Fprintf(&rows, "| %s | %s |\n", strings.Join(term.Names, ", "), term.Text)
			}
		}
		if rows.Len() > 0 {
			fmt.Fprintf(&b, "\n## %s\n\n| Term | Definition |\n|---|---|\n%s", section.Title, rows.String())
		}
	}
	requireGenerated(t, "../docs/glossary.md", "glossary", b.String())
}

func TestAnomaliesPage(t *testing.T) {
	table, err := readAnomalyTable()
	require.NoError(t, err)
	var b strings.Builder
	b.WriteString("| Class | Description |\n|---|---|\n")
	for _, class := range table.Classes {
		fmt.Fprintf(&b, "| `%s` | %s |\n", class.ID, class.Text)
	}
	requireGenerated(t, "../docs/anomalies.md", "classes", b.String())
}
