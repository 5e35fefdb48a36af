package coverage

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	h "github.com/assay-project/assay/histories"
)

type events = []h.NodeEvent

func reached(all events, strikes []h.Strike) map[string][]string {
	run := recorded.Of(h.History{}).WithNodes(all)
	run.Timeline = timeline.Of(&h.Events{Strikes: strikes})
	return Reached(run)
}

func did(node string, kind h.NodeEventKind, epoch, end int64) h.NodeEvent {
	return h.NodeEvent{Node: node, Kind: kind, Epoch: epoch, End: end}
}

func inSync(version int64, voters string) h.NodeEvent {
	return h.NodeEvent{Node: "n1", Kind: h.NodeAssigned, Version: version, Epoch: 1, Leader: 1, Voters: voters}
}

// Each row follows a quiet start, which reaches no state.
func TestEveryStateIsFound(t *testing.T) {
	quiet := events{
		did("n1", h.NodeOpened, 0, 0), did("n2", h.NodeOpened, 0, 0), did("n1", h.NodeLed, 1, 0), inSync(1, "n1,n2"),
		{Node: "n1", Kind: h.NodeAppended, Epoch: 1, End: 9, Voters: "n1,n2"}, did("n2", h.NodeAppended, 1, 9), did("n1", h.NodeCommitted, 1, 9),
		{Node: "n1", Kind: h.NodeAcknowledged, Topic: 7}, did("n2", h.NodeCut, 0, 9), did("n2", h.NodeOpened, 1, 9), inSync(0, "n1"),
	}
	require.Empty(t, reached(quiet, nil))
	found := make(map[string]bool)
	for _, row := range []struct {
		then events
		want []string
	}{
		{events{did("n2", h.NodeLed, 2, 9), did("n1", h.NodeAppended, 2, 12)}, []string{newLeader}},
		{events{did("n2", h.NodeLed, 2, 9), did("n1", h.NodeAppended, 1, 12)}, []string{newLeader, twoLeaders}},
		{events{did("n2", h.NodeLed, 2, 9), did("n1", h.NodeLed, 3, 9)}, []string{newLeader, leadsAgain, emptyEpoch}},
		{events{did("n1", h.NodeCut, 0, 5), did("n1", h.NodeCut, 0, 2), did("n1", h.NodeLed, 2, 2)}, []string{cut, cutTwice, leadsAfterCut}},
		{events{did("n1", h.NodeOpened, 1, 5), did("n1", h.NodeLed, 2, 5)}, []string{lostTail, leadsAfterLoss}},
		{events{did("n2", h.NodeOpened, 0, 0), did("n2", h.NodeBegun, 0, 9)}, []string{lostLog, begun}},
		{events{did("n1", h.NodeRemoved, 0, 5), did("n2", h.NodeFailed, 0, 0)}, []string{removed, diskFailed}},
		{events{{Node: "n1", Kind: h.NodeAcknowledged, Topic: 7}, {Node: "n1", Kind: h.NodeAppended, Epoch: 1, Deletes: 7}}, []string{repeated, deleted}},
		{events{{Node: "n1", Kind: h.NodeAppended, Epoch: 1, End: 12, Voters: "n1"}}, []string{members}},
		{events{did("n1", h.NodeOutOfStep, 1, 9), {Node: "n1", Kind: h.NodeCommitted, Alone: true}}, []string{outOfStep, alone}},
		{events{inSync(2, "n1"), inSync(3, "n1,n2"), did("n1", h.NodeAsked, 1, 0)}, []string{shrunk, lastInSync, grown, withdrawn}},
		{events{{Node: "n1", Kind: h.NodeAssigned, Version: 2, Epoch: 2, Leader: -1, Unclean: 2, Voters: "n1,n2"}}, []string{leaderless, unclean}},
	} {
		got := slices.Collect(maps.Keys(reached(slices.Concat(quiet, row.then), nil)))
		require.ElementsMatch(t, row.want, got)
		for _, state := range got {
			found[state] = true
		}
	}
	require.ElementsMatch(t, States(), slices.Collect(maps.Keys(found)))
}

func TestStateNamesTheFaultsThatWereOn(t *testing.T) {
	const s = int64(time.Second)
	strikes := []h.Strike{
		{Name: "long ago", From: 0, To: s}, {Name: "just healed", From: 0, To: 4 * s}, {Name: "on", From: 4 * s, To: h.Never},
		{Name: "missed", From: 4 * s, To: 6 * s, Missed: true}, {Name: "later", From: 6 * s, To: 7 * s},
	}
	got := reached(events{{Time: 5 * s, Node: "n1", Kind: h.NodeFailed}}, strikes)
	require.Equal(t, map[string][]string{diskFailed: {"just healed", "on"}}, got)
}

func TestPartitionsWithOwnLogsAreApart(t *testing.T) {
	require.Empty(t, reached(events{
		{Node: "n1", Kind: h.NodeOpened, Topic: 7}, {Node: "n1", Kind: h.NodeLed, Topic: 7, Epoch: 1}, {Node: "n2", Kind: h.NodeLed, Topic: 7, Part: 1, Epoch: 2},
	}, nil))
}
