package hunt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/report"
)

// An incident and the run's summary examine different samples of the anomalies for the first evidence.
func TestIncidentKeepsTheIDOfItsLocationInTheSummary(t *testing.T) {
	res := killThenPowerLoss(judge.AnomalySummary{Class: checker.LostWrite, Count: 3})
	addIncident(res, newFinding(checker.LostWrite, 10, 0), newFinding(checker.LostWrite, 11, 1)).Cause.Location = located(1000, 3000)
	res.Summary.Causes = []judge.Cause{
		{Name: cause.NotKnown, Class: checker.LostWrite, Count: 3, Values: []int64{11}, Location: located(1000, 1500)},
	}
	released := Symptom{Class: checker.LostWrite, After: noFault}
	require.Equal(t, "restart", independentFailures(res)[0].After)
	require.True(t, isAccepted(t, res, released))

	later := newFinding(checker.LostWrite, 12, 0)
	later.Part = 1
	addIncident(res, later).Cause.Location = located(19000, 21000)
	require.False(t, isAccepted(t, res, released), "another incident")
	require.True(t, isAccepted(t, res, released, Symptom{Class: checker.LostWrite, After: powerLoss}))
}

// Earlier releases located one detail of an unexplained class, and timed the others by their witnesses.
func TestSecondDetailKeepsTheIDOfItsWitnesses(t *testing.T) {
	duplicate := func(kind checker.Kind, witness int64) report.Finding {
		return report.Finding{Anomaly: checker.Anomaly{Class: checker.Duplicate, Kind: kind, Witnesses: []int64{witness}}}
	}
	symptom := func(detail, after string) Symptom {
		return Symptom{Class: checker.Duplicate, Detail: detail, After: after}
	}
	res := killThenPowerLoss(judge.AnomalySummary{Class: checker.Duplicate, Count: 3})
	inc := addIncident(res, duplicate("", 1), duplicate(detailOverlapping, 3))
	inc.Cause.Count = 3
	inc.Cause.Location = located(1000, 3000)
	res.Summary.Causes = []judge.Cause{inc.Cause}
	released := []Symptom{symptom("", disksIntact), symptom(detailOverlapping, disksAffected)}
	require.True(t, isAccepted(t, res, released...))
	require.False(t, isAccepted(t, res, released[0]))

	addIncident(res, duplicate("", 3)).Cause.Location = located(19000, 21000)
	require.False(t, isAccepted(t, res, released...), "another incident")
}

func TestSecondDetailOfARareCauseKeepsItsIDs(t *testing.T) {
	res := killThenPowerLoss(judge.AnomalySummary{Class: checker.LostWrite, Count: 4})
	loss := func(kind checker.Kind, value int64) report.Finding {
		return report.Finding{Anomaly: checker.Anomaly{Class: checker.LostWrite, Kind: kind, Values: []int64{value}}}
	}
	add := func(name string, atMS int64, losses ...report.Finding) judge.Cause {
		c := judge.Cause{Name: name, Class: checker.LostWrite, Values: losses[0].Values, Location: located(atMS, atMS)}
		addIncident(res, losses...).Cause = c
		return c
	}
	res.Summary.Causes = []judge.Cause{
		add("never-copied", 21000, loss(detailLaterOffsets, 10)),
		add("cut-off", 3000, loss(detailLogStart, 11), loss(detailLaterOffsets, 12)),
	}
	released := []Symptom{
		{Class: checker.LostWrite, Detail: detailLaterOffsets, Cause: "never-copied", After: powerLoss},
		{Class: checker.LostWrite, Detail: detailLogStart, Cause: "cut-off", After: "restart"},
	}
	require.True(t, isAccepted(t, res, released...))

	add("cut-off", 21000, loss(detailLaterOffsets, 13))
	require.False(t, isAccepted(t, res, released...), "the same cause after another fault")
}

func TestFormerIDAcceptsOnlyTheReportedIncidentOfAPartition(t *testing.T) {
	res := killThenPowerLoss()
	addIncident(res, newFinding(checker.Duplicate, 10, 0)).Cause.Location = located(1000, 3000)
	released := Symptom{Class: checker.Duplicate, After: disksAffected}
	require.True(t, isAccepted(t, res, released))

	addIncident(res, newFinding(checker.Duplicate, 11, 1)).Cause.Name = "retry"
	require.False(t, isAccepted(t, res, released))
}

func TestAcceptedCauseHidesNoCauseThatTheSummaryOmits(t *testing.T) {
	for _, other := range []string{cause.NotKnown, "never-copied"} {
		res := scannedRun(nil, nil, newFinding(checker.LostWrite, 10, 0), newFinding(checker.LostWrite, 11, 1))
		res.Findings[0].CauseName = "cut-off"
		res.Findings[1].CauseName = other
		res.Summary.Causes = []judge.Cause{{Name: "cut-off", Class: checker.LostWrite, Count: 1, Values: []int64{10}}}
		res.Summary.Incidents[0].Cause = res.Summary.Causes[0]
		failures := independentFailures(res)
		require.Len(t, failures, 2, other)
		require.False(t, isAccepted(t, res, failures[0].Symptom), other)
		require.True(t, isAccepted(t, res, failures[0].Symptom, failures[1].Symptom), other)

		res.Findings[0].CauseName = other
		res.Summary.Incidents[0].Cause.Name = other
		res.Summary.Causes[0].Values = nil
		require.False(t, isAccepted(t, res, failures[0].Symptom), "the incident's own cause is %s", other)
	}
}

func TestCompactedLossKeepsItsIDWithoutACause(t *testing.T) {
	for workload, want := range map[string]bool{"compacted": true, "log": false} {
		res := lossAt(3000, 1)
		res.Summary.Workload = workload
		released := independentFailures(res)[0].Symptom
		explained := &res.Summary.Incidents[0].Cause
		explained.Name = cause.RemovedReplicaElected
		explained.Values = []int64{10}
		res.Summary.Causes = []judge.Cause{*explained}
		require.Equal(t, want, isAccepted(t, res, released), workload)
	}
}
