package guide

import (
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

// The limits of the manual, in words. A new subject has to make room for itself.
const (
	mostWords     = 25_000
	mostPageWords = 3_000
)

// words counts what a reader reads: prose, tables and examples, but no generated tables, and not
// the signs that draw a table.
func words(page string) int {
	generated := regexp.MustCompile(`(?s)<!-- [^>]*: begin -->.*?<!-- [^>]*: end -->`)
	n := 0
	for word := range strings.FieldsSeq(generated.ReplaceAllString(page, "")) {
		if strings.ContainsFunc(word, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }) {
			n++
		}
	}
	return n
}

func TestManualIsShort(t *testing.T) {
	pages, sum := 0, 0
	texts(t, func(file, text string) {
		inManual := file == "README.md" || strings.HasPrefix(file, "docs/") && path.Ext(file) == ".md"
		if !inManual || strings.Contains(file, ".zh.") { // a translation is no more to read
			return
		}
		n := words(text)
		pages, sum = pages+1, sum+n
		t.Logf("%5d %s", n, file)
		if n > mostPageWords {
			t.Errorf("%s has %d words (want at most %d)", file, n, mostPageWords)
		}
	})
	require.Greater(t, pages, 15)
	require.LessOrEqual(t, sum, mostWords, "the manual is too long: move reasons and formats to the code")
}

func TestWords(t *testing.T) {
	const table = "<!-- a b: begin -->\n| not | counted |\n<!-- a b: end -->\n"
	require.Equal(t, 6, words("# One\n\n| two | 3 |\n|---|---|\n"+table+"four\n"+table+"```\nfive --six\n```\n"))
}
