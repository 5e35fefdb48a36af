package archtest

import (
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite docs/api.txt")

var architectureFile = filepath.Join("..", "..", "docs", "architecture.md")

// architecture is the page that says where things are.
func architecture(t *testing.T) string {
	t.Helper()
	b, err := os.ReadFile(architectureFile)
	require.NoError(t, err)
	return string(b)
}

// goFiles are the Go files of the module, by their path and by their name alone.
func goFiles(t *testing.T) map[string]bool {
	t.Helper()
	root := filepath.Join("..", "..")
	all := make(map[string]bool)
	require.NoError(t, filepath.WalkDir(root, func(p string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(p) != ".go" {
			return err
		}
		rel, err := filepath.Rel(root, p)
		all[filepath.ToSlash(rel)], all[filepath.Base(p)] = true, true
		return err
	}))
	return all
}

// absent lists the Go files that a page names and that are nowhere. A page may name a file without
// its folder.
func absent(page string, files map[string]bool) []string {
	var bad []string
	for _, m := range regexp.MustCompile("`([a-z0-9_/]+\\.go)`").FindAllStringSubmatch(page, -1) {
		if !files[m[1]] {
			bad = append(bad, m[1])
		}
	}
	return bad
}

func TestPageNamesFilesThatExist(t *testing.T) {
	files := goFiles(t)
	require.Empty(t, absent(architecture(t), files))
	require.Equal(t, []string{"harness/gone.go", "nowhere.go"}, absent("`harness/gone.go`, `nowhere.go`, `harness/run.go`, `leader.go`", files), "it can fail")
}
