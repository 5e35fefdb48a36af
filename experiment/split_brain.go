package experiment

import (
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/internal/output/text"
)

// splitBrainWarnings describes a run's first split brain, and counts the later ones. One that did no
// damage is no anomaly, so nothing else would show it.
func splitBrainWarnings(run *recorded.Run) []string {
	all := run.SplitBrains()
	if len(all) == 0 {
		return nil
	}
	first := all[0]
	warning := "split brain: " + first.String()
	if first.Fault != nil {
		warning += ", after " + first.Fault.String()
	}
	later := slices.DeleteFunc(all[1:], func(s *recorded.SplitBrain) bool { return s.Part != first.Part })
	if len(later) > 0 {
		warning += "; " + text.Count(len(later), "more split brain") + " followed"
	}
	return []string{warning}
}
