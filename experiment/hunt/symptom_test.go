package hunt

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/report"
)

func natsLoss(detail, after string) failure {
	s := Symptom{Target: "nats", Mode: "jetstream", Class: checker.LostWrite, Detail: detail, After: after}
	return failure{Symptom: s, faultType: after, incident: new(judge.Incident)}
}

// Users store IDs in their pipelines.
func TestGroupIDIsStable(t *testing.T) {
	require.Equal(t, "lost-write-2876a160", natsLoss(detailLogStart, "restart").id())
}

func TestNewGroupNamesAcceptedIDWithAnotherCause(t *testing.T) {
	unexplained := natsLoss(detailLaterOffsets, "restart")
	explained, afterPowerLoss := unexplained, natsLoss(detailLaterOffsets, "power-loss")
	explained.Cause, afterPowerLoss.Cause = "cut-off", "cut-off"
	group := func(f failure, accept ...string) *Group {
		known, err := newKnownFailures(accept)
		require.NoError(t, err)
		return known.newGroup(new(experiment.Result), &f)
	}
	require.Equal(t, explained.id(), group(unexplained, explained.id()).AcceptedTwin)
	require.Empty(t, group(afterPowerLoss, unexplained.id()).AcceptedTwin)
	require.Empty(t, group(explained, unexplained.id(), explained.id()).AcceptedTwin)

	g := group(explained, unexplained.id())
	require.False(t, g.Accepted)
	g.Reproducer = new(Reproducer)
	r := Result{Groups: []*Group{g}}
	require.Contains(t, r.Text(), "only the cause differs from the accepted "+unexplained.id())
}

func TestNewGroupNamesAcceptedIDWithAnotherFault(t *testing.T) {
	accepted := natsLoss(detailLaterOffsets, "restart").id()
	known, err := newKnownFailures([]string{accepted})
	require.NoError(t, err)
	g := known.newGroup(new(experiment.Result), new(natsLoss(detailLaterOffsets, powerLoss)))
	require.False(t, g.Accepted)
	require.Contains(t, g.notes()[0], "only the preceding fault differs from the accepted "+accepted)
	require.Empty(t, known.newGroup(new(experiment.Result), new(natsLoss(detailLogStart, powerLoss))).AcceptedTwin)
}

func TestAcceptingHidesNoOtherFailure(t *testing.T) {
	headLoss, tailLoss, power := natsLoss(detailLogStart, "restart"), natsLoss(detailLaterOffsets, "restart"), natsLoss(detailLogStart, "power-loss")
	known, err := newKnownFailures([]string{"nats-6888", "nats-6188", tailLoss.id()})
	require.NoError(t, err)
	group := func(version string, failures ...failure) *Group {
		res := *killThenPowerLoss()
		res.Summary.Version, res.Summary.Run = version, t.TempDir()
		g := known.groupRun(&res, failures, nil, kindSearch).assignments[0].group
		return g
	}
	require.True(t, group("2.10.9", headLoss, tailLoss).Accepted)
	require.False(t, group("2.10.23", headLoss).Accepted, "a regression in a fixed version")
	for _, build := range []string{"", "main", "1f3a9c2"} {
		require.False(t, group(build, headLoss).Accepted, "a regression in the build %q", build)
	}
	require.False(t, group("2.10.18", power).Accepted, "without the finding's log line")
	require.Equal(t, power.id(), group("2.10.18", headLoss, tailLoss, power).ID)
}

func TestOnlyEqualSymptomsShareAGroup(t *testing.T) {
	count := func(anomalies ...checker.Anomaly) int {
		var res experiment.Result
		res.Summary.Anomalies = []judge.AnomalySummary{{Class: checker.ReplicaDivergence, FollowsLoss: true}}
		for _, a := range anomalies {
			addIncident(&res, report.Finding{Anomaly: a})
		}
		return len(openedBy(t, &res, nil, kindSearch))
	}
	loss := checker.Anomaly{Class: checker.LostWrite, Part: 1}
	require.Equal(t, 2, count(loss, checker.Anomaly{Class: checker.ReplicaDivergence, Part: 1}))
	require.Equal(t, 2, count(loss, checker.Anomaly{Class: checker.ReplicaDivergence, Part: 2}))
	panicked := func(text string) checker.Anomaly {
		return checker.Anomaly{Class: checker.Invariant, Rule: "no-panic", Detail: text}
	}
	require.Equal(t, 1, count(panicked("n1: bad index 3"), panicked("n2: bad index 71")))
	require.Equal(t, 2, count(panicked("n1: bad index 3"), panicked("n1: nil pointer")))
}

