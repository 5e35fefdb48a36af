package hunt

import (
	"cmp"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/systems"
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

func TestWithoutAnEventLogOnlyAnIncidentOrASymptomIsShared(t *testing.T) {
	res := new(experiment.Result)
	addIncident(res, violation("commit-quorum"), newFinding(checker.LostWrite, 10, 0), violation("leader-completeness"))
	addIncident(res, newFinding(checker.LostWrite, 11, 1))
	groups := openedBy(t, res, nil, kindSearch)
	require.Equal(t, []string{"lost-write"}, kindsOf(groups))

	first := openedBy(t, res, nil, kindSearch, groups[0].ID)[0]
	require.False(t, first.Accepted, "accepting the loss does not accept the rules")
	require.Equal(t, "commit-quorum", first.Symptom.Detail)

	addIncident(res, violation("commit-quorum"))
	addIncident(res, newFinding(checker.StaleRead, 12, 2))
	require.Len(t, openedBy(t, res, nil, kindSearch), 3)
}

func TestRerunWithOnlyALaterSymptomOfAGroupGetsItsOwnReport(t *testing.T) {
	divergence, stall := newFinding(checker.ReplicaDivergence, 10, 0), newFinding(checker.Stall, 0, 0)
	res := new(experiment.Result)
	addIncident(res, divergence, stall)
	groups := openedBy(t, res, nil, kindSearch)
	require.Len(t, groups, 1)
	require.Equal(t, []string{"stall"}, kindsOf(openedBy(t, runWithIncidents(stall), groups, kindShrink)))
	require.Empty(t, openedBy(t, runWithIncidents(divergence), groups, kindShrink))
}

func TestLossesOfARunShareAReportUnlessTheirEvidenceDiffers(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*judge.Incident, *report.Finding)
		want   int
	}{
		"after a restart":    {func(i *judge.Incident, _ *report.Finding) { i.Cause.Location = located(3000, 3000) }, 1},
		"no known cause":     {func(i *judge.Incident, _ *report.Finding) { i.Cause.Name = cause.NotKnown }, 1},
		"displaced":          {func(_ *judge.Incident, f *report.Finding) { f.Kind = detailDisplaced }, 1},
		"after a power loss": {func(i *judge.Incident, _ *report.Finding) { i.Cause.Location = located(21_000, 21_000) }, 2},
		"another cause":      {func(i *judge.Incident, _ *report.Finding) { i.Cause.Name = "never-copied" }, 2},
		"the log start":      {func(_ *judge.Incident, f *report.Finding) { f.Kind = detailLogStart }, 2},
		"after a divergence": {func(i *judge.Incident, _ *report.Finding) {
			i.Class, i.Cause.Name = checker.ReplicaDivergence, cause.NotKnown
		}, 2},
	} {
		res := killThenPowerLoss()
		for i := range int64(2) {
			inc := addIncident(res, newFinding(checker.LostWrite, 10+i, i))
			inc.Cause.Name, inc.Cause.Location = "cut-off", located(1000, 1000)
		}
		c.change(&res.Summary.Incidents[1], &res.Findings[1])
		require.Len(t, openedBy(t, res, nil, kindSearch), c.want, name)
	}
}

