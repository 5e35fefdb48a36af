package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestBlackBoxKeepsOnlyTheHarnessEvidence(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("../../histories/corpus/found/master-slave-invalid-lost-write-9")))
	others := []string{"other-evidence", "nodes/n1.log"}
	for _, name := range others {
		require.NoError(t, writeFile(filepath.Join(dir, name), nil))
	}
	s, err := checkBlackBox(t.Context(), dir)
	require.NoError(t, err)
	var o outcome
	o.setVerdict(s)
	require.Contains(t, o.Classes, string(checker.LostWrite))
	for _, name := range others {
		require.FileExists(t, filepath.Join(dir, blackBoxDir, name))
	}

	original, err := readRun(dir)
	require.NoError(t, err)
	view, err := readRun(filepath.Join(dir, blackBoxDir))
	require.NoError(t, err)
	require.NotZero(t, original.NodeLog().Len())
	require.Nil(t, view.NodeLog())
	require.NotEmpty(t, view.Events.Observations)

	timesAndReplicaStates := func(h histories.Reader) (times []int64, states []histories.Held) {
		for op := range h.Ops() {
			times = append(times, op.Time)
			if op.Event != nil {
				states = append(states, op.Event.Held...)
			}
		}
		return times, states
	}
	times, states := timesAndReplicaStates(original)
	viewTimes, viewStates := timesAndReplicaStates(view)
	require.Equal(t, times, viewTimes[:len(times)])
	require.NotEmpty(t, states)
	require.Empty(t, viewStates)
}

func TestBlackBoxSeesPanicsButNotTheSimulationsAssertions(t *testing.T) {
	for _, c := range []struct {
		note, message string
		invalid       bool
	}{
		{histories.NotePanic, "panic: runtime error: index out of range", true},
		{histories.NotePanic, "shut down, and left 8 bytes of 0.seg unsynced", false},
		{histories.NotePanic, "exited unexpectedly, bad frame; but no fault had damaged that disk", false},
		{histories.NotePanic, "fatal error: the node loops without waiting", false},
		{histories.NoteContradiction, "n1 has a position past the log end of partition 0", false},
	} {
		h, note := histtest.New(), histories.NewNote(c.note, "n1")
		note.Err = c.message
		h.Send(0, 0, 1).OK(0)
		h.Did(note)
		h.Whole(0, 1)
		dir := t.TempDir()
		f, err := os.Create(filepath.Join(dir, histories.HistoryFile))
		require.NoError(t, err)
		require.NoError(t, histories.Write(f, h.History()))
		require.NoError(t, f.Close())

		s, err := checkBlackBox(t.Context(), dir)
		require.NoError(t, err)
		require.Equal(t, c.invalid, s.Exit == judge.ExitInvalid, c.message)
	}
}