func TestSignatureEndsWithTheFirstFixedVersion(t *testing.T) {
	known, err := newKnownFailures([]string{"nats-4319"})
	require.NoError(t, err)
	for version, want := range map[string]bool{"2.9.20": true, "2.9.21": false, "2.10.18": false} {
		b := histtest.New()
		b.Put(0, 1, 5).Info()
		b.CAS(1, 1, 4, 7).Done()
		f := failure{Symptom: Symptom{Target: "nats", Class: checker.Nonlinearizable}, incident: new(judge.Incident)}
		f.anomaly.Witnesses = []int64{3}
		res := experiment.Result{History: b.History()}
		res.Summary.Version, res.Summary.Workload = version, "register"
		require.Equal(t, want, known.newGroup(&res, &f).Accepted, version)
	}
}

func newFinding(class checker.Class, value, offset int64) report.Finding {
	return report.Finding{Anomaly: checker.Anomaly{Class: class, Values: []int64{value}, Offsets: []int64{offset}}}
}

// addIncident adds an unexplained, forbidden incident that is named after its first finding.
func addIncident(res *experiment.Result, findings ...report.Finding) *judge.Incident {
	s, class := &res.Summary, findings[0].Class
	s.Incidents = append(s.Incidents, judge.Incident{
		Number: len(s.Incidents) + 1, Ruling: judge.Forbidden, Class: class, Finding: len(res.Findings) + 1,
		Cause: judge.Cause{Name: cause.NotKnown, Class: class},
	})
	for _, f := range findings {
		f.Incident = len(s.Incidents)
		res.Findings = append(res.Findings, f)
	}
	return &s.Incidents[len(s.Incidents)-1]
}

func located(intactMS, damagedMS int64) *judge.Location {
	return &judge.Location{Intact: judge.Sighting{AtMS: intactMS}, Damaged: judge.Sighting{AtMS: damagedMS}}
}

// scannedRun returns a run with messages 10 to 13 at offsets 0 to 3, an older indeterminate message 99, and an
// interim scan at 5 s, which completes with op 11. The findings form one incident.
func scannedRun(scanned, final []int64, all ...report.Finding) *experiment.Result {
	b := histtest.New()
	b.Send(2, 0, 99).Info()
	for i := range int64(4) {
		b.Send(1, 0, 10+i).OK(i)
	}
	b.At(5*time.Second).Scan(7, "n2", 0, 0).Of(0, 1).OK(4, histtest.Msgs(0, scanned...)...)
	b.Recovered("")
	b.Whole(0, final...)
	res := &experiment.Result{History: b.History()}
	addIncident(res, all...)
	return res
}

func TestConsecutiveLossesShareTheFirstEvidence(t *testing.T) {
	for want, c := range map[string]struct{ scanned, final []int64 }{
		detailLogStart:     {[]int64{10, 11}, nil},
		detailLaterOffsets: {[]int64{10, 11}, []int64{10}},
		detailDisplaced:    {[]int64{10, 99}, []int64{10}},
	} {
		all := independentFailures(scannedRun(c.scanned, c.final, newFinding(checker.LostWrite, 11, 1), newFinding(checker.LostWrite, 13, 3)))
		require.Len(t, all, 1, want)
		require.Equal(t, want, all[0].Detail)
	}
}

func TestDisplacedMessageRecursWithoutALoss(t *testing.T) {
	for held, want := range map[int64]bool{99: true, 10: false, 12: false} {
		rerun := scannedRun([]int64{10, held}, []int64{10, 11, 12, 13}, newFinding(checker.ReplicaDivergence, held, 1))
		require.Equal(t, want, natsLoss(detailDisplaced, disksIntact).findIn(rerun) != nil, held)
		require.Nil(t, natsLoss(detailLaterOffsets, "restart").findIn(rerun))
	}
}

func TestOnlyTheJudgeMakesAFailureAConsequence(t *testing.T) {
	skip := newFinding(checker.PollSkip, 10, 0)
	consequence := skip
	consequence.IsConsequence = true
	loss := newFinding(checker.LostWrite, 10, 0)
	require.Len(t, independentFailures(scannedRun(nil, nil, loss, consequence)), 1)
	require.Len(t, independentFailures(scannedRun(nil, nil, loss, consequence, skip)), 2)
}

