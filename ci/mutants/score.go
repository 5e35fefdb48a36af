package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// score summarizes the results of all mutants (deliberate bugs). A broker mutant is caught by the
// standard seeds (runs with random faults) or by a targeted run written for it. A checker mutant is
// caught by Go tests. An equivalent mutant is harmless, and a broken one does not apply, compile or
// run.
type score struct {
	Unmodified       string   `json:"unmodified"` // outcomes of the catching runs on the unmodified broker
	Seconds          float64  `json:"seconds"`
	BrokerMutants    int      `json:"mutants"`
	Equivalent       int      `json:"equivalent"`
	CaughtByStandard int      `json:"by_battery"`
	CaughtByTargeted int      `json:"by_own_run"`
	Missed           int      `json:"missed"`
	Broken           int      `json:"broken"`
	MedianSeeds      float64  `json:"median_seeds"` // over the mutants that the standard seeds caught
	CheckerMutants   int      `json:"of_judge"`
	CaughtByTests    int      `json:"of_judge_caught"`
	Results          []result `json:"results"`
	Violations       []string `json:"violations,omitempty"` // assay arguments that produce a violation on the unmodified broker
	Skipped          []string `json:"left_out,omitempty"`   // mutants without a result, because of the time limit or an interruption

	BlackBox blackBoxScore `json:"black_box"`
}

func computeScore(results []result, elapsed time.Duration) score {
	s := score{Seconds: elapsed.Seconds(), Results: results, BlackBox: computeBlackBoxScore(results)}
	var seeds []int
	statusCounts := make(map[string]int) // broker mutants only
	for _, r := range results {
		if len(r.Expected) == 0 {
			s.CheckerMutants++
		} else {
			s.BrokerMutants++
			statusCounts[r.Status]++
		}
		switch r.Status {
		case byTest:
			s.CaughtByTests++
		case byStandardSeeds:
			seeds = append(seeds, r.Seeds)
		}
	}
	s.CaughtByStandard, s.CaughtByTargeted, s.Missed, s.Equivalent, s.Broken = statusCounts[byStandardSeeds], statusCounts[byTargetedRun], statusCounts[missed], statusCounts[equivalent], statusCounts[broken]
	if n := len(seeds); n > 0 {
		slices.Sort(seeds)
		s.MedianSeeds = float64(seeds[(n-1)/2]+seeds[n/2]) / 2
	}
	return s
}

// failures lists the violations of the unmodified broker, and then the unexpected results.
func (s *score) failures() error {
	var errs []error
	for _, args := range s.Violations {
		errs = append(errs, fmt.Errorf("the unmodified broker violates its guarantee: assay %s", args))
	}
	for _, args := range s.BlackBox.Violations {
		errs = append(errs, fmt.Errorf("the unmodified broker is INVALID as a black box: assay %s", args))
	}
	for _, r := range s.Results {
		if r.Unexpected != "" {
			errs = append(errs, fmt.Errorf("%s: %s", r.ID, r.Unexpected))
		}
	}
	return errors.Join(errs...)
}

// percent returns n as a percentage of the non-equivalent broker mutants.
func (s *score) percent(n int) float64 {
	return 100 * float64(n) / float64(max(1, s.BrokerMutants-s.Equivalent))
}

// writeMarkdown prints a summary of the score and a table of the results.
func (s *score) writeMarkdown(w io.Writer) {
	fmt.Fprintf(w, "%d broker mutants: %d caught by the standard seeds (%.0f %%), %d by a targeted run (together %.0f %%), "+
		"%d missed, %d equivalent, %d broken. ",
		s.BrokerMutants, s.CaughtByStandard, s.percent(s.CaughtByStandard), s.CaughtByTargeted,
		s.percent(s.CaughtByStandard+s.CaughtByTargeted), s.Missed, s.Equivalent, s.Broken)
	fmt.Fprintf(w, "Median number of standard seeds tried, starting with the recorded one: %g.\n", s.MedianSeeds)
	if s.CheckerMutants > 0 {
		fmt.Fprintf(w, "%d checker mutants: %d caught by tests.\n", s.CheckerMutants, s.CaughtByTests)
	}
	if s.Unmodified != "" {
		fmt.Fprintf(w, "The catching runs on the unmodified broker: %s.\n", s.Unmodified)
	}
	if s.BrokerMutants > 0 {
		s.writeBlackBoxSummary(w)
	}
	for _, r := range s.Results {
		if r.Survived {
			fmt.Fprintf(w, "%s has a recorded seed, but was not caught.\n", r.ID)
		}
	}
	if len(s.Skipped) > 0 {
		fmt.Fprintf(w, "The score is incomplete: %d of %d mutants were skipped.\n", len(s.Skipped), len(s.Skipped)+len(s.Results))
	}
	fmt.Fprintf(w, "Time: %v.\n\n", (time.Duration(s.Seconds) * time.Second).String())
	fmt.Fprintln(w, "| Mutant | Bug | Caught by | Seeds | Result | As a black box |\n|---|---|---|---|---|---|")
	for _, r := range s.Results {
		seeds, detail := "", cmp.Or(r.Reason, strings.Join(r.Classes, ", "))
		if r.Seeds > 0 {
			seeds = fmt.Sprint(r.Seeds)
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s |\n",
			r.ID, escapeCell(r.Breaks), r.Status, seeds, escapeCell(detail), escapeCell(r.BlackBox.describe()))
	}
}

// escapeCell escapes text for a Markdown table cell.
func escapeCell(s string) string { return strings.NewReplacer("|", "\\|", "\n", " ").Replace(s) }
