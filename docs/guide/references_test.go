package guide

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// factsDir holds the pages of numbered facts about real systems.
const factsDir = "experiment/matrix/facts"

// repoIndex holds the files and IDs that comments and documentation can refer to.
type repoIndex struct {
	topLevel  map[string]bool // entries of the root directory
	baseNames map[string]bool // file names without their directories
	ids       map[string]bool // IDs of matrix rows, bugs and facts; a fact has a mode prefix
}

func newRepoIndex(t *testing.T) *repoIndex {
	t.Helper()
	idx := &repoIndex{topLevel: make(map[string]bool), baseNames: make(map[string]bool), ids: make(map[string]bool)}
	walkTextFiles(t, func(file, _ string) { idx.baseNames[path.Base(file)] = true })
	entries, err := os.ReadDir(repoRoot)
	require.NoError(t, err)
	ignored := ignoredDirs(t)
	for _, e := range entries {
		idx.topLevel[e.Name()] = !ignored(e.Name())
	}
	for page, prefix := range map[string]string{
		"ci/mutants/bugs.md":          "",
		factsDir + "/master-slave.md": "ms ", factsDir + "/dledger.md": "rf ", factsDir + "/isr.md": "is ",
	} {
		b, err := os.ReadFile(filepath.Join(repoRoot, filepath.FromSlash(page)))
		require.NoError(t, err)
		for id := range parseAnchors(string(b)) {
			idx.ids[prefix+id] = true
		}
	}
	rows, err := os.ReadFile(filepath.Join(repoRoot, "experiment", "matrix", "matrix.yaml"))
	require.NoError(t, err)
	for _, m := range regexp.MustCompile(`(?m)^- id: (\S+)$`).FindAllStringSubmatch(string(rows), -1) {
		idx.ids[strings.ToLower(m[1])] = true
	}
	return idx
}

var (
	idPattern       = regexp.MustCompile(`\b(?:V?MS|VCT|V?RF|VKF|IS|ST|CL)-\d+\b|\b(?:MS|RF|IS) fact \d+`)
	pathPattern     = regexp.MustCompile(`[\w./:@-]*\w\.(?:md|go|ya?ml|json|tsv|sh|patch)\b`)
	sectionPattern  = regexp.MustCompile(`(?:Raft |RFC \d+,? )?\b[Ss]ections? \d+`)
	locationPattern = regexp.MustCompile(`\.md\b|://`)
)

// isGeneratedOrPlaceholder reports whether a file need not exist, because it is a command's output
// or a placeholder in a test.
func isGeneratedOrPlaceholder(file string) bool {
	name := path.Base(file)
	huntReport := name == "report.md" && !strings.HasPrefix(file, "docs/")
	return huntReport || strings.HasPrefix(name, "gone.") || name == "summary.md" || file == "out.md" || strings.HasPrefix(file, "bin/")
}

// isMissingFile reports whether a name that is mentioned by a file in dir does not exist in the
// repository. A Markdown page may be mentioned without its directory. Other names are checked only
// if they begin with a top-level directory.
func (idx *repoIndex) isMissingFile(dir, name string) bool {
	name = strings.TrimPrefix(strings.TrimPrefix(name, "a/"), "b/") // path prefixes in patches
	top, _, hasDir := strings.Cut(name, "/")
	if strings.Contains(name, "://") || isGeneratedOrPlaceholder(name) || path.Ext(name) != ".md" && (!hasDir || !idx.topLevel[top]) {
		return false
	}
	if !hasDir {
		return !idx.baseNames[name]
	}
	for _, base := range []string{"", dir} {
		if _, err := os.Stat(filepath.Join(repoRoot, base, name)); err == nil {
			return false
		}
	}
	return true
}

// containsAny reports whether a line contains any of the substrings. It is a cheap filter, because
// running regular expressions on every line is slow.
func containsAny(line string, substrings ...string) bool {
	return slices.ContainsFunc(substrings, func(p string) bool { return strings.Contains(line, p) })
}

// danglingInLine returns the references in one line that cannot be resolved. dir is the directory
// of the line's file.
func (idx *repoIndex) danglingInLine(dir, line string) []string {
	var found []string
	if containsAny(line, "MS-", "CT-", "RF-", "KF-", "IS-", "ST-", "CL-", " fact ") {
		for _, id := range idPattern.FindAllString(line, -1) {
			if !idx.ids[strings.ToLower(strings.Replace(id, "fact ", "fact-", 1))] {
				found = append(found, id)
			}
		}
	}
	if containsAny(line, ".md", ".go", ".y", ".json", ".tsv", ".sh", ".patch") {
		for _, name := range pathPattern.FindAllString(line, -1) {
			if idx.isMissingFile(dir, name) {
				found = append(found, name)
			}
		}
	}
	if containsAny(line, "ection") {
		for _, section := range sectionPattern.FindAllString(line, -1) {
			if strings.HasPrefix(strings.ToLower(section), "section") { // no document is named
				found = append(found, section)
			}
		}
	}
	return found
}

// danglingReferences returns the references in a file that cannot be resolved, each with its line
// number. A mention of a spec must have its path or URL on the same or an adjacent line.
func (idx *repoIndex) danglingReferences(file, text string) []string {
	var bad []string
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		found := idx.danglingInLine(path.Dir(file), line)
		if containsAny(line, "pecification") {
			if !locationPattern.MatchString(strings.Join(lines[max(i-1, 0):min(i+2, len(lines))], "\n")) {
				found = append(found, "specification")
			}
		}
		for _, f := range found {
			bad = append(bad, fmt.Sprintf("%d: %s", i+1, f))
		}
	}
	return bad
}

func TestReferencesAreInTheRepository(t *testing.T) {
	idx := newRepoIndex(t)
	files := 0
	walkTextFiles(t, func(file, text string) {
		if file == "docs/guide/references_test.go" { // this file has deliberately dangling references
			return
		}
		files++
		for _, bad := range idx.danglingReferences(file, text) {
			t.Errorf("%s:%s: this is not in the repository, or the text does not say where it is", file, bad)
		}
	})
	require.Greater(t, files, 900)
}

func TestDanglingReferencesAreDetected(t *testing.T) {
	idx := newRepoIndex(t)
	for _, good := range []string{
		"VMS-04, MS-01 and MS fact 6", "Raft section 5.4.2", "docs/broker.md", "broker.md", "../runbook.md", "+++ b/broker/node/node.go",
		"docs/broker.md is\n// its specification", "see https://example.com/README.md", "leader.go",
	} {
		require.Empty(t, idx.danglingReferences("docs/guide/x.go", good), good)
	}
	for _, bad := range []string{
		"VMS-99", "MS-99", "MS fact 99", "absent.md", "absent/broker.md", "broker/node/absent.go", "nemesis/plans/absent.yaml",
		"specification", "section 4",
	} {
		require.Equal(t, []string{"2: " + bad}, idx.danglingReferences("docs/guide/x.go", "//\n// as "+bad+" says"))
	}
}
