package topology

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// event is what a node did at a time, in seconds.
func event(at float64, node string, kind histories.NodeEventKind, set ...func(*histories.NodeEvent)) histories.NodeEvent {
	e := histories.NodeEvent{Time: int64(at * float64(time.Second)), Node: node, Kind: kind}
	for _, s := range set {
		s(&e)
	}
	return e
}

func epoch(n int64) func(*histories.NodeEvent) {
	return func(e *histories.NodeEvent) { e.Epoch = n }
}

// of says which partition of a topic an event is about.
func of(topic uint64, part int32) func(*histories.NodeEvent) {
	return func(e *histories.NodeEvent) { e.Topic, e.Part = topic, part }
}

func assigned(version, leader int64, voters string) func(*histories.NodeEvent) {
	return func(e *histories.NodeEvent) { e.Version, e.Leader, e.Voters = version, leader, voters }
}

const s = time.Second

// killed is a run of a group in which n1 is killed at 5 s and comes back at 7 s.
func killed() *histtest.Builder {
	h := histtest.New()
	h.Did(histories.NewGroupNote(0, "n1", "n2"))
	h.At(2*s).Send(0, 0, 100).On("n1").OK(0)
	h.At(5 * s).Did(histories.NewInject("kill:leader", histories.Event{Strike: 1, Harm: histories.HarmNone}, "n1"))
	h.At(7 * s).Did(histories.NewHeal("kill:leader", 1, "n1"))
	h.At(8*s).Send(1, 0, 101).On("n2").OK(1)
	h.At(10*s).Leader(0, "n2")
	return h
}

func TestElection(t *testing.T) {
	top := Of(recorded.Of(killed().History()).WithNodes([]histories.NodeEvent{
		event(0, "n1", histories.NodeOpened), event(0, "n2", histories.NodeOpened),
		event(1, "n1", histories.NodeLed, epoch(1)),
		event(4.9, "n1", histories.NodeAppended, epoch(1)),
		event(6, "n2", histories.NodeLed, epoch(2)),
		event(7, "n1", histories.NodeOpened),
		event(12, "n1", histories.NodeLed, epoch(3)), // the run is over
	}))
	require.True(t, top.ByNodes)
	p := top.Partitions[0]
	require.Equal(t, []Leadership{
		{Node: "n1", Epoch: 1, From: int64(s), To: int64(5 * s)},
		{Node: "n2", Epoch: 2, From: int64(6 * s), To: int64(10 * s), After: "kill n1 at 5.0s"},
	}, p.Leaders)
	require.Equal(t, []Replica{{Role: Follower, End: histories.Unset}, {Role: Leader, End: histories.Unset}}, p.Replicas)
	changes := top.Changes()
	require.Len(t, changes, 2)
	require.Equal(t, "n1", changes[1].Before)
	require.Equal(t, int64(s), changes[1].Vacant)
}

// TestSteppedDown: who hears of a newer epoch than its own leads no more.
func TestSteppedDown(t *testing.T) {
	top := Of(recorded.Of(killed().History()).WithNodes([]histories.NodeEvent{
		event(1, "n1", histories.NodeLed, epoch(1)),
		event(3, "n1", histories.NodeRecorded, epoch(2)),
		event(4, "n1", histories.NodeLed, epoch(3)),
	}))
	led := top.Partitions[0].Leaders
	require.Len(t, led, 2)
	require.Equal(t, int64(3*s), led[0].To)
}

