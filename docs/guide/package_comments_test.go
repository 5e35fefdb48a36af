package guide

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These packages export too many names to be read from top to bottom.
func TestPackageCommentsSayWhereToStart(t *testing.T) {
	for dir, first := range map[string]string{"experiment": "Spec", "histories": "Op"} {
		names, err := filepath.Glob(filepath.Join(repoRoot, dir, "*.go"))
		require.NoError(t, err)
		fset := token.NewFileSet()
		var files []*ast.File
		for _, name := range names {
			if !strings.HasSuffix(name, "_test.go") {
				file, err := parser.ParseFile(fset, name, nil, parser.ParseComments|parser.SkipObjectResolution)
				require.NoError(t, err)
				files = append(files, file)
			}
		}
		pkg, err := doc.NewFromFiles(fset, files, dir)
		require.NoError(t, err)
		text := string(pkg.Text(pkg.Doc)) // only an unresolved link keeps its brackets
		require.Contains(t, text, "\nStart with "+first+",", dir)
		require.NotContains(t, text, "[", dir)
	}
}
