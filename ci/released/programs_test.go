package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

// outsider is a release whose ci/outside is a module that uses much of the stable API.
const outsider = "52452cd"

// TestProgramsCompile: a program with its own target, workload and faults, which was written for
// an older release, compiles with this tree. The tests of docs/api.txt see more names, but not
// whether they still fit together.
func TestProgramsCompile(t *testing.T) {
	trials.Integration(t, "builds an older release from git")
	root, err := moduleRoot()
	require.NoError(t, err)
	outside := filepath.Join(checkout(t, outsider), "ci", "outside")
	// In a workspace this tree has no version, so what is compiled of it already will do.
	for _, args := range [][]string{
		{"mod", "edit", "-dropreplace", "github.com/assay-project/assay", "-droprequire", "github.com/assay-project/assay"},
		{"work", "init", ".", root},
		{"list", "-export", "-test", "./..."}, // compiles the packages and their tests
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Env = outside, append(os.Environ(), "GOFLAGS=-trimpath")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}
