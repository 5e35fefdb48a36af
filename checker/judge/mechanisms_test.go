package judge_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// lossScenario builds a history of one partition on n1, n2 and n3, with optional pauses between
// ops.
type lossScenario struct {
	historyBuilder
	pauses    map[int]time.Duration // before the op with that index
	faults    int
	retention contract.Retention
}

func newLossScenario() *lossScenario {
	sc := &lossScenario{pauses: make(map[int]time.Duration)}
	sc.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3", "led by n1 at epoch 1")
	return sc
}

func (sc *lossScenario) wait() *lossScenario {
	sc.pauses[len(sc.h)] += 3 * time.Second
	return sc
}

// ack adds sends that a node acknowledges at consecutive offsets.
func (sc *lossScenario) ack(node string, offset int64, values ...int64) *lossScenario {
	for i, v := range values {
		sc.op(histories.OK, int(v), histories.Send, func(op *histories.Op) { op.Node, op.Value, op.Offset = node, v, offset+int64(i) })
	}
	return sc
}

// serve adds a read from offset 0. The value 0 stands for a hole.
func (sc *lossScenario) serve(f, node string, values ...int64) *lossScenario {
	sc.op(histories.OK, 1000, f, func(op *histories.Op) {
		op.Node, op.HW = node, int64(len(values))
		for i, v := range values {
			if v != 0 {
				op.Msgs = append(op.Msgs, histories.Message{Offset: int64(i), Value: v})
			}
		}
	})
	return sc
}

func (sc *lossScenario) fault(name, node string, e histories.Event) *lossScenario {
	sc.faults++
	e.Strike = sc.faults
	sc.add(histories.NewInject(name, e, node))
	heal := histories.NewHeal(name, sc.faults, node)
	heal.Event.Dropped = e.Dropped
	sc.wait().add(heal)
	return sc
}

func (sc *lossScenario) kill(node string) *lossScenario {
	return sc.fault("kill", node, histories.Event{Harm: histories.HarmNone})
}

