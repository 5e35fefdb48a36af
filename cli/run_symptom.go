// This file implements `assay run --symptom`, which says whether the failure of a hunt's report recurred.

package cli

import (
	"context"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/hunt"
)

// runResult is the JSON output of `assay run`.
type runResult struct {
	judge.Summary
	Symptom *hunt.Recurrence `json:"symptom,omitempty"`
}

// symptomFlag is the value of --symptom.
type symptomFlag struct {
	id         string
	recurrence *hunt.Recurrence // nil without the flag
}

func (f *symptomFlag) resolve(isSet bool) (err error) {
	if isSet {
		f.recurrence, err = hunt.NewRecurrence(f.id)
	}
	return err
}

func (f *symptomFlag) addRun(res *experiment.Result) {
	if f.recurrence != nil {
		f.recurrence.Add(res)
	}
}

// addSeeds checks the invalid runs again, because their summaries lack the evidence for symptoms.
func (f *symptomFlag) addSeeds(ctx context.Context, catalog experiment.Catalog, s *judge.Summary) error {
	for i := range s.Seeds {
		if f.recurrence == nil || s.Seeds[i].Exit != judge.ExitInvalid {
			continue
		}
		res, err := catalog.Judge(context.WithoutCancel(ctx), s.Seeds[i].Run, experiment.JudgeOptions{})
		if err != nil {
			return err
		}
		f.recurrence.Add(res)
	}
	return nil
}

// result returns a summary with the command's exit code. The verdict stays that of the runs.
func (f *symptomFlag) result(s *judge.Summary) runResult {
	r := runResult{Summary: normalizeSummary(*s), Symptom: f.recurrence}
	if f.recurrence != nil {
		r.Exit = f.recurrence.Exit(s.Exit)
	}
	return r
}

func (a *app) printSymptom(f *symptomFlag, s *judge.Summary) error {
	if f.recurrence == nil {
		return nil
	}
	return a.printWrapped("\n%s", f.recurrence.Text(s))
}
