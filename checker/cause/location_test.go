package cause_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// sampleLogEnds records the log ends of the leader n1 and of n2.
func (s *scenario) sampleLogEnds(at time.Duration, n1, n2 int64) {
	o := histories.Observation{Asked: int64(at), Answered: int64(at), Leader: "n1", Logs: []histories.ReplicaLog{{Node: "n1", End: n1}, {Node: "n2", End: n2}}}
	s.At(at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
}

// addScan records a scan during the load that finds one message.
func (s *scenario) addScan(at time.Duration, node string, value int64) {
	s.At(at).Scan(9, node, 0, 0).OK(1, histtest.Msgs(0, value)...)
	s.History()[s.Len()-2].Nth = 1
}

// reportAnomaly reports an anomaly whose witness is the last operation.
func (s *scenario) reportAnomaly(class checker.Class, part int32, node string) {
	s.extraAnomalies = []checker.Anomaly{{Class: class, Part: part, Node: node, Explanation: "wrong", Witnesses: []int64{int64(s.Len() - 1)}}}
}

func TestLocations(t *testing.T) {
	const second = time.Second
	logs := serverlog.Logs{"n2": slices.Values([]serverlog.Line{
		{At: 3 * second, Timed: true, Text: "loading"}, {At: 3 * second, Text: "panic: boom"}, {At: 4 * second, Timed: true, Text: "starting"},
	})}
	// n2 is killed at 2 s (fault 0) before each case, and n1 is wiped at 8 s after it.
	for name, c := range map[string]struct {
		build       func(*scenario)
		final       []int64
		where, text string // where: nodes, interval in seconds, faults
	}{
		"an isolated node keeps an unacknowledged message": {func(s *scenario) {
			s.At(3*second).Inject("partition", "n2")
			s.Send(1, 0, 8).Info()
			s.At(4*second).Heal("partition", "n2")
			s.At(5*second).Poll(2, 0, 0).On("n2").OK(1, histtest.Msgs(0, 8)...)
		}, []int64{8}, "[n2] 0-5 [0 1]", "1 unacknowledged message from offset 0 instead, sent at 3.0 s while n2 was partitioned"},
		"a gap, after faults on this and on another group": {func(s *scenario) {
			s.Did(histories.NewGroupNote(1, "n3"))
			s.Send(0, 0, 8).On("n1").OK(1)
			s.At(5*second).Poll(2, 0, 0).On("n1").OK(2, histtest.Msgs(0, 7, 8)...)
			s.injectFault(5*second+second/4, "kill", histories.HarmNone, "n3")
			s.injectFault(6*second, "outage", histories.HarmDisk, "n1")
			s.At(7*second).Poll(3, 0, 0).On("n1").OK(2, histtest.Msgs(1, 8)...)
		}, []int64{9, 8}, "[n1] 5-7 [2]", "the outage fault began on n1"},
		"a scan finds the damage, after one with an uncommitted tail": {func(s *scenario) {
			s.Send(1, 0, 8).Info()
			s.Send(2, 0, 9).Info()
			s.addScan(3*second, "n2", 9)
			s.addScan(4*second, "n1", 7)
			s.addScan(6*second, "n1", 8)
		}, []int64{8}, "[n1] 4-6 [0]", "a scan of n1 returned 1 unacknowledged message"},
		"a redelivery after a confirmed dequeue": {func(s *scenario) {
			s.At(3*second).Enqueue(1, 8).Done()
			s.At(4 * second).Dequeue(1).Got(8)
			s.At(6 * second).Dequeue(2).Got(8)
			s.reportAnomaly(checker.Duplicate, 0, "")
			s.extraAnomalies[0].Witnesses = append(s.extraAnomalies[0].Witnesses, int64(s.Len()-3), int64(s.Len()-5))
		}, []int64{7}, "[] 4-6 [0]", "dequeue with value 8"},
		"a divergence that is repaired later": {func(s *scenario) {
			s.Send(1, 0, 8).Info()
			s.addScan(3*second, "n2", 8)
			s.reportAnomaly(checker.ReplicaDivergence, 0, "")
			s.extraAnomalies[0].Values, s.extraAnomalies[0].Offsets = []int64{8}, []int64{0}
			s.addScan(6*second, "n2", 7)
		}, []int64{7}, "[n2] 0-3 [0]", "a scan of n2 returned 1 unacknowledged message"},
		"retention is not the damage": {func(s *scenario) {
			s.At(3*second).Poll(2, 0, 0).On("n1").From(1).OK(1)
			s.sampleLeader(6*second, "n2", 0)
		}, nil, "[n2] 0-6 [0]", "n2 led without message 7"},
		"a deposed leader reuses an offset": {func(s *scenario) {
			s.At(3*second).Send(1, 0, 8).On("n2").OK(0)
		}, []int64{7}, "[n2] 3-3 [0]", "although at 1.0 s n1 acknowledged message 7 at offset 0"},
		"a power loss removes a synced file": {func(s *scenario) {
			s.injectFault(3*second, "power", histories.HarmUnsynced, "n1")
			s.History()[s.Len()-1].Event.Dropped = &histories.Dropped{Files: []histories.DroppedFile{
				{Node: "n1", Path: "index", Bytes: 900}, {Node: "n1", Path: "log", Bytes: 80, Synced: 50},
			}}
			s.At(5*second).Poll(2, 0, 0).On("n1").OK(2, histtest.Msgs(0, 7, 7)...)
		}, []int64{7, 7}, "[n1] 0-5 [0 1]", "n1 lost 50 synced bytes of log, whose directory entry was not synced"},
		"a duplicate": {func(s *scenario) {
			s.At(4*second).Poll(2, 0, 0).On("n2").OK(2, histtest.Msgs(0, 7, 7)...)
		}, []int64{7, 7}, "[n2] 0-4 [0]", "at offset 1 as well"},
		"a shifted log looks like a duplicate": {func(s *scenario) {
			s.Send(1, 0, 8).Info()
			s.At(4*second).Poll(2, 0, 0).On("n2").OK(2, histtest.Msgs(0, 8, 7)...)
		}, []int64{8, 7}, "[n2] 0-4 [0]", "1 unacknowledged message from offset 0 instead"},
		"a replica stops advancing": {func(s *scenario) {
			s.sampleLogEnds(3*second, 1, 1)
			s.sampleLogEnds(4*second, 5, 2)
			s.sampleLogEnds(5*second, 7, 3)
			s.sampleLogEnds(6*second, 9, 3)
			s.Did(histories.NewNote(histories.NoteLags, "n2"))
			s.Recovered("n2 lags")
			s.reportAnomaly(checker.Stall, -1, "")
		}, []int64{7}, "[n2] 3-5 [0]", "n2 had stopped advancing at offset 3"},
		"an outage": {func(s *scenario) {
			s.At(4*second).Send(1, 0, 8).On("n1").Fail()
			s.reportAnomaly(checker.Stall, 0, "")
		}, []int64{7}, "[n1] 0-4 [0]", "fail (refused)"},
		"a panic that is noticed late": {func(s *scenario) {
			s.injectFault(3*second+second/2, "kill", histories.HarmNone, "n2")
			note := histories.NewNote(histories.NotePanic, "n2")
			note.Err = "boom"
			s.At(7 * second).Did(note)
			s.reportAnomaly(checker.Invariant, -1, "n2")
		}, []int64{7}, "[n2] 3-3 [0]", "panic: boom"},
		"an outage that is detected after its damage": {func(s *scenario) {
			s.At(3*second).Get(1, 1).On("n1").Got(5)
			s.At(4*second).Get(1, 1).On("n2").Got(4)
			s.reportAnomaly(checker.Nonlinearizable, 0, "")
			for _, at := range []time.Duration{5 * second, 7 * second} { // the second one is too late
				s.injectFault(at, "outage", histories.HarmDisk, "n2")
				s.History()[s.Len()-2].Event.Traits = histories.Unclassified
			}
		}, []int64{7}, "[n2] 3-4 [0 1]", "the outage fault began on n2"},
		"a register": {func(s *scenario) {
			s.At(3*second).Get(1, 1).On("n1").Got(5)
			s.At(6*second).Get(1, 1).On("n2").Got(4)
			s.reportAnomaly(checker.Nonlinearizable, 0, "")
		}, []int64{7}, "[n2] 3-6 [0]", "with value 4 on n2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario()
			s.injectFault(2*second, "kill", histories.HarmNone, "n2")
			s.History()[s.Len()-2].Event.Episode = 1
			c.build(s)
			s.injectFault(8*second, "wipe", histories.HarmDisk, "n1")
			s.History()[s.Len()-2].Event.Episode = 2
			s.events = nil
			run, j := s.finishAndCheck(t, c.final...)
			got := explain(run, j, cause.System{Logs: logs})[0]
			l := got.Location
			require.NotNil(t, l, got.Text)
			require.Equal(t, c.where, fmt.Sprintf("%v %d-%d %v", l.Nodes, l.Intact.AtMS/1000, l.Damaged.AtMS/1000, l.Faults), "%+v", l)
			if got.Name == cause.NotKnown {
				require.Equal(t, l.Faults, got.Faults)
			}
			require.Equal(t, 1, l.Episode)
			require.Contains(t, fmt.Sprint(l), c.text)
			require.NotContains(t, fmt.Sprint(got.Text, l), "wiped")
		})
	}
}

// An outage of an existing cluster is noticed late, so some lost messages seem to precede it.
func TestLossesFromOneElectionShareACause(t *testing.T) {
	for followerEnd, want := range map[int64][]string{0: {"cut-off 2"}, 1: {"cut-off 1", "not-known 1"}} {
		s := newScenario()
		s.sampleLogEnds(1500*time.Millisecond, 1, followerEnd)
		s.injectFault(2*time.Second, "outage", histories.HarmDisk, "n2")
		s.History()[s.Len()-2].Event.Traits = histories.Unclassified
		s.At(3*time.Second).Send(0, 0, 8).On("n1").OK(1)
		s.injectFault(4*time.Second, "kill", histories.HarmNone, "n1")
		s.sampleLeader(5*time.Second, "n2", 0, histories.TermStart{Epoch: 2, Leader: "n2"})
		s.events = nil
		run, j := s.finishAndCheck(t)
		var got []string
		for _, c := range cause.Analyze(t.Context(), run, j, cause.System{}).Causes {
			got = append(got, fmt.Sprint(c.Name, " ", c.Count))
		}
		require.ElementsMatch(t, want, got)
	}
}
