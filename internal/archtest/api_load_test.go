package archtest

// This file type-checks the declarations of the module, for the API guard.

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// sourcePackage is a package as go list describes it.
type sourcePackage struct {
	ImportPath, Dir  string
	GoFiles, Imports []string
	ImportMap        map[string]string // for the standard library's vendored packages
}

func (p sourcePackage) parse(t *testing.T, fset *token.FileSet) (files []*ast.File) {
	t.Helper()
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	return files
}

// listPackages returns the packages that go list selects, by import path, with the files that goos builds.
func listPackages(t *testing.T, goos string, args ...string) map[string]sourcePackage {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-json=ImportPath,Dir,GoFiles,Imports,ImportMap")
	list.Args = append(list.Args, args...)
	list.Env, list.Stderr = append(os.Environ(), "GOOS="+goos, "GOARCH=amd64", "CGO_ENABLED=0"), os.Stderr
	out, err := list.Output()
	require.NoError(t, err)
	all := make(map[string]sourcePackage)
	for listed := json.NewDecoder(bytes.NewReader(out)); listed.More(); {
		var p sourcePackage
		require.NoError(t, listed.Decode(&p))
		if len(p.GoFiles) > 0 {
			all[p.ImportPath] = p
		}
	}
	return all
}

// dependencyImporter imports the packages of other modules from the build cache.
func dependencyImporter(t *testing.T, fset *token.FileSet, sources map[string]sourcePackage) types.Importer {
	t.Helper()
	args := []string{"-e", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, p := range sources {
		for _, path := range p.Imports {
			if !isUnder(path, module) && !slices.Contains(args, path) {
				args = append(args, path)
			}
		}
	}
	exports := make(map[string]string)
	for _, words := range goList(t, args...) {
		exports[words[0]] = strings.Join(words[1:], " ")
	}
	return importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
}

// loadImportable returns the packages that other modules can import, sorted by path. It skips
// function bodies and compiles nothing of this module, which keeps it fast.
func loadImportable(t *testing.T) (importable []*types.Package) {
	t.Helper()
	fset, sources := token.NewFileSet(), listPackages(t, "linux", module+"/...")
	dependencies := dependencyImporter(t, fset, sources)
	checked := make(map[string]*types.Package)
	var load importerFunc
	load = func(path string) (*types.Package, error) {
		source, inModule := sources[path]
		if !inModule {
			return dependencies.Import(path)
		}
		if checked[path] == nil {
			// On other systems, the dependencies lack Linux's names. An error that reaches the
			// API shows in its listing as an invalid type.
			config := types.Config{Importer: load, IgnoreFuncBodies: true, Error: func(error) {}}
			checked[path], _ = config.Check(path, fset, source.parse(t, fset), nil)
		}
		return checked[path], nil
	}
	for _, path := range slices.Sorted(maps.Keys(sources)) {
		if isInternal(path) {
			continue
		}
		if pkg, _ := load(path); pkg.Name() != "main" {
			importable = append(importable, pkg)
		}
	}
	return importable
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }
