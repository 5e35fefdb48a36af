package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListScenarios(t *testing.T) {
	require.Contains(t, runCLI(t, "list", "scenarios").stdout, "leader-paused-for-an-election\n    Three times")
	require.Contains(t, runCLI(t, "list", "scenarios", "--all").stdout, "- pause:leader at 0s for 1.3 election\n")
	require.Contains(t, runCLI(t, "run", "--plan", "roling-crash").stderr, "rolling-crash")
}

func TestReportsNameTheScenario(t *testing.T) {
	const name = "cluster-power-loss"
	store := t.TempDir()
	args := []string{"run", "--set", "preset=vendor", "--plan", name, "--time", "6s", "--rate", "50", "--seed", "1", "--store", store, "--keep", "always"}
	require.Contains(t, runCLI(t, "show", savedRunOf(t, runCLI(t, args...).stdout)).stdout, "(scenario "+name+")")
	manifests, err := filepath.Glob(filepath.Join(store, "*", "manifest.json"))
	require.NoError(t, err)
	require.NotEmpty(t, manifests)
	dir := filepath.Dir(manifests[0])
	require.Regexp(t, `"scenario": ?"`+name, runCLI(t, append(args, "--json")...).stdout)
	require.Contains(t, runCLI(t, "show", dir, "--anomaly", "1").stdout, "(scenario "+name+")")
	page, err := os.ReadFile(filepath.Join(dir, "report.html"))
	require.NoError(t, err)
	require.Contains(t, string(page), ">"+name+"</td>")
}