// TestPartitionsOfTheirOwn: controllers assign leaders, and say who is in sync. The topics of the
// nodes are matched with those of the history by name and index.
func TestPartitionsOfTheirOwn(t *testing.T) {
	h := histtest.New()
	h.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	h.At(2*s).Send(0, 4, 100).On("n2").OK(7)
	h.Poll(1, 3, 0).Fail()
	h.At(10*s).Leader(3, "n1")
	h.Leader(4, "n2")
	h.Replica("n2", 4, 1, 2, 3)
	const topic = 0xabc
	top := Of(recorded.Of(h.History()).WithNodes([]histories.NodeEvent{
		event(1, "n1", histories.NodeAssigned, of(topic, 1), assigned(1, 2, "n2,n1,n3")),
		event(1, "n2", histories.NodeLed, of(topic, 1), epoch(1)),
		event(1, "n1", histories.NodeLed, of(topic, 0), epoch(1)),
		event(2.0005, "n2", histories.NodeAcknowledged, of(topic, 1), func(e *histories.NodeEvent) { e.Offset = 7 }),
		event(5, "n3", histories.NodeAssigned, of(topic, 1), assigned(2, -1, "n2")),
		event(6, "n1", histories.NodeAssigned, of(topic, 1), assigned(1, 2, "n2,n1,n3")), // it is late
		event(7, "n2", histories.NodeLed, of(topic, 1), epoch(3)),
		event(8, "n2", histories.NodeAssigned, of(topic, 1), assigned(3, 2, "n2,n3")),
	}))
	require.Len(t, top.Partitions, 2)
	require.Equal(t, "n1", top.Partitions[0].Leaders[0].Node)
	p := top.Partitions[1]
	require.Len(t, p.Leaders, 2)
	require.Equal(t, int64(5*s), p.Leaders[0].To, "from then on nobody leads")
	require.Equal(t, []Replica{{NotInSync, histories.Unset}, {Leader, 3}, {InSync, histories.Unset}}, p.Replicas)
	require.Len(t, top.Rows(), 2)
}

// TestTwoTopicsClaimOnePartition: without creation times, the later topic counts, every time.
func TestTwoTopicsClaimOnePartition(t *testing.T) {
	h := histtest.New()
	var events []histories.NodeEvent
	for i, topic := range []uint64{1, 2, 2} {
		node, at := fmt.Sprint("n", topic), time.Duration(i+1)*s
		h.At(at).Send(0, 0, int64(i)).On(node).OK(0)
		events = append(events, event(at.Seconds(), node, histories.NodeLed, of(topic, 0)), event(at.Seconds(), node, histories.NodeAcknowledged, of(topic, 0)))
	}
	for range 20 {
		require.Equal(t, "n2", Of(recorded.Of(h.History()).WithNodes(events)).Partitions[0].Leaders[0].Node)
	}
}

// TestAnswers: without event logs or samples, the notes say who leads. A leader that an operator has
// replaced may still answer.
func TestAnswers(t *testing.T) {
	h := killed().History()
	led := Of(recorded.Of(h)).Partitions[0].Leaders
	require.Len(t, led, 2)
	require.Equal(t, "n2", led[1].Node)

	b := histtest.New()
	b.Did(histories.NewGroupNote(0, "n1", "n2"))
	b.Send(0, 0, 100).On("n1").OK(0)
	b.At(2 * s).Did(histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 4, Forced: true}))
	b.Send(1, 0, 101).On("n1").OK(1)
	b.Send(2, 0, 102).On("n2").OK(1)
	led = Of(recorded.Of(b.History())).Partitions[0].Leaders
	require.Len(t, led, 2, "n1 answers, and leads no more")
	require.Equal(t, Leadership{Node: "n2", Epoch: 4, From: int64(2 * s), To: led[1].To, After: "promoted by force"}, led[1])
}

// TestDeletedTopics: what there was in the end is known from the deletes where the run broke off.
func TestDeletedTopics(t *testing.T) {
	h := histtest.New()
	h.Send(0, 0, 100).On("n1").OK(0)
	h.Send(0, 2, 101).On("n1").OK(0)
	h.Delete(1, "log-2", 2, 2).Done()
	top := Of(recorded.Of(h.History()))
	require.Len(t, top.Partitions, 1)
	require.Zero(t, top.Partitions[0].Number)
}

// TestRows: partitions with the same leaders are one row, and one change.
func TestRows(t *testing.T) {
	h := histtest.New()
	for part := range int32(3) {
		h.Send(int(part), part, int64(part)).OK(0)
		sample(h, histories.Observation{Part: part, Leader: []string{"n1", "n2", "n1"}[part]})
	}
	h.At(10*s).Send(9, 0, 9).On("n1").OK(1)
	top := Of(recorded.Of(h.History()))
	rows := top.Rows()
	require.Len(t, rows, 2)
	require.Equal(t, []int32{0, 2}, rows[0].Parts)
	require.Len(t, top.Changes(), 2)
	require.Equal(t, []string{"n1", "n2"}, top.Nodes)
}

