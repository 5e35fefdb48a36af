package invariants_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/harness/target/reference/promise"
)

var update = flag.Bool("update", false, "rewrite the rule tables in checker/invariants/README.md")

func TestCatalog(t *testing.T) {
	all := invariants.Catalog()
	require.Len(t, all, 53)
	for i, d := range all {
		number := i + 1
		if number >= 10 {
			number++
		}
		require.Equal(t, number, d.Number)
		require.NotZero(t, d.Needs, d.Name)
		require.NotEmpty(t, d.Source, d.Name)
		for _, page := range regexp.MustCompile(`\S+\.md`).FindAllString(d.Source, -1) {
			require.FileExists(t, "../../"+page)
		}
		seen := make(map[string]bool)
		for _, x := range d.Exemptions {
			require.False(t, seen[x.Name], "%s has two exemptions named %s", d.Name, x.Name)
			seen[x.Name] = true
		}
	}
}

func TestCatalogNamesTheModesThatUseEachRule(t *testing.T) {
	declared, used := make(map[string]invariants.Modes), make(map[string]invariants.Modes)
	for _, d := range invariants.Catalog() {
		declared[d.Name] = d.Modes
	}
	for _, mode := range []invariants.Modes{invariants.MasterSlave, invariants.Raft, invariants.ISR} {
		c := promise.Default(mode.Names()[0], 3)
		c.Replication, c.Flush, c.OnTimeout = promise.Sync, promise.Sync, promise.Degrade
		_, rules := invariants.Unwrap(c.Promise().Invariants())
		for i := range rules {
			used[rules[i].Name] |= mode
		}
	}
	require.Equal(t, declared, used)
}

func TestManualListsTheRules(t *testing.T) {
	const path = "README.md"
	const head = "| Number | Rule | Description | Modes |\n|---|---|---|---|\n"
	tables := map[bool]string{false: head, true: head}
	for _, d := range invariants.Catalog() {
		modes := "all"
		if d.Modes != invariants.AllModes {
			modes = "`" + strings.Join(d.Modes.Names(), "`, `") + "`"
		}
		tables[d.Timed] += fmt.Sprintf("| %d | `%s` | %s | %s |\n", d.Number, d.Name, d.Description(), modes)
	}
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	prose := regexp.MustCompile(regexp.QuoteMeta(head)+`(\|.*\n)*`).Split(string(page), -1)
	require.Len(t, prose, 3)
	want := prose[0] + tables[false] + prose[1] + tables[true] + prose[2]
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o600))
		return
	}
	require.Equal(t, want, string(page), "run go test ./checker/invariants -run TestManualListsTheRules -update")
}
