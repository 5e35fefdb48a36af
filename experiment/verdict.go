package experiment

import (
	"slices"

	"github.com/assay-project/assay/checker/judge"
)

// worsenVerdict merges an outcome into a summary, and keeps the worse exit code. Code that adjusts
// a verdict after the checkers have run, such as for --fail-on, --canary or --seeds, must use it,
// so that the dependent fields stay consistent.
//
// The reasons explain exit, and are dropped if the summary is already worse. Each string in
// undecided describes a check without a result: see judge.Outcome.AddUndecided.
func worsenVerdict(s *judge.Summary, exit int, reasons []judge.Reason, undecided ...string) {
	if judge.WorseExit(s.Exit, exit) != s.Exit {
		s.Exit, s.Reasons, s.NotPromised = exit, nil, nil
	}
	o := judge.Outcome{Exit: s.Exit, Unknown: s.Unknown, Incomplete: s.Incomplete}
	o.Worsen(exit)
	o.AddUndecided(undecided...)
	s.Verdict, s.Exit, s.Unknown, s.Incomplete = o.Verdict, o.Exit, o.Unknown, o.Incomplete
	for _, r := range reasons {
		if s.Exit == exit && !slices.Contains(s.Reasons, r) {
			s.Reasons = append(s.Reasons, r)
		}
	}
	passedItsChecks := s.Exit == judge.ExitValid || s.Exit == judge.ExitPermitted || slices.Contains(s.Reasons, judge.ReasonUntested)
	if !passedItsChecks {
		s.Tested, s.Untested = nil, nil
	}
}

// MarkInconclusive records a gap in the evidence. The verdict becomes UNKNOWN, unless it is worse.
func (r *Result) MarkInconclusive(code judge.Reason, explanation string) {
	r.Gaps = append(r.Gaps, code)
	worsenVerdict(&r.Summary, judge.ExitUnknown, []judge.Reason{code}, explanation)
}
