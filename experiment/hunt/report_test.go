package hunt

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

func TestActualResultIsTheIncidentsSentence(t *testing.T) {
	var s judge.Summary
	for number := 1; number <= 6; number++ {
		inc := judge.Incident{Number: number, Ruling: judge.Forbidden, Cause: judge.Cause{Text: fmt.Sprintf("n%d was wiped.", number)}}
		s.Incidents = append(s.Incidents, inc)
	}
	s.Incidents[5].Ruling = judge.Allowed
	var m markdown
	m.writeActualResult(&failure{incident: &s.Incidents[1]})
	m.writeOtherIncidents(&s, &failure{incident: &s.Incidents[1]})
	require.Contains(t, m.String(), "**Summary:** n2 was wiped.\n")
	require.Contains(t, m.String(), "Also in this run: n1 was wiped.\n- Also in this run: n3")
	require.Contains(t, m.String(), "has 1 more forbidden incident.")
}

func TestLastStepDescribesHowRunEnded(t *testing.T) {
	require.Contains(t, describeLastStep(new(histories.Noted), false), "read all data back")
	require.NotContains(t, describeLastStep(new(histories.Noted), true), "read all data back")
	require.NotContains(t, describeLastStep(nil, true), "End all faults")
}

func TestReportBeginsWithItsOwnDecisiveSteps(t *testing.T) {
	const firstScreen = 25
	h, check := storedRun(t, "5185948e-hunt-queue-register", "lost-write-a1b9b0c9/run")
	res := check(h)
	f := independentFailures(res)[0]
	lines := strings.Split(new(hunter).describeRun(res, &f, new(experiment.Spec)), "\n")
	require.Regexp(t, `(?s)## Key steps for key \d+.*first seen wrong: `, strings.Join(lines[:firstScreen], "\n"))

	// Another anomaly of the same incident gets its own timeline.
	other := f
	other.cause, other.Class, other.anomaly.Anomaly = nil, checker.Stall, checker.Anomaly{Class: checker.Stall, Part: -1}
	described := new(hunter).describeRun(res, &other, new(experiment.Spec))
	require.Contains(t, described, "what the run recorded about the cluster")
	require.NotContains(t, described, "first seen wrong")
}

func TestTitleNamesOnlyAFaultThatTheCauseCites(t *testing.T) {
	h, check := storedRun(t, "5185948e-hunt-queue-register", "lost-write-a1b9b0c9/run")
	res := check(h)
	f := independentFailures(res)[0]
	require.Contains(t, f.title(), "after a power loss")
	require.Equal(t, "acknowledged writes are lost (register workload)", f.provenTitle(res))

	// The cause is proven, and cites a fault that restarts no node.
	promotion := slices.IndexFunc(res.Recorded().Events.Strikes, func(s histories.Strike) bool { return s.Harm == histories.HarmLeadership })
	require.GreaterOrEqual(t, promotion, 0)
	f.incident = &judge.Incident{Cause: judge.Cause{Name: cause.CutOff}}
	f.cause = &judge.Cause{Name: cause.CutOff, Faults: []int{promotion}}
	require.Contains(t, f.provenTitle(res), "after faults that restart no node")
}

func TestReportShowsTheIncidentOfItsOwnRule(t *testing.T) {
	res := new(experiment.Result)
	for i, rule := range []string{"commit-quorum", "leader-completeness"} {
		res.Findings = append(res.Findings, report.Finding{Anomaly: checker.Anomaly{Class: checker.Invariant, Rule: rule}, Incident: i + 1})
		res.Summary.Incidents = append(res.Summary.Incidents, judge.Incident{Number: i + 1, Cause: judge.Cause{Name: cause.NotKnown}})
	}
	own := &res.Summary.Incidents[1]
	f := failure{Symptom: Symptom{Class: checker.Invariant}, anomaly: res.Findings[1], incident: own, cause: &own.Cause}
	_, shown := f.asReported(res)
	require.Equal(t, 2, shown.incident.Number)
}

func TestReportKeepsAnExampleWithAnotherCause(t *testing.T) {
	h, check := storedRun(t, "5185948e-hunt-queue-register", "lost-write-a1b9b0c9/run")
	res := check(h)
	f := independentFailures(res)[0]
	f.anomaly.Values, f.anomaly.CauseName, f.cause = []int64{-1}, cause.Overwritten, &f.incident.Cause
	res.Findings = append(res.Findings, f.anomaly)
	_, shown := f.asReported(res)
	require.Equal(t, []int64{-1}, shown.anomaly.Values)
	require.Empty(t, shown.affectedNodes(), "the location is that of another write")
}

func TestSymptomHasOneTitle(t *testing.T) {
	h, check := storedRun(t, "5185948e-hunt-queue-register", "lost-write-a1b9b0c9/run")
	res := check(h)
	f := independentFailures(res)[0]
	own, other := new(knownFailures).newGroup(nil, &f), new(knownFailures).newGroup(nil, &failure{Symptom: Symptom{Class: checker.Stall}})
	require.NotContains(t, own.Title, "power loss")
	recurrence, err := NewRecurrence(own.ID)
	require.NoError(t, err)
	recurrence.Add(res)
	require.Contains(t, recurrence.Matching[own.ID], f.provenTitle(res))

	own.Title = "a proven title"
	other.addOtherSymptoms(map[Symptom]*Group{f.Symptom: own})
	require.Equal(t, own.Title, other.Also[own.ID])
	require.Equal(t, own.Title, (&assignment{group: own}).newSighting(f.Symptom).Title)
	require.NotContains(t, (&assignment{group: other}).newSighting(f.Symptom).Title, "power loss")
}
