package hunt

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/report"
)

// forgetfulRun has an incident for one finding. n1 acknowledges 10 and 11, a fault affects a node, and n1
// acknowledges 12 and 13. Then n2's log begins with 12. The finding's witness is a read from the given node.
func forgetfulRun(faulted, reader string, f report.Finding) *experiment.Result {
	b := histtest.New()
	for offset := range int64(4) {
		if offset == 2 {
			b.Did(histories.NewInject("fault", histories.Event{Strike: 1, Harm: histories.HarmMembers}, faulted))
			b.Did(histories.NewHeal("fault", 1, faulted))
		}
		b.Send(1, 0, 10+offset).On("n1").OK(offset)
	}
	b.Poll(2, 0, 0).On("n2").OK(2, histtest.Msgs(0, 12, 13)...)
	b.Poll(3, 0, 1).On(reader).OK(2, histtest.Msgs(1, 13)...)
	f.Witnesses = []int64{int64(b.Len() - 1)}
	res := &experiment.Result{History: b.History()}
	addIncident(res, f)
	return res
}

func TestDamageOfALogWithoutItsPrefixSharesAGroup(t *testing.T) {
	divergence, loss, duplicate := newFinding(checker.ReplicaDivergence, 12, 0), newFinding(checker.LostWrite, 10, 0), newFinding(checker.Duplicate, 13, 1)
	first := forgetfulRun("n2", "n2", divergence)
	for name, c := range map[string]struct {
		later *experiment.Result
		opens int
	}{
		"the loss of the prefix":      {forgetfulRun("n2", "n2", loss), 0},
		"a message at two offsets":    {forgetfulRun("n2", "n2", duplicate), 0},
		"the loss of a later message": {forgetfulRun("n2", "n2", newFinding(checker.LostWrite, 13, 3)), 1},
		"another node's response":     {forgetfulRun("n2", "n3", duplicate), 1},
		"no fault on the node":        {forgetfulRun("n3", "n2", duplicate), 1},
		"a stall":                     {forgetfulRun("n2", "n2", newFinding(checker.Stall, 0, 0)), 1},
	} {
		require.Len(t, openedBy(t, c.later, openedBy(t, first, nil, kindSearch), kindSearch), c.opens, name)
	}

	groups := openedBy(t, first, nil, kindSearch)
	require.Empty(t, openedBy(t, forgetfulRun("n2", "n2", duplicate), groups, kindSearch))
	require.Empty(t, openedBy(t, forgetfulRun("n3", "n2", duplicate), groups, kindSearch), "the symptom has joined the group")

	accepted := openedBy(t, first, nil, kindSearch, groups[0].ID)
	require.Len(t, openedBy(t, forgetfulRun("n2", "n2", loss), accepted, kindSearch, groups[0].ID), 1, "only the divergence is accepted")
}

// n1 restarts from 2 s to 3 s, and loses power at 5 s. It truncates its log at 2.5 s, which removes message 10.
func TestLossesThatOneRemovalInARestartExplainsShareAGroup(t *testing.T) {
	type removal struct {
		file             string
		at               time.Duration
		intactMS, seenMS int64
	}
	lossOf := func(detail string, r removal) (*experiment.Result, []failure) {
		b, loss := histtest.New(), newFinding(checker.LostWrite, 10, 0)
		loss.Kind = checker.Kind(detail)
		if detail == detailDisplaced { // a scan found message 11 in its place
			b.Send(1, 0, 10).On("n1").OK(0)
			loss.Class, loss.Values, loss.Witnesses = checker.ReplicaDivergence, []int64{11}, []int64{1}
		}
		b.At(2 * time.Second).Did(histories.NewInject("fault", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: histories.StopsCleanly}, "n1"))
		b.At(3 * time.Second).Did(histories.NewHeal("fault", 1, "n1"))
		b.At(5 * time.Second).Did(histories.NewInject("fault", histories.Event{Strike: 2, Harm: histories.HarmUnsynced, Traits: histories.Crashes}, "n1"))
		res := &experiment.Result{History: b.History()}
		addIncident(res, loss).Cause.Location = located(r.intactMS, r.seenMS)

		var trace bytes.Buffer
		w := disktrace.NewWriter(&trace, 0)
		w.Add(&disktrace.Record{Node: "n1", Kind: disktrace.KindOpen})
		w.Add(&disktrace.Record{Node: "n1", Kind: disktrace.KindFile, File: 1, Text: r.file})
		w.Add(&disktrace.Record{Time: 1e9, Node: "n1", Kind: disktrace.KindWrite, File: 1, Numbers: []int64{10}})
		w.Add(&disktrace.Record{Time: int64(r.at), Node: "n1", Kind: disktrace.KindTruncate, File: 1, Numbers: []int64{10}})
		w.Add(&disktrace.Record{Time: 10e9, Node: "n1", Kind: disktrace.KindClose})
		require.NoError(t, w.Close())
		run, failures := res.Recorded(), independentFailures(res)
		disktrace.Attach(run, disktrace.Read(&trace))
		failures[0].firstEvent = failures[0].firstEventIn(run)
		return res, failures
	}
	known, err := newKnownFailures(nil)
	require.NoError(t, err)
	const inRestart = 2500 * time.Millisecond
	for name, c := range map[string]struct {
		removal
		want int
	}{
		"the same removal":                  {removal{"log-2", inRestart, 1000, 4000}, 1},
		"another file":                      {removal{"snapshot", inRestart, 1000, 4000}, 2},
		"while the node runs":               {removal{"log-1", 1500 * time.Millisecond, 1000, 4000}, 2},
		"the message was read later":        {removal{"log-1", inRestart, 3500, 4000}, 2},
		"a power loss before it was missed": {removal{"log-1", inRestart, 1000, 6000}, 1},
	} {
		for _, detail := range []string{detailLaterOffsets, detailDisplaced} {
			res, failures := lossOf(detailLogStart, removal{"log-1", inRestart, 1000, 4000})
			groups := known.groupRun(res, failures, nil, kindSearch).groups
			res, failures = lossOf(detail, c.removal)
			require.Len(t, known.groupRun(res, failures, groups, kindSearch).groups, c.want, "%s, %s", name, detail)
		}
	}

	res, failures := lossOf(detailLogStart, removal{"log-1", inRestart, 1000, 6000})
	groups := known.groupRun(res, failures, nil, kindSearch).groups
	res, failures = lossOf(detailLaterOffsets, removal{"log-1", inRestart, 1000, 6000})
	require.Len(t, known.groupRun(res, failures, groups, kindSearch).groups, 2, "both removals may be compactions")
}

func TestOneFailureOfARunCanShowTheEventOfItsSymptom(t *testing.T) {
	groups := openedBy(t, forgetfulRun("n2", "n2", newFinding(checker.LostWrite, 10, 0)), nil, kindSearch)
	res := forgetfulRun("n2", "n2", newFinding(checker.Duplicate, 13, 1))
	withEvent := res.Findings[0]
	res.Findings[0].Part = 1 // no read shows the start of that partition
	addIncident(res, withEvent)
	require.Empty(t, openedBy(t, res, groups, kindSearch))
}
