// Package view defines the result of `assay service`, and presents it as text, HTML and JUnit XML.
package view

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// Result is the result of `assay service`, which tests a user's Kafka application (the service).
// The service must produce an output for each input message. The test runs in rounds, each of which
// sends inputs and injects at most one fault. Times are relative to the start of the cluster.
type Result struct {
	judge.Outcome
	Error       string    `json:"error,omitempty"`
	Interrupted bool      `json:"interrupted,omitempty"`
	Seed        uint64    `json:"seed"`
	Command     []string  `json:"command,omitempty"`
	Guarantee   string    `json:"guarantee"`
	Inputs      int       `json:"inputs"`
	Anomalies   []Anomaly `json:"anomalies"`
	Rounds      []Round   `json:"rounds"`
	Events      []Event   `json:"events,omitempty"` // faults, starts and exits
	Notes       []string  `json:"notes,omitempty"`
	Untested    []Gap     `json:"untested,omitempty"`
	// HealError says why the --heal command failed. The user's dependency may then still be broken.
	HealError string   `json:"heal_error,omitempty"`
	LastLines []string `json:"last_lines,omitempty"` // the service's last output, if it failed to work
	WallMS    int64    `json:"wall_ms"`
	Run       string   `json:"run"`
	Reproduce string   `json:"reproduce"`
}

// Gap is something that a service test did not cover.
type Gap struct {
	What string `json:"what"`
	Flag string `json:"flag,omitempty"` // the flags that would test it, if there are any
}

// Class is the anomaly class of an input message.
type Class string

// The anomaly classes of a service.
const (
	Lost             Class = "lost"                  // committed without an output
	Duplicated       Class = "duplicated"            // has several outputs
	AbortedProcessed Class = "aborted-but-processed" // has an output, although its transaction was aborted
	Stalled          Class = "stalled"               // has no output, and the service makes no progress
	Reordered        Class = "reordered"             // its first output follows that of a later input with its key
)

// Anomaly summarizes the inputs with one anomaly class. Story explains what happened to the
// input named by Example.
type Anomaly struct {
	Class     Class    `json:"class"`
	Count     int      `json:"count"`
	Permitted bool     `json:"permitted"`
	IDs       []string `json:"ids"` // the first hundred
	Example   string   `json:"example"`
	Round     string   `json:"round"`
	Cause     string   `json:"cause"`
	Story     string   `json:"story"`
	Remedy    string   `json:"remedy"`
	// RoundStartMS tells apart the rounds of one name. Older runs lack it.
	RoundStartMS int64 `json:"round_start_ms,omitempty"`
}

func (a *Anomaly) isIn(round string, startMS int64) bool {
	return a.Round == round && (a.RoundStartMS == 0 || a.RoundStartMS == startMS)
}

// RoundStatus says whether a round's fault fired, that is, whether it was actually injected.
type RoundStatus string

// The statuses of a round. Only RoundFired and RoundAvoided are evidence about the service.
const (
	RoundBaseline      RoundStatus = "no-fault"
	RoundFired         RoundStatus = "fired"
	RoundAvoided       RoundStatus = "avoided"        // the service never made the mistake that triggers the fault
	RoundNotFired      RoundStatus = "not-fired"      // the fault's trigger never occurred
	RoundNotApplicable RoundStatus = "not-applicable" // the fault does not apply to this service or cluster
	RoundUnfinished    RoundStatus = "unfinished"     // the run ended during the round
	RoundNotRun        RoundStatus = "not-run"        // the run ended before the round
)

// Round is the result of one round.
type Round struct {
	Name       string      `json:"name"`
	Status     RoundStatus `json:"status"`
	Detail     string      `json:"detail,omitempty"`
	StartMS    int64       `json:"start_ms"`
	DurationMS int64       `json:"duration_ms"`
	Inputs     int         `json:"inputs"`
	Duplicated int         `json:"duplicated"`
}

// Event is a line of a timeline.
type Event struct {
	AtMS int64  `json:"at_ms"`
	Text string `json:"text"`
}

// Message is the trace of one input message.
type Message struct {
	ID      string  `json:"id"`
	Round   string  `json:"round"`
	Class   Class   `json:"class,omitempty"`
	Outputs int     `json:"outputs"`
	Events  []Event `json:"events"`
}

func hyphensToSpaces[T ~string](name T) string { return strings.ReplaceAll(string(name), "-", " ") }

func (a *Anomaly) countText() string {
	return text.Thousands(a.Count) + " " + hyphensToSpaces(a.Class)
}

