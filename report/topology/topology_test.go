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

// nodeEvent returns an event at the given time, in seconds.
func nodeEvent(at float64, node string, kind histories.NodeEventKind, options ...func(*histories.NodeEvent)) histories.NodeEvent {
	e := histories.NodeEvent{Time: int64(at * float64(time.Second)), Node: node, Kind: kind}
	for _, apply := range options {
		apply(&e)
	}
	return e
}

func withEpoch(n int64) func(*histories.NodeEvent) {
	return func(e *histories.NodeEvent) { e.Epoch = n }
}

func withPartition(topic uint64, part int32) func(*histories.NodeEvent) {
	return func(e *histories.NodeEvent) { e.Topic, e.Part = topic, part }
}

func withAssignment(version, leader int64, voters string) func(*histories.NodeEvent) {
	return func(e *histories.NodeEvent) { e.Version, e.Leader, e.Voters = version, leader, voters }
}

const sec = time.Second

// leaderKillHistory returns the history of a replication group whose leader, n1, is killed at 5 s
// and restarts at 7 s.
func leaderKillHistory() *histtest.Builder {
	h := histtest.New()
	h.Did(histories.NewGroupNote(0, "n1", "n2"))
	h.At(2*sec).Send(0, 0, 100).On("n1").OK(0)
	h.At(5 * sec).Did(histories.NewInject("kill:leader", histories.Event{Strike: 1, Harm: histories.HarmNone}, "n1"))
	h.At(7 * sec).Did(histories.NewHeal("kill:leader", 1, "n1"))
	h.At(8*sec).Send(1, 0, 101).On("n2").OK(1)
	h.At(10*sec).Leader(0, "n2")
	return h
}

func TestElectionAfterLeaderKill(t *testing.T) {
	topo := Of(recorded.Of(leaderKillHistory().History()).WithNodes([]histories.NodeEvent{
		nodeEvent(0, "n1", histories.NodeOpened), nodeEvent(0, "n2", histories.NodeOpened),
		nodeEvent(1, "n1", histories.NodeLed, withEpoch(1)),
		nodeEvent(4.9, "n1", histories.NodeAppended, withEpoch(1)),
		nodeEvent(6, "n2", histories.NodeLed, withEpoch(2)),
		nodeEvent(7, "n1", histories.NodeOpened),
		nodeEvent(12, "n1", histories.NodeLed, withEpoch(3)), // after the end of the run
	}))
	require.True(t, topo.ByNodes)
	p := topo.Partitions[0]
	require.Equal(t, []Leadership{
		{Node: "n1", Epoch: 1, From: int64(sec), To: int64(5 * sec)},
		{Node: "n2", Epoch: 2, From: int64(6 * sec), To: int64(10 * sec), After: "kill n1 at 5.0s"},
	}, p.Leaders)
	require.Equal(t, []Replica{{Role: Follower, End: histories.Unset}, {Role: Leader, End: histories.Unset}}, p.Replicas)
	changes := topo.Changes()
	require.Len(t, changes, 2)
	require.Equal(t, "n1", changes[1].Before)
	require.Equal(t, int64(sec), changes[1].Vacant)
}

// A leader steps down when it learns of a higher epoch.
func TestLeadershipEndsOnHigherEpoch(t *testing.T) {
	topo := Of(recorded.Of(leaderKillHistory().History()).WithNodes([]histories.NodeEvent{
		nodeEvent(1, "n1", histories.NodeLed, withEpoch(1)),
		nodeEvent(3, "n1", histories.NodeRecorded, withEpoch(2)),
		nodeEvent(4, "n1", histories.NodeLed, withEpoch(3)),
	}))
	leaders := topo.Partitions[0].Leaders
	require.Len(t, leaders, 2)
	require.Equal(t, int64(3*sec), leaders[0].To)
}

