package steplearn

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/crashsteps"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// FileKinds returns the pattern of each file that a fault has damaged, such as "log-N". The fault's episode may
// have a glob that earlier runs have learned for a generated name.
func FileKinds(run *recorded.Run, fault *histories.Strike, files []string) (kinds []string) {
	episode, _ := crashsteps.Parse(fault.Scenario) // another episode has no steps
	var names fileNames
	names.learn(run)
	for _, file := range files {
		isLearnedGlob := func(s disktrace.Step) bool {
			return s.Path != disktrace.AnyFile && strings.ContainsAny(s.Path, "*?") && s.Includes(disktrace.Step{Op: s.Op, Path: file})
		}
		if i := slices.IndexFunc(episode.Steps, isLearnedGlob); i >= 0 {
			kinds = append(kinds, episode.Steps[i].Path)
		} else {
			kinds = append(kinds, names.kindOf(file))
		}
	}
	return kinds
}
