package experiment

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/report"
)

// checkTwoWipes checks a run whose only node loses 1,200 messages in one wipe, and then 3 in another.
func checkTwoWipes(t *testing.T) *Result {
	t.Helper()
	b, value := histtest.New(), int64(0)
	b.Did(histories.NewGroupNote(0, "n1"))
	for i, n := range []int64{1200, 3} {
		b.At(time.Duration(1+20*i) * time.Second)
		for offset := range n {
			value++
			b.Send(0, 0, value).On("n1").OK(offset)
		}
		b.At(time.Duration(10+20*i) * time.Second)
		b.Did(histories.NewInject("wipe", histories.Event{Strike: i + 1, Harm: histories.HarmDisk, Traits: histories.Crashes}, "n1"))
		b.Did(histories.NewHeal("wipe", i+1, "n1"))
	}
	b.At(40*time.Second).Send(0, 0, value+1).On("n1").OK(0)
	b.Whole(0, value+1)
	res, err := Standard().checkRecords(t.Context(), checkInput{records: records{run: recorded.Of(b.History())}})
	require.NoError(t, err)
	return res
}

func requireLinkedFindings(t *testing.T, d *report.Document) {
	t.Helper()
	for i, inc := range d.Summary.Incidents {
		f := d.Findings[inc.Finding-1]
		require.Equal(t, []any{i + 1, i + 1, inc.Class}, []any{inc.Number, f.Incident, f.Class})
	}
	for i := range d.Findings {
		require.Positive(t, d.Findings[i].Incident)
	}
}

func TestIncidentBeyondTheListedFindingsGetsOne(t *testing.T) {
	res := checkTwoWipes(t)
	requireLinkedFindings(t, &res.Document)
	require.Len(t, res.Summary.Incidents, 2)
	require.Equal(t, len(res.Findings)-1, res.Summary.Incidents[1].Finding)
	last := res.Findings[len(res.Findings)-1]
	require.Equal(t, []any{2, checker.Nonlinearizable}, []any{last.Incident, last.Class}, "its other class has an example too")
	require.Equal(t, []int64{maxFindings}, res.Findings[maxFindings-1].Values)
	require.NotEqual(t, checker.LostWrite, res.Findings[maxFindings].Class, "the next class keeps its numbers")
	for message, want := range map[int64]int{1: 1, 1200: 1, 1203: 2} {
		inc, _ := res.IncidentOf(message)
		require.Equal(t, want, inc.Number)
	}
	inc, _ := res.IncidentOf(5000)
	require.Nil(t, inc)
}

// A hunt accepts a known loss only if each partition has its evidence.
func TestPartitionBeyondTheListedFindingsGetsOne(t *testing.T) {
	b, value := histtest.New(), int64(0)
	b.Did(histories.NewGroupNote(0, "n1"))
	for part, n := range []int64{maxFindings + 1, 3} {
		for offset := range n {
			value++
			b.Send(0, int32(part), value).On("n1").OK(offset)
		}
	}
	b.At(10 * time.Second).Did(histories.NewInject("wipe", histories.Event{Strike: 1, Harm: histories.HarmDisk, Traits: histories.Crashes}, "n1"))
	b.Did(histories.NewHeal("wipe", 1, "n1"))
	b.Whole(0)
	b.Whole(1)
	res, err := Standard().checkRecords(t.Context(), checkInput{records: records{run: recorded.Of(b.History())}})
	require.NoError(t, err)
	require.Len(t, res.Summary.Incidents, 1)
	listed := make(map[int32]int)
	for i := range res.Findings {
		if f := &res.Findings[i]; f.Class == checker.LostWrite {
			listed[f.Part]++
		}
	}
	require.Equal(t, map[int32]int{0: maxFindings, 1: 1}, listed)
}

// Accepting a loss at the start of the log must not accept one at later offsets.
func TestFormBeyondTheListedFindingsGetsOne(t *testing.T) {
	const survivor = maxFindings + 2
	b := histtest.New()
	for offset := range int64(survivor + 2) {
		b.Send(0, 0, offset+1).OK(offset)
	}
	b.Whole(0, survivor)
	res, err := Standard().checkRecords(t.Context(), checkInput{records: records{run: recorded.Of(b.History())}})
	require.NoError(t, err)
	listed := make(map[string]int)
	for i := range res.Findings {
		if f := &res.Findings[i]; f.Class == checker.LostWrite {
			listed[judge.FormOf(res.Recorded(), &f.Anomaly)]++
		}
	}
	require.Equal(t, map[string]int{"log-start": maxFindings, "later-offsets": 1}, listed)
}

// storedByOlderVersion returns the verdict without what this version added.
func storedByOlderVersion(t *testing.T) *report.Document {
	t.Helper()
	d := &checkTwoWipes(t).Document
	d.Summary.Incidents, d.Findings = nil, d.Findings[:d.Summary.Incidents[1].Finding-1]
	for i := range d.Findings {
		d.Findings[i].Incident = 0
	}
	return d
}

func TestStoredVerdictAdoptsIncidents(t *testing.T) {
	stored, current := storedByOlderVersion(t), checkTwoWipes(t)
	require.True(t, adoptIncidents(stored, &current.Document))
	require.Equal(t, current.Findings[:current.Summary.Incidents[1].Finding], stored.Findings)
	requireLinkedFindings(t, stored)
}

func TestStoredVerdictKeepsItsOwnRulings(t *testing.T) {
	stored := storedByOlderVersion(t)
	for i := range stored.Summary.Anomalies {
		stored.Summary.Anomalies[i].Permitted = true
	}
	for i := range stored.Findings {
		stored.Findings[i].Permitted = true
	}
	require.False(t, adoptIncidents(stored, &checkTwoWipes(t).Document))
	AddUnanalyzed(stored, "no reason")
	requireLinkedFindings(t, stored)
	require.Equal(t, []judge.IncidentAnomalies{{Class: checker.LostWrite, Ruling: judge.Allowed, Count: 1203}}, stored.Summary.Incidents[0].Anomalies)
}

func TestCanaryCountsTheAnomaliesOfOtherWindows(t *testing.T) {
	res := checkTwoWipes(t)
	res.Summary.Anomalies[0].Count += 5
	AddUnanalyzed(&res.Document, "they are in other windows")
	require.Len(t, res.Summary.Incidents, 3)
	require.Equal(t, "The run has 5 lost-write, and they are in other windows.", res.Summary.Incidents[2].Cause.Text)
}

func TestSeedsListForbiddenIncidentsFirst(t *testing.T) {
	seed := func(seed uint64, ruling judge.Ruling) judge.Summary {
		inc := judge.Incident{Number: 1, Ruling: ruling, Finding: 4, Faults: []int{2}, Cause: judge.Cause{Text: "Lost."}}
		return judge.Summary{Seed: seed, Run: "dir", Incidents: []judge.Incident{inc}}
	}
	merged := mergeIncidents([]judge.Summary{seed(1, judge.Allowed), seed(2, judge.Forbidden)})
	require.Len(t, merged, 2)
	require.Equal(t, judge.Incident{
		Number: 1, Ruling: judge.Forbidden, Faults: []int{}, Cause: judge.Cause{Text: "seed 2: Lost.", Faults: []int{}},
		Origin: &judge.IncidentOrigin{Seed: 2, Run: "dir", Number: 1},
	}, merged[0])
	require.Equal(t, 2, merged[1].Number)
}
