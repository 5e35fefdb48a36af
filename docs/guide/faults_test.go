package guide

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/systems"
)

// findTableRow returns the cells of the Markdown table row whose first cell is key in backticks, or
// nil if there is none.
func findTableRow(page, key string) []string {
	for line := range strings.Lines(page) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if len(cells) > 1 && cells[0] == "`"+key+"`" {
			return cells
		}
	}
	return nil
}

var update = flag.Bool("update", false, "regenerate the table of fault support in docs/faults.md")

// docs/faults.md must describe each fault and each impact, and its table of support is generated.
func TestFaultsPageMatchesCatalog(t *testing.T) {
	file := filepath.Join("..", "faults.md")
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	const begin, end = "<!-- fault support: begin -->\n", "<!-- fault support: end -->"
	head, rest, _ := strings.Cut(string(b), begin)
	got, foot, found := strings.Cut(rest, end)
	require.True(t, found, "the page has no table of support")
	for _, k := range nemesis.Builtin() {
		require.NotNil(t, findTableRow(head, k.Name), "no description of the fault %q", k.Name)
		require.NotNil(t, findTableRow(foot, string(k.Harm)), "no description of the impact %q", k.Harm)
	}
	want := faultSupportTable(t)
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(head+begin+want+end+foot), 0o644))
		return
	}
	require.Equal(t, want, got, "run go test ./docs/guide -run FaultsPage -update")
}

func faultSupportTable(t *testing.T) string {
	t.Helper()
	entries, err := systems.Catalog().FaultEntries()
	require.NoError(t, err)
	impacts := make(map[string]string)
	for _, k := range nemesis.Builtin() {
		impacts[k.Name] = string(k.Harm)
	}
	envs := []string{experiment.EnvSim, experiment.EnvLinux, experiment.EnvDocker, experiment.EnvLocal}
	table := "| Fault | " + strings.Join(envs, " | ") + " | Impact |\n|---|---|---|---|---|---|\n"
	for _, e := range entries {
		cells := []string{"`" + e.Name + "`"}
		for _, env := range envs {
			cells = append(cells, map[bool]string{true: "yes", false: "no"}[slices.Contains(e.Envs, env)])
		}
		table += "| " + strings.Join(cells, " | ") + " | `" + impacts[e.Name] + "` |\n"
	}
	return table
}

// docs/environments.md must describe each fault that is supported with real processes.
func TestEnvironmentsPageMatchesCatalog(t *testing.T) {
	b, err := os.ReadFile(filepath.Join("..", "environments.md"))
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(b), "## Faults with real processes\n")
	table, _, _ = strings.Cut(table, "\n## ")
	rows := make(map[string][]string)
	for line := range strings.Lines(table) {
		cells := strings.Split(line, "|")
		if strings.HasPrefix(line, "| `") {
			for name := range strings.SplitSeq(strings.Trim(cells[1], " `"), "`, `") {
				rows[name] = cells[2:5]
			}
		}
	}
	entries, err := systems.Catalog().FaultEntries()
	require.NoError(t, err)
	for _, e := range entries {
		for i, env := range []string{experiment.EnvLinux, experiment.EnvDocker, experiment.EnvLocal} {
			documented := rows[e.Name] != nil && strings.TrimSpace(rows[e.Name][i]) != "no"
			require.Equal(t, slices.Contains(e.Envs, env), documented, "%s in %s", e.Name, env)
		}
	}
}
