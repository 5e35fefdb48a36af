package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/goflags"
	"github.com/assay-project/assay/internal/testing/trials"
)

const module = "github.com/assay-project/assay"

// apiUserCommit is a release in which ci/outside is a separate module that uses much of the stable
// API.
const apiUserCommit = "52452cd"

// TestProgramsCompile checks that a program with a custom target, workload and faults, written for
// an older release, compiles against this tree.
func TestProgramsCompile(t *testing.T) {
	trials.Integration(t, "builds an older release from git")
	outside := filepath.Join(checkout(t, apiUserCommit), "ci", "outside")
	runGo(t, outside, "mod", "edit", "-dropreplace", module, "-droprequire", module)
	useThisTree(t, outside)
	runGo(t, outside, "list", "-export", "-test", "./...") // compiles the packages and their tests
}

// TestExtensionsKeepTheirVerdicts runs the tests of a release's example target, workload, fault and
// checker against this tree, as a separate module. It adds custom guarantees, which could still
// compile after their meaning has changed.
func TestExtensionsKeepTheirVerdicts(t *testing.T) {
	trials.Integration(t, "builds an older release from git")
	const guideModule = "example.com/guide"
	guide := filepath.Join(checkout(t, "5d45ace9"), "docs", "guide")
	copySource := func(from, to string) {
		source, err := os.ReadFile(from)
		require.NoError(t, err)
		source = bytes.ReplaceAll(source, []byte(module+"/docs/guide"), []byte(guideModule))
		require.NoError(t, os.WriteFile(to, source, 0o644))
	}
	files, err := filepath.Glob(filepath.Join(guide, "*", "*.go"))
	require.NoError(t, err)
	for _, file := range files {
		copySource(file, file)
	}
	copySource(filepath.Join("testdata", "guarantee_test.go"), filepath.Join(guide, "shardlog", "guarantee_test.go"))
	runGo(t, guide, "mod", "init", guideModule)
	useThisTree(t, guide)
	const realTime = "^Test(Processes|Linux)$"
	runGo(t, guide, "test", "-vet=off", "-skip", realTime, "./gaps", "./myassay", "./recrash", "./register", "./shardlog")
}

// useThisTree makes the module in dir import this tree. In a workspace the tree has no version, so
// its cached packages are reused.
func useThisTree(t *testing.T, dir string) {
	t.Helper()
	root, err := moduleRoot()
	require.NoError(t, err)
	runGo(t, dir, "work", "init", ".", root)
}

func runGo(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), goflags.Env("-trimpath"))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
