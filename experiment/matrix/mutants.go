package matrix

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/experiment"
)

// tool is the program that plants bugs, in the sources of assay.
const tool = "ci/mutants"

// Mutants returns a function for Options.Mutants. It builds in dir, and needs the Go tool and a
// working directory within the sources of assay.
func Mutants(dir string) func(ctx context.Context, ids []string) (map[string]experiment.Build, error) {
	return func(ctx context.Context, ids []string) (map[string]experiment.Build, error) {
		root, err := sources(ctx)
		if err != nil {
			return nil, err
		}
		var stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, "go", append([]string{"run", "./" + tool, "-build", dir}, ids...)...)
		cmd.Dir, cmd.Stderr = root, &stderr
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("building the mutants: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
		}
		return builds(string(out), ids)
	}
}

// sources returns the root of the sources of assay.
func sources(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if errors.Is(err, exec.ErrNotFound) {
		return "", fmt.Errorf("%w: there is no go command", ErrNoMutants)
	}
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(out)))
	if _, err := os.Stat(filepath.Join(root, filepath.FromSlash(tool), "main.go")); err != nil {
		return "", fmt.Errorf("%w: there is no %s here", ErrNoMutants, tool)
	}
	return root, nil
}

// builds reads what the tool prints: a line for each mutant, the variables that choose it and then
// the program, or the program alone, in a folder with the mutant's name.
func builds(out string, ids []string) (map[string]experiment.Build, error) {
	all := make(map[string]experiment.Build)
	for line := range strings.Lines(out) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		b := experiment.Build{Program: words[len(words)-1], Env: words[:len(words)-1]}
		id := filepath.Base(filepath.Dir(b.Program))
		if len(b.Env) > 0 {
			_, id, _ = strings.Cut(b.Env[0], "=")
		}
		all[id] = b
	}
	for _, id := range ids {
		if _, ok := all[id]; !ok {
			return nil, fmt.Errorf("%s did not build %s; output: %q", tool, id, out)
		}
	}
	return all, nil
}
