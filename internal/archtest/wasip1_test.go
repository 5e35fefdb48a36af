package archtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	Standard        bool
	ImportMap       map[string]string // of what the standard library vendors
	Error           *struct{ Err string }

	checked map[string]*types.Package // by import path
}

// Import implements types.Importer.
func (p *listed) Import(path string) (*types.Package, error) {
	if vendored, ok := p.ImportMap[path]; ok {
		path = vendored
	}
	return p.checked[path], nil
}

// checkForWasip1 type-checks packages, and all that they import, from the files that wasip1 has.
// That finds what a build finds, in a small part of its time.
func checkForWasip1(t *testing.T, patterns ...string) error {
	t.Helper()
	args := []string{"list", "-e", "-deps", "-json=ImportPath,Dir,GoFiles,Standard,ImportMap,Error"}
	cmd := exec.CommandContext(t.Context(), "go", append(args, patterns...)...)
	cmd.Dir, cmd.Env = filepath.Join("..", ".."), append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm", "CGO_ENABLED=0")
	out, err := cmd.Output()
	require.NoError(t, err)
	fset, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); { // each comes after its imports
		p := &listed{checked: checked}
		require.NoError(t, dec.Decode(p))
		if p.Error != nil {
			return errors.New(p.Error.Err)
		}
		if checked[p.ImportPath] != nil {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			files = append(files, file)
		}
		conf := types.Config{Importer: p, IgnoreFuncBodies: p.Standard, Sizes: types.SizesFor("gc", "wasm")}
		if checked[p.ImportPath], err = conf.Check(p.ImportPath, fset, files, nil); err != nil {
			return err
		}
	}
	require.Greater(t, len(checked), 10, "go list found too few packages to mean anything")
	return nil
}

// Nothing that runs in the simulation may reach around what it is handed, and wasip1 has little to
// reach for.
func TestSimulatedCodeFitsWasip1(t *testing.T) {
	trials.Integration(t, "type-checks all dependencies for another platform")
	require.NoError(t, checkForWasip1(t,
		"./broker/...", "./histories/...", "./checker/...", "./workloads/...", "./nemesis/...", "./harness", "./harness/cluster/sim"))
	require.ErrorContains(t, checkForWasip1(t, "./internal/archtest/testdata/flock"), "undefined: syscall.Flock", "it can fail")
}
