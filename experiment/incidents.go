// This file provides the incidents of a run, of a stored verdict, and of several runs together.

package experiment

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/summaries"
	"github.com/assay-project/assay/report"
)

// minAnalysisTime is how long the search for causes may take even if the checkers used up the time limit.
// It is enough for a run of ordinary size.
const minAnalysisTime = 5 * time.Second

// explain sets the incidents, causes and findings. timeout is the limit for the whole check.
func (r *Result) explain(ctx context.Context, j *judge.Judgement, system cause.System, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, max(timeout-j.CheckTime, min(timeout, minAnalysisTime)))
	defer cancel()
	r.analysis = cause.Analyze(ctx, r.run, j, system)
	r.Summary.Incidents, r.Summary.Causes = r.analysis.Incidents, r.analysis.Causes
	r.Findings = collectFindings(r.run, j, &r.analysis)
	if byEvent := r.analysis.ByEvent; byEvent != nil {
		r.findingsByEvent = collectFindings(r.run, j, byEvent)
	}
}

// ByEvent returns the result with the incidents, causes and findings of cause.Analysis.ByEvent, or r
// itself if that is nil. Its IncidentOf knows no message.
func (r *Result) ByEvent() *Result {
	if r.analysis.ByEvent == nil {
		return r
	}
	view := *r
	view.analysis, view.Findings = *r.analysis.ByEvent, r.findingsByEvent
	view.Summary.Incidents, view.Summary.Causes = view.analysis.Incidents, view.analysis.Causes
	return &view
}

// IncidentOf returns the incident that concerns a message, or nil if no anomaly names the message. It
// knows all messages, including those that Findings omits. own is the cause of this one message. Its
// Text is empty if the evidence proves none; the incident's cause is then all that is known.
func (r *Result) IncidentOf(message int64) (_ *judge.Incident, own judge.Cause) {
	number, own := r.analysis.OfMessage(message)
	if number == 0 {
		return nil, own
	}
	// A canary renumbers its incidents, but they keep their findings.
	finding := r.analysis.Incidents[number-1].Finding
	return &r.Summary.Incidents[r.Findings[finding-1].Incident-1], own
}

// addIncidents supplies the incidents of a verdict that an older version stored, by checking its run
// again. The verdict keeps its counts and rulings, and its findings keep their numbers.
func (c Catalog) addIncidents(ctx context.Context, path string, stored *report.Document) {
	res, err := c.Judge(ctx, path, JudgeOptions{})
	switch {
	case err != nil:
		AddUnanalyzed(stored, "the run could not be checked again to find their incidents: "+judge.OneLine(err))
	case !adoptIncidents(stored, &res.Document):
		AddUnanalyzed(stored, "this version counts or decides the anomalies differently; `assay check` lists its incidents")
	}
}

// adoptIncidents copies the incidents of a new check to a stored verdict, if both have the same
// anomalies, and reports whether it did. A canary's stored verdict may count more.
func adoptIncidents(stored, current *report.Document) bool {
	for i := range current.Summary.Anomalies {
		now := &current.Summary.Anomalies[i]
		if n := summaries.IndexOfAnomaly(stored.Summary.Anomalies, now); n < 0 || stored.Summary.Anomalies[n].Count < now.Count {
			return false
		}
	}
	unmatched := make(map[findingKey][]int) // positions in current.Findings
	for i := range current.Findings {
		key := keyOf(&current.Findings[i])
		unmatched[key] = append(unmatched[key], i)
	}
	findings, storedNumber := slices.Clone(stored.Findings), make(map[int]int) // by the current number
	for i := range findings {
		key := keyOf(&findings[i])
		if len(unmatched[key]) == 0 {
			return false
		}
		match := unmatched[key][0]
		unmatched[key], findings[i].Incident, storedNumber[match+1] = unmatched[key][1:], current.Findings[match].Incident, i+1
	}
	for i := range current.Summary.Incidents {
		inc := &current.Summary.Incidents[i]
		if storedNumber[inc.Finding] == 0 {
			findings = append(findings, current.Findings[inc.Finding-1])
			storedNumber[inc.Finding] = len(findings)
		}
		inc.Finding = storedNumber[inc.Finding]
	}
	stored.Findings, stored.Summary.Incidents = findings, current.Summary.Incidents
	AddUnanalyzed(stored, "they are not in the saved history")
	return true
}

// findingKey identifies an anomaly across versions, which may differ in its wording and witnesses.
type findingKey struct {
	class  checker.Class
	ruling judge.Ruling
	part   int32
	value  int64 // the first, or 0
}

func keyOf(f *report.Finding) findingKey {
	key := findingKey{class: f.Class, ruling: judge.RulingOf(f.Permitted, f.Doubtful), part: f.Part}
	if len(f.Values) > 0 {
		key.value = f.Values[0]
	}
	return key
}

// AddUnanalyzed adds incidents for the anomalies that a verdict counts and its incidents lack, and
// assigns the findings without an incident to them. reason is as for cause.Unanalyzed.
func AddUnanalyzed(d *report.Document, reason string) {
	s := &d.Summary
	var missing []judge.AnomalySummary
	for _, a := range s.Anomalies {
		for i := range s.Incidents {
			for _, counted := range s.Incidents[i].Anomalies {
				if counted.Class == a.Class && counted.Ruling == judge.RulingOf(a.Permitted, a.Doubtful) {
					a.Count -= counted.Count
				}
			}
		}
		if a.Count > 0 {
			missing = append(missing, a)
		}
	}
	all := slices.Clone(s.Incidents)
	for _, inc := range cause.Unanalyzed(missing, reason) {
		inc.Number = len(all) + 1
		for i := range d.Findings {
			if f := &d.Findings[i]; f.Incident == 0 && f.Class == inc.Class && keyOf(f).ruling == inc.Ruling {
				f.Incident, inc.Finding = inc.Number, cmp.Or(inc.Finding, i+1)
			}
		}
		all = append(all, inc)
	}
	renumbered := sortIncidents(all)
	for i := range d.Findings {
		d.Findings[i].Incident = renumbered[d.Findings[i].Incident]
	}
	s.Incidents = all
}

// sortIncidents puts the most serious ruling first, and numbers the incidents again. It returns the new
// number for each old one.
func sortIncidents(all []judge.Incident) map[int]int {
	slices.SortStableFunc(all, func(a, b judge.Incident) int { return a.Ruling.Compare(b.Ruling) })
	renumbered := make(map[int]int)
	for i := range all {
		renumbered[all[i].Number], all[i].Number = i+1, i+1
	}
	return renumbered
}

// mergeIncidents lists the incidents of all seeds. It omits what refers to a seed's faults and findings,
// which a merged summary lacks.
func mergeIncidents(seeds []judge.Summary) (all []judge.Incident) {
	for i := range seeds {
		s := &seeds[i]
		for _, inc := range s.Incidents {
			inc.Origin = &judge.IncidentOrigin{Seed: s.Seed, Run: s.Run, Number: inc.Number}
			inc.Finding, inc.Faults, inc.Cause = 0, []int{}, causeInSeed(inc.Cause, s.Seed)
			all = append(all, inc)
		}
	}
	sortIncidents(all)
	return all
}

// causeInSeed returns one seed's cause, as a merged summary lists it.
func causeInSeed(c judge.Cause, seed uint64) judge.Cause {
	c.Text, c.Faults, c.Location = fmt.Sprintf("seed %d: %s", seed, c.Text), []int{}, nil
	return c
}