func TestKnownBugIsNoRecurrenceOfAnUnknownOne(t *testing.T) {
	lossIn := func(part int32, causeName string) *experiment.Result { // only partition 0 has the finding's evidence
		res := natsRunWithLostBlock()
		res.History[0].Part, res.History[1].Part = 3, 3 // the losses then have the same detail
		inc := addIncident(res, report.Finding{Anomaly: checker.Anomaly{Class: checker.LostWrite, Part: part}})
		inc.Cause.Name, inc.Cause.Location = causeName, located(1000, 3000)
		return res
	}
	known, err := newKnownFailures(nil)
	require.NoError(t, err)
	unknown := openedBy(t, lossIn(2, cause.NotKnown), nil, kindSearch)
	for _, name := range []string{cause.NotKnown, "cut-off"} {
		require.NotNil(t, known.recurrenceOf(unknown[0], lossIn(2, name)), name)
		require.Empty(t, openedBy(t, lossIn(2, name), unknown, kindRerun), name)

		require.Nil(t, known.recurrenceOf(unknown[0], lossIn(0, name)), name)
		opened := openedBy(t, lossIn(0, name), unknown, kindRerun)
		require.Len(t, opened, 1, name)
		require.NotEqual(t, unknown[0].ID, opened[0].ID)
		require.False(t, hasUnacceptedGroup(t, lossIn(0, name), opened[0].ID))
	}
	for part, isKnown := range map[int32]bool{0: true, 2: false} { // --symptom has only the ID
		r, err := NewRecurrence(unknown[0].ID)
		require.NoError(t, err)
		r.Add(lossIn(part, cause.NotKnown))
		require.Equal(t, isKnown, strings.Contains(r.Matching[r.ID], "it resembles nats-"), r.Matching)
	}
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

func TestFailureOfAStoppedRunNeedsFullRuns(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		res := lossAt(3000, 3)
		res.Summary.Interrupted = stopped
		g := openedBy(t, res, nil, kindRerun)[0]
		require.Equal(t, stopped, new(hunter).stoppingAt(g).StopWhen == nil)
		require.Equal(t, !stopped, g.isFarLarger(&independentFailures(lossAt(3000, 900))[0]))
	}
}

// tracedLoss returns a released run that has a disk trace. Its losses get a fate, or none as if no disk showed them.
func tracedLoss(t *testing.T, dir, fate string) *experiment.Result {
	t.Helper()
	res, err := systems.Catalog().Judge(t.Context(), dir, experiment.JudgeOptions{})
	require.NoError(t, err)
	for i := range res.ByEvent().Summary.Incidents {
		c := &res.ByEvent().Summary.Incidents[i].Cause
		c.Fates = nil
		if c.Location != nil && fate != "" {
			c.Fates = map[string]string{c.Location.Damaged.Node: fate, "another": "deleted"}
		}
	}
	return res
}

func TestAnotherFateIsAnotherSymptom(t *testing.T) {
	dir := t.TempDir()
	archive := filepath.Join("..", "..", "ci", "released", "testdata", "runs", "42f284bc-own-log.tar.gz")
	out, err := exec.CommandContext(t.Context(), "tar", "-xzf", archive, "-C", dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	runs, losses := make(map[string]*experiment.Result), make(map[string]*failure)
	for _, fate := range allFates() {
		runs[fate] = tracedLoss(t, dir, fate)
		losses[fate] = findValue(independentFailures(runs[fate]), func(f *failure) bool { return f.Class == checker.LostWrite })
		require.Equal(t, cmp.Or(fate, "not-recognized"), losses[fate].Fate)
	}
	for fate, f := range losses {
		accepts := func(id string) bool {
			known, err := newKnownFailures([]string{id})
			require.NoError(t, err)
			return known.newGroup(runs[fate], f).Accepted
		}
		withoutFate := f.Symptom
		withoutFate.Fate = ""
		require.False(t, accepts(withoutFate.id()), fate)
		require.False(t, f.isRecurrenceOf(withoutFate.id()), fate)
		require.Equal(t, series.Inconclusive, outcomeOf(runs[fate], withoutFate.id()), "a saved plan must not count as fixed")
		for _, other := range losses {
			isSame := other.Fate == f.Fate
			require.Equal(t, isSame, accepts(other.id()), "%s accepts %s", other.Fate, f.Fate)
			require.Equal(t, isSame, f.isRecurrenceOf(other.id()), "%s recurs as %s", other.Fate, f.Fate)
			require.Equal(t, isSame, other.recursAs(f.Symptom), "%s recurs as %s", other.Fate, f.Fate)
		}
	}
}

func TestDisplacedLossWithAFateRecursAsADivergence(t *testing.T) {
	loss := Symptom{Class: checker.LostWrite, Detail: detailDisplaced, Fate: "never-written"}
	divergence := Symptom{Class: checker.ReplicaDivergence, Detail: detailDisplaced}
	require.True(t, divergence.isRecurrenceOf(loss.id()))
	require.True(t, loss.isRecurrenceOf(divergence.id()))
	other := loss
	other.Fate = "truncated"
	require.False(t, other.isRecurrenceOf(loss.id()))
}
