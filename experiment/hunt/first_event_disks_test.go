package hunt

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/report"
)

// missedWrite describes a run with one anomaly. n1 stores value 10 at 1 s, a fault may follow at 2 s, and a get
// misses the value at 4 s.
type missedWrite struct {
	class  checker.Class // Invariant stands for a failed start of n1
	reader string
	file   string
	fault  histories.Harm // empty for none
	// isUnsynced means that n1 never synced the file. isUnlinked means that it did, and the fault removed the file.
	isUnsynced, isUnlinked bool
	isWiped                bool // during the fault
}

func (w missedWrite) result() *experiment.Result {
	b := histtest.New()
	b.At(time.Second).Put(1, 1, 10).On("n1").Done()
	if w.fault != "" {
		b.At(2 * time.Second).Did(histories.NewInject("fault", histories.Event{Strike: 1, Harm: w.fault, Traits: histories.Crashes}, "n1"))
		heal := histories.NewHeal("fault", 1, "n1")
		heal.Event.Dropped = new(histories.Dropped)
		if w.isUnlinked {
			heal.Event.Dropped.Files = []histories.DroppedFile{{Node: "n1", Path: w.file, Bytes: 9, Synced: 9}}
		} else if w.isUnsynced {
			heal.Event.Dropped.Files = []histories.DroppedFile{{Node: "n1", Path: w.file, Bytes: 9}}
		}
		b.At(3 * time.Second).Did(heal)
	}
	b.At(4*time.Second).Get(2, 1).On(w.reader).Got(histories.Unset)
	get := int64(b.Len() - 1)
	res := &experiment.Result{History: b.History()}
	a := report.Finding{Anomaly: checker.Anomaly{Class: w.class, Witnesses: []int64{0, 1, get - 1, get}, Response: get}}
	if w.class == checker.Invariant {
		a = violation(exitRule)
		a.Node, a.Detail = "n1", "n1 failed to start (exit code 1), and last logged: a gap in the log"
	}
	incident := addIncident(res, a)
	incident.FromMS, incident.ToMS = 1000, 4001
	if w.class == checker.Invariant {
		incident.Restarts = []judge.Restart{{Node: "n1", FailedStart: true, Files: []string{w.file}}}
	}
	return res
}

// groupIn adds the run to some groups, and returns all of them.
func (w missedWrite) groupIn(t *testing.T, groups []*Group, accept ...string) []*Group {
	var trace bytes.Buffer
	out := disktrace.NewWriter(&trace, 0)
	out.Add(&disktrace.Record{Node: "n1", Kind: disktrace.KindOpen})
	out.Add(&disktrace.Record{Node: "n1", Kind: disktrace.KindFile, File: 1, Text: w.file})
	out.Add(&disktrace.Record{Time: 1e9, Node: "n1", Kind: disktrace.KindWrite, File: 1, Numbers: []int64{10}})
	if !w.isUnsynced {
		out.Add(&disktrace.Record{Time: 1.1e9, Node: "n1", Kind: disktrace.KindSync, File: 1})
	}
	if w.isWiped {
		out.Add(&disktrace.Record{Time: 2.5e9, Node: "n1", Kind: disktrace.KindReset})
	}
	out.Add(&disktrace.Record{Time: 10e9, Node: "n1", Kind: disktrace.KindClose})
	require.NoError(t, out.Close())

	res := w.result()
	run, failures := res.Recorded(), independentFailures(res)
	disktrace.Attach(run, disktrace.Read(&trace))
	failures[0].firstEvent = failures[0].firstEventIn(run)
	known, err := newKnownFailures(accept)
	require.NoError(t, err)
	return known.groupRun(res, failures, groups, kindSearch).groups
}

func unlinked(class checker.Class, file string) missedWrite {
	return missedWrite{class: class, reader: "n1", file: file, fault: histories.HarmUnsynced, isUnlinked: true}
}

func unsynced(class checker.Class, file string) missedWrite {
	return missedWrite{class: class, reader: "n1", file: file, fault: histories.HarmUnsynced, isUnsynced: true}
}

func ignored(class checker.Class, reader string, fault histories.Harm) missedWrite {
	return missedWrite{class: class, reader: reader, file: "log-1", fault: fault}
}

