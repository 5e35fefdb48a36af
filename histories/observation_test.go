package histories_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestEvidenceRoundTrip(t *testing.T) {
	late := histories.Observation{
		Asked: 5, Answered: 9, Epoch: new(int64(0)), ISR: []string{}, Terms: []histories.TermStart{{Epoch: 2, Start: 7}},
		Logs: []histories.ReplicaLog{{Node: "n1", End: 8, AtLeast: true, Flushed: new(int64(0))}},
	}
	early := histories.Observation{Asked: 1, Answered: 2}
	op := histories.NewObservedNote(histories.Event{
		Observations: []histories.Observation{late, early},
		Settings:     []histories.EffectiveSetting{{Name: "acks", Value: "1", Source: histories.SourceAssumed}},
	})
	line := string(histories.AppendOp(nil, &op)) + "\n"
	h, _, err := histories.Read(strings.NewReader(line))
	require.NoError(t, err)
	events := histories.EventsOf(h)
	require.Equal(t, []histories.Observation{early, late}, events.Observations[0], "zero and empty differ from unobserved")
	require.True(t, events.Assumed("acks"))
	require.False(t, events.Assumed("other"))
	require.Empty(t, events.Notes)

	for good, bad := range map[string]string{"at_least": "at_most", "assumed": "guessed", `"asked":5`: `"asked":10`} {
		_, _, err := histories.Read(strings.NewReader(strings.Replace(line, good, bad, 1)))
		require.Error(t, err, bad)
	}
}

func TestDroppedFilesOfPartition(t *testing.T) {
	d := &histories.Dropped{Nodes: []string{"n1", "n2"}, Files: []histories.DroppedFile{
		{Node: "n1", Parts: []int32{0}}, {Node: "n1"}, {Node: "n1", Parts: []int32{1}}, {Node: "n2", Unrelated: true},
	}}
	files, _ := d.Of("n1", 0)
	require.Equal(t, d.Files[:2], files)
	files, measured := d.Of("n2", 0)
	require.Empty(t, files)
	require.True(t, measured)
	_, measured = d.Of("n3", 0)
	require.False(t, measured)
}
