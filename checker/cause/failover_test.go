package cause_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/histories"
)

// sampleTerm records a partition's leader, its epoch and its log end offset.
func (s *scenario) sampleTerm(at time.Duration, part int32, leader string, epoch, end int64) {
	o := histories.Observation{
		Part: part, Asked: int64(at), Answered: int64(at), Leader: leader, Epoch: &epoch,
		Logs: []histories.ReplicaLog{{Node: leader, End: end}},
	}
	s.At(at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
}

// A leader that keeps its epoch loses power twice. In between, an indeterminate write takes the offset
// of message 7, so the log end offset suggests that the message survived the first power loss.
func TestReusedOffsetDoesNotMoveALossToTheNextFailover(t *testing.T) {
	s := newScenario()
	s.sampleTerm(1500*time.Millisecond, 0, "n1", 1, 1)
	s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1")
	s.sampleTerm(4*time.Second, 0, "n1", 1, 0)
	s.Send(1, 0, 8).On("n1").Info()
	s.Send(0, 0, 9).On("n1").OK(1)
	s.sampleTerm(5*time.Second, 0, "n1", 1, 2)
	s.injectFault(6*time.Second, "power", histories.HarmUnsynced, "n1")
	s.At(8*time.Second).Send(0, 0, 10).On("n1").OK(0)
	s.events = nil
	run, j := s.finishAndCheck(t, 10)

	system := cause.System{Options: map[string]string{"sync": "2m"}}
	system.Remedies.Flush = []string{"sync=always"}
	analysis := cause.Analyze(t.Context(), run, j, system)
	for value, fault := range map[int64]int{7: 0, 9: 1} {
		number, own := analysis.OfMessage(value)
		require.Equal(t, []int{fault}, own.Faults, own.Text)
		require.Equal(t, []int{fault}, analysis.Incidents[number-1].Faults)
	}
}

// After its restart, n1 has no message, and only stale metadata names it as the leader. It then fetches
// message 7 from n2, and loses it in the second power loss.
func TestFollowerThatCatchesUpIsNoRollback(t *testing.T) {
	for _, sampledLeader := range []string{"n2", ""} {
		s := newScenario()
		s.sampleTerm(1500*time.Millisecond, 0, "n1", 1, 1)
		s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1")
		s.sampleTerm(4*time.Second, 0, "n1", 1, 0)
		caughtUp := histories.Observation{
			Asked: 5e9, Answered: 5e9, Leader: sampledLeader, Logs: []histories.ReplicaLog{{Node: "n1", End: 1}, {Node: "n2", End: 1}},
		}
		s.At(5 * time.Second).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{caughtUp}}))
		s.injectFault(6*time.Second, "power", histories.HarmUnsynced, "n1")
		s.At(8*time.Second).Send(0, 0, 10).On("n1").OK(0)
		s.events = nil
		run, j := s.finishAndCheck(t, 10)

		analysis, _ := outline(t, run, j)
		number, _ := analysis.OfMessage(7)
		require.GreaterOrEqual(t, analysis.Incidents[number-1].ToMS, int64(8000), "leader %q", sampledLeader)
	}
}

// n1 led two partitions. The second gets its new leader three seconds after the first.
func TestLaterElectionIsAnotherFailoverOnlyAfterAnotherFault(t *testing.T) {
	for _, anotherFault := range []bool{false, true} {
		s := newScenario()
		s.Send(0, 1, 17).On("n1").OK(0)
		s.injectFault(2*time.Second, "kill", histories.HarmNone, "n1")
		s.sampleTerm(4*time.Second, 0, "n2", 2, 0)
		if anotherFault {
			s.injectFault(5*time.Second, "power", histories.HarmUnsynced, "n3")
		}
		leaderless := histories.Observation{Part: 1, Asked: 6.5e9, Answered: 6.5e9, Leaderless: true}
		s.At(6500 * time.Millisecond).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{leaderless}}))
		s.sampleTerm(7*time.Second, 1, "n2", 3, 0)
		s.At(8 * time.Second).Whole(1)
		s.events = nil
		run, j := s.finishAndCheck(t)

		analysis, lines := outline(t, run, j)
		first, _ := analysis.OfMessage(7)
		second, _ := analysis.OfMessage(17)
		require.Equal(t, anotherFault, first != second, lines)
	}
}
