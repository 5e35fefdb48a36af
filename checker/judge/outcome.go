package judge

// Outcome is a verdict, with the checks that could not be decided. The results of commands embed it,
// so that one rule sets their exit code, verdict line, JSON and JUnit status. Its fields are those
// of Summary with the same names. Start from NewOutcome, and change it only with its methods.
type Outcome struct {
	Verdict    string   `json:"verdict"`
	Exit       int      `json:"exit"`
	Unknown    []string `json:"unknown"`    // the undecided checks, if the verdict is unknown
	Incomplete []string `json:"incomplete"` // the undecided checks, if the verdict is worse
}

// NewOutcome returns the outcome before any finding: valid, with lists that are not null in JSON.
func NewOutcome() Outcome {
	return Outcome{Verdict: VerdictName(ExitValid), Exit: ExitValid, Unknown: []string{}, Incomplete: []string{}}
}

// Worsen merges the exit code of a finding, and keeps the worse one.
func (o *Outcome) Worsen(exit int) {
	o.Exit = WorseExit(o.Exit, exit)
	o.Verdict = VerdictName(o.Exit)
	if o.Exit != ExitUnknown && len(o.Unknown) > 0 {
		o.Unknown, o.Incomplete = []string{}, append(o.Unknown, o.Incomplete...)
	}
}

// AddUndecided records checks that applied, but were skipped or could not be decided. Each makes the
// verdict unknown, unless it is worse. A check that the user waived by name is not undecided.
func (o *Outcome) AddUndecided(reasons ...string) {
	if len(reasons) == 0 {
		return
	}
	if o.Worsen(ExitUnknown); o.Exit == ExitUnknown {
		o.Unknown = append(o.Unknown, reasons...)
	} else {
		o.Incomplete = append(o.Incomplete, reasons...)
	}
}