func (a *Anomaly) title() string {
	return fmt.Sprintf("%s in round %s (%s)", a.countText(), a.Round, a.Cause)
}

// failures returns the anomalies that the guarantee forbids.
func (s *Result) failures() []Anomaly {
	return slices.DeleteFunc(slices.Clone(s.Anomalies), func(a Anomaly) bool { return a.Permitted })
}

func (s *Result) countRounds(status RoundStatus) int {
	return report.CountFunc(s.Rounds, func(r Round) bool { return r.Status == status })
}

func (s *Result) undecided() []string { return slices.Concat(s.Unknown, s.Incomplete) }

// hasTested reports whether a round of that name is evidence about the service.
func (s *Result) hasTested(name string) bool {
	return slices.ContainsFunc(s.Rounds, func(r Round) bool {
		return r.Name == name && (r.Status == RoundFired || r.Status == RoundAvoided)
	})
}

// RequireRounds makes the verdict unknown if a round that applies never fired, or if none applies.
func (s *Result) RequireRounds() {
	var reasons []string
	hasFault := false
	for _, r := range s.Rounds {
		switch {
		case r.Status == RoundBaseline || r.Status == RoundNotApplicable:
		case s.hasTested(r.Name):
			hasFault = true
		default:
			why := cmp.Or(r.Detail, hyphensToSpaces(r.Status))
			reasons = append(reasons, fmt.Sprintf("round %s never fired: %s. To leave it out, use --skip %[1]s", r.Name, why))
		}
	}
	if !hasFault && len(reasons) == 0 {
		reasons = []string{"no fault fired"}
	}
	s.AddUndecided(slices.Compact(reasons)...)
}

// headline is the verdict in one line. A failed heal comes first, because the user must act on it.
func (s *Result) headline() string {
	if s.HealError == "" {
		return s.outcomeText()
	}
	if failures := s.failures(); len(failures) > 0 {
		return fmt.Sprintf("%s. The test also found: %s", strings.TrimSuffix(s.HealError, "."), countsText(failures))
	}
	return s.HealError
}

// errorLines returns the harness's error, unless the headline states it.
func (s *Result) errorLines() []string {
	if strings.Contains(s.headline(), s.Error) {
		return nil
	}
	return []string{s.Error}
}

// untestedLines lists what a valid verdict does not cover.
func (s *Result) untestedLines() (lines []string) {
	if s.Exit != judge.ExitValid {
		return nil
	}
	for _, gap := range s.Untested {
		lines = append(lines, gap.What+report.Clause(gap.Flag != "", ": "+gap.Flag))
	}
	return lines
}

func (s *Result) outcomeText() string {
	switch {
	case s.Exit == judge.ExitInvalid:
		return text.Count(s.Inputs, "input") + ": " + countsText(s.failures())
	case s.Exit == judge.ExitUnknown && len(s.Unknown) > 0:
		reason, _, _ := strings.Cut(s.Unknown[0], ". ")
		return reason
	case s.Exit != judge.ExitValid:
		return "the harness failed: " + s.Error
	}
	duplicated := "0 duplicated"
	if len(s.Anomalies) > 0 {
		duplicated = s.Anomalies[0].countText() + " (allowed)"
	}
	return fmt.Sprintf("%s, %s: 0 lost, %s",
		text.Count(s.Inputs, "input"), text.Count(s.countRounds(RoundFired), "fault"), duplicated)
}

// isListed reports whether a round has a number in the table and in the chart.
func (s *Result) isListed(r *Round) bool {
	return r.Inputs > 0 || len(s.failuresIn(r.Name, r.StartMS)) > 0
}

// roundRows returns a table of the rounds.
func (s *Result) roundRows() [][]string {
	rows := [][]string{{"round", "inputs", "duplicated", "result"}}
	for _, r := range s.Rounds {
		if !s.isListed(&r) {
			continue
		}
		result := hyphensToSpaces(r.Status)
		switch r.Status {
		case RoundFired:
			result = strings.TrimSpace("passed " + r.Detail)
		case RoundBaseline:
			result = r.Detail
		}
		result = cmp.Or(countsText(s.failuresIn(r.Name, r.StartMS)), result)
		rows = append(rows,
			[]string{fmt.Sprintf("%2d %s", len(rows), r.Name),
				text.Thousands(r.Inputs), text.Thousands(r.Duplicated), result})
	}
	return rows
}

