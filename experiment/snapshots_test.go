package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestFailedSnapshotsAreReported(t *testing.T) {
	notes := []histories.Noted{{Note: histories.NoteSnapshot, Nodes: []string{"n2"}, Err: "denied"}, {Note: histories.NoteSnapshot}}
	var all, some Result
	all.reportSnapshots(notes[:1])
	require.Equal(t, []string{"snapshots were not tested, because every request failed; the first failure was on n2: denied"}, all.Summary.Unknown)
	some.reportSnapshots(notes)
	require.Empty(t, some.Summary.Incomplete)
	require.Contains(t, some.Warnings[0], "1 of 2 snapshot requests succeeded")
}
