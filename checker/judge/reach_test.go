package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// drill builds a history of one partition on n1, n2 and n3, in which time can pass.
type drill struct {
	book
	pauses    map[int]time.Duration // before the op with that index
	faults    int
	retention contract.Retention
}

func newDrill() *drill {
	d := &drill{pauses: make(map[int]time.Duration)}
	d.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3", "led by n1 at epoch 1")
	return d
}

func (d *drill) wait() *drill {
	d.pauses[len(d.h)] += 3 * time.Second
	return d
}

// ack has a node acknowledge values at consecutive offsets.
func (d *drill) ack(node string, offset int64, values ...int64) *drill {
	for i, v := range values {
		d.op(histories.OK, int(v), histories.Send, func(op *histories.Op) { op.Node, op.Value, op.Offset = node, v, offset+int64(i) })
	}
	return d
}

// serve adds a read from offset 0. The value 0 stands for a hole.
func (d *drill) serve(f, node string, values ...int64) *drill {
	d.op(histories.OK, 1000, f, func(op *histories.Op) {
		op.Node, op.HW = node, int64(len(values))
		for i, v := range values {
			if v != 0 {
				op.Msgs = append(op.Msgs, histories.Message{Offset: int64(i), Value: v})
			}
		}
	})
	return d
}

func (d *drill) fault(name, node string, e histories.Event) *drill {
	d.faults++
	e.Strike = d.faults
	d.add(histories.NewInject(name, e, node))
	heal := histories.NewHeal(name, d.faults, node)
	heal.Event.Dropped = e.Dropped
	d.wait().add(heal)
	return d
}

func (d *drill) kill(node string) *drill {
	return d.fault("kill", node, histories.Event{Harm: histories.HarmNone})
}

