package archtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/trials"
)

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// sourcePackage is a package as go list describes it.
type sourcePackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // for the standard library's vendored packages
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

// listWindowsPackages returns the packages that go list selects for Windows, by import path.
func listWindowsPackages(t *testing.T, args ...string) map[string]sourcePackage {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-json=ImportPath,Dir,GoFiles,ImportMap")
	list.Args = append(list.Args, args...)
	list.Env, list.Stderr = append(os.Environ(), "GOOS=windows", "GOARCH=amd64", "CGO_ENABLED=0"), os.Stderr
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

// A build for Windows would compile every dependency again, which takes minutes. This test reads only
// their declarations.
func TestEntryPointsTypeCheckForWindows(t *testing.T) {
	trials.Integration(t, "it parses all dependencies")
	fset, sources := token.NewFileSet(), listWindowsPackages(t, "-deps", module+"/assaytest", module+"/cmd/assay")
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	var check func(path string) *types.Package
	check = func(path string) *types.Package {
		if checked[path] == nil {
			config := types.Config{
				IgnoreFuncBodies: !isUnder(path, module),
				Error:            func(err error) { t.Error(err) },
				Importer: importerFunc(func(imported string) (*types.Package, error) {
					return check(cmp.Or(sources[path].ImportMap[imported], imported)), nil
				}),
			}
			checked[path], _ = config.Check(path, fset, sources[path].parse(t, fset), nil)
		}
		return checked[path]
	}
	require.NotNil(t, check(module+"/assaytest").Scope().Lookup("Run"))
	require.NotNil(t, check(module+"/cmd/assay").Scope().Lookup("main"))
}