// A topic that is lost and recreated keeps its partition numbers, so both logs count. One that was
// replaced before the first acknowledgement does not.
func TestRecreatedTopic(t *testing.T) {
	var events []histories.NodeEvent
	for i, at := range []float64{0.5, 1, 6} {
		topic, node := uint64(i+1), []string{"n3", "n1", "n2"}[i]
		creates := func(e *histories.NodeEvent) { e.Makes, e.Name = topic, "log" }
		events = append(events,
			event(at, node, histories.NodeAppended, of(topic, 0), creates), event(at, node, histories.NodeLed, of(topic, 0)))
	}
	require.Equal(t, []Leadership{
		{Node: "n1", From: int64(s), To: int64(6 * s)},
		{Node: "n2", From: int64(6 * s), To: int64(10 * s), After: "kill n1 at 5.0s"},
	}, Of(recorded.Of(killed().History()).WithNodes(events)).Partitions[0].Leaders)
}

// Samples of the leader and the ISR are enough, even if each lacks some fields.
func TestPartialObservations(t *testing.T) {
	run, state, log := recorded.Of(killed().History()), replay.New(replay.Leadership), replay.ObservedLog(0)
	state.Observe(replay.Observation{Time: int64(s), Log: log, Leader: "n1"})
	state.Observe(replay.Observation{Time: int64(6 * s), Log: log, Leader: "n2", Epoch: new(int64(4))})
	state.Observe(replay.Observation{Time: int64(7 * s), Log: log, ISR: []string{"n2"}})
	top := &Topology{Groups: 1, End: run.End()}
	top.fill(run, state)
	require.Equal(t, []Leadership{
		{Node: "n1", From: int64(s), To: int64(6 * s)},
		{Node: "n2", Epoch: 4, From: int64(6 * s), To: int64(10 * s), After: "kill n1 at 5.0s"},
	}, top.Partitions[0].Leaders)
	require.Equal(t, []Replica{{NotInSync, histories.Unset}, {Leader, histories.Unset}}, top.Partitions[0].Replicas)
}

func sample(h *histtest.Builder, all ...histories.Observation) {
	h.Did(histories.NewObservedNote(histories.Event{Observations: all}))
}

// In NATS and etcd any node responds, and forwards the request to the leader.
func TestRespondingNodeIsNotTheLeader(t *testing.T) {
	h, nodes := histtest.New(), []string{"n2", "n1", "n3"}
	h.Did(histories.NewGroupNote(0, "n2", "n1", "n3", "n4"))
	for i := range int64(9) {
		h.At(time.Duration(i)*s).Send(0, 0, i).On(nodes[(i+1)%3]).OK(i)
	}
	led := Of(recorded.Of(h.History())).Partitions[0].Leaders
	require.Len(t, led, 1)
	require.Equal(t, "n2", led[0].Node)

	sample(h,
		histories.Observation{Answered: 1, Leader: "n2", ISR: nodes},
		histories.Observation{Answered: 2, Leader: "n2", ISR: nodes},
		histories.Observation{Answered: 3, Leader: "n3", ISR: nodes[1:], Replicas: nodes, Logs: []histories.ReplicaLog{{Node: "n3", End: 9}}},
	)
	top := Of(recorded.Of(h.History()))
	require.Equal(t, []Leadership{{Node: "n2", From: 1, To: 3}, {Node: "n3", From: 3, To: top.End}}, top.Partitions[0].Leaders)
	require.Equal(t, []Replica{{InSync, -1}, {NotInSync, -1}, {Leader, 9}, {None, -1}}, top.Partitions[0].Replicas)
	require.Equal(t, []ISRChange{{1, []int32{0}, []string{"n1", "n2", "n3"}}, {3, []int32{0}, nodes[1:]}}, top.ISRChanges)
}
