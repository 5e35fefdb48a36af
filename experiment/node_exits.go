package experiment

import (
	"fmt"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// exitWarnings names the nodes that exited by themselves. An exit on a failing disk is no anomaly, so nothing
// else would mention it.
func exitWarnings(notes []histories.Noted) (warnings []string) {
	var first []*histories.Noted
	count := make(map[string]int)
	for i := range notes {
		if n := &notes[i]; n.Note == histories.NoteExit && n.Exit != nil {
			if count[n.Node()]++; count[n.Node()] == 1 {
				first = append(first, n)
			}
		}
	}
	for _, n := range first {
		warnings = append(warnings, fmt.Sprintf("%s had %s that assay did not request, the first at %s with status %d",
			n.Node(), text.Count(count[n.Node()], "exit"), histories.Seconds(n.Time), n.Exit.Status))
	}
	return warnings
}
