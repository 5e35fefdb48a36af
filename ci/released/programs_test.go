package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// outsider is a release whose ci/outside is a module that uses much of the stable API.
const outsider = "52452cd"

// TestProgramsCompile: a program with its own target, workload and faults, which was written for
// an older release, compiles with this tree. The tests of docs/api.txt see more names, but not
// whether they still fit together.
func TestProgramsCompile(t *testing.T) {
	root, err := moduleRoot()
	require.NoError(t, err)
	program := filepath.Join(checkout(t, outsider), "ci", "outside")
	for _, args := range [][]string{{"mod", "edit", "-replace", "github.com/assay-project/assay=" + root}, {"vet", "-mod=mod", "./..."}} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Env = program, append(os.Environ(), "GOFLAGS=-trimpath")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}
