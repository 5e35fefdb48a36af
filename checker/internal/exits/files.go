// This file orders the files that a crash damaged by what the server then said about them.

package exits

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// maxSearchedEntries is the number of log entries after a restart that are searched for file names.
const maxSearchedEntries = 2000

// Output returns the first log entries of a node between two times, in ns. Its warnings come first, and
// both they and the others begin with the latest.
func Output(logs serverlog.Logs, node string, from, to int64) []string {
	if logs[node] == nil {
		return nil
	}
	var warnings, others []string
	for e := range serverlog.Entries(logs[node]) {
		switch {
		case int64(e.At) < from || int64(e.At) > to:
		case e.IsWarning() && len(warnings) < maxSearchedEntries:
			warnings = append(warnings, e.Full())
		case len(others) < maxSearchedEntries:
			others = append(others, e.Full())
		}
	}
	slices.Reverse(warnings)
	slices.Reverse(others)
	return append(warnings, others...)
}

// DamagedFiles returns the files of a node that lost data in a fault. It begins with the named ones,
// in the order of the texts that name them. A path is a better match than a base name.
func DamagedFiles(fault *histories.Strike, node string, texts []string) (files []string, named int) {
	if fault.Dropped == nil {
		return nil, 0
	}
	unnamed := 2 * len(texts)
	rank := make(map[string]int)
	for _, f := range fault.Dropped.Files {
		if f.Node != node {
			continue
		}
		files, rank[f.Path] = append(files, f.Path), unnamed
		if i := slices.IndexFunc(texts, func(text string) bool { return hasName(text, path.Base(f.Path)) }); i >= 0 {
			named++
			if rank[f.Path] = 2 * i; !hasName(texts[i], f.Path) {
				rank[f.Path]++
			}
		}
	}
	slices.SortStableFunc(files, func(a, b string) int { return cmp.Compare(rank[a], rank[b]) })
	return files, named
}

// hasName reports whether a text has a file's name, other than as a part of a longer one.
func hasName(text, name string) bool {
	isNameByte := func(b byte) bool {
		return b == '_' || b == '-' || '0' <= b && b <= '9' || 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z'
	}
	for from := 0; ; {
		i := strings.Index(text[from:], name)
		if i < 0 {
			return false
		}
		start := from + i
		after := strings.TrimPrefix(text[start+len(name):], ".") // an extension, or the end of a sentence
		continuesName := start > 0 && (isNameByte(text[start-1]) || text[start-1] == '.')
		isContinued := after != "" && isNameByte(after[0])
		if !continuesName && !isContinued {
			return true
		}
		from = start + 1
	}
}
