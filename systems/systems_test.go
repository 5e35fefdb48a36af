package systems_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/systems"
)

const module = "github.com/assay-project/assay/"

// Selecting a target and a mode must be enough for a valid run, without further flags.
func TestDefaultsAreValidForEveryTarget(t *testing.T) {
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

// linkedTargets returns the targets among a package's dependencies, except the reference broker.
func linkedTargets(t *testing.T, pkg string) (names []string) {
	t.Helper()
	out, err := exec.Command("go", "list", "-deps", module+pkg).Output()
	require.NoError(t, err)
	for _, name := range addedTargets() {
		if slices.Contains(strings.Fields(string(out)), module+"harness/target/"+name) {
			names = append(names, name)
		}
	}
	return names
}

// addedTargets returns the names of the targets that this package adds to the standard catalog.
func addedTargets() (names []string) {
	for _, target := range systems.Catalog().Targets[len(experiment.Standard().Targets):] {
		names = append(names, target.Name)
	}
	return names
}

func TestImportingOneTargetLinksNoOther(t *testing.T) {
	require.NotEmpty(t, addedTargets())
	require.Equal(t, addedTargets(), linkedTargets(t, "cmd/assay"))
	for _, pkg := range []string{"experiment", "assaytest"} { // cli has their configuration readers
		require.Empty(t, linkedTargets(t, pkg), pkg)
	}
	for _, name := range addedTargets() {
		require.Equal(t, []string{name}, linkedTargets(t, "harness/target/"+name))
	}
}
