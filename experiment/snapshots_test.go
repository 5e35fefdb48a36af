package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

func TestFailedSnapshotsAreReported(t *testing.T) {
	notes := []histories.Noted{{Note: histories.NoteSnapshot, Nodes: []string{"n2"}, Err: "denied"}, {Note: histories.NoteSnapshot}}
	var all, some Result
	all.reportSnapshots(notes[:1])
	require.Equal(t, []string{"0 of 1 snapshot requests succeeded; the first failure was on n2: denied"}, all.Warnings)
	some.reportSnapshots(notes)
	require.Empty(t, some.Summary.Incomplete)
	require.Contains(t, some.Warnings[0], "1 of 2 snapshot requests succeeded")
}

func TestFailedSnapshotsMakeTheStandardTestUnknownUnlessWaived(t *testing.T) {
	failed := histories.NewNote(histories.NoteSnapshot, "n2")
	failed.Err = "denied"
	check := func(waived ...string) *judge.Summary {
		r := Result{run: recorded.Of(histories.History{failed})}
		r.Summary.Untested = []judge.Untested{{Promise: judge.PromiseSnapshots}}
		r.reportSnapshots(r.run.Events.Notes)
		r.reportUntested(&harness.Manifest{Nemesis: []string{nemesis.Standard}, Waived: waived})
		return &r.Summary
	}
	s := check()
	require.Equal(t, judge.ExitUnknown, s.Exit)
	require.Contains(t, s.Unknown[0], "every snapshot request failed; the first failure was on n2: denied")
	require.Equal(t, judge.ExitValid, check("snapshots").Exit)
}
