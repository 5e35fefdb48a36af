package cause_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

func TestRepeatedFailedStartsAreOneIncident(t *testing.T) {
	for second, incidents := range map[string]int{"n2": 1, "n3": 2} {
		s := newScenario()
		s.events = nil
		for i, node := range []string{"n2", second} {
			at, note := time.Duration(5+60*i)*time.Second, histories.NewNote(histories.NoteExit, node)
			note.Event = &histories.Event{Exit: &histories.Exit{Status: 1}}
			s.At(at).Did(note)
			s.extraAnomalies = append(s.extraAnomalies, checker.Anomaly{
				Class: checker.Invariant, Rule: "no-panic", Part: -1, Node: node, At: int64(at), Witnesses: []int64{int64(s.Len() - 1)},
			})
		}
		run, j := s.finishAndCheck(t, 7)
		_, lines := outline(t, run, j)
		require.Len(t, lines, incidents)
	}
}
