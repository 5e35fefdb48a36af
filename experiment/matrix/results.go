package matrix

import (
	_ "embed" // for results.txt
	"strings"
)

// storedResults has a line for each row. A test generates it from the runs in ci/results.
//
//go:embed results.txt
var storedResults string

// StoredResults describes a row's latest recorded result in each environment. It returns "" for an
// unknown id.
func StoredResults(id string) string {
	for line := range strings.Lines(storedResults) {
		if results, ok := strings.CutPrefix(line, id+" "); ok {
			return strings.TrimSpace(results)
		}
	}
	return ""
}