// observe adds an observation with the log end offsets of n1, n2 and so on.
func (sc *lossScenario) observe(leader string, epoch int64, logEndOffsets ...int64) *lossScenario {
	o := histories.Observation{Leader: leader, Epoch: &epoch, Replicas: []string{"n1", "n2", "n3"}}
	for i, end := range logEndOffsets {
		o.Logs = append(o.Logs, histories.ReplicaLog{Node: o.Replicas[i], End: end, Epoch: &epoch})
	}
	sc.add(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
	return sc
}

func (sc *lossScenario) lastObservation() *histories.Observation {
	return &sc.h[len(sc.h)-1].Event.Observations[0]
}

func (sc *lossScenario) finish(leader string, values ...int64) *lossScenario {
	sc.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	sc.nemesis(histories.Note, histories.NoteLeader, leader, "")
	return sc.serve(histories.Final, leader, values...)
}

// judge checks the history against a guarantee that allows a loss around each fault.
func (sc *lossScenario) judge(m contract.Mechanism, assumed ...string) judge.Judgement {
	rule := func(f contract.Facts) []contract.Permit {
		return contract.Through(m, contract.Permits(checker.LostWrite, "a fault", f.StrikeSpans()), "unsafe")
	}
	return sc.judgeBy(contract.Promise{Permitted: rule, Assumed: assumed, Retention: sc.retention, Resends: true})
}

func (sc *lossScenario) judgeBy(guarantee contract.Promise) judge.Judgement {
	now := int64(0)
	for i := range sc.h {
		now += int64(time.Millisecond + sc.pauses[i])
		sc.h[i].Time = now
		if e := sc.h[i].Event; e != nil && e.Observations != nil {
			e.Observations[0].Asked, e.Observations[0].Answered = now, now
		}
	}
	return ignoringCoverage(judgeWith(judge.Input{History: sc.h, NoScans: true, Promise: guarantee}, delivery.New()))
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

// afterTwoSends returns a scenario in which n1 has acknowledged messages 1 and 2.
func afterTwoSends() *lossScenario { return newLossScenario().observe("n1", 1).ack("n1", 0, 1, 2) }

// failover kills n1, and ends with n2 as the leader of a log that has only message 1.
func (sc *lossScenario) failover() *lossScenario {
	return sc.kill("n1").observe("n2", 2).finish("n2", 1)
}

func TestExemptionsAreLimitedToTheirMechanism(t *testing.T) {
	power := func(e histories.Event) *lossScenario {
		e.Harm = histories.HarmUnsynced
		return afterTwoSends().fault("power", "n1", e).finish("n1", 1)
	}
	flushed := func(n int64) *lossScenario {
		return power(histories.Event{Held: []histories.Held{{Node: "n1", Flushed: n, End: 2}}})
	}
	dropped := func(part int32) *lossScenario {
		files := []histories.DroppedFile{{Node: "n1", Bytes: 9, Parts: []int32{part}}}
		return power(histories.Event{Dropped: &histories.Dropped{Nodes: []string{"n1"}, Files: files}})
	}
	startsAt := func(start int64) *lossScenario {
		sc := afterTwoSends().kill("n1").observe("n2", 2)
		sc.lastObservation().Terms = []histories.TermStart{{Epoch: 2, Start: start}}
		return sc.finish("n2", 1)
	}
	shortLog := func(atLeast bool) *lossScenario {
		sc := afterTwoSends().wait().observe("n1", 1, 1)
		sc.lastObservation().Logs[0].AtLeast = atLeast
		return sc.failover()
	}
	polled := func() *lossScenario { return afterTwoSends().serve(histories.Poll, "n2", 1, 2) }
	afterThreeSends := func() *lossScenario { return afterTwoSends().ack("n1", 2, 3) }
	lostHead := afterTwoSends().kill("n1").finish("n2", 0, 2)
	lostHead.h[len(lostHead.h)-1].Start, lostHead.retention = 1, contract.Retention{Removes: true, Bytes: -1, Age: time.Hour}
	const early, held = "lost before the fault", "every possible later leader"
	for name, c := range map[string]struct {
		mechanism          contract.Mechanism
		wantReason         string
		forbidden, allowed *lossScenario
	}{
		"reused offset": {contract.Corruption, early,
			afterTwoSends().ack("n1", 1, 3).kill("n1").finish("n2", 1, 3), afterTwoSends().kill("n1").ack("n2", 1, 3).finish("n2", 1, 3)},
		"skipping poll": {contract.Corruption, early,
			afterThreeSends().serve(histories.Poll, "n1", 1, 0, 3).kill("n1").finish("n2", 1, 0, 3), afterThreeSends().kill("n1").finish("n2", 1, 0, 3)},
		"short log": {contract.Failover, early, shortLog(false), shortLog(true)},
		"hole":      {contract.LostDisk, "same term survived", afterThreeSends().kill("n1").finish("n2", 1, 0, 3), afterThreeSends().failover()},
		"new leader's own": {contract.Failover, "still the leader",
			afterTwoSends().kill("n1").ack("n2", 2, 3).finish("n2", 1, 2), afterTwoSends().kill("n1").ack("n2", 2, 3).kill("n2").finish("n2", 1, 2)},
		"replicated": {contract.UncleanElection, held,
			afterTwoSends().observe("n1", 1, 2, 2, 1).failover(), afterTwoSends().observe("n1", 1, 2, 1, 2).failover()},
		"unobserved term": {contract.Failover, held, polled().failover(), polled().kill("n1").observe("n2", 3).finish("n2", 1)},
		"holder wiped": {contract.Failover, held,
			polled().kill("n2").failover(), polled().fault("wipe", "n2", histories.Event{Harm: histories.HarmDisk}).failover()},
		"log start":       {contract.Failover, "its head", lostHead, afterTwoSends().failover()},
		"term start":      {contract.Failover, held, startsAt(2), startsAt(1)},
		"flushed":         {contract.UnflushedData, "flushed before the power loss", flushed(2), flushed(1)},
		"nothing dropped": {contract.UnflushedData, "flushed before the power loss", dropped(1), dropped(0)},
	} {
		t.Run(name, func(t *testing.T) {
			forbidden, allowed := worstLoss(t, c.forbidden.judge(c.mechanism)), worstLoss(t, c.allowed.judge(c.mechanism))
			require.False(t, forbidden.Permitted)
			require.Contains(t, forbidden.Explanation, c.wantReason)
			require.True(t, allowed.Permitted, allowed.Explanation)
			require.True(t, worstLoss(t, c.forbidden.judge("")).Permitted, "a permit without a mechanism covers its whole period")
		})
	}
}

// n1 acknowledges two concurrent sends in the opposite order of their offsets, and continues its log after a power loss.
func TestSurvivorAfterATruncationIsNotOfTheLostTerm(t *testing.T) {
	restarted := func(higherOffset int64, following ...int64) *lossScenario {
		sc := newLossScenario().observe("n1", 1).ack("n1", 0, 1, 2)
		first := len(sc.h)
		sc.ack("n1", higherOffset, 4).ack("n1", higherOffset+1, following...).ack("n1", 2, 3)
		request := len(sc.h) - 2 // of message 3, which was sent before the others
		sc.h = slices.Concat(sc.h[:first], sc.h[request:request+1], sc.h[first:request], sc.h[request+1:])
		for i := range sc.h {
			sc.h[i].Index = int64(i)
		}
		sc.fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced})
		clear(sc.pauses) // the node restarts at once
		return sc
	}
	tail := worstLoss(t, restarted(3).ack("n1", 3, 5).finish("n1", 1, 2, 3, 5).judge(contract.UnflushedData))
	require.True(t, tail.Permitted, tail.Explanation)
	for name, sc := range map[string]*lossScenario{
		"a survivor from before the fault": restarted(3, 6).ack("n1", 3, 5).finish("n1", 1, 2, 3, 5, 6),
		"a hole below them":                restarted(3).ack("n1", 4, 5).finish("n1", 1, 0, 3, 4, 5),
		"a hole at the higher offset":      restarted(4).ack("n1", 3, 5).ack("n1", 5, 6).finish("n1", 1, 2, 3, 5, 0, 6),
	} {
		require.Contains(t, worstLoss(t, sc.judge(contract.UnflushedData)).Explanation, "same term survived", name)
	}
}

