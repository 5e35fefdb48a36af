package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// deterministicPackages lists the state machines that tests drive step by step. Their behavior must
// depend only on their inputs.
var deterministicPackages = []string{"broker/replication/masterslave/protocol"}

// nondeterministicImports lists the packages that introduce I/O, concurrency or randomness.
var nondeterministicImports = []string{"net", "os", "sync", "sync/atomic", "math/rand", "math/rand/v2", "crypto/rand", module + "/broker/peer", module + "/internal/simulation/vfs"}

// clockFuncs lists the functions of packages time and context that read the clock or wait.
var clockFuncs = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "WithTimeout", "WithDeadline"}

// nondeterminismSources returns a package's go statements, clock calls and nondeterministic
// imports.
func (p *parsedPackage) nondeterminismSources() []string {
	var bad []string
	report := func(n ast.Node, source string) { bad = append(bad, p.fset.Position(n.Pos()).String()+": "+source) }
	for _, f := range p.code {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				report(n, "go")
			case *ast.ImportSpec:
				if path, err := strconv.Unquote(n.Path.Value); err == nil && slices.Contains(nondeterministicImports, path) {
					report(n, path)
				}
			case *ast.SelectorExpr:
				if pkg := exprName(n.X); (pkg == "time" || pkg == "context") && slices.Contains(clockFuncs, n.Sel.Name) {
					report(n, exprName(n))
				}
			}
			return true
		})
	}
	return bad
}

func TestStateMachinePackagesAreDeterministic(t *testing.T) {
	all := parsePackages(t)
	for _, path := range nondeterministicImports {
		if dir, isOwn := strings.CutPrefix(path, module+"/"); isOwn {
			require.NotNil(t, all[dir], "%s has moved, so the rule no longer rejects it", dir)
		}
	}
	for _, pkg := range deterministicPackages {
		require.Contains(t, all, pkg)
		require.Empty(t, all[pkg].nondeterminismSources())
	}
}

func TestDeterminismRuleCanFail(t *testing.T) {
	src := `package p
import "net"
func a() { go b() }
func b(t time.Time) { _ = time.Now(); t.After(t); time.Sleep(time.Second) }
`
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, "p.go", src, 0)
	require.NoError(t, err)
	require.Equal(t, []string{"p.go:2:8: net", "p.go:3:12: go", "p.go:4:27: time.Now", "p.go:4:51: time.Sleep"}, (&parsedPackage{fset: fset, code: []*ast.File{f}}).nondeterminismSources())
}
