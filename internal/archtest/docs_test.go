package archtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var architectureFile = filepath.Join("..", "..", "docs", "architecture.md")

func readArchitectureDoc(t *testing.T) string {
	t.Helper()
	b, err := os.ReadFile(architectureFile)
	require.NoError(t, err)
	return string(b)
}

// goFiles returns the set of the module's Go files. Each file appears under its path and under its
// base name.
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

// missingFiles returns the Go files that a page mentions but that do not exist. A page may omit a
// file's directory.
func missingFiles(page string, files map[string]bool) []string {
	var bad []string
	for _, m := range regexp.MustCompile("`([a-z0-9_/]+\\.go)`").FindAllStringSubmatch(page, -1) {
		if !files[m[1]] {
			bad = append(bad, m[1])
		}
	}
	return bad
}

func TestArchitectureDocNamesExistingFiles(t *testing.T) {
	files := goFiles(t)
	require.Empty(t, missingFiles(readArchitectureDoc(t), files))
	require.Equal(t, []string{"harness/gone.go", "nowhere.go"}, missingFiles("`harness/gone.go`, `nowhere.go`, `harness/run.go`, `leader.go`", files), "the check must detect missing files")
}

func TestCapabilityMapMatchesTheDirectories(t *testing.T) {
	_, section, _ := strings.Cut(readArchitectureDoc(t), "\n## Directories by capability\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []string
	for _, m := range regexp.MustCompile("`([a-z0-9_/]+)`").FindAllStringSubmatch(section, -1) {
		require.DirExists(t, filepath.Join("..", "..", m[1]))
		listed = append(listed, m[1])
	}
	for _, folder := range folderOrder {
		isManual := folder == "docs" || folder == "examples"
		isListed := slices.ContainsFunc(listed, func(dir string) bool { return isUnder(dir, folder) })
		require.True(t, isManual || isListed, "no capability in docs/architecture.md names %s", folder)
	}
}
