// Reports a topic that vanishes from the cluster during a run.

package experiment

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// lostTopicWarnings describes the topics that vanished during a run.
func lostTopicWarnings(notes []histories.Noted) (warnings []string) {
	describe := func(note, format string) {
		var parts []string
		for i := range notes {
			if n := &notes[i]; n.Note == note && !slices.Contains(parts, fmt.Sprint(n.Part)) {
				parts = append(parts, fmt.Sprint(n.Part))
			}
		}
		if parts != nil {
			warnings = append(warnings, fmt.Sprintf(format, strings.Join(parts, ",")))
		}
	}
	describe(histories.NoteTopicGone, "the topic of partition %s was gone: healthy brokers kept denying that it exists")
	describe(histories.NoteTopicReplaced, "the topic of partition %s was gone, and was created again under the same name")
	return warnings
}

// wholeTopicGone reports whether nothing is left of a run's topic that could serve as evidence.
func wholeTopicGone(run *recorded.Run) bool {
	return len(run.Parts) > 0 && !slices.ContainsFunc(run.Parts, func(p *recorded.Part) bool { return !p.FinalLog.Gone })
}