func causesOf(res *experiment.Result) (names []string) {
	for _, f := range independentFailures(res) {
		names = append(names, f.Cause)
	}
	return names
}

func TestEachIncidentHasItsOwnCause(t *testing.T) {
	res := scannedRun(nil, nil, newFinding(checker.Duplicate, 10, 0))
	addIncident(res, newFinding(checker.Duplicate, 11, 1)).Cause.Name = "retry"
	allowed := newFinding(checker.Duplicate, 12, 2)
	allowed.Permitted = true
	inc := addIncident(res, allowed)
	inc.Ruling, inc.Cause.Name = judge.Allowed, "cut-off"
	require.Equal(t, []string{"", "retry"}, causesOf(res))
}

func TestAcceptedCauseHidesNoOtherCauseInItsIncident(t *testing.T) {
	for _, other := range []string{cause.NotKnown, "never-copied"} {
		res := scannedRun(nil, nil, newFinding(checker.LostWrite, 10, 0), newFinding(checker.LostWrite, 11, 1))
		res.Summary.Env = experiment.EnvSim
		res.Findings[0].CauseName, res.Findings[1].CauseName = "cut-off", other
		res.Summary.Causes = []judge.Cause{
			{Name: "cut-off", Class: checker.LostWrite, Count: 1, Values: []int64{10}},
			{Name: other, Class: checker.LostWrite, Count: 1, Values: []int64{11}},
		}
		res.Summary.Incidents[0].Cause = res.Summary.Causes[0]
		failures := independentFailures(res)
		require.Len(t, failures, 2, other)
		require.False(t, isAccepted(t, res, failures[0].Symptom), other)
		require.True(t, isAccepted(t, res, failures[0].Symptom, failures[1].Symptom), other)

		res.Findings[1].Permitted = true
		require.Equal(t, []string{"cut-off"}, causesOf(res))
	}
}

func TestSecondClassOfAnIncidentDoesNotInheritAnUnrelatedCause(t *testing.T) {
	causes := func(explained, forbidden int64, examplePermitted bool) []string {
		res := scannedRun(nil, nil, newFinding(checker.LostWrite, 10, 0), newFinding(checker.Duplicate, 10, 0))
		res.Findings = append(res.Findings, newFinding(checker.Duplicate, 11, 1))
		res.Findings[2].Permitted = true
		res.Summary.Anomalies = []judge.AnomalySummary{{Class: checker.Duplicate, Count: forbidden}}
		res.Summary.Causes = []judge.Cause{{Name: "retry", Class: checker.Duplicate, Count: explained}}
		if examplePermitted {
			res.Summary.Causes[0].Values = []int64{11}
		}
		return causesOf(res)
	}
	require.Equal(t, []string{"", "retry"}, causes(2, 2, false))
	require.Equal(t, []string{"", ""}, causes(1, 2, false), "the cause explains only one")
	require.Equal(t, []string{"", ""}, causes(1, 1, true), "the cause is that of a permitted anomaly")
}

// killThenPowerLoss returns a run with a kill at 2 s and a power loss at 20 s, which end at op 3.
func killThenPowerLoss(anomalies ...judge.AnomalySummary) *experiment.Result {
	b := histtest.New()
	for i, harm := range []histories.Harm{histories.HarmNone, histories.HarmUnsynced} {
		b.At(time.Duration(2+18*i) * time.Second)
		b.Did(histories.NewInject("fault", histories.Event{Strike: i + 1, Harm: harm, Traits: histories.Crashes}, "n1"))
		b.Did(histories.NewHeal("fault", i+1, "n1"))
	}
	res := &experiment.Result{History: b.History()}
	res.Summary.Anomalies = anomalies
	return res
}

func isAccepted(t *testing.T, res *experiment.Result, symptoms ...Symptom) bool {
	t.Helper()
	var ids []string
	for _, s := range symptoms {
		s.Target = "."
		ids = append(ids, s.id())
	}
	known, err := newKnownFailures(ids)
	require.NoError(t, err)
	g := known.groupRun(res, independentFailures(res), nil, kindSearch).assignments[0].group
	return g.Accepted
}

