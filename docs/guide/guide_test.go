package guide

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// chapters are the pages of the guide, in reading order. TestManualExactlyInOrder in package cli
// runs their commands.
var chapters = [...]string{"running.md", "go-test.md", "new-target.md", "guarantees.md", "runbook.md", "nightly.md"}

// maxGuideWords is what a reader gets through in an hour, including the README.
const maxGuideWords = 9000

func readPage(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", name))
	require.NoError(t, err)
	return string(b)
}

func TestGuideFitsInAnHour(t *testing.T) {
	words := len(strings.Fields(readPage(t, "../README.md")))
	for _, name := range chapters {
		words += len(strings.Fields(readPage(t, name)))
	}
	require.LessOrEqual(t, words, maxGuideWords, "move details to a reference page, or next to their code")
}

func TestChaptersLeadToEachOther(t *testing.T) {
	readme := readPage(t, "../README.md")
	for i, name := range chapters {
		page := readPage(t, name)
		title, _, _ := strings.Cut(strings.TrimPrefix(page, "# "), "\n")
		assert.True(t, strings.HasPrefix(title, fmt.Sprint(i+1, ". ")), "the title of %s", name)
		assert.Contains(t, readme, "["+title+"](docs/"+name+")")
		assert.Contains(t, page, "\n## Limits\n", name)
		if i+1 < len(chapters) {
			assert.True(t, strings.HasSuffix(page, "]("+chapters[i+1]+").\n"), "%s must end with a link to the next chapter", name)
		}
	}
}

// The guide says anomaly, incident and failure. Only quoted output and names may use the other nouns.
func TestGuideHasThreeNounsForWhatWentWrong(t *testing.T) {
	notProse := regexp.MustCompile("(?ms)^```.*?^```$|`[^`\n]*`|\\]\\([^)]*\\)")
	otherNouns := regexp.MustCompile(`(?i)\b(violation|symptom|problem|finding|(failure|a|each|the) group)s?\b`)
	for _, name := range append(chapters[:], "../README.md") {
		assert.Empty(t, otherNouns.FindAllString(notProse.ReplaceAllString(readPage(t, name), ""), -1), name)
	}
}

func TestContentsListEveryPage(t *testing.T) {
	contents := readPage(t, "README.md")
	walkTextFiles(t, func(file, _ string) {
		name, isInManual := strings.CutPrefix(file, "docs/")
		// CONTRIBUTING.md links the architecture, and operating.md only leads to its successor.
		isUnlisted := name == "README.md" || name == "architecture.md" || name == "operating.md"
		if isInManual && filepath.Ext(name) == ".md" && !isUnlisted {
			assert.Contains(t, contents, "]("+name+")")
		}
	})
}

// Source files cite sections as well as pages.
func TestCitedAnchorsResolve(t *testing.T) {
	citation, cache, found := regexp.MustCompile(`[^/\w](docs/[\w/.-]+\.md#[\w-]+)`), make(anchorCache), 0
	walkTextFiles(t, func(file, text string) {
		if filepath.Ext(file) == ".md" || !strings.Contains(text, ".md#") {
			return
		}
		for _, m := range citation.FindAllStringSubmatch(text, -1) {
			assert.Empty(t, cache.brokenLinks("[x]("+m[1]+")", repoRoot), file)
			found++
		}
	})
	require.Positive(t, found)
}
