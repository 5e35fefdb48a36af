package hunt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

func violation(rule string) report.Finding {
	return report.Finding{Anomaly: checker.Anomaly{Class: checker.Invariant, Rule: rule}}
}

// openedBy returns the groups that a run opens.
func openedBy(t *testing.T, res *experiment.Result, existing []*Group, kind string, accept ...string) []*Group {
	known, err := newKnownFailures(accept)
	require.NoError(t, err)
	return known.groupRun(res, independentFailures(res), existing, kind).groups[len(existing):]
}

// lossAt returns a run of killThenPowerLoss that lost some messages.
func lossAt(ms, size int64) *experiment.Result {
	res := killThenPowerLoss()
	inc := addIncident(res, newFinding(checker.LostWrite, 10, 0))
	inc.Cause.Location = located(ms, ms)
	inc.Anomalies = []judge.IncidentAnomalies{{Class: checker.LostWrite, Ruling: judge.Forbidden, Count: size}}
	return res
}

func TestViolatedRuleAndItsDamageShareAGroup(t *testing.T) {
	res := new(experiment.Result)
	addIncident(res, violation("commit-quorum"))
	addIncident(res, violation("commit-quorum"), newFinding(checker.LostWrite, 10, 0), violation("leader-completeness"))
	groups := openedBy(t, res, nil, kindSearch)
	require.Len(t, groups, 1)
	require.Equal(t, checker.LostWrite, groups[0].Symptom.Class)

	first := openedBy(t, res, nil, kindSearch, groups[0].ID)[0]
	require.False(t, first.Accepted, "accepting the loss does not accept the rules")
	require.Equal(t, "commit-quorum", first.Symptom.Detail)

	addIncident(res, violation("fail-stop"))
	require.Len(t, openedBy(t, res, nil, kindSearch), 2)
}

func TestViolatedRuleAccountsOnlyForLaterConsequences(t *testing.T) {
	res := new(experiment.Result)
	res.Summary.Anomalies = []judge.AnomalySummary{{Class: checker.NonmonotonicPoll, FollowsLoss: true}}
	addIncident(res, violation("ack-after-commit")).FromMS = 1000
	poll := addIncident(res, newFinding(checker.NonmonotonicPoll, 10, 0))
	require.Len(t, openedBy(t, res, nil, kindSearch), 2)

	poll.FromMS = 2000
	groups := openedBy(t, res, nil, kindSearch)
	require.Len(t, groups, 1)
	require.False(t, isAccepted(t, res, groups[0].Symptom))

	alone := new(experiment.Result)
	addIncident(alone, res.Findings[1])
	require.Empty(t, openedBy(t, alone, groups, kindShrink))

	res.Findings[1].Kind = checker.WithinResponse
	require.Len(t, openedBy(t, res, nil, kindSearch), 2)
}

func TestOnlyARecurrenceOfSimilarSizeJoinsAnotherID(t *testing.T) {
	first := openedBy(t, lossAt(3000, 3), nil, kindSearch)
	require.Empty(t, openedBy(t, lossAt(21000, 40), first, kindRerun))
	require.Len(t, openedBy(t, lossAt(21000, 900), first, kindRerun), 1, "far larger")
	require.Len(t, openedBy(t, lossAt(21000, 3), first, kindSearch), 1, "another plan")

	accepted := openedBy(t, lossAt(3000, 3), nil, kindSearch, first[0].ID)
	require.Len(t, openedBy(t, lossAt(21000, 3), accepted, kindRerun, first[0].ID), 1, "only the other ID is accepted")
}

func TestSecondarySymptomNamesItsFinding(t *testing.T) {
	res := new(experiment.Result)
	res.Summary.Target = "kafka"
	res.Settings = []report.Setting{{Name: "transaction.protocol", Value: "v1"}}
	addIncident(res, newFinding(checker.AbortedRead, 11, 1), newFinding(checker.LostWrite, 10, 0)).Cause.Name = "late-request"
	known, err := newKnownFailures(nil)
	require.NoError(t, err)
	gr := known.groupRun(res, independentFailures(res), nil, kindSearch)
	g := gr.groups[0]
	require.Empty(t, g.Resembles)
	g.addOtherSymptoms(gr.bySymptom)
	var m markdown
	m.writeOtherSymptoms(g, gr.groups)
	require.Contains(t, m.String(), "It resembles the known finding kafka-17754")
}

func TestRecurrenceOfAnID(t *testing.T) {
	res := lossAt(3000, 3)
	res.Summary.Incidents[0].Cause.Name = "cut-off"
	res.Summary.Exit = judge.ExitInvalid
	for name, want := range map[string]int{"cut-off": judge.ExitInvalid, "": judge.ExitInvalid, "never-copied": judge.ExitUnknown} {
		r, err := NewRecurrence(Symptom{Target: ".", Class: checker.LostWrite, Cause: name, After: powerLoss}.id())
		require.NoError(t, err)
		r.Add(res)
		require.Equal(t, want, r.Exit(res.Summary.Exit), name)
		require.Contains(t, r.Text(&res.Summary), "3 lost-write")
	}
}

func TestRuleWithoutAnEventLogMergesNoUnrelatedFailures(t *testing.T) {
	rule := violation("offset-in-range")
	lossBy := func(name string) *experiment.Result {
		res := new(experiment.Result)
		addIncident(res, newFinding(checker.LostWrite, 10, 0), rule).Cause.Name = name
		return res
	}
	first := openedBy(t, lossBy("cut-off"), nil, kindSearch)
	require.Len(t, first, 1)
	require.Len(t, openedBy(t, lossBy("never-copied"), first, kindSearch), 1, "a loss with another cause")

	res := new(experiment.Result)
	addIncident(res, rule)
	require.Len(t, openedBy(t, res, first, kindSearch), 1, "a violation without a loss")

	stale := newFinding(checker.StaleRead, 11, 0)
	stale.Part = 1
	res.Summary.Anomalies = []judge.AnomalySummary{{Class: checker.StaleRead, FollowsLoss: true}}
	addIncident(res, stale)
	require.Len(t, openedBy(t, res, nil, kindSearch), 2, "another partition")
}

func TestFailureOfAStoppedRunNeedsFullRuns(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		res := lossAt(3000, 3)
		res.Summary.Interrupted = stopped
		g := openedBy(t, res, nil, kindRerun)[0]
		require.Equal(t, stopped, new(hunter).stoppingAt(g).StopWhen == nil)
		require.Equal(t, !stopped, g.isFarLarger(&independentFailures(lossAt(3000, 900))[0]))
	}
}
