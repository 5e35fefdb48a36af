package archtest

import (
	"bytes"
	"go/ast"
	"go/build"
	"go/parser"
	"go/printer"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The page that says what is stable, and the exported names of the packages that it calls stable.
var (
	stableFile = filepath.Join("..", "..", "docs", "api.md")
	apiFile    = filepath.Join("..", "..", "docs", "api.txt")
)

// stable are the packages of the first table of docs/api.md.
func stable(t *testing.T) []string {
	t.Helper()
	page, err := os.ReadFile(stableFile)
	require.NoError(t, err)
	var pkgs []string
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z/]+)` \\|").FindAllStringSubmatch(string(page), -1) {
		pkgs = append(pkgs, m[1])
	}
	require.Contains(t, pkgs, "assaytest")
	return pkgs
}

// exported lists the exported declarations of a package for Linux, without comments, function
// bodies and the values of variables.
func exported(t *testing.T, dir string) []string {
	t.Helper()
	linux := build.Default
	linux.GOOS, linux.GOARCH, linux.CgoEnabled = "linux", "amd64", false
	pkg, err := linux.ImportDir(dir, 0)
	require.NoError(t, err)
	fset := token.NewFileSet()
	layout := printer.Config{Mode: printer.UseSpaces | printer.TabIndent, Tabwidth: 8} // as gofmt
	gaps := regexp.MustCompile(`( ) +|(\n)\n+`)                                        // they depend on comments
	var all []string
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		ast.FileExports(file)
		for _, decl := range file.Decls {
			if !bare(decl) {
				continue
			}
			var b bytes.Buffer
			require.NoError(t, layout.Fprint(&b, fset, decl))
			all = append(all, gaps.ReplaceAllString(b.String(), "$1$2"))
		}
	}
	slices.Sort(all)
	return all
}

// bare takes from a declaration what may change unseen, and says whether anything is left.
func bare(decl ast.Decl) bool {
	switch d := decl.(type) {
	case *ast.FuncDecl:
		d.Body = nil
		if d.Recv == nil {
			return true
		}
		of := d.Recv.List[0].Type
		if p, ok := of.(*ast.StarExpr); ok {
			of = p.X
		}
		if generic, ok := of.(*ast.IndexExpr); ok {
			of = generic.X
		}
		name, ok := of.(*ast.Ident) // no type with several parameters has methods here
		return !ok || name.IsExported()
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			if v, ok := spec.(*ast.ValueSpec); ok && d.Tok == token.VAR {
				v.Values = nil
			}
		}
		return d.Tok != token.IMPORT
	}
	return true
}

// TestStableAPI: nobody changes what others build on without seeing it.
func TestStableAPI(t *testing.T) {
	var b strings.Builder
	for _, pkg := range stable(t) {
		b.WriteString("package " + pkg + "\n\n" + strings.Join(exported(t, filepath.Join("..", "..", filepath.FromSlash(pkg))), "\n") + "\n\n")
	}
	if *update {
		require.NoError(t, os.WriteFile(apiFile, []byte(b.String()), 0o644))
		return
	}
	want, err := os.ReadFile(apiFile)
	require.NoError(t, err)
	require.Equal(t, string(want), b.String(), "the stable API changed. docs/api.md says what that takes; go test ./internal/archtest -update writes docs/api.txt anew")
}

func TestStableAPISeesChanges(t *testing.T) {
	list := func(source string) string {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "x.go"), []byte("package x\n"+source), 0o644))
		return strings.Join(exported(t, dir), "\n")
	}
	before := list("type T struct{ A, b int }\nfunc (T) M(int) {}\nfunc f() {}\nvar V = 1\nconst C = 1")
	require.Equal(t, before, list("// A comment.\ntype T struct{ A int; c string }\nfunc (T) M(int) { f() }\nvar V = 2\nconst C = 1\nfunc (t) M() {}\ntype t int"))
	for _, changed := range []string{
		"type T struct{ A string; b int }\nfunc (T) M(int) {}\nvar V = 1\nconst C = 1",
		"type T struct{ A, b int }\nfunc (T) M() {}\nvar V = 1\nconst C = 1",
		"type T struct{ A, b int }\nfunc (T) M(int) {}\nvar V = 1\nconst C = 2",
		"type T struct{ A, b int }\nvar V = 1\nconst C = 1",
	} {
		require.NotEqual(t, before, list(changed))
	}
}
