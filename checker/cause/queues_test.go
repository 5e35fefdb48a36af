package cause_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/workloads/queue"
)

// queueRun is a run of a queue without samples. Its messages count from 1, and times are in seconds.
type queueRun struct {
	raftRun
	system cause.System
	last   int64
}

func newQueueRun(nodes ...string) *queueRun {
	r := &queueRun{raftRun: raftRun{Builder: histtest.New()}, system: cause.System{Nodes: nodes}}
	for _, follower := range nodes[1:] {
		r.Did(histories.NewNote(histories.NoteRejectedWrite, follower))
	}
	return r
}

// enqueue has a node acknowledge n messages of several clients, and returns them.
func (r *queueRun) enqueue(at float64, node string, n int) (values []int64) {
	r.At(seconds(at))
	for range n {
		r.last++
		r.Enqueue(int(r.last%3), r.last).On(node).Done()
		values = append(values, r.last)
	}
	return values
}

// enqueueStored is like enqueue, and adds the messages to the trace of the node's disk.
func (r *queueRun) enqueueStored(at float64, node string, n int, syncs bool) []int64 {
	values := r.enqueue(at, node, n)
	for _, value := range values {
		r.store(at+0.01, value, syncs, node)
	}
	return values
}

func (r *queueRun) dequeue(at float64, node string, values ...int64) {
	r.At(seconds(at))
	for _, value := range values {
		r.Dequeue(5).On(node).Got(value)
	}
}

// serve has a node acknowledge and deliver one message.
func (r *queueRun) serve(at float64, node string) {
	r.dequeue(at+0.1, node, r.enqueue(at, node, 1)...)
}

// splitBrain has n1 and n2 acknowledge messages in turn, during a partition from 2 s to 5 s.
func (r *queueRun) splitBrain() (onFirst, onSecond []int64) {
	heal := r.inject(2, "partition", "n1")
	for at := 3.0; at < 4; at += 0.25 {
		onFirst, onSecond = append(onFirst, r.enqueue(at, "n1", 1)...), append(onSecond, r.enqueue(at+0.1, "n2", 1)...)
	}
	heal(5)
	return onFirst, onSecond
}

// incidents ends the run with a drain of a node, which is empty.
func (r *queueRun) incidents(t *testing.T, drained string) []judge.Incident {
	r.At(20 * time.Second).Recovered("")
	for _, at := range []float64{21, 90} {
		r.dequeue(at, drained, histories.Unset)
	}
	run := recorded.Of(r.History())
	if r.disk != nil {
		disktrace.Attach(run, r.trace(t))
	}
	j := judge.Judge(t.Context(), judge.Input{History: run, Rules: queue.Judging})
	analysis := cause.Analyze(t.Context(), run, &j, r.system)
	requireCompleteIncidents(t, j.Anomalies, analysis.Incidents)
	for i := range analysis.Incidents {
		c := &analysis.Incidents[i].Cause
		require.False(t, analysis.Incidents[i].Unanalyzed, c.Text)
		require.Empty(t, contradictions(run, anomaliesOf(&j), c), c.Text)
		require.NotRegexp(t, `offset|partition \d`, c.Text)
	}
	return slices.DeleteFunc(analysis.Incidents, func(inc judge.Incident) bool { return inc.Class == checker.Stall })
}

type queueCase struct {
	build       func(*queueRun)
	cause, text string
}

func (c queueCase) check(t *testing.T, r *queueRun, drained string) {
	r.dequeue(0.6, "n1", r.enqueue(0.5, "n1", 3)...)
	c.build(r)
	incidents := r.incidents(t, drained)
	require.Len(t, incidents, 1)
	require.Equal(t, c.cause, incidents[0].Cause.Name, incidents[0].Cause.Text)
	require.Contains(t, incidents[0].Cause.Text, c.text)
}

