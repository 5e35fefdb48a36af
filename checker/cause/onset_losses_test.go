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
	"github.com/assay-project/assay/internal/records/serverlog"
)

// firstLocation returns the nodes and the interval, in seconds, of the first cause.
func (s *scenario) firstLocation(t *testing.T, system cause.System, final ...int64) string {
	s.events = nil
	run, j := s.finishAndCheck(t, final...)
	got := explain(run, j, system)[0]
	require.NotNil(t, got.Location, got.Text)
	return fmt.Sprintf("%v %d-%d", got.Location.Nodes, got.Location.Intact.AtMS/1000, got.Location.Damaged.AtMS/1000)
}

func TestLoggedDeletionsNarrowLossOnset(t *testing.T) {
	const deleted, unchanged = "[WRN] orphaned stream assay-0, will cleanup", "[] 0-9"
	for name, c := range map[string]struct {
		line      string // the line in n2's server log
		seenAgain bool
		want      string
	}{
		"on every replica":   {deleted, false, "[n1 n2] 2-4"},
		"but restored later": {deleted, true, unchanged},
		"another partition":  {"[WRN] deleting assay-1", false, unchanged},
		"routine":            {"[INF] deleting a segment of assay-0", false, unchanged},
		"failed":             {"[WRN] failed to delete assay-0", false, unchanged},
	} {
		s := newScenario()
		s.sampleLogEnds(2*time.Second, 1, 1)
		if c.seenAgain {
			s.sampleLogEnds(5*time.Second, 1, 1)
		}
		logs := serverlog.Logs{
			"n1": slices.Values([]serverlog.Line{{At: 3 * time.Second, Timed: true, Text: deleted}}),
			"n2": slices.Values([]serverlog.Line{{At: 4 * time.Second, Timed: true, Text: c.line}}),
		}
		require.Equal(t, c.want, s.firstLocation(t, cause.System{Logs: logs, PartitionNames: map[string][]int32{"assay-0": {0}, "assay-1": {1}}}), name)
	}
}

func TestShortLeaderLogNarrowsLossOnsetWithoutOffsets(t *testing.T) {
	const narrowed, unchanged = "[n2] 3-5", "[] 3-9"
	for name, c := range map[string]struct {
		before, after, epoch int64 // n2's log end as a follower, and its log end and epoch as the leader
		atLeast              bool
		later                string // an operation after the election
		want                 string
	}{
		"elected without the write":      {10, 10, 3, false, "", narrowed},
		"its lower bound fell":           {12, 8, 3, true, "", narrowed},
		"its lower bound lags":           {10, 10, 3, true, "", unchanged},
		"a deposed leader":               {10, 10, 1, false, "", unchanged},
		"only a later tail is truncated": {12, 11, 3, false, "", unchanged},
		"the value is read again":        {12, 8, 3, true, histories.Get, unchanged},
		"it stays short after a write":   {5, 6, 3, true, histories.Put, "[n2] 3-7"},
	} {
		for _, queue := range []bool{false, true} {
			s := newScenario()
			sample := func(at time.Duration, leader string, epoch, n1, n2 int64) {
				o := histories.Observation{Asked: int64(at), Answered: int64(at), Leader: leader, Epoch: &epoch,
					Logs: []histories.ReplicaLog{{Node: "n1", End: n1}, {Node: "n2", End: n2, AtLeast: c.atLeast}}}
				s.At(at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
			}
			sample(2*time.Second, "n1", 2, 10, 10)
			s.At(3 * time.Second)
			if queue {
				s.Enqueue(1, 50).Done()
			} else {
				s.Put(1, 1, 50).Done()
			}
			s.reportAnomaly(checker.LostWrite, 0, "")
			s.extraAnomalies[0].Values = []int64{50}
			sample(4*time.Second, "n1", 2, 12, c.before)
			sample(5*time.Second, "n2", c.epoch, 12, c.after)
			switch c.later {
			case histories.Put:
				s.At(6*time.Second).Put(1, 2, 51).Done()
				sample(7*time.Second, "n2", c.epoch, 12, c.after+1)
			case histories.Get:
				s.At(6*time.Second).Get(1, 1).Got(50)
			}
			require.Equal(t, c.want, s.firstLocation(t, cause.System{}, 7), name)
		}
	}
}

func TestDeletionsInSeparateFieldsDoNotChangeGroupIDs(t *testing.T) {
	const deleted = "[WRN] deleting topic=log partition=0"
	s := newScenario()
	s.sampleLogEnds(2*time.Second, 1, 1)
	s.events = nil
	run, j := s.finishAndCheck(t)
	lines := slices.Values([]serverlog.Line{{At: 4 * time.Second, Timed: true, Text: deleted}})
	system := cause.System{Logs: serverlog.Logs{"n1": lines, "n2": lines}, PartitionNames: map[string][]int32{"log-0": {0}}}

	analysis := cause.Analyze(t.Context(), run, j, system)
	l := analysis.Causes[0].Location
	require.EqualValues(t, 4000, l.Damaged.AtMS)
	require.Contains(t, fmt.Sprint(l.Events), "n1 logged: "+deleted)
	require.Equal(t, cause.Analyze(t.Context(), run, j, cause.System{}).Causes[0].Location.Damaged, analysis.ByEvent.Causes[0].Location.Damaged)
}
