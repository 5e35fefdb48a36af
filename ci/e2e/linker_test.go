package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

// TestUnusedMethodsAreRemoved: where code that can be reached looks up methods by name, the linker
// keeps every exported method, and the binary grows by a sixth. html/template and text/template do
// so.
func TestUnusedMethodsAreRemoved(t *testing.T) {
	trials.Integration(t, "links assay with other flags")
	build := exec.Command("go", "-C", "../..", "build", "-ldflags=-dumpdep -s -w", "-o", os.DevNull, "./cmd/assay")
	out, err := build.CombinedOutput()
	require.NoError(t, err)
	edges, by := 0, []string(nil)
	for line := range strings.Lines(string(out)) {
		edges++
		if strings.Contains(line, "<ReflectMethod>") {
			by = append(by, line)
		}
	}
	require.Greater(t, edges, 10_000, "the linker did not tell what it keeps")
	require.Empty(t, by, "these functions look up methods by name")
}
