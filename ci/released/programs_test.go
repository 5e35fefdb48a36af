package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/goflags"
	"github.com/assay-project/assay/internal/testing/trials"
)

// previousRelease is the commit or tag whose documented programs must work with this tree.
const previousRelease = "3f75ddff"

const (
	module = "github.com/assay-project/assay"
	// userModule holds the release's programs, which therefore cannot import an internal package.
	userModule = "example.com/user"
	// realNodeTests matches the tests that start containers or node processes. They are only compiled.
	realNodeTests = "^Test(InDocker|Linux|Processes)$"
	// failingTest is the test that docs/go-test.md shows failing, because it loses messages.
	failingTest = "TestLeaderAcks"
)

// changedTests fail on purpose, and CHANGELOG.md has their upgrade step. The first two expect no closing
// crash. The third states no faults, and its client's weak acknowledgements cannot test fresh reads. The last two
// check a fake cluster that never syncs against the reference broker's default guarantee.
var changedTests = [...]string{
	"TestKillsTwice", "TestImpactAndCatchUpAreRecorded", "TestWeakAcksAreRecorded",
	"TestFindsBugThatKillMisses", "TestDeclaredImpactAllowsLoss",
}

// serverExamples are the modules whose tests all need real servers. They are only compiled.
var serverExamples = [...]string{"examples/raftkv", "examples/databases"}

// importChanges adapts the release's imports. The second pair is for a test in docs/guide/shardlog,
// whose import no page shows.
var importChanges = [...]string{
	module + "/docs/", userModule + "/docs/",
	module + "/harness/cluster/linux", module + "/harness/env/linux",
}

// The programs in the previous release's manual and examples compile against this tree, and their
// tests have the same results. A program that still compiles can fail after a default has changed.
func TestDocumentedProgramsStillWork(t *testing.T) {
	trials.Integration(t, "builds the programs of the previous release from git")
	dir, store := createUserModule(t), t.TempDir()
	compile := []string{"list", "-export", "-test", "./..."}
	for _, example := range serverExamples {
		compile = append(compile, "./"+example+"/...")
	}
	runGo(t, dir, compile...)

	results, output := runTests(t, dir, store)
	require.ElementsMatch(t, append(changedTests[:], failingTest), results["fail"], "%s", output)
	require.Empty(t, results["skip"], "%s", output)
	require.Subset(t, results["pass"], []string{"TestModes", "TestRaftLosesNothing", "TestEachOrderIsBilled", "TestSwarm"},
		"the tests of examples, the pages, docs/examples and docs/guide must all run")

	// The failing test saves its run, which shows that it failed for the documented reason.
	saved, err := filepath.Glob(filepath.Join(store, "*-isr-log-*", "verdict.json"))
	require.NoError(t, err)
	require.Len(t, saved, 1, "%s ran no simulation:\n%s", failingTest, output)
	var verdict struct{ Summary struct{ Env, Verdict string } }
	readJSON(t, saved[0], &verdict)
	require.Equal(t, "sim", verdict.Summary.Env)
	require.Equal(t, "permitted", verdict.Summary.Verdict)
}

// createUserModule writes the release's programs to a new module, and returns its directory. The
// module shares a workspace with this tree, so the tree's compiled packages are reused.
func createUserModule(t *testing.T) string {
	t.Helper()
	dir := checkout(t, previousRelease, "README.md", "docs", "examples", ":(exclude,glob)docs/guide/*.go")
	require.NoError(t, filepath.WalkDir(dir, func(file string, _ fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case filepath.Ext(file) == ".go":
			return adaptImports(file)
		case filepath.Ext(file) == ".md":
			return extractPrograms(file)
		}
		return nil
	}))
	runGo(t, dir, "mod", "init", userModule)
	for _, example := range serverExamples {
		runGo(t, filepath.Join(dir, example), "mod", "edit", "-dropreplace", module, "-droprequire", module)
	}
	root, err := moduleRoot()
	require.NoError(t, err)
	runGo(t, dir, append([]string{"work", "init", ".", root}, serverExamples[:]...)...)

	// go test reuses a result until a directory that the test itself has read changes, and it cannot
	// see what the compiler reads.
	require.NoError(t, filepath.WalkDir(root, func(_ string, _ fs.DirEntry, err error) error { return err }))
	return dir
}

func adaptImports(file string) error {
	source, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(strings.NewReplacer(importChanges[:]...).Replace(string(source))), 0o644)
}

// extractPrograms saves the whole Go files that a page shows, as tests in a directory named after it.
func extractPrograms(page string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	dir := strings.TrimSuffix(page, ".md")
	for i, block := range regexp.MustCompile("(?ms)^```go\n(package .*?)^```$").FindAllSubmatch(text, -1) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("block%d_test.go", i)), block[1], 0o644); err != nil {
			return err
		}
	}
	return nil
}

// runTests runs the tests of the module in dir, which save their runs in store. It returns their
// names by result ("pass", "fail" or "skip"), and their output.
func runTests(t *testing.T, dir, store string) (results map[string][]string, output string) {
	t.Helper()
	cmd := goCommand(t, dir, "test", "-json", "-vet=off", "-ldflags=-s -w", "-cpu=1", "-skip", realNodeTests, "./...")
	cmd.Env, cmd.Stderr = append(cmd.Env, "ASSAY_SEED=1", "ASSAY_STORE="+store), t.Output()
	out, err := cmd.Output()
	require.ErrorAs(t, err, new(*exec.ExitError), "%s must fail", failingTest)
	results = make(map[string][]string)
	var text strings.Builder
	hasFailedTest := make(map[string]bool)
	for events := json.NewDecoder(bytes.NewReader(out)); events.More(); {
		var e struct{ Action, Package, Test, Output string }
		require.NoError(t, events.Decode(&e))
		text.WriteString(e.Output)
		switch {
		case e.Test != "":
			results[e.Action] = append(results[e.Action], e.Test)
			hasFailedTest[e.Package] = hasFailedTest[e.Package] || e.Action == "fail"
		case e.Action == "fail" && !hasFailedTest[e.Package]: // it did not link, or exited early
			results[e.Action] = append(results[e.Action], path.Base(e.Package))
		}
	}
	return results, text.String()
}

func goCommand(t *testing.T, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), goflags.Env("-trimpath"))
	return cmd
}

func runGo(t *testing.T, dir string, args ...string) {
	t.Helper()
	var stderr strings.Builder
	cmd := goCommand(t, dir, args...)
	cmd.Stderr = &stderr
	require.NoError(t, cmd.Run(), "%s", &stderr)
}