func TestLossesOfAQueueOnOneNode(t *testing.T) {
	crash := func(r *queueRun, fault string) {
		r.inject(2, fault, "n1")(3)
		r.serve(4, "n1")
	}
	const unflushed = "2 messages were lost: n1 acknowledged them at 1.0 s, lost power at 2.0 s before they were flushed, and restarted without them by 4.0 s."
	for name, c := range map[string]queueCase{
		"unsynced writes": {func(r *queueRun) {
			r.enqueueStored(1, "n1", 2, false)
			crash(r, "power")
		}, cause.NeverFlushed, unflushed},
		"unrecognized writes": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			crash(r, "power")
		}, cause.NeverFlushed, unflushed},
		"synced writes": {func(r *queueRun) {
			r.enqueueStored(1, "n1", 2, true)
			crash(r, "power")
		}, cause.LostInRecovery, "lost power at 2.0 s after they were synced, and restarted without them by 4.0 s"},
		"a wipe": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			crash(r, "wipe")
		}, cause.NeverCopied, "its disk was wiped at 2.0 s"},
		"a kill before the write": {func(r *queueRun) {
			r.store(0.5, 1, true, "n1")
			r.enqueue(1, "n1", 2)
			crash(r, "kill")
		}, cause.NeverFlushed, "was killed at 2.0 s while they were only in memory"},
		"a kill after the write": {func(r *queueRun) {
			r.enqueueStored(1, "n1", 2, false)
			crash(r, "kill")
		}, cause.LostInRecovery, "was killed at 2.0 s after they were written"},
		"a kill without a trace": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			crash(r, "kill")
		}, cause.NotKnown, ""},
		"a kill of a broker that needs a clean shutdown": {func(r *queueRun) {
			r.system.Buffered = true
			r.enqueue(1, "n1", 2)
			crash(r, "kill")
		}, cause.NeverFlushed, "only in memory"},
		"a power loss after a kill that they survived": {func(r *queueRun) {
			r.enqueueStored(1, "n1", 2, false)
			r.inject(1.3, "kill", "n1")(1.4)
			r.enqueueStored(1.5, "n1", 1, false)
			crash(r, "power")
		}, cause.NeverFlushed, "lost power at 2.0 s"},
		"a failed sync without a restart, before a kill": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			r.inject(1.2, "fsync", "n1")(1.4)
			r.dequeue(1.5, "n1", histories.Unset)
			crash(r, "kill")
		}, cause.NotKnown, "at 4.0 s n1 served the queue without message 4"},
		"a wipe after the queue had passed over them": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			r.serve(1.2, "n1")
			crash(r, "wipe")
		}, cause.NotKnown, "n1 delivered the later message 6, and never message 4"},
		"a power loss that a later message survived": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			later := r.enqueue(1.2, "n1", 1)
			r.inject(2, "power", "n1")(3)
			r.dequeue(4, "n1", later...)
		}, cause.NotKnown, ""},
		"a length limit, with faults in between": {func(r *queueRun) {
			for at := 1.0; at < 15; at += 7 {
				r.enqueue(at, "n1", 100)
				r.serve(at+1, "n1")
				r.inject(at+2, "kill", "n1")(at + 3)
			}
		}, cause.NotKnown, "200 messages were lost"},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, newQueueRun("n1"), "n1") })
	}
}