// The controller assigns each partition's leader and ISR. Partitions in the event logs are matched
// to those in the history by topic name and index.
func TestPerPartitionLeadersAndISR(t *testing.T) {
	h := histtest.New()
	h.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	h.At(2*sec).Send(0, 4, 100).On("n2").OK(7)
	h.Poll(1, 3, 0).Fail()
	h.At(10*sec).Leader(3, "n1")
	h.Leader(4, "n2")
	h.Replica("n2", 4, 1, 2, 3)
	const topic = 0xabc
	topo := Of(recorded.Of(h.History()).WithNodes([]histories.NodeEvent{
		nodeEvent(1, "n1", histories.NodeAssigned, withPartition(topic, 1), withAssignment(1, 2, "n2,n1,n3")),
		nodeEvent(1, "n2", histories.NodeLed, withPartition(topic, 1), withEpoch(1)),
		nodeEvent(1, "n1", histories.NodeLed, withPartition(topic, 0), withEpoch(1)),
		nodeEvent(2.0005, "n2", histories.NodeAcknowledged, withPartition(topic, 1), func(e *histories.NodeEvent) { e.Offset = 7 }),
		nodeEvent(5, "n3", histories.NodeAssigned, withPartition(topic, 1), withAssignment(2, -1, "n2")),
		nodeEvent(6, "n1", histories.NodeAssigned, withPartition(topic, 1), withAssignment(1, 2, "n2,n1,n3")), // a stale assignment
		nodeEvent(7, "n2", histories.NodeLed, withPartition(topic, 1), withEpoch(3)),
		nodeEvent(8, "n2", histories.NodeAssigned, withPartition(topic, 1), withAssignment(3, 2, "n2,n3")),
	}))
	require.Len(t, topo.Partitions, 2)
	require.Equal(t, "n1", topo.Partitions[0].Leaders[0].Node)
	p := topo.Partitions[1]
	require.Len(t, p.Leaders, 2)
	require.Equal(t, int64(5*sec), p.Leaders[0].To, "the partition should be leaderless from 5 s")
	require.Equal(t, []Replica{{NotInSync, histories.Unset}, {Leader, 3}, {InSync, histories.Unset}}, p.Replicas)
	require.Len(t, topo.Rows(), 2)
}

// Without creation times, the later topic is chosen deterministically.
func TestTwoTopicsClaimOnePartition(t *testing.T) {
	h := histtest.New()
	var events []histories.NodeEvent
	for i, topic := range []uint64{1, 2, 2} {
		node, at := fmt.Sprint("n", topic), time.Duration(i+1)*sec
		h.At(at).Send(0, 0, int64(i)).On(node).OK(0)
		events = append(events, nodeEvent(at.Seconds(), node, histories.NodeLed, withPartition(topic, 0)), nodeEvent(at.Seconds(), node, histories.NodeAcknowledged, withPartition(topic, 0)))
	}
	for range 20 {
		require.Equal(t, "n2", Of(recorded.Of(h.History()).WithNodes(events)).Partitions[0].Leaders[0].Node)
	}
}

// Without event logs or samples, the leaders come from the harness's notes. A leader that the
// operator has replaced may still respond to requests.
func TestLeadersAreInferredFromNotes(t *testing.T) {
	h := leaderKillHistory().History()
	leaders := Of(recorded.Of(h)).Partitions[0].Leaders
	require.Len(t, leaders, 2)
	require.Equal(t, "n2", leaders[1].Node)

	b := histtest.New()
	b.Did(histories.NewGroupNote(0, "n1", "n2"))
	b.Send(0, 0, 100).On("n1").OK(0)
	b.At(2 * sec).Did(histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 4, Forced: true}))
	b.Send(1, 0, 101).On("n1").OK(1)
	b.Send(2, 0, 102).On("n2").OK(1)
	leaders = Of(recorded.Of(b.History())).Partitions[0].Leaders
	require.Len(t, leaders, 2, "n1 still responds, but is no longer the leader")
	require.Equal(t, Leadership{Node: "n2", Epoch: 4, From: int64(2 * sec), To: leaders[1].To, After: "promoted by force"}, leaders[1])
}

// If a run ends before the recovery, its delete operations determine which partitions remain.
func TestDeletedTopicsAreOmitted(t *testing.T) {
	h := histtest.New()
	h.Send(0, 0, 100).On("n1").OK(0)
	h.Send(0, 2, 101).On("n1").OK(0)
	h.Delete(1, "log-2", 2, 2).Done()
	topo := Of(recorded.Of(h.History()))
	require.Len(t, topo.Partitions, 1)
	require.Zero(t, topo.Partitions[0].Number)
}

// Partitions with the same leaders are merged into one row and one change.
func TestPartitionsWithSameLeadersShareRow(t *testing.T) {
	h := histtest.New()
	for part := range int32(3) {
		h.Send(int(part), part, int64(part)).OK(0)
		addSamples(h, histories.Observation{Part: part, Leader: []string{"n1", "n2", "n1"}[part]})
	}
	h.At(10*sec).Send(9, 0, 9).On("n1").OK(1)
	topo := Of(recorded.Of(h.History()))
	rows := topo.Rows()
	require.Len(t, rows, 2)
	require.Equal(t, []int32{0, 2}, rows[0].Parts)
	require.Len(t, topo.Changes(), 2)
	require.Equal(t, []string{"n1", "n2"}, topo.Nodes)
}

