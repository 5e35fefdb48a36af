package guide

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// root is the repository.
var root = filepath.Join("..", "..")

// anchors are the places of a page that a link can name: its headings, in GitHub's spelling, and
// what has an id.
func anchors(page string) map[string]bool {
	all := make(map[string]bool)
	page = regexp.MustCompile("(?ms)^```.*?^```$").ReplaceAllString(page, "")
	for _, m := range regexp.MustCompile(`<a id="([^"]+)">`).FindAllStringSubmatch(page, -1) {
		all[m[1]] = true
	}
	links, signs := regexp.MustCompile(`\]\([^)]*\)`), regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ +(.+?) *$`).FindAllStringSubmatch(page, -1) {
		name := strings.ToLower(signs.ReplaceAllString(links.ReplaceAllString(m[1], ""), ""))
		name = strings.ReplaceAll(name, " ", "-")
		unique := name
		for n := 1; all[unique]; n++ {
			unique = fmt.Sprintf("%s-%d", name, n)
		}
		all[unique] = true
	}
	return all
}

// places are the anchors of files, by path. Many links lead to the same few pages.
type places map[string]map[string]bool

// of returns the anchors of a file; a folder has none.
func (p places) of(file string) (map[string]bool, error) {
	if all, ok := p[file]; ok {
		return all, nil
	}
	info, err := os.Stat(file)
	if err != nil || info.IsDir() {
		return nil, err
	}
	b, err := os.ReadFile(file)
	p[file] = anchors(string(b))
	return p[file], err
}

// broken lists the links of a page, which stands in a folder, to files and to places in pages that
// are not there.
func (p places) broken(page, folder string) []string {
	text := regexp.MustCompile("(?ms)^```.*?^```$|`[^`\n]*`").ReplaceAllString(page, "") // no code
	own := anchors(page)
	var bad []string
	for _, m := range regexp.MustCompile(`\]\(([^)\s]+)\)`).FindAllStringSubmatch(text, -1) {
		to, place, _ := strings.Cut(m[1], "#")
		if strings.Contains(to, "://") {
			continue
		}
		there, err := own, error(nil)
		if to != "" {
			there, err = p.of(filepath.Join(folder, filepath.FromSlash(to)))
		}
		if err != nil || place != "" && !there[place] {
			bad = append(bad, m[1])
		}
	}
	return bad
}

// ignoredDirs returns a function that reports whether .gitignore lists a directory, by its path from
// the root. Runs and examples create those, which must not change the result of a test.
func ignoredDirs(t *testing.T) func(dir string) bool {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, ".gitignore"))
	require.NoError(t, err)
	listed := map[string]bool{"/.git/": true}
	for line := range strings.Lines(string(b)) {
		listed[strings.TrimSpace(line)] = true
	}
	return func(dir string) bool { return listed["/"+dir+"/"] || listed[filepath.Base(dir)+"/"] }
}

func TestGeneratedDirectoriesAreIgnored(t *testing.T) {
	ignored := ignoredDirs(t)
	for dir, want := range map[string]bool{"runs": true, "docs/examples/node/node_modules": true, "docs": false, "docs/runs": false} {
		require.Equal(t, want, ignored(dir), dir)
	}
	require.False(t, newShelf(t).tops[".git"])
}

// texts calls see with each file of the repository that people write, by its path from the root.
func texts(t *testing.T, see func(file, text string)) {
	t.Helper()
	ignored := ignoredDirs(t)
	kinds := regexp.MustCompile(`(\.(go|md|ya?ml|patch|sh|py|js|css|tmpl|tsv|golden|txt|fail)|Makefile|Dockerfile|\.ci/run)$`)
	require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		file, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		file = filepath.ToSlash(file)
		switch {
		case d.IsDir() && ignored(file):
			return fs.SkipDir
		case d.IsDir() || !kinds.MatchString(file):
			return nil
		}
		b, err := os.ReadFile(path)
		see(file, string(b))
		return err
	}))
}

func TestLinks(t *testing.T) {
	pages, known := 0, make(places)
	texts(t, func(file, text string) {
		if filepath.Ext(file) == ".md" {
			pages++
			require.Empty(t, known.broken(text, filepath.Join(root, filepath.Dir(file))), file)
		}
	})
	require.Greater(t, pages, 25)
}

func TestLinkTestCanFail(t *testing.T) {
	known := make(places)
	page := "# A `page`, of two\n\n## Two\n\n## Two\n\n<a id=\"x-1\"></a>\n\n"
	require.Empty(t, known.broken(page+"[a](#a-page-of-two), [b](#two-1), [c](#x-1), [d](links_test.go), [e](https://example.com#x)", "."))
	require.Empty(t, known.broken("[a](../spec/matrix.md#vms-04), [b](../../CONTRIBUTING.md#releases)", "."))
	for _, link := range []string{"gone.md#x", "gone.md", "#e", "#two-2", "../spec/matrix.md#vms-99"} {
		require.Equal(t, []string{link}, known.broken(page+"[a]("+link+")", "."))
	}
}