// see adds an observation with the log ends of n1, n2 and so on.
func (d *drill) see(leader string, epoch int64, ends ...int64) *drill {
	o := histories.Observation{Leader: leader, Epoch: &epoch, Replicas: []string{"n1", "n2", "n3"}}
	for i, end := range ends {
		o.Logs = append(o.Logs, histories.ReplicaLog{Node: o.Replicas[i], End: end, Epoch: &epoch})
	}
	d.add(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
	return d
}

// sample returns the observation that was just added.
func (d *drill) sample() *histories.Observation { return &d.h[len(d.h)-1].Event.Observations[0] }

func (d *drill) end(leader string, values ...int64) *drill {
	d.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	d.nemesis(histories.Note, histories.NoteLeader, leader, "")
	return d.serve(histories.Final, leader, values...)
}

// judge judges the history under a guarantee that permits a loss around each fault.
func (d *drill) judge(m contract.Mechanism, assumed ...string) judge.Judgement {
	now := int64(0)
	for i := range d.h {
		now += int64(time.Millisecond + d.pauses[i])
		d.h[i].Time = now
		if e := d.h[i].Event; e != nil && e.Observations != nil {
			e.Observations[0].Asked, e.Observations[0].Answered = now, now
		}
	}
	rule := func(f contract.Facts) []contract.Permit {
		return contract.Through(m, contract.Permits(checker.LostWrite, "a fault", f.StrikeSpans()), "unsafe")
	}
	guarantee := contract.Promise{Permitted: rule, Assumed: assumed, Retention: d.retention, Resends: true}
	return judged(judge.Input{History: d.h, NoScans: true, Promise: guarantee}, delivery.New())
}

func worstLoss(t *testing.T, j judge.Judgement) judge.AnomalySummary {
	t.Helper()
	for _, a := range j.Anomalies {
		if a.Class == checker.LostWrite {
			return a
		}
	}
	require.FailNow(t, "no message was lost")
	return judge.AnomalySummary{}
}

// twoSent begins a drill with the messages 1 and 2.
func twoSent() *drill { return newDrill().see("n1", 1).ack("n1", 0, 1, 2) }

// failover has n2 take over with message 1 alone.
func (d *drill) failover() *drill { return d.kill("n1").see("n2", 2).end("n2", 1) }

func TestExemptionsCoverOnlyWhatTheyReach(t *testing.T) {
	power := func(e histories.Event) *drill {
		e.Harm = histories.HarmUnsynced
		return twoSent().fault("power", "n1", e).end("n1", 1)
	}
	flushed := func(n int64) *drill {
		return power(histories.Event{Held: []histories.Held{{Node: "n1", Flushed: n, End: 2}}})
	}
	dropped := func(part int32) *drill {
		files := []histories.DroppedFile{{Node: "n1", Bytes: 9, Parts: []int32{part}}}
		return power(histories.Event{Dropped: &histories.Dropped{Nodes: []string{"n1"}, Files: files}})
	}
	startsAt := func(start int64) *drill {
		d := twoSent().kill("n1").see("n2", 2)
		d.sample().Terms = []histories.TermStart{{Epoch: 2, Start: start}}
		return d.end("n2", 1)
	}
	shortLog := func(atLeast bool) *drill {
		d := twoSent().wait().see("n1", 1, 1)
		d.sample().Logs[0].AtLeast = atLeast
		return d.failover()
	}
	polled := func() *drill { return twoSent().serve(histories.Poll, "n2", 1, 2) }
	three := func() *drill { return twoSent().ack("n1", 2, 3) }
	headless := twoSent().kill("n1").end("n2", 0, 2)
	headless.h[len(headless.h)-1].Start, headless.retention = 1, contract.Retention{Removes: true, Bytes: -1, Age: time.Hour}
	const early, held = "lost before the fault", "every possible later leader"
	for name, c := range map[string]struct {
		mechanism contract.Mechanism
		why       string
		bad, good *drill
	}{
		"reused offset": {contract.Corruption, early,
			twoSent().ack("n1", 1, 3).kill("n1").end("n2", 1, 3), twoSent().kill("n1").ack("n2", 1, 3).end("n2", 1, 3)},
		"skipping poll": {contract.Corruption, early,
			three().serve(histories.Poll, "n1", 1, 0, 3).kill("n1").end("n2", 1, 0, 3), three().kill("n1").end("n2", 1, 0, 3)},
		"short log": {contract.Failover, early, shortLog(false), shortLog(true)},
		"hole":      {contract.LostDisk, "same term survived", three().kill("n1").end("n2", 1, 0, 3), three().failover()},
		"new leader's own": {contract.Failover, "still the leader",
			twoSent().kill("n1").ack("n2", 2, 3).end("n2", 1, 2), twoSent().kill("n1").ack("n2", 2, 3).kill("n2").end("n2", 1, 2)},
		"replicated": {contract.UncleanElection, held,
			twoSent().see("n1", 1, 2, 2, 1).failover(), twoSent().see("n1", 1, 2, 1, 2).failover()},
		"unobserved term": {contract.Failover, held, polled().failover(), polled().kill("n1").see("n2", 3).end("n2", 1)},
		"holder wiped": {contract.Failover, held,
			polled().kill("n2").failover(), polled().fault("wipe", "n2", histories.Event{Harm: histories.HarmDisk}).failover()},
		"log start":       {contract.Failover, "its head", headless, twoSent().failover()},
		"term start":      {contract.Failover, held, startsAt(2), startsAt(1)},
		"flushed":         {contract.UnflushedData, "flushed before the power loss", flushed(2), flushed(1)},
		"nothing dropped": {contract.UnflushedData, "flushed before the power loss", dropped(1), dropped(0)},
	} {
		t.Run(name, func(t *testing.T) {
			bad, good := worstLoss(t, c.bad.judge(c.mechanism)), worstLoss(t, c.good.judge(c.mechanism))
			require.False(t, bad.Permitted)
			require.Contains(t, bad.Explanation, c.why)
			require.True(t, good.Permitted, good.Explanation)
			require.True(t, worstLoss(t, c.bad.judge("")).Permitted, "a permit without a mechanism covers its whole time")
		})
	}
}

func TestAssumedSettingsPermitNothing(t *testing.T) {
	d := twoSent().failover()
	require.Equal(t, judge.ExitPermitted, d.judge(contract.Failover, "other").Exit)
	j := d.judge(contract.Failover, "unsafe")
	require.Equal(t, judge.ExitUnknown, j.Exit)
	require.Contains(t, j.Unknown[0], "--set unsafe=")
	require.EqualValues(t, 1, j.Strength.LostInDoubt)
}

func TestPowerLossThatDroppedNothingReachesNoQueue(t *testing.T) {
	for protected, files := range [][]histories.DroppedFile{{{Node: "n1", Bytes: 9}}, nil} {
		d, dropped := newDrill(), &histories.Dropped{Nodes: []string{"n1"}, Files: files}
		d.op(histories.OK, 1, histories.Enqueue, func(op *histories.Op) { op.Value = 1 })
		d.fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced, Dropped: dropped})
		d.op(histories.OK, 1, histories.Dequeue, func(*histories.Op) {})
		guarantee := contract.Promise{Permitted: contract.OneCopy(contract.Cached).Through(contract.UnflushedData)}
		lost := says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{anomaly(checker.LostWrite, []int64{1}, nil)}}
		j := judged(judge.Input{History: d.h, Promise: guarantee}, lost)
		require.Equal(t, files != nil, worstLoss(t, j).Permitted)
		require.EqualValues(t, protected, j.Strength.Protected)
	}
}

func TestDroppedBytesBoundALoss(t *testing.T) {
	for bytes, want := range map[int64]int{30: judge.ExitUnknown, 300: judge.ExitPermitted} {
		dropped := &histories.Dropped{Nodes: []string{"n1"}, Files: []histories.DroppedFile{{Node: "n1", Bytes: bytes}}}
		d := twoSent().ack("n1", 2, 3, 4, 5).fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced, Dropped: dropped})
		j := d.end("n1").judge(contract.UnflushedData)
		require.Equal(t, want, j.Exit, j.Unknown)
		require.Zero(t, j.Strength.Protected)
	}
}