func TestLossesWhileConsumersAreOffline(t *testing.T) {
	offline := func(r *queueRun, from float64, during func()) {
		r.At(seconds(from)).Did(histories.NewNote(histories.NoteConsumersOffline))
		during()
		r.At(seconds(from + 3)).Did(histories.NewNote(histories.NoteConsumersOnline))
	}
	for name, c := range map[string]queueCase{
		"a length limit, twice": {func(r *queueRun) {
			for _, at := range []float64{1, 11} {
				var kept []int64
				offline(r, at, func() { kept = r.enqueue(at+0.5, "n1", 10); r.enqueue(at+1, "n1", 20) })
				r.dequeue(at+4, "n1", kept...)
				r.serve(at+5, "n1")
			}
		}, cause.ConsumerOffline, "40 messages were lost, 20 of them as follows: n1 acknowledged them, with no consumer connected, at 2.0 s, " +
			"and never delivered them; the consumers had disconnected at 1.0 s, and the queue kept 10 messages"},
		"one more loss with a consumer": {func(r *queueRun) {
			r.enqueue(0.7, "n1", 1)
			r.serve(0.8, "n1")
			offline(r, 1, func() { r.enqueue(2, "n1", 20) })
			r.serve(5, "n1")
		}, cause.ConsumerOffline, "1 has no proven cause"},
		"as many losses with a consumer": {func(r *queueRun) {
			offline(r, 1, func() { r.enqueue(2, "n1", 2) })
			r.serve(5, "n1")
			r.enqueue(6, "n1", 5)
			r.serve(7, "n1")
		}, cause.NotKnown, "2 of them were sent with no consumer connected"},
		"a length limit before a clean shutdown": {func(r *queueRun) {
			var kept []int64
			offline(r, 1, func() {
				kept = r.enqueue(1.2, "n1", 2)
				r.enqueue(1.5, "n1", 20)
				r.inject(2, "restart", "n1")(3)
				r.store(2.5, kept[0], true, "n1")
				r.store(2.5, kept[1], true, "n1")
			})
			r.dequeue(5, "n1", kept...)
		}, cause.ConsumerOffline, "20 messages were lost"},
		"a length limit before and after a kill": {func(r *queueRun) {
			var kept []int64
			offline(r, 1, func() {
				kept = r.enqueueStored(1.2, "n1", 2, true)
				r.enqueue(1.5, "n1", 20)
				r.inject(2, "kill", "n1")(3)
				r.enqueue(3.5, "n1", 20)
			})
			r.dequeue(5, "n1", kept...)
		}, cause.ConsumerOffline, "40 messages were lost"},
		"a recovery that skips stored messages": {func(r *queueRun) {
			var stored []int64
			offline(r, 1, func() { stored = r.enqueueStored(1.2, "n1", 20, true); r.inject(2, "kill", "n1")(3) })
			r.dequeue(5, "n1", stored[19])
		}, cause.NotKnown, "19 of them were sent with no consumer connected"},
		"a power loss while a scrambled backlog is delivered": {func(r *queueRun) {
			var backlog []int64
			offline(r, 1, func() { backlog = r.enqueue(1.5, "n1", 20); r.inject(2, "power", "n1")(3) })
			r.dequeue(4.1, "n1", backlog[19])
			r.dequeue(4.2, "n1", backlog[0])
			r.inject(4.3, "pause", "n1")(5.9)
			r.inject(6, "power", "n1")(7)
			r.serve(8, "n1")
		}, cause.NotKnown, "18 messages were lost"},
		"a power loss": {func(r *queueRun) {
			offline(r, 1, func() { r.enqueue(1.5, "n1", 2); r.inject(2, "power", "n1")(3) })
			r.serve(5, "n1")
		}, cause.NeverFlushed, "n1 acknowledged them, with no consumer connected, at 1.5 s, lost power at 2.0 s"},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, newQueueRun("n1"), "n1") })
	}
}

// The consumers disconnect when the load ends, unless they continue through a closing crash.
func TestConsumersStayConnectedUntilTheClosingCrash(t *testing.T) {
	r := newQueueRun("n1")
	r.dequeue(0.6, "n1", r.enqueue(0.5, "n1", 200)...)
	r.enqueue(1, "n1", 20)
	r.At(seconds(2)).Did(histories.NewLoadNote(histories.Load{}))
	r.serve(4, "n1")
	r.At(seconds(6)).ClosingCrash("n1")
	incidents := r.incidents(t, "n1")
	require.Len(t, incidents, 1)
	require.Equal(t, cause.NotKnown, incidents[0].Cause.Name, incidents[0].Cause.Text)
}

