package guide

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// guidePages are the pages whose code blocks come from the tested examples in the subpackages.
var guidePages = [...]string{"new-target.md"}

// trimmedLines splits text into lines, and removes indentation and leading and trailing blank
// lines.
func trimmedLines(text string) []string {
	all := strings.Split(strings.TrimSpace(text), "\n")
	for i := range all {
		all[i] = strings.TrimSpace(all[i])
	}
	return all
}

// goCodeBlocks returns the lines of each Go code block in a Markdown page.
func goCodeBlocks(page string) [][]string {
	var all [][]string
	for _, m := range regexp.MustCompile("(?ms)^```go\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		all = append(all, trimmedLines(m[1]))
	}
	return all
}

// containsBlock reports whether the lines of block appear consecutively in file.
func containsBlock(file, block []string) bool {
	for i := range file {
		if len(file)-i >= len(block) && slices.Equal(file[i:i+len(block)], block) {
			return true
		}
	}
	return false
}

// checkCodeBlocks returns a problem for each code block of a page that is in none of the source
// files. A page without code is also a problem.
func checkCodeBlocks(page string, files [][]string) []string {
	code := goCodeBlocks(page)
	if len(code) == 0 {
		return []string{"the page has no Go code block"}
	}
	var problems []string
	for _, block := range code {
		if !slices.ContainsFunc(files, func(file []string) bool { return containsBlock(file, block) }) {
			problems = append(problems, fmt.Sprintf("no file below docs/guide or examples/raftkv has the block that begins with %q", block[0]))
		}
	}
	return problems
}

func TestGuidePagesQuoteExamplesVerbatim(t *testing.T) {
	var files [][]string
	collect := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || filepath.Dir(path) == "." {
			return err
		}
		b, err := os.ReadFile(path)
		files = append(files, trimmedLines(string(b)))
		return err
	}
	require.NoError(t, filepath.WalkDir(".", collect))
	require.NoError(t, filepath.WalkDir(filepath.Join("..", "..", "examples", "raftkv"), collect))
	require.Greater(t, len(files), 8)
	for _, name := range guidePages {
		b, err := os.ReadFile(filepath.Join("..", name))
		require.NoError(t, err)
		require.Empty(t, checkCodeBlocks(string(b), files), name)
		require.LessOrEqual(t, strings.Count(string(b), "\n"), 170, "%s is too long", name)
	}
}

func TestMismatchedCodeBlocksAreDetected(t *testing.T) {
	file := [][]string{trimmedLines("package p\n\nfunc f() {\n\tg()\n\th()\n}\n")}
	page := func(code string) string { return "# A page\n\n```go\n" + code + "\n```\n\nText.\n" }
	require.Empty(t, checkCodeBlocks(page("func f() {\n\tg()"), file))
	require.Empty(t, checkCodeBlocks(page("\t\tg()\n\t\th()"), file), "indentation does not matter")
	require.Len(t, checkCodeBlocks(page("func f() {\n\th()"), file), 1, "a line is left out")
	require.Len(t, checkCodeBlocks(page("\tg()\n\ti()"), file), 1, "a line differs")
	require.Len(t, checkCodeBlocks("# A page\n\n```\ng()\n```\n", file), 1, "no code")
	require.Len(t, checkCodeBlocks(page("\tg()")+page("\ti()"), file), 1, "every block is checked")
}
