package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/report/topology"
)

func TestDiagramHasOneLiveLeader(t *testing.T) {
	kill := &citedFault{
		FaultRecord: &judge.FaultRecord{Nodes: []string{"n1"}}, from: 10, to: 15, injection: &histories.Strike{Traits: histories.Crashes},
	}
	d := &causeDiagram{leaders: []topology.Leadership{{Node: "n1", To: 20}, {Node: "n2", From: 20, To: 30}}}
	roles := func(at int64) [2]string { return [2]string{d.roleAt("n1", at), d.roleAt("n2", at)} }
	require.Equal(t, [2]string{"leads", ""}, roles(17))
	require.Equal(t, [2]string{"", "leads"}, roles(20))
	d.faults = []*citedFault{kill}
	for at, want := range map[int64][2]string{10: {"leads", ""}, 12: {}, 17: {}, 20: {"", "leads"}, 30: {"", "leads"}} {
		require.Equal(t, want, roles(at), at)
	}
}

func TestSkippedFaultIsNeitherInjectedNorHealed(t *testing.T) {
	const why = "episode 7 did not take place"
	inject := histories.NewInject("power", histories.Event{Strike: 1, Harm: histories.HarmUnsynced, Outcome: histories.OutcomeSkipped})
	heal := histories.NewHeal("power", 1)
	inject.Err, heal.Err, heal.Event.Outcome = why, why, histories.OutcomeSkipped
	b := histtest.New()
	b.Did(inject)
	b.Did(heal)
	w, err := NewRecording(nil, recorded.Of(b.History()), nil).Window(t.Context(), WindowQuery{ToMS: -1})
	require.NoError(t, err)
	require.Len(t, w.Entries, 1)
	require.Equal(t, "skipped power ("+why+")", w.Entries[0].Text)

	d := permittedDocument()
	d.Summary.Faults = append(d.Summary.Faults, judge.FaultRecord{Name: "power", Err: why})
	page := renderPage(t, d, smallHistory(), Figures{})
	require.Contains(t, page, "<dd>1, and 1 not injected</dd>")
	require.Contains(t, page, "not injected: "+why)
	require.NotContains(t, page, `href="#fault2"`)
}

func TestUnresponsiveNodeIsNoFollower(t *testing.T) {
	b := histtest.New()
	b.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.At(time.Second).Send(0, 0, 1).On("n1").OK(0)
	away, recovery := histories.NewGroupNote(0, "n2"), histories.NewGroupNote(0)
	away.Fault, recovery.Fault, recovery.Err = histories.NoteAway, histories.NoteRecovery, "not healthy"
	b.Did(away)
	b.Did(recovery)
	b.Leader(0, "n1")
	require.Equal(t, []string{"leader ?", "unresponsive", "follower ?"}, replicaCells(&topology.Of(recorded.Of(b.History())).Partitions[0]))
}

func TestPageHasOneCountOfViolations(t *testing.T) {
	d := permittedDocument()
	d.Summary.Linearizability = checker.Linearizability{Result: checker.NotLinearizable, Violations: 14, Witness: &d.Findings[0].Anomaly}
	page := renderPage(t, d, smallHistory(), Figures{})
	require.Contains(t, page, "one of the violations: ")
	require.NotContains(t, page, "14 violations")
}

func TestIncidentListsEveryDroppedFile(t *testing.T) {
	history, d := smallHistory(), permittedDocument()
	history[7].Event = &histories.Event{Dropped: &histories.Dropped{
		Files: []histories.DroppedFile{{Node: "n1", Path: "0.log", Bytes: 2018}, {Node: "n1", Path: xssPayload}},
	}}
	d.Summary.Causes = []judge.Cause{neverReplicatedCause()}
	d.Upgrade()
	dom := parsePage(t, renderPage(t, d, history, Figures{}))
	require.Contains(t, dom.texts["summary"], "2 files that lost data at 1.00 s (wipe)")
	require.Contains(t, dom.texts["td"], "0.log2,018")
	require.Contains(t, dom.texts["td"], xssPayload)
}

func TestLatencyLinesDiffer(t *testing.T) {
	classes := make(map[string]bool)
	for i := range 12 {
		classes[functionClass(i)] = true
	}
	require.Len(t, classes, 12)
}

func TestCommandWithItsOwnPlanChangesDirectory(t *testing.T) {
	for command, want := range map[string]string{
		"assay run --plan . --seed 1": "(cd 'a hunt/run' && assay run --plan . --seed 1)",
		"assay run --plan ./plan":     "assay run --plan ./plan",
	} {
		require.Equal(t, want, ReproduceFromAnywhere(&judge.Summary{Run: "a hunt/run", Reproduce: command}))
	}
}