func TestLossesOfAReplicatedQueue(t *testing.T) {
	failOver := func(r *queueRun, fault string, nodes ...string) {
		r.inject(2, fault, nodes...)(3)
		r.serve(4, "n2")
	}
	for name, c := range map[string]queueCase{
		"a failover": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			failOver(r, "kill", "n1")
		}, cause.CutOff, "n1 acknowledged them at 1.0 s, was killed at 2.0 s, and n2 was elected without them by 4.0 s"},
		"a sampled failover of forwarded messages": {func(r *queueRun) {
			r.sample(0.7, "n1", 1)
			r.enqueue(1, "n2", 2)
			r.sample(1.5, "n1", 1)
			r.inject(2, "kill", "n1")(3)
			r.sample(3.5, "n2", 2)
			r.serve(4, "n2")
		}, cause.CutOff, "they were acknowledged at 1.0 s, n1 was killed at 2.0 s"},
		"a failover before another that keeps later messages": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			r.inject(2, "kill", "n1")(3)
			waiting := r.enqueue(4, "n2", 2)
			r.inject(5, "kill", "n2")(6)
			r.dequeue(8, "n1", append(waiting, r.enqueue(7, "n1", 1)...)...)
		}, cause.CutOff, "n2 was elected without them by 4.0 s"},
		"a deposed leader before the consumers disconnect": {func(r *queueRun) {
			r.sample(0.7, "n1", 1)
			heal := r.inject(2, "partition", "n1")
			r.sample(3, "n2", 2)
			r.serve(3.5, "n2")
			heal(5)
			r.enqueue(5.1, "n1", 11)
			r.At(seconds(6)).Did(histories.NewNote(histories.NoteConsumersOffline))
			r.At(seconds(9)).Did(histories.NewNote(histories.NoteConsumersOnline))
			r.serve(10, "n2")
		}, cause.NotKnown, "11 messages were lost"},
		"a wipe of the leader": {func(r *queueRun) {
			r.enqueue(1, "n1", 2)
			failOver(r, "wipe", "n1")
		}, cause.NeverCopied, "its disk was wiped at 2.0 s"},
		"a wipe of both": {func(r *queueRun) {
			r.store(1.1, r.enqueueStored(1, "n1", 1, true)[0], true, "n2")
			failOver(r, "wipe", "n1", "n2")
		}, cause.AllCopiesDestroyed, "the disks of n1 and n2 were wiped"},
		"a power loss of both": {func(r *queueRun) {
			r.store(1.1, r.enqueueStored(1, "n1", 1, false)[0], false, "n2")
			failOver(r, "power", "n1", "n2")
		}, cause.NeverFlushed, "n1 and n2 lost power at 2.0 s before it was flushed"},
		"a split brain that strands messages": {func(r *queueRun) {
			_, onSecond := r.splitBrain()
			r.dequeue(6, "n2", onSecond...)
		}, cause.SplitBrain, "4 messages were lost: after n1 was partitioned at 2.0 s, n1 acknowledged them from 3.0 s to 3.8 s, " +
			"and n2 also acted as the leader from 3.1 s on; the drain did not reach n1, which may still have them."},
		"a split brain whose loser deletes its messages": {func(r *queueRun) {
			onFirst, onSecond := r.splitBrain()
			for _, value := range onFirst {
				r.store(4, value, true, "n1")
			}
			r.disk = append(r.disk, disktrace.Record{Time: 55e8, Node: "n1", Kind: disktrace.KindTruncate, File: 1, Numbers: onFirst})
			r.dequeue(6, "n2", onSecond...)
		}, cause.SplitBrain, "n1 truncated them at 5.5 s; n2 went on without them"},
		"a split brain whose winner drops a message": {func(r *queueRun) {
			onFirst, onSecond := r.splitBrain()
			r.dequeue(6, "n2", slices.Concat(onFirst, onSecond[1:])...)
		}, cause.NotKnown, ""},
		"a split brain in which both deliver": {func(r *queueRun) {
			waiting := r.enqueue(1, "n1", 1)
			onFirst, onSecond := r.splitBrain()
			r.dequeue(5.1, "n1", slices.Concat(waiting, onFirst)...)
			r.dequeue(6, "n2", slices.Concat(waiting, onSecond)...)
		}, cause.SplitBrain, "n2 delivered it too"},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, newQueueRun("n1", "n2"), "n2") })
	}
}

func TestLossesOfAbandonedMessages(t *testing.T) {
	abandon := func(r *queueRun) {
		values := r.enqueue(1, "n1", 2)
		r.At(seconds(1.5))
		for _, value := range values {
			r.Dequeue(5).On("n1").Got(value)
			done := &r.History()[r.Len()-1]
			done.Type, done.Code = histories.Weak, histories.CodeAbandoned
		}
	}
	for name, c := range map[string]queueCase{
		"no fault": {abandon, cause.NotRedelivered,
			"2 messages were lost: n1 delivered them at 1.5 s; the consumer disconnected without acknowledging them, and no consumer received them again before the drain ended."},
		"a power loss that a later message survived": {func(r *queueRun) {
			abandon(r)
			later := r.enqueue(1.8, "n1", 1)
			r.inject(2, "power", "n1")(3)
			r.dequeue(4, "n1", later...)
		}, cause.NotRedelivered, "n1 delivered them at 1.5 s; the consumer"},
		"a wipe before the redelivery": {func(r *queueRun) {
			abandon(r)
			r.inject(2, "wipe", "n1")(3)
			r.serve(4, "n1")
		}, cause.NeverCopied, "its disk was wiped"},
		"a kill that may have lost them": {func(r *queueRun) {
			abandon(r)
			r.inject(2, "kill", "n1")(3)
			r.serve(4, "n1")
		}, cause.NotKnown, ""},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, newQueueRun("n1"), "n1") })
	}
}

