package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// This file follows the guide as its reader does. It runs each page's commands in order, with a
// shell and the assay binary, in an empty directory.

// TestManualExactlyInOrder checks the exit codes and the quoted output of the commands. -update
// rewrites the numbers and the names of nodes and clients.
func TestManualExactlyInOrder(t *testing.T) {
	trials.Integration(t, "runs every command of the guide")
	trials.ExactReplay(t, sim.Repeatable().Why)
	bin := t.TempDir()
	require.NoError(t, os.Symlink(programtest.Assay(t), filepath.Join(bin, "assay")))
	clone, err := filepath.Abs("..")
	require.NoError(t, err)
	for _, name := range []string{"running", "go-test", "new-target", "guarantees", "runbook", "nightly", "contract", "plans"} {
		t.Run(name, func(t *testing.T) {
			r := &guideReader{dir: t.TempDir(), bin: bin, clone: clone}
			if name == "new-target" {
				r.enterServerExample(t)
			}
			r.follow(t, "../docs/"+name+".md")
		})
	}
}

// guideReader is the shell of one page's reader.
type guideReader struct {
	dir   string // the working directory
	bin   string // the directory of the assay binary
	clone string // the repository's root
}

// enterServerExample copies examples/raftkv to the working directory.
func (r *guideReader) enterServerExample(t *testing.T) {
	t.Helper()
	if err := linux.Available(t.Context()); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), err)
		t.Skipf("NOT TESTED: %v", err)
	}
	require.NoError(t, os.CopyFS(r.dir, os.DirFS("../examples/raftkv")))
	_, err := r.run(t, &manualExample{command: "go mod edit -replace github.com/assay-project/assay=/path/to/assay"})
	require.NoError(t, err)
}

// savedFilePattern matches a file that a page tells its reader to save.
var savedFilePattern = regexp.MustCompile("(?s)Save this as `([^`]+)`:\n\n```\\w+\n(.*?)```")

func (r *guideReader) follow(t *testing.T, file string) {
	page := readPage(t, file)
	examples := parseExamples(page)
	require.NotEmpty(t, examples)
	for i, position := range examplePattern.FindAllStringIndex(page, -1) {
		for _, m := range savedFilePattern.FindAllStringSubmatch(page[:position[0]], -1) {
			require.NoError(t, os.WriteFile(filepath.Join(r.dir, m[1]), []byte(m[2]), 0o644))
		}
		example := &examples[i]
		if !strings.Contains(example.command, "Docker") {
			r.verify(t, example)
			continue
		}
		_, err := r.run(t, &manualExample{command: "go test -run '^$'"}) // it must compile even without Docker
		require.NoError(t, err)
		t.Run("docker", func(t *testing.T) {
			dockertest.RequireDocker(t)
			r.verify(t, example)
		})
	}
	if *update && !t.Failed() {
		updatePages(t, examples, file)
	}
}

// verify runs an example. After a broker change, the documented seed of a run may no longer give
// the result, so it also tries the next four. With -update, the page must then name the new seed.
func (r *guideReader) verify(t *testing.T, example *manualExample) {
	t.Helper()
	trial := *example
	trial.anyNames = true
	quoted, err := r.run(t, &trial)
	hasSeed := strings.HasPrefix(trial.command, "assay run ") && strings.Contains(trial.command, "--seed ")
	for attempt := 1; err != nil && hasSeed && attempt < 5; attempt++ {
		t.Log(err)
		trial.command = strings.Join(withNextSeed(t, strings.Fields(trial.command)), " ")
		quoted, err = r.run(t, &trial)
	}
	require.NoError(t, err)
	if *update {
		require.Equal(t, example.command, trial.command, "change the seed on the page")
		example.output = quoted
	}
}

// run executes an example's command, and returns its quotation with the actual numbers and names.
func (r *guideReader) run(t *testing.T, example *manualExample) (quoted string, err error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(example.command, "/path/to/assay", `"$CLONE"`))
	cmd.Dir = r.dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ASSAY_") })
	cmd.Env = append(cmd.Env, "GOWORK=off", "CLONE="+r.clone, "PATH="+r.bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if want := impliedExitCode(example.output); cmd.ProcessState.ExitCode() != want {
		return "", fmt.Errorf("%s: want exit code %d, got %v\n%s%s", example.command, want, err, stdout, &stderr) //nolint:errorlint // err may be nil
	}
	if quoted, err = example.compare(string(stdout), *update); err != nil {
		return "", fmt.Errorf("%w\nin this output:\n%s", err, stdout)
	}
	return quoted, nil
}

// impliedExitCode returns the exit code that quoted output shows. A page must therefore quote the
// verdict of every command that does not succeed.
func impliedExitCode(quoted string) int {
	verdict := regexp.MustCompile(`(?m)^(INVALID|PERMITTED|--- FAIL)[ :]`).FindStringSubmatch(quoted)
	if verdict == nil {
		return 0
	}
	return map[string]int{"--- FAIL": 1, "INVALID": 3, "PERMITTED": 4}[verdict[1]]
}

func TestGuideQuotationsMayNameOtherNodes(t *testing.T) {
	const quoted, output = "stall-1a2b3c4d: p17 read partition 2 from n1\n", "lost-write-ffee0011: p4 read partition 0 from n3\n"
	got, err := (&manualExample{output: quoted, anyNames: true}).compare(output, false)
	require.NoError(t, err)
	require.Equal(t, output, got)
	_, err = (&manualExample{output: quoted}).compare(output, false)
	require.Error(t, err)
}
