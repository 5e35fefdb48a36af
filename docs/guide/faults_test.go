package guide

import (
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

// docs/faults.md must name each fault, and describe each impact.
func TestFaultsPageMatchesCatalog(t *testing.T) {
	page := readPage(t, "faults.md")
	for _, k := range nemesis.Builtin() {
		require.Contains(t, page, "`"+k.Name+"`")
		require.Contains(t, page, "\n| `"+string(k.Harm)+"` | ", "no description of an impact")
	}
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