func TestFailuresShareAReportOnlyIfTheDisksShowOneEvent(t *testing.T) {
	const crash = histories.HarmNone
	loss, divergence := unlinked(checker.LostWrite, "log-1"), ignored(checker.ReplicaDivergence, "n1", "")
	removed := ignored(checker.LostWrite, "n1", histories.HarmMembers)
	wiped := removed
	wiped.isWiped = true
	for name, c := range map[string]struct {
		first, second missedWrite
		want          int
	}{
		"an unlinked file, and a divergence":      {loss, unlinked(checker.ReplicaDivergence, "log-2"), 1},
		"an unlinked file, and a wrong order":     {loss, unlinked(checker.Nonlinearizable, "log-2"), 1},
		"an unlinked file, and a failed start":    {loss, unlinked(checker.Invariant, "log-2"), 1},
		"unlinked files of two kinds":             {loss, unlinked(checker.ReplicaDivergence, "snapshot"), 2},
		"a failed start by another unlinked file": {loss, unlinked(checker.Invariant, "meta"), 2},
		"an unlinked file, and an unsynced one":   {loss, unsynced(checker.ReplicaDivergence, "log-2"), 2},
		"a failed start by an unsynced file":      {loss, unsynced(checker.Invariant, "log-2"), 2},
		"an unlinked file, and an intact write":   {loss, ignored(checker.StaleRead, "n1", crash), 2},

		"a diverged replica loses a write":          {divergence, ignored(checker.LostWrite, "n1", crash), 1},
		"a diverged replica serves a stale read":    {divergence, ignored(checker.StaleRead, "n1", crash), 1},
		"a diverged replica rejoins with its data":  {divergence, removed, 1},
		"a divergence, and a wiped member":          {divergence, wiped, 2},
		"a divergence, and a node without the copy": {divergence, ignored(checker.LostWrite, "n2", crash), 2},
		"a divergence, and an unsynced write":       {divergence, unsynced(checker.LostWrite, "log-1"), 2},
		"a divergence, and an unlinked file":        {divergence, loss, 2},
		"a lagging replica, and a bad recovery":     {ignored(checker.StaleRead, "n1", ""), ignored(checker.LostWrite, "n1", crash), 2},
		"two intact writes after faults":            {ignored(checker.ReplicaDivergence, "n1", crash), ignored(checker.LostWrite, "n1", crash), 2},
	} {
		require.Len(t, c.second.groupIn(t, c.first.groupIn(t, nil)), c.want, name)
		require.Len(t, c.first.groupIn(t, c.second.groupIn(t, nil)), c.want, "%s, in reverse order", name)
	}
}

func TestReportNamesTheIDsThatAcceptItsBug(t *testing.T) {
	loss, divergence := unlinked(checker.LostWrite, "log-1"), unlinked(checker.ReplicaDivergence, "log-2")
	g := divergence.groupIn(t, loss.groupIn(t, nil))[0]
	require.Len(t, g.Accept, 2)
	require.Equal(t, g.ID, g.Accept[0])
	g.Reproducer = new(Reproducer)
	var m markdown
	m.writeReproduction(g)
	require.Contains(t, m.String(), "`--accept "+strings.Join(g.Accept, ",")+"`")
	require.Contains(t, (&Result{Groups: []*Group{g}}).Text(), "its other symptoms: "+g.Accept[1])

	nextNight := divergence.groupIn(t, loss.groupIn(t, nil, g.Accept...), g.Accept...)
	for _, known := range nextNight {
		require.True(t, known.Accepted, known.ID)
	}

	all := unlinked(checker.Invariant, "log-3").groupIn(t, nextNight, g.Accept...)
	failedStart := all[len(all)-1]
	require.False(t, failedStart.Accepted, "an event accepts nothing")
	require.Equal(t, []string{
		"it began with the same event as the accepted " + g.ID + "; if it is the same bug, accept " + failedStart.ID + " too",
	}, failedStart.notes())

	all = unsynced(checker.Nonlinearizable, "log-1").groupIn(t, nextNight, g.Accept...)
	require.Empty(t, all[len(all)-1].notes())
}

func TestAcceptedDivergenceHidesNoOtherBugThatIgnoresWrites(t *testing.T) {
	divergence := ignored(checker.ReplicaDivergence, "n1", "")
	first := ignored(checker.StaleRead, "n1", histories.HarmNone).groupIn(t, divergence.groupIn(t, nil))
	require.Len(t, first, 1)
	id := first[0].ID
	require.Equal(t, []string{id}, first[0].Accept, "the stale read may be another bug")
	groups := divergence.groupIn(t, nil, id)
	for _, class := range []checker.Class{checker.LostWrite, checker.StaleRead} {
		groups = ignored(class, "n1", histories.HarmNone).groupIn(t, groups, id)
	}
	require.Len(t, groups, 3)
	require.False(t, groups[1].Accepted || groups[2].Accepted)
}
