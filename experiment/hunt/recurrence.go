// Tells whether runs outside a hunt have the symptom of one of its reports.

package hunt

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/output/text"
)

// Recurrence is the result of `assay run --symptom`.
type Recurrence struct {
	ID       string `json:"id"`
	Recurred int    `json:"recurred"` // the number of runs with the symptom
	// Matching describes the symptoms that count as a recurrence, and Others all other symptoms, by ID.
	Matching map[string]string `json:"matching"`
	Others   map[string]string `json:"others"`
}

// NewRecurrence returns an empty result for the symptom with an ID.
func NewRecurrence(id string) (*Recurrence, error) {
	if !groupIDPattern.MatchString(id) {
		return nil, fmt.Errorf("--symptom %q (want the ID in the command of a hunt's report, such as stall-1a2b3c4d)", id)
	}
	return &Recurrence{ID: id, Matching: make(map[string]string), Others: make(map[string]string)}, nil
}

// Add looks for the symptom in a run. An ID cannot tell two bugs apart, so a description names the findings that
// its failure resembles.
func (r *Recurrence) Add(res *experiment.Result) {
	known, _ := newKnownFailures(nil) // the built-in findings are valid
	isDescribed, recurred := make(map[Symptom]bool), false
	for _, f := range allFailures(res) {
		descriptions := r.Others
		switch {
		case isDescribed[f.Symptom]: // the first one gives a group its title
			continue
		case f.isRecurrenceOf(r.ID):
			descriptions, recurred = r.Matching, true
		case f.anomaly.IsConsequence:
			continue
		}
		isDescribed[f.Symptom] = true
		description := fmt.Sprintf("%s (%s %s in seed %d)", f.provenTitle(res), text.Thousands(f.size), f.Class, res.Summary.Seed)
		for _, finding := range known.resemblances(res, &f) {
			description += "; it resembles " + finding.Name
		}
		descriptions[f.id()] = description
	}
	if recurred {
		r.Recurred++
	}
}

// Exit returns the exit code for runs with the given one. Runs that failed only in another way are
// inconclusive, because that failure may have masked the symptom.
func (r *Recurrence) Exit(exit int) int {
	if exit == judge.ExitInvalid && r.Recurred == 0 {
		return judge.ExitUnknown
	}
	return exit
}

// Text returns the result for a terminal, with the answer last. s summarizes the runs.
func (r *Recurrence) Text(s *judge.Summary) string {
	var b strings.Builder
	list := func(label string, symptoms map[string]string) {
		for _, id := range slices.Sorted(maps.Keys(symptoms)) {
			fmt.Fprintf(&b, "%s %s: %s\n", label, id, text.Printable(symptoms[id]))
		}
	}
	list("matching symptom", r.Matching)
	list("other symptom", r.Others)
	answer := "did not recur"
	switch {
	case r.Recurred > 0 && len(s.Seeds) > 1:
		answer = fmt.Sprintf("RECURRED in %d of %d runs", r.Recurred, len(s.Seeds))
	case r.Recurred > 0:
		answer = "RECURRED"
	case s.Exit == judge.ExitInvalid:
		answer = "did not recur, but there was ANOTHER VIOLATION"
	case s.Exit == judge.ExitUnknown, s.Exit == judge.ExitError:
		answer = "was not seen, but the result is inconclusive"
	}
	if exit := r.Exit(s.Exit); exit != s.Exit {
		fmt.Fprintf(&b, "--symptom changes the exit code to %d\n", exit)
	}
	fmt.Fprintf(&b, "%s %s\n", r.ID, answer)
	return b.String()
}