func TestAcceptedIncidentHidesNoLaterOne(t *testing.T) {
	res := killThenPowerLoss(judge.AnomalySummary{Class: checker.LostWrite, Count: 2})
	addIncident(res, newFinding(checker.LostWrite, 10, 0)).Cause.Location = located(1000, 3000)
	second := addIncident(res, newFinding(checker.LostWrite, 11, 1))
	second.FromMS, second.ToMS = 19000, 21000
	res.Summary.Causes = []judge.Cause{res.Summary.Incidents[0].Cause}
	res.Summary.Causes[0].Count = 2

	first := Symptom{Class: checker.LostWrite, After: "restart"}
	require.False(t, isAccepted(t, res, first))
	require.True(t, isAccepted(t, res, first, Symptom{Class: checker.LostWrite, After: powerLoss}))
}

func TestLossNeedsTheIDOfItsOwnCauseAndForm(t *testing.T) {
	b := histtest.New()
	for offset := range int64(4) {
		b.Send(1, 0, 10+offset).OK(offset)
	}
	b.Final(9, 0, 0).OK(3, histtest.Msgs(2, 12)...)
	res := &experiment.Result{History: b.History()}
	res.Summary.Env = experiment.EnvSim
	for i, name := range []string{"cut-off", "never-copied"} {
		inc := addIncident(res, newFinding(checker.LostWrite, int64(10+i), int64(i)))
		inc.Cause.Name, inc.Cause.Values = name, []int64{int64(10 + i)}
		res.Summary.Causes = append(res.Summary.Causes, inc.Cause)
	}
	addIncident(res, newFinding(checker.LostWrite, 13, 3)).Cause.Name = "never-copied"

	loss := func(detail, name string) Symptom {
		return Symptom{Class: checker.LostWrite, Detail: detail, Cause: name}
	}
	examples := []Symptom{loss(detailLogStart, "cut-off"), loss(detailLogStart, "never-copied")}
	require.False(t, isAccepted(t, res, examples...))
	require.True(t, isAccepted(t, res, append(examples, loss(detailLaterOffsets, "never-copied"))...))
	require.False(t, isAccepted(t, res, append(examples, loss(detailLaterOffsets, "cut-off"))...), "the most frequent cause")
}

func TestDivergenceBeforeAStallHasItsOwnPrecedingFault(t *testing.T) {
	res := killThenPowerLoss(judge.AnomalySummary{Class: checker.Stall, Count: 1}, judge.AnomalySummary{Class: checker.ReplicaDivergence, Count: 1})
	atEnd := func(class checker.Class) report.Finding {
		return report.Finding{Anomaly: checker.Anomaly{Class: class, Witnesses: []int64{3}}}
	}
	inc := addIncident(res, atEnd(checker.ReplicaDivergence), atEnd(checker.Stall))
	inc.ToMS, inc.Cause.Count, inc.Cause.Location = 5000, 1, located(1000, 3000)
	res.Summary.Causes = []judge.Cause{inc.Cause}

	require.Equal(t, Symptom{Target: ".", Class: checker.ReplicaDivergence, After: disksIntact}, independentFailures(res)[0].Symptom)
	stall := Symptom{Class: checker.Stall, Detail: detailUnavailable, After: disksIntact}
	divergence := Symptom{Class: checker.ReplicaDivergence, After: disksAffected}
	require.False(t, isAccepted(t, res, stall, divergence), "the power loss only preceded the final scan")
}

func TestPrintedIDAcceptsOnlyRunsThatMatchItsFinding(t *testing.T) {
	f := natsLoss(detailLogStart, "restart")
	id := f.id() + "-nats-6888"
	known, err := newKnownFailures([]string{id})
	require.NoError(t, err)
	res := *killThenPowerLoss()
	res.Summary.Version = "2.10.9"
	require.Equal(t, id, known.newGroup(&res, &f).ID)
	require.True(t, known.newGroup(&res, &f).Accepted)
	res.Summary.Version = "2.10.23"
	require.False(t, known.newGroup(&res, &f).Accepted)
	_, err = newKnownFailures([]string{f.id() + "-nats-1"})
	require.Error(t, err)
}

