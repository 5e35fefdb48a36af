package report

// This file presents a command that repeats a run with the plan in the run's own manifest.

import (
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/text"
)

// OwnPlan is the value of --plan in a command that works in its run's directory, wherever that is.
const OwnPlan = "."

// inRunDirectory precedes such a command on a page.
const inRunDirectory = "# in the run's directory\n"

func usesOwnPlan(s *judge.Summary) bool {
	return strings.Contains(s.Reproduce+" ", " --plan "+OwnPlan+" ")
}

// ReproduceFromAnywhere returns the command of a stored run, with a change to its directory if the
// command needs that.
func ReproduceFromAnywhere(s *judge.Summary) string {
	if !usesOwnPlan(s) {
		return s.Reproduce
	}
	return "(cd " + text.ShellWord(s.Run) + " && " + s.Reproduce + ")"
}
