package systems_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/systems"
)

const module = "github.com/assay-project/assay/"

// Every mode of every target runs with no flag but its name.
func TestDefaultsFitEveryTarget(t *testing.T) {
	c := systems.Catalog()
	if !trials.Full() { // choosing an environment would probe for namespaces and Docker
		for i := range c.Environments {
			c.Environments[i].Available = nil
		}
	}
	for _, target := range c.Targets {
		for _, mode := range target.Modes {
			s := c.Default()
			s.Target, s.Mode = target.Name, mode.Name
			require.NoError(t, c.Validate(s), "%s, %s", target.Name, mode.Name)
		}
	}
}

// targetsIn returns the targets, beside the standard one, that a package builds.
func targetsIn(t *testing.T, pkg string) (names []string) {
	t.Helper()
	out, err := exec.Command("go", "list", "-deps", module+pkg).Output()
	require.NoError(t, err)
	for _, name := range others() {
		if slices.Contains(strings.Fields(string(out)), module+"harness/target/"+name) {
			names = append(names, name)
		}
	}
	return names
}

// others names the targets that this package adds.
func others() (names []string) {
	for _, target := range systems.Catalog().Targets[len(experiment.Standard().Targets):] {
		names = append(names, target.Name)
	}
	return names
}

func TestOneTargetBuildsNoOther(t *testing.T) {
	require.NotEmpty(t, others())
	require.Equal(t, others(), targetsIn(t, "cmd/assay"))
	for _, pkg := range []string{"experiment", "assaytest", "cli"} {
		require.Empty(t, targetsIn(t, pkg), pkg)
	}
	for _, name := range others() {
		require.Equal(t, []string{name}, targetsIn(t, "harness/target/"+name))
	}
}
