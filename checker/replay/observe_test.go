package replay_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/replay"
)

func observe(samples ...replay.Observation) *replay.Group {
	s := replay.New(replay.Leadership)
	for _, o := range samples {
		s.Observe(o)
	}
	return s.Group(replay.LogID{})
}

func TestObservedTerms(t *testing.T) {
	g := observe(
		replay.Observation{Time: 1, Leader: "a", Epoch: new(int64(0)), ISR: []string{"a", "b"}},
		replay.Observation{Time: 2, Leader: "b", Epoch: new(int64(2)), ISR: []string{"b"}},
		replay.Observation{Time: 3, Leader: "a", Epoch: new(int64(0)), ISR: []string{"a", "b"}},
		replay.Observation{Time: 4, Leader: "b", Epoch: new(int64(2))},
	)
	require.Len(t, g.Terms, 2, "a stale sample is not a leader change")
	require.Equal(t, []string{"b"}, g.Assignment().ISR)
	require.Equal(t, replay.Unknown, g.Terms[0].StartOffset)
	require.Nil(t, g.LeaderOf(1))
}

func TestObservedLeadersWithoutEpochs(t *testing.T) {
	g := observe([]replay.Observation{{Leader: "a"}, {}, {Leader: "a"}, {Leader: "b"}, {Leader: "a"}}...)
	require.Len(t, g.Terms, 3)
	require.Nil(t, g.LeaderOf(replay.Unknown))
	require.Nil(t, g.Assignment())
}

func TestObservedReplicaLacksNothing(t *testing.T) {
	s := walk(t, replay.Contents, failover()...)
	s.Observe(replay.Observation{Time: 99, Leader: "n3"})
	g := s.Groups[0]
	x := g.Replica("n2").Log.Last()
	require.True(t, g.Replica("n1").Lacks(x))
	require.False(t, g.Replica("n3").Lacks(x))
}