// Message 2 is sent before the election, and n2 acknowledges it and two more. The one in the middle is missing.
func TestSendFromBeforeAnElectionExcusesNoLossInTheNewEpoch(t *testing.T) {
	lossAfter := func(epoch, start int64) judge.AnomalySummary {
		sc := newLossScenario().observe("n1", 1).ack("n1", 0, 1)
		first := len(sc.h)
		sc.kill("n1").ack("n2", 1, 2)
		request := len(sc.h) - 2
		sc.h = slices.Concat(sc.h[:first], sc.h[request:request+1], sc.h[first:request], sc.h[request+1:])
		for i := range sc.h {
			sc.h[i].Index = int64(i)
		}
		sc.ack("n2", 2, 3).kill("n3").ack("n2", 3, 4).observe("n2", epoch)
		sc.lastObservation().Terms = []histories.TermStart{{Epoch: epoch, Start: start}}
		return worstLoss(t, sc.finish("n2", 1, 2, 0, 4).judge(contract.UncleanElection))
	}
	require.Contains(t, lossAfter(2, 1).Explanation, "no leader change or truncation was observed")
	reelected := lossAfter(4, 3)
	require.True(t, reelected.Permitted, reelected.Explanation)
	require.NotContains(t, reelected.Explanation, "no leader change")
}

func TestAssumedSettingsPermitNothing(t *testing.T) {
	sc := afterTwoSends().failover()
	require.Equal(t, judge.ExitPermitted, sc.judge(contract.Failover, "other").Exit)
	j := sc.judge(contract.Failover, "unsafe")
	require.Equal(t, judge.ExitUnknown, j.Exit)
	require.Contains(t, j.Unknown[0], "--set unsafe=")
	require.EqualValues(t, 1, j.Strength.LostInDoubt)
}

func TestPowerLossThatDroppedNothingAllowsNoQueueLoss(t *testing.T) {
	for protected, files := range [][]histories.DroppedFile{{{Node: "n1", Bytes: 9}}, nil} {
		sc, dropped := newLossScenario(), &histories.Dropped{Nodes: []string{"n1"}, Files: files}
		sc.op(histories.OK, 1, histories.Enqueue, func(op *histories.Op) { op.Value = 1 })
		sc.fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced, Dropped: dropped})
		sc.op(histories.OK, 1, histories.Dequeue, func(*histories.Op) {})
		guarantee := contract.Promise{Permitted: contract.OneCopy(contract.Cached).Through(contract.UnflushedData)}
		lost := stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{newAnomaly(checker.LostWrite, []int64{1}, nil)}}
		j := judgeWith(judge.Input{History: sc.h, Promise: guarantee}, lost)
		require.Equal(t, files != nil, worstLoss(t, j).Permitted)
		require.EqualValues(t, protected, j.Strength.Protected)
	}
}

func TestDroppedBytesBoundALoss(t *testing.T) {
	for bytes, want := range map[int64]int{30: judge.ExitUnknown, 300: judge.ExitPermitted} {
		dropped := &histories.Dropped{Nodes: []string{"n1"}, Files: []histories.DroppedFile{{Node: "n1", Bytes: bytes}}}
		sc := afterTwoSends().ack("n1", 2, 3, 4, 5).fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced, Dropped: dropped})
		j := sc.finish("n1").judge(contract.UnflushedData)
		require.Equal(t, want, j.Exit, j.Unknown)
		require.Zero(t, j.Strength.Protected)
	}
}