func TestUndoneRemovalsNameTheirCrash(t *testing.T) {
	remove := func(r *queueRun, at float64) []int64 {
		values := r.enqueue(at, "n1", 2)
		r.dequeue(at+0.5, "n1", values...)
		return values
	}
	behindOthers := func(secondCrash string) func(*queueRun) {
		return func(r *queueRun) {
			removed, waiting := remove(r, 1), r.enqueue(1.8, "n1", 2)
			r.inject(2, "power", "n1")(3)
			r.dequeue(4, "n1", waiting...)
			r.inject(5, secondCrash, "n1")(6)
			r.dequeue(7, "n1", removed...)
		}
	}
	for name, c := range map[string]queueCase{
		"not the latest crash": {func(r *queueRun) {
			removed := remove(r, 1)
			r.inject(2, "power", "n1")(3)
			r.dequeue(4, "n1", removed...)
			r.inject(5, "kill", "n1")(6)
		}, cause.RemovalUndone, "2 messages were duplicated: n1 confirmed their removal at 1.5 s, and lost power at 2.0 s; n1 then delivered them again."},
		"not a crash that the removal survived": {func(r *queueRun) {
			removed := remove(r, 1)
			r.inject(2, "kill", "n1")(3)
			r.serve(4, "n1")
			r.inject(5, "power", "n1")(6)
			r.dequeue(7, "n1", removed...)
		}, cause.RemovalUndone, "at 1.5 s, and lost power at 5.0 s; n1 then"},
		"both crashes, if they waited behind others": {behindOthers("power"), cause.RemovalUndone, "lost power at 2.0 s, and lost power at 5.0 s; n1 then"},
		"not a power loss that dropped nothing":      {behindOthers("lossless power"), cause.RemovalUndone, "at 1.5 s, and lost power at 2.0 s; n1 then"},
		"never only a power loss that dropped nothing": {func(r *queueRun) {
			removed := remove(r, 1)
			r.inject(2, "power", "n1")(3)
			r.serve(4, "n1")
			r.inject(5, "lossless power", "n1")(6)
			r.dequeue(7, "n1", removed...)
		}, cause.RemovalUndone, "lost power at 2.0 s, and lost power at 5.0 s; n1 then"},
		"a failover": {func(r *queueRun) {
			removed := remove(r, 1)
			r.inject(2, "kill", "n1")(3)
			r.dequeue(4.5, "n2", append(removed, r.enqueue(4, "n2", 1)...)...)
		}, cause.RemovalUndone, "was killed at 2.0 s, and n2 took over by 4.0 s; n2 then delivered them again"},
		"no crash in between": {func(r *queueRun) {
			r.inject(0.8, "kill", "n1")(0.9)
			r.dequeue(2, "n1", remove(r, 1)...)
		}, cause.NotKnown, ""},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, newQueueRun("n1", "n2"), "n1") })
	}
}

func TestASplitBrainExplainsTheLossesOfALog(t *testing.T) {
	r := &raftRun{Builder: histtest.New(), isLog: true}
	r.Did(histories.NewNote(histories.NoteRejectedWrite, "n2"))
	r.Send(1, 0, 1).On("n1").OK(0)
	r.Send(2, 0, 2).On("n1").OK(1)
	heal := r.inject(2, "partition", "n1")
	for i := range int64(3) {
		r.At(seconds(3+0.2*float64(i))).Send(1, 0, 10+i).On("n1").OK(2 + i)
		r.At(seconds(3.1+0.2*float64(i))).Send(2, 0, 20+i).On("n2").OK(2 + i)
	}
	heal(5)
	r.written = []int64{1, 2, 20, 21, 22}
	analysis := r.analyze(t, 22)
	require.Equal(t, cause.SplitBrain, analysis.Incidents[0].Cause.Name, analysis.Incidents[0].Cause.Text)
	require.Contains(t, analysis.Incidents[0].Cause.Text, "3 messages were lost: after n1 was partitioned at 2.0 s, n1 acknowledged them")
	require.NotEqual(t, cause.SplitBrain, analysis.ByEvent.Incidents[0].Cause.Name, "released group IDs lack it")
}
