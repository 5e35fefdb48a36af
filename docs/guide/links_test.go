package guide

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var repoRoot = filepath.Join("..", "..")

// parseAnchors returns the link targets in a Markdown page: the slugs that GitHub generates for its
// headings, and its explicit HTML anchors.
func parseAnchors(page string) map[string]bool {
	anchors := make(map[string]bool)
	page = regexp.MustCompile("(?ms)^```.*?^```$").ReplaceAllString(page, "")
	for _, m := range regexp.MustCompile(`<a id="([^"]+)">`).FindAllStringSubmatch(page, -1) {
		anchors[m[1]] = true
	}
	links, punctuation := regexp.MustCompile(`\]\([^)]*\)`), regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ +(.+?) *$`).FindAllStringSubmatch(page, -1) {
		name := strings.ToLower(punctuation.ReplaceAllString(links.ReplaceAllString(m[1], ""), ""))
		name = strings.ReplaceAll(name, " ", "-")
		unique := name
		for n := 1; anchors[unique]; n++ {
			unique = fmt.Sprintf("%s-%d", name, n)
		}
		anchors[unique] = true
	}
	return anchors
}

// anchorCache holds the anchors of files by path, because many links point to the same few pages.
type anchorCache map[string]map[string]bool

// load returns the anchors of a file. A directory has none.
func (c anchorCache) load(file string) (map[string]bool, error) {
	if anchors, ok := c[file]; ok {
		return anchors, nil
	}
	info, err := os.Stat(file)
	if err != nil || info.IsDir() {
		return nil, err
	}
	b, err := os.ReadFile(file)
	c[file] = parseAnchors(string(b))
	return c[file], err
}

// brokenLinks returns the links in a page whose file or anchor does not exist. Relative links are
// resolved against dir.
func (c anchorCache) brokenLinks(page, dir string) []string {
	text := regexp.MustCompile("(?ms)^```.*?^```$|`[^`\n]*`").ReplaceAllString(page, "") // ignore code
	ownAnchors := parseAnchors(page)
	var broken []string
	for _, m := range regexp.MustCompile(`\]\(([^)\s]+)\)`).FindAllStringSubmatch(text, -1) {
		target, fragment, _ := strings.Cut(m[1], "#")
		if strings.Contains(target, "://") {
			continue
		}
		targetAnchors, err := ownAnchors, error(nil)
		if target != "" {
			targetAnchors, err = c.load(filepath.Join(dir, filepath.FromSlash(target)))
		}
		if err != nil || fragment != "" && !targetAnchors[fragment] {
			broken = append(broken, m[1])
		}
	}
	return broken
}

// ignoredDirs returns a function that reports whether .gitignore lists a directory, given its path
// from the repository root. Runs and examples create such directories, and they must not affect
// test results.
func ignoredDirs(t *testing.T) func(dir string) bool {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(repoRoot, ".gitignore"))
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
	require.False(t, newRepoIndex(t).topLevel[".git"])
}

// walkTextFiles calls visit for each source or documentation file in the repository, with its path
// relative to the root.
func walkTextFiles(t *testing.T, visit func(file, text string)) {
	t.Helper()
	ignored := ignoredDirs(t)
	textFilePattern := regexp.MustCompile(`(\.(go|md|ya?ml|patch|sh|py|js|css|tmpl|tsv|golden|txt|fail)|Makefile|Dockerfile|\.ci/run)$`)
	require.NoError(t, filepath.WalkDir(repoRoot, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		file, err := filepath.Rel(repoRoot, path)
		if err != nil {
			return err
		}
		file = filepath.ToSlash(file)
		switch {
		case d.IsDir() && ignored(file):
			return fs.SkipDir
		case d.IsDir() || !textFilePattern.MatchString(file):
			return nil
		}
		b, err := os.ReadFile(path)
		visit(file, string(b))
		return err
	}))
}

func TestMarkdownLinksResolve(t *testing.T) {
	pages, cache := 0, make(anchorCache)
	walkTextFiles(t, func(file, text string) {
		if filepath.Ext(file) == ".md" {
			pages++
			assert.Empty(t, cache.brokenLinks(text, filepath.Join(repoRoot, filepath.Dir(file))), file)
		}
	})
	require.Greater(t, pages, 25)
}

func TestBrokenLinksAreDetected(t *testing.T) {
	cache := make(anchorCache)
	page := "# A `page`, of two\n\n## Two\n\n## Two\n\n<a id=\"x-1\"></a>\n\n"
	require.Empty(t, cache.brokenLinks(page+"[a](#a-page-of-two), [b](#two-1), [c](#x-1), [d](links_test.go), [e](https://example.com#x)", "."))
	require.Empty(t, cache.brokenLinks("[a](../spec/matrix.md#verification-matrix), [b](../../CONTRIBUTING.md#releases)", "."))
	for _, link := range []string{"gone.md#x", "gone.md", "#e", "#two-2", "../spec/matrix.md#vms-99"} {
		require.Equal(t, []string{link}, cache.brokenLinks(page+"[a]("+link+")", "."))
	}
}
