package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Users who read an error do not know the layout of the code. A package prefix ("vfs: create
// directory") or a type name ("node.Config") does not help them.

// leakedGoNames returns the error and log messages that contain a package prefix or a qualified Go
// identifier. allowGoIdentifiers permits the latter, for messages that are addressed to
// programmers.
func (p *parsedPackage) leakedGoNames(allowGoIdentifiers bool) []string {
	typeName := regexp.MustCompile(`\b[a-z]+\.[A-Z]\w+`)
	var bad []string
	for _, f := range p.code {
		ast.Inspect(f, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || !isErrorOrLogFunc(calleeName(call)) {
				return true
			}
			for _, arg := range call.Args {
				lit, ok := arg.(*ast.BasicLit)
				if !ok || lit.Kind != token.STRING {
					continue
				}
				text, err := strconv.Unquote(lit.Value)
				if err == nil && (strings.HasPrefix(text, f.Name.Name+": ") || !allowGoIdentifiers && typeName.MatchString(text)) {
					bad = append(bad, fmt.Sprintf("%s: %q", p.fset.Position(lit.Pos()), text))
				}
			}
			return true
		})
	}
	return bad
}

// isErrorOrLogFunc reports whether the named function creates an error or writes a log line.
func isErrorOrLogFunc(name string) bool {
	switch name {
	case "New", "Errorf", "Debug", "Info", "Warn", "Error", "log", "printError",
		"reject", "rejectf", "rejectOrFail", "kafkaErrorf", "protocolErrorf", "withCode":
		return true
	}
	return false
}

func TestErrorsNameNoPackages(t *testing.T) {
	for dir, p := range parsePackages(t) {
		require.Empty(t, p.leakedGoNames(dir == "harness/env/sim"), "name the failed operation, its object and the remedy, not Go packages or types")
	}
}

func TestErrorRuleCanFail(t *testing.T) {
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, "node.go", `package node
var a = errors.New("node: closed")
var b = fmt.Errorf("field x not found in node.Config: %w", err)
func c() { rejectf(kerr.InvalidRecord, "node: no") }
func d() { log.Warn("see kafka.Server", "node", 1) }
var e = fmt.Errorf("node %d: a number, not a package; see config.yaml: %w", 1, err)
func g() { panic("node: programmers read this") }
`, 0)
	require.NoError(t, err)
	require.Len(t, (&parsedPackage{fset: fset, code: []*ast.File{f}}).leakedGoNames(false), 4)
	require.Len(t, (&parsedPackage{fset: fset, code: []*ast.File{f}}).leakedGoNames(true), 2)
}