func TestUnflushedReplica(t *testing.T) {
	power := func(sc *lossScenario, part int32, bytes int64) *lossScenario {
		files := []histories.DroppedFile{{Node: "n1", Bytes: bytes, Parts: []int32{part}}}
		dropped := &histories.Dropped{Nodes: []string{"n1"}, Files: files}
		return sc.fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced, Dropped: dropped})
	}
	afterFourSends := func() *lossScenario { return afterTwoSends().ack("n1", 2, 3, 4) }
	for name, c := range map[string]struct {
		*lossScenario
		exit int
	}{
		"dropped":           {power(afterFourSends(), 0, 300), judge.ExitPermitted},
		"not measured":      {afterFourSends().fault("power", "n1", histories.Event{Harm: histories.HarmUnsynced}), judge.ExitPermitted},
		"other partition":   {power(afterFourSends(), 1, 300), judge.ExitInvalid},
		"second power loss": {power(power(afterFourSends(), 1, 300), 0, 300), judge.ExitPermitted},
		"before the tail":   {power(afterFourSends(), 0, 30), judge.ExitUnknown},
		"intact majority":   {power(afterFourSends().observe("n1", 1, 4, 4, 4), 0, 300), judge.ExitUnknown},
		"intact minority":   {power(afterFourSends().observe("n1", 1, 4, 4, 1), 0, 300), judge.ExitPermitted},
		"sent later":        {power(newLossScenario().ack("n1", 0, 1), 0, 1).ack("n2", 1, 2, 3, 4), judge.ExitPermitted},
	} {
		t.Run(name, func(t *testing.T) {
			j := c.finish("n1", 1, 0, 3, 4).judge(contract.UnflushedReplica)
			loss := worstLoss(t, j)
			require.Equal(t, c.exit != judge.ExitInvalid, loss.Permitted, loss.Explanation)
			require.Equal(t, c.exit == judge.ExitUnknown, loss.Doubtful, loss.Explanation)
			require.Equal(t, c.exit == judge.ExitInvalid, j.Strength.Protected == 4)
		})
	}
}

func TestStrengthDistinguishesRetentionFromLoss(t *testing.T) {
	for age, want := range map[time.Duration]judge.Strength{
		time.Millisecond: {Acknowledged: 2, Protected: 1, Removed: 1},
		time.Hour:        {Acknowledged: 2, Protected: 2},
	} {
		sc := afterTwoSends().wait().finish("n1", 0, 2)
		sc.h[len(sc.h)-1].Start, sc.retention = 1, contract.Retention{Removes: true, Bytes: -1, Age: age}
		require.Equal(t, want, sc.judge(contract.Failover).Strength, age)
	}
}

func TestStrength(t *testing.T) {
	// Only message 2 was the unreplicated tail.
	j := afterTwoSends().observe("n1", 1, 2, 1, 1).kill("n1").ack("n2", 2, 3, 4).finish("n2", 1, 2, 3, 4).judge(contract.Failover)
	require.Equal(t, judge.Strength{Acknowledged: 4, Protected: 3}, j.Strength)
	var s judge.Summary
	j.Fill(&s)
	require.InDelta(t, 0.75, *s.Protected, 0)
	require.Equal(t, judge.Strength{Acknowledged: 2, Unread: 2}, afterTwoSends().judge(contract.Failover).Strength)

	for write, read := range map[string]string{histories.Enqueue: histories.Dequeue, histories.Put: histories.Get} {
		b := &historyBuilder{}
		for i, f := range []string{write, write, read} {
			b.op(histories.OK, 1, f, func(op *histories.Op) { op.Value = int64(i % 2) })
		}
		in := judge.Input{History: b.h}
		require.Equal(t, judge.Strength{Acknowledged: 2, Protected: 1, Unread: 1}, judgeWith(in, reportsValid).Strength, write)
		require.Zero(t, judgeWith(in, reportsUnknown).Strength.Protected, write)
		in.Promise.Permitted = contract.Doubtful(contract.Anytime("unspecified", checker.LostWrite))
		require.Zero(t, judgeWith(in, reportsValid).Strength.Protected, write)
	}
}

// A client can see a reused offset just before the next cluster sample records the outage that
// caused it.
func TestADetectedFaultMayHaveBegunShortlyBefore(t *testing.T) {
	detected := histories.Event{Harm: histories.HarmNone, Traits: histories.Unclassified}
	reused := func() *lossScenario { return afterTwoSends().ack("n2", 1, 3) }
	for name, c := range map[string]struct {
		*lossScenario
		allowed bool
	}{
		"detected just after": {reused().fault("outage", "n1", detected), true},
		"detected much later": {reused().wait().wait().wait().fault("outage", "n1", detected), false},
		"injected just after": {reused().kill("n1"), false},
	} {
		allowed := make(map[checker.Class]bool)
		for _, a := range c.finish("n2", 1, 3).judge(contract.Failover).Anomalies {
			allowed[a.Class] = a.Permitted
		}
		require.Equal(t, map[checker.Class]bool{checker.LostWrite: c.allowed, checker.InconsistentOffsets: c.allowed}, allowed, name)
	}
}
