package cause_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/histories"
)

// n1 acknowledges three messages, loses power, and leads again without any of them.
func TestIncidentSaysWhichLossesItsCauseDoesNotExplain(t *testing.T) {
	for flushed, want := range []struct{ name, ending string }{
		{cause.NeverFlushed, "without them at 3.0 s."},
		{cause.NeverFlushed, "at 3.0 s. Of the 3 lost-write anomalies, 1 has no proven cause."},
		{cause.NotKnown, ". Of the 3 lost-write anomalies, 1 has the cause never-flushed."},
	} {
		s := newScenario()
		second, third := s.Send(1, 0, 8).On("n1"), s.Send(2, 0, 9).On("n1")
		s.At(1300 * time.Millisecond)
		second.OK(1)
		third.OK(2)
		for i := range int64(3) {
			at := 1 + 0.1*float64(i)
			s.addEvent(at, "n1", histories.NodeEvent{
				Kind: histories.NodeAppended, Epoch: 1, From: 100 * i, End: 100 * (i + 1), Chain: uint64(i + 1), Topic: 5, Offset: i, Last: i,
			})
			s.addEvent(at, "n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 5, Offset: i, Last: i})
		}
		s.addEvent(1.5, "n1", histories.NodeEvent{Kind: histories.NodeFlushed, End: 100 * int64(flushed)})
		s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1")
		s.becomeLeader(3, "n1")
		run, j := s.finishAndCheck(t)
		analysis, lines := outline(t, run, j)
		require.Equal(t, []string{"forbidden lost-write (" + want.name + "): 3 lost-write"}, lines)
		sentence := analysis.Incidents[0].Cause.Text
		require.True(t, strings.HasSuffix(sentence, want.ending), sentence)
	}
}

func TestRegisterLosesWritesNotMessages(t *testing.T) {
	for want, write := range map[string]func(*scenario){
		"1 write was lost":   func(s *scenario) { s.Put(1, 1, 50).Done() },
		"1 message was lost": func(s *scenario) { s.Enqueue(1, 50).Done() },
	} {
		s := newScenario()
		s.events = nil
		write(s)
		s.reportAnomaly(checker.LostWrite, 0, "")
		s.extraAnomalies[0].Values = []int64{50}
		run, j := s.finishAndCheck(t, 7)
		analysis, _ := outline(t, run, j)
		require.Contains(t, analysis.Incidents[0].Cause.Text, want)
		require.Contains(t, analysis.Causes[0].Text, want)
	}
}
