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