func (s *Result) failuresIn(round string, startMS int64) []Anomaly {
	return slices.DeleteFunc(s.failures(), func(a Anomaly) bool { return !a.isIn(round, startMS) })
}

// unfiredFaultLines lists the faults that never fired, with one line for each reason.
func (s *Result) unfiredFaultLines() (lines []string) {
	unfired := slices.DeleteFunc(slices.Clone(s.Rounds), func(r Round) bool {
		return !slices.Contains([]RoundStatus{RoundAvoided, RoundNotFired, RoundNotApplicable}, r.Status)
	})
	for _, same := range report.GroupBy(unfired, func(r Round) string { return r.Detail }) {
		var names []string
		for _, r := range same {
			names = append(names, r.Name)
		}
		lines = append(lines, strings.Join(names, ", ")+": "+same[0].Detail)
	}
	if n := s.countRounds(RoundNotRun); n > 0 {
		lines = append(lines, text.Count(n, "later round")+": the run had ended")
	}
	return lines
}

// timeline merges a message's events with the events of every round that overlaps them.
func (s *Result) timeline(m *Message) [][]string {
	events := slices.Clone(m.Events)
	for _, r := range s.Rounds {
		end := r.StartMS + r.DurationMS
		if len(m.Events) == 0 || end < m.Events[0].AtMS || r.StartMS > m.Events[len(m.Events)-1].AtMS {
			continue
		}
		for _, e := range s.Events {
			if r.StartMS <= e.AtMS && e.AtMS < end {
				events = append(events, e)
			}
		}
	}
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.AtMS, b.AtMS) })
	return eventRows(events)
}

func eventRows(events []Event) [][]string {
	rows := [][]string{{"time", "event"}}
	for _, e := range events {
		rows = append(rows, []string{text.Seconds(report.Ms(e.AtMS), 3), text.Printable(e.Text)})
	}
	return rows
}

// Line returns the run's line in a list of runs.
func (s *Result) Line(name string) report.RunLine {
	about := fmt.Sprintf("service · %s · seed %d", strings.Join(s.Command, " "), s.Seed)
	return report.RunLine{Name: name, Verdict: s.Verdict, Text: s.headline(), About: about}
}

// JUnit writes a test case for the verdict, and one for each round. A failed heal is a case too.
func (s *Result) JUnit(w io.Writer) error {
	suite := report.JUnitSuite{Name: strings.Join(append([]string{"assay service"}, s.Command...), " ")}
	if s.HealError != "" {
		suite.Add("heal", "", report.RowFail, report.JUnitReason{Message: s.HealError})
	}
	if lines := s.untestedLines(); len(lines) > 0 {
		suite.Output = "Not tested:\n" + strings.Join(lines, "\n")
	}
	details := strings.Join(slices.Concat(s.errorLines(), s.undecided(), s.LastLines, []string{s.Run, s.Reproduce}), "\n")
	suite.Add("verdict", fmt.Sprintf("%.3f", report.Ms(s.WallMS).Seconds()),
		report.StatusOfVerdict(s.Verdict), report.JUnitReason{Message: s.headline(), Details: details})
	repeats := make(map[string]int)
	for _, r := range s.Rounds {
		status, reason := report.RowUnsupported, report.JUnitReason{Message: cmp.Or(r.Detail, hyphensToSpaces(r.Status))}
		if failures := s.failuresIn(r.Name, r.StartMS); len(failures) > 0 {
			status, reason = report.RowFail, s.junitReason(failures)
		} else if slices.Contains([]RoundStatus{RoundBaseline, RoundFired, RoundAvoided}, r.Status) {
			status = report.RowPass
		} else if r.Status == RoundNotFired && s.Exit == judge.ExitUnknown && !s.hasTested(r.Name) {
			status = report.StatusOfVerdict(s.Verdict)
		}
		repeats[r.Name]++
		name := r.Name + report.Clause(repeats[r.Name] > 1, fmt.Sprintf(" (%d)", repeats[r.Name]))
		suite.Add(name, fmt.Sprintf("%.3f", report.Ms(r.DurationMS).Seconds()), status, reason)
	}
	return report.WriteJUnit(w, suite)
}

func (s *Result) junitReason(failures []Anomaly) report.JUnitReason {
	var titles, details []string
	for _, a := range failures {
		titles, details = append(titles, a.title()), append(details, a.Story, a.Remedy)
	}
	return report.JUnitReason{Message: strings.Join(titles, "; "), Details: strings.Join(append(details, s.Reproduce), "\n")}
}
