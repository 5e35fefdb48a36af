package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// plant writes files below dir, and returns the flags that have the go command read them in place
// of the module's, and of the libraries'.
func plant(root, dir string, files map[string]string) ([]string, error) {
	replace := make(map[string]string)
	for path, text := range files {
		if _, _, ok := ofLibrary(path); ok {
			continue
		}
		at := filepath.Join(dir, filepath.FromSlash(path))
		if err := write(at, []byte(text)); err != nil {
			return nil, err
		}
		replace[filepath.Join(root, filepath.FromSlash(path))] = at
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	file := filepath.Join(dir, "overlay.json")
	flags := []string{"-overlay", file}
	if err := errors.Join(err, write(file, b)); err != nil {
		return nil, err
	}
	mod, err := plantLibraries(root, dir, files)
	if mod != "" {
		flags = append(flags, "-modfile", mod)
	}
	return flags, err
}

// write writes a file, and makes its folder if need be.
func write(file string, b []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, b, 0o644))
}

// compile builds assay with what was planted.
func compile(ctx context.Context, root string, planted []string, binary string) error {
	args := slices.Concat([]string{"build", "-trimpath", "-ldflags", "-s -w", "-o", binary}, planted, []string{"./cmd/assay"})
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("it does not compile: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// built is a mutant that is ready to be run.
type built struct {
	*mutant
	dir     string   // its own: copies of files, binary, runs
	binary  string   // assay with the bug; "" for mutants of the judge
	planted []string // flags of the go command that bring the bug
	chosen  bool     // the binary has several mutants, and this one is to be chosen
	err     error
}

// build makes the mutant's binary in a folder of its own below dir.
func (m *mutant) build(ctx context.Context, root, dir string) built {
	b := built{mutant: m, dir: filepath.Join(dir, m.ID)}
	files, err := m.mutate(root)
	if err == nil {
		b.planted, err = plant(root, b.dir, files)
	}
	if err == nil && !m.ofJudge() {
		b.binary = filepath.Join(b.dir, "assay")
		err = compile(ctx, root, b.planted, b.binary)
	}
	b.err = err
	return b
}

// shared is a binary that has several mutants.
type shared struct {
	binary string
	has    map[string]bool // by id
}

// buildShared makes one binary of all mutants that one can have, whichever of them are to be run:
// in another binary a seed may take another course, and catch nothing. When that does not compile,
// it has none, and each is built alone, which shows whose fault it is.
func buildShared(ctx context.Context, root, dir string, all []*mutant) (shared, error) {
	s := shared{binary: filepath.Join(dir, "assay")}
	files, has, err := combine(root, all)
	if err != nil {
		return s, err
	}
	planted, err := plant(root, filepath.Join(dir, "shared"), files)
	if err != nil {
		return s, err
	}
	if err := compile(ctx, root, planted, s.binary); err == nil {
		s.has = has
		return s, nil
	}
	return s, compile(ctx, root, nil, s.binary)
}

// get returns the mutant ready to be run, and builds it where the shared binary has not got it.
func (s *shared) get(ctx context.Context, root, dir string, m *mutant) built {
	if !s.has[m.ID] {
		return m.build(ctx, root, dir)
	}
	return built{mutant: m, dir: filepath.Join(dir, m.ID), binary: s.binary, chosen: true}
}