func TestUnflushedReplica(t *testing.T) {
	power := func(d *drill, part int32, bytes int64) *drill {
		files := []histories.DroppedFile{{Node: "n1", Bytes: bytes, Parts: []int32{part}}}
		dropped := &histories.Dropped{Nodes: []string{"n1"}, Files: files}
		return d.fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced, Dropped: dropped})
	}
	four := func() *drill { return twoSent().ack("n1", 2, 3, 4) }
	for name, c := range map[string]struct {
		*drill
		exit int
	}{
		"dropped":           {power(four(), 0, 300), judge.ExitPermitted},
		"not measured":      {four().fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced}), judge.ExitPermitted},
		"other partition":   {power(four(), 1, 300), judge.ExitInvalid},
		"second power loss": {power(power(four(), 1, 300), 0, 300), judge.ExitPermitted},
		"before the tail":   {power(four(), 0, 30), judge.ExitUnknown},
		"intact majority":   {power(four().see("n1", 1, 4, 4, 4), 0, 300), judge.ExitUnknown},
		"intact minority":   {power(four().see("n1", 1, 4, 4, 1), 0, 300), judge.ExitPermitted},
		"sent later":        {power(newDrill().ack("n1", 0, 1), 0, 1).ack("n2", 1, 2, 3, 4), judge.ExitPermitted},
	} {
		t.Run(name, func(t *testing.T) {
			j := c.end("n1", 1, 0, 3, 4).judge(contract.UnflushedReplica)
			loss := worstLoss(t, j)
			require.Equal(t, c.exit != judge.ExitInvalid, loss.Permitted, loss.Explanation)
			require.Equal(t, c.exit == judge.ExitUnknown, loss.Doubtful, loss.Explanation)
			require.Equal(t, c.exit == judge.ExitInvalid, j.Strength.Protected == 4)
		})
	}
}

func TestStrengthTellsRetentionFromLoss(t *testing.T) {
	for age, want := range map[time.Duration]judge.Strength{
		time.Millisecond: {Acknowledged: 2, Protected: 1, Removed: 1},
		time.Hour:        {Acknowledged: 2, Protected: 2},
	} {
		d := twoSent().wait().end("n1", 0, 2)
		d.h[len(d.h)-1].Start, d.retention = 1, contract.Retention{Removes: true, Bytes: -1, Age: age}
		require.Equal(t, want, d.judge(contract.Failover).Strength, age)
	}
}

func TestStrength(t *testing.T) {
	// Only message 2 was the unreplicated tail.
	j := twoSent().see("n1", 1, 2, 1, 1).kill("n1").ack("n2", 2, 3, 4).end("n2", 1, 2, 3, 4).judge(contract.Failover)
	require.Equal(t, judge.Strength{Acknowledged: 4, Protected: 3}, j.Strength)
	var s judge.Summary
	j.Fill(&s)
	require.InDelta(t, 0.75, *s.Protected, 0)
	require.Equal(t, judge.Strength{Acknowledged: 2, Unread: 2}, twoSent().judge(contract.Failover).Strength)

	for write, read := range map[string]string{histories.Enqueue: histories.Dequeue, histories.Put: histories.Get} {
		b := &book{}
		for i, f := range []string{write, write, read} {
			b.op(histories.OK, 1, f, func(op *histories.Op) { op.Value = int64(i % 2) })
		}
		in := judge.Input{History: b.h}
		require.Equal(t, judge.Strength{Acknowledged: 2, Protected: 1, Unread: 1}, judged(in, fine).Strength, write)
		require.Zero(t, judged(in, undecided).Strength.Protected, write)
		in.Promise.Permitted = contract.Doubtful(contract.Anytime("unspecified", checker.LostWrite))
		require.Zero(t, judged(in, fine).Strength.Protected, write)
	}
}

// A client can see a reused offset just before the next survey records the outage that caused it.
func TestADetectedFaultMayHaveBegunShortlyBefore(t *testing.T) {
	detected := histories.Event{Harm: histories.HarmNone, Traits: histories.Unclassified}
	reused := func() *drill { return twoSent().ack("n2", 1, 3) }
	for name, c := range map[string]struct {
		*drill
		allowed bool
	}{
		"detected just after": {reused().fault("outage", "n1", detected), true},
		"detected much later": {reused().wait().wait().wait().fault("outage", "n1", detected), false},
		"injected just after": {reused().kill("n1"), false},
	} {
		allowed := make(map[checker.Class]bool)
		for _, a := range c.end("n2", 1, 3).judge(contract.Failover).Anomalies {
			allowed[a.Class] = a.Permitted
		}
		require.Equal(t, map[checker.Class]bool{checker.LostWrite: c.allowed, checker.InconsistentOffsets: c.allowed}, allowed, name)
	}
}