// A topic that is lost and recreated keeps its partition numbers, so both logs count. One that was
// replaced before the first acknowledgement does not.
func TestRecreatedTopic(t *testing.T) {
	var events []histories.NodeEvent
	for i, at := range []float64{0.5, 1, 6} {
		topic, node := uint64(i+1), []string{"n3", "n1", "n2"}[i]
		creates := func(e *histories.NodeEvent) { e.Makes, e.Name = topic, "log" }
		events = append(events,
			nodeEvent(at, node, histories.NodeAppended, withPartition(topic, 0), creates), nodeEvent(at, node, histories.NodeLed, withPartition(topic, 0)))
	}
	require.Equal(t, []Leadership{
		{Node: "n1", From: int64(sec), To: int64(6 * sec)},
		{Node: "n2", From: int64(6 * sec), To: int64(10 * sec), After: "kill n1 at 5.0s"},
	}, Of(recorded.Of(leaderKillHistory().History()).WithNodes(events)).Partitions[0].Leaders)
}

// Samples of the leader and the ISR are enough, even if each lacks some fields.
func TestPartialObservations(t *testing.T) {
	run, state, log := recorded.Of(leaderKillHistory().History()), replay.New(replay.Leadership), replay.ObservedLog(0)
	state.Observe(replay.Observation{Time: int64(sec), Log: log, Leader: "n1"})
	state.Observe(replay.Observation{Time: int64(6 * sec), Log: log, Leader: "n2", Epoch: new(int64(4))})
	state.Observe(replay.Observation{Time: int64(7 * sec), Log: log, ISR: []string{"n2"}})
	topo := &Topology{Groups: 1, End: run.End()}
	topo.fill(run, state)
	require.Equal(t, []Leadership{
		{Node: "n1", From: int64(sec), To: int64(6 * sec)},
		{Node: "n2", Epoch: 4, From: int64(6 * sec), To: int64(10 * sec), After: "kill n1 at 5.0s"},
	}, topo.Partitions[0].Leaders)
	require.Equal(t, []Replica{{NotInSync, histories.Unset}, {Leader, histories.Unset}}, topo.Partitions[0].Replicas)
}

func addSamples(h *histtest.Builder, all ...histories.Observation) {
	h.Did(histories.NewObservedNote(histories.Event{Observations: all}))
}

// In NATS and etcd any node responds, and forwards the request to the leader.
func TestRespondingNodeIsNotTheLeader(t *testing.T) {
	h, nodes := histtest.New(), []string{"n2", "n1", "n3"}
	h.Did(histories.NewGroupNote(0, "n2", "n1", "n3", "n4"))
	for i := range int64(9) {
		h.At(time.Duration(i)*sec).Send(0, 0, i).On(nodes[(i+1)%3]).OK(i)
	}
	leaders := Of(recorded.Of(h.History())).Partitions[0].Leaders
	require.Len(t, leaders, 1)
	require.Equal(t, "n2", leaders[0].Node)

	addSamples(h,
		histories.Observation{Answered: 1, Leader: "n2", ISR: nodes},
		histories.Observation{Answered: 2, Leader: "n2", ISR: nodes},
		histories.Observation{Answered: 3, Leader: "n3", ISR: nodes[1:], Replicas: nodes, Logs: []histories.ReplicaLog{{Node: "n3", End: 9}}},
	)
	topo := Of(recorded.Of(h.History()))
	require.Equal(t, []Leadership{{Node: "n2", From: 1, To: 3}, {Node: "n3", From: 3, To: topo.End}}, topo.Partitions[0].Leaders)
	require.Equal(t, []Replica{{InSync, -1}, {NotInSync, -1}, {Leader, 9}, {None, -1}}, topo.Partitions[0].Replicas)
	require.Equal(t, []ISRChange{{1, []int32{0}, []string{"n1", "n2", "n3"}}, {3, []int32{0}, nodes[1:]}}, topo.ISRChanges)
}

func TestBothNodesOfASplitBrainLead(t *testing.T) {
	b := histtest.New()
	sample := func(at time.Duration, leader string, rivals ...histories.ReplicaLog) {
		o := histories.Observation{Asked: int64(at), Answered: int64(at), Leader: leader, Logs: rivals}
		b.At(at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
	}
	b.Did(histories.NewGroupNote(0, "n1", "n2"))
	sample(sec, "n1")
	b.Enqueue(1, 1).On("n1").Done()
	sample(2*sec, "n1")
	sample(3*sec, "", histories.ReplicaLog{Node: "n1", AtLeast: true, Leads: true}, histories.ReplicaLog{Node: "n2", AtLeast: true, Leads: true})
	b.At(9 * sec).Recovered("n2 is also leader")
	topology := Of(recorded.Of(b.History()))
	leader := Replica{Role: Leader, End: histories.Unset}
	require.Equal(t, []Replica{leader, leader}, topology.Partitions[0].Replicas)
	changes := topology.Changes()
	require.Len(t, changes, 2)
	require.Equal(t, []any{"n2", "n1", int64(0)}, []any{changes[1].Node, changes[1].Rivals, changes[1].Vacant})
}
