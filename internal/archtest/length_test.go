package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// maxLines limits a function's body. Comments and the rows of table literals do not count.
const maxLines = 70

// longFunctions lists the functions outside tests that exceed maxLines. Function literals are
// checked too, so code cannot avoid the limit by moving into a table.
func (p *parsed) longFunctions() []string {
	var long []string
	for _, file := range p.code {
		ast.Inspect(file, func(n ast.Node) bool {
			var name string
			var body *ast.BlockStmt
			switch fn := n.(type) {
			case *ast.FuncDecl:
				name, body = fn.Name.Name, fn.Body
			case *ast.FuncLit:
				name, body = "a function literal", fn.Body
			}
			if body == nil {
				return true
			}
			if lines := p.length(file, body); lines > maxLines {
				long = append(long, fmt.Sprintf("%s: %s has %d lines", p.fset.Position(n.Pos()), name, lines))
			}
			return true
		})
	}
	return long
}

// length counts the lines between a body's braces, except table rows and comment-only lines.
func (p *parsed) length(file *ast.File, body *ast.BlockStmt) int {
	line := func(pos token.Pos) int { return p.fset.Position(pos).Line }
	code, comment, row := map[int]bool{}, map[int]bool{}, map[int]bool{}
	for _, group := range file.Comments {
		for l := line(group.Pos()); l <= line(group.End()); l++ {
			comment[l] = true
		}
	}
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case nil, *ast.CommentGroup:
			return false
		case *ast.CompositeLit:
			for l := line(n.Lbrace) + 1; isTable(n) && l < line(n.Rbrace); l++ {
				row[l] = true
			}
		}
		code[line(n.Pos())], code[line(n.End())] = true, true
		return true
	})
	lines := 0
	for l := line(body.Lbrace) + 1; l < line(body.Rbrace); l++ {
		if !row[l] && (code[l] || !comment[l]) {
			lines++
		}
	}
	return lines
}

// isTable reports whether a literal is a slice, an array or a map.
func isTable(lit *ast.CompositeLit) bool {
	switch lit.Type.(type) {
	case *ast.ArrayType, *ast.MapType:
		return true
	}
	return false
}

func TestFunctionsAreShort(t *testing.T) {
	var long []string
	for _, p := range packages(t) {
		long = append(long, p.longFunctions()...)
	}
	require.Empty(t, long, "split functions of more than %d lines; do not join lines", maxLines)
}

func TestFunctionLengthCanFail(t *testing.T) {
	tooMany := func(line string) string { return strings.Repeat(line+"\n", maxLines+1) }
	for name, c := range map[string]struct {
		body string
		long int
	}{
		"at the limit":        {strings.Repeat("g()\n", maxLines), 0},
		"over the limit":      {tooMany("g()"), 1},
		"comments":            {tooMany("// why"), 0},
		"trailing comments":   {tooMany("g() // why"), 1},
		"slice":               {"_ = []row{\n" + tooMany("{1, 2},") + "}\n", 0},
		"map":                 {"_ = map[int]int{\n" + tooMany("k: 2,") + "}\n", 0},
		"struct":              {"_ = config{\n" + tooMany("k: 2,") + "}\n", 1},
		"code after a table":  {"_ = []int{\n1,\n}\n" + tooMany("g()"), 1},
		"function in a table": {"_ = []func(){\nfunc() {\n" + tooMany("g()") + "},\n}\n", 1},
	} {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "p.go", "package p\nfunc f() {\n"+c.body+"}", parser.ParseComments)
		require.NoError(t, err, name)
		require.Len(t, (&parsed{fset: fset, code: []*ast.File{file}}).longFunctions(), c.long, name)
	}
}