func TestEachClassKeepsARepeatedCause(t *testing.T) {
	res := scannedRun(nil, nil, newFinding(checker.TornTransaction, 10, 0), newFinding(checker.AbortedRead, 11, 1))
	res.Summary.Causes = []judge.Cause{{Name: "late-request", Class: checker.TornTransaction}}
	res.Summary.Incidents[0].Cause = res.Summary.Causes[0]
	require.Empty(t, independentFailures(res)[1].Cause)
	res.Summary.Causes[0].Repeats = []judge.Cause{{Name: "late-request", Class: checker.AbortedRead}}
	require.Equal(t, "late-request", independentFailures(res)[1].Cause)
	res.Findings[1].CauseName = cause.NotKnown
	require.Empty(t, independentFailures(res)[1].Cause, "the cause is that of another aborted read")
}

func TestFaultOnClientsCountsAsAFault(t *testing.T) {
	b := histtest.New()
	traits := histories.DelaysNetwork | histories.SelectsMessages | histories.SelectsClients | histories.ReordersRequests
	b.Did(histories.NewInject("hold", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: traits}, "n1"))
	b.Did(histories.NewHeal("hold", 1, "n1"))
	require.Len(t, precedingFaults(&experiment.Result{History: b.History()}, new(natsLoss("", ""))), 1)
}

func TestAnotherFailedStartIsAnotherSymptom(t *testing.T) {
	const manifest, again, snapshot = "04 Jan 13:34 bad manifest 4", "11 Feb 09:10 bad manifest 7", "04 Jan 13:34 no snapshot"
	stall := func(line string) *experiment.Result {
		res := killThenPowerLoss()
		addIncident(res, newFinding(checker.Stall, 0, 0)).Cause.LastLine = line
		return res
	}
	exit := func(line string) *experiment.Result {
		res, a := killThenPowerLoss(), violation("no-panic")
		a.Detail = "n1 failed to start (exit code 1), and last logged: " + strings.Repeat("prefix ", 18) + line
		addIncident(res, a, newFinding(checker.Stall, 0, 0))
		return res
	}
	for name, runWith := range map[string]func(string) *experiment.Result{"stall": stall, "exit": exit} {
		var ids []string
		for _, f := range independentFailures(runWith(manifest)) {
			ids = append(ids, f.id())
		}
		for line, isSame := range map[string]bool{again: true, snapshot: false} {
			require.Equal(t, !isSame, hasUnacceptedGroup(t, runWith(line), ids...), "%s: %s", name, line)
			require.Equal(t, isSame, independentFailures(runWith(line))[0].isRecurrenceOf(ids[0]), "%s: %s", name, line)
		}
	}
	withoutLine := independentFailures(stall(""))[0].id()
	require.True(t, hasUnacceptedGroup(t, stall(manifest), withoutLine))
	require.False(t, independentFailures(stall(manifest))[0].isRecurrenceOf(withoutLine))
}

func TestDeliberateExitsShareAnIDWhateverTheyLogged(t *testing.T) {
	idOf := func(kind checker.Kind, isViolation bool, detail string) string {
		res, a := killThenPowerLoss(), violation("no-panic")
		a.Kind, a.Node, a.Detail = kind, detail[:2], detail
		a.Permitted, a.Doubtful = !isViolation, !isViolation
		addIncident(res, a)
		f := newFailure(res, &res.Findings[0])
		f = f.withOwnCause(res)
		f.identifyStop(res)
		return f.id()
	}
	const lostLock, fatal = "n1 exited (exit code 1) after it logged: WARN lost the lock", "n1 exited (exit code 1) after it logged: FATAL bad index"
	for _, isViolation := range []bool{false, true} {
		id := idOf(impossible.Deliberate, isViolation, lostLock)
		for detail, isSame := range map[string]bool{
			"n2 exited (exit code 1), and last logged: closing the acceptor": true,
			"n3 exited (exit code 1)":                                     true,
			"n1 exited (exit code 3) after it logged: WARN lost the lock": false,
			fatal: !isViolation,
		} {
			require.Equal(t, isSame, id == idOf(impossible.Deliberate, isViolation, detail), detail)
		}
		require.NotEqual(t, id, idOf("", isViolation, lostLock), "no fault gave the node a reason")
	}
	require.NotEqual(t, idOf("", true, lostLock), idOf("", true, "n1 exited (exit code 1) after it logged: WARN bad index"))
}

func TestTitleOfAFailedStartGivesItsFile(t *testing.T) {
	s := Symptom{Class: checker.Invariant, Detail: detailFailedStart, File: "log-N"}
	require.Equal(t, "a node failed to start (log-N lost data)", s.title())
}
