package systems_test

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "regenerate the tables of rules")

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
