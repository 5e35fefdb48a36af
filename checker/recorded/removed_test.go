package recorded

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// Each case lists responses, two seconds apart unless they are concurrent. All offsets are then removed.
func TestLossesBelowLogStart(t *testing.T) {
	type response struct {
		f, node       string
		offset, value int64
	}
	const ack, poll = histories.Send, histories.Poll
	// n1 continues either its own old log, or n2's.
	reelection := []response{{ack, "n1", 0, 10}, {ack, "n1", 1, 11}, {ack, "n2", 0, 20}, {ack, "n2", 1, 21}, {ack, "n2", 2, 22}, {ack, "n1", 2, 32}}
	for name, c := range map[string]struct {
		responses      []response
		isConcurrent   bool
		lost, doubtful []int64
	}{
		"one leader": {responses: []response{{ack, "n1", 0, 10}, {ack, "n1", 1, 11}}},
		"failover": {
			responses: []response{{ack, "n1", 0, 10}, {ack, "n1", 1, 11}, {ack, "n2", 1, 21}},
			lost:      []int64{11},
		},
		"a deposed leader acknowledges last": {
			responses:    []response{{ack, "n1", 0, 10}, {ack, "n2", 1, 21}, {ack, "n1", 1, 11}, {ack, "n2", 2, 22}},
			isConcurrent: true, lost: []int64{11},
		},
		"the old log is restored": {
			responses: []response{{ack, "n1", 0, 10}, {ack, "n1", 1, 11}, {ack, "n2", 0, 20}, {ack, "n1", 2, 12}},
			lost:      []int64{20},
		},
		"a send is mistaken for a retry": {
			responses: []response{{ack, "n1", 0, 10}, {ack, "n1", 1, 11}, {ack, "n1", 0, 12}, {ack, "n1", 2, 13}},
			lost:      []int64{12},
		},
		"a marker may have taken an offset": {
			responses: []response{{ack, "n1", 0, 10}, {ack, "n1", 1, 11}, {ack, "n2", 0, 20}, {ack, "n2", 2, 22}},
			lost:      []int64{10}, doubtful: []int64{11},
		},
		"the new leader served another log in an earlier term": {
			responses: []response{
				{ack, "n1", 0, 10}, {ack, "n1", 1, 11}, {poll, "n1", 0, 10}, {ack, "n2", 0, 20}, {ack, "n2", 1, 21}, {ack, "n1", 1, 31},
			},
			lost: []int64{10, 11, 21},
		},
		"a read shows that the re-elected leader replicated the new log": {
			responses: slices.Concat(reelection, []response{{poll, "n1", 0, 20}, {ack, "n1", 3, 33}}),
			lost:      []int64{10, 11, 22},
		},
		"a read shows that the re-elected leader kept its old log": {
			responses: slices.Concat(reelection, []response{{poll, "n1", 0, 10}, {ack, "n1", 3, 33}}),
			lost:      []int64{20, 21, 22},
		},
		"the re-elected leader mixes both logs": {
			responses: slices.Concat(reelection, []response{{poll, "n1", 1, 11}, {poll, "n1", 0, 20}, {ack, "n1", 3, 33}}),
			lost:      []int64{10, 21, 22}, doubtful: []int64{11},
		},
		"both tails end at one offset, and the older is read last": {
			responses: []response{{ack, "n1", 0, 10}, {ack, "n2", 0, 20}, {poll, "n1", 0, 10}, {ack, "n1", 1, 11}, {ack, "n2", 1, 21}},
			lost:      []int64{20, 11},
		},
		"a deposed leader's tail passes the next leader's first offset": {
			responses: []response{
				{ack, "n1", 0, 10}, {ack, "n2", 0, 20}, {ack, "n2", 1, 21}, {ack, "n1", 1, 11}, {ack, "n1", 2, 12}, {ack, "n3", 2, 32},
			},
			isConcurrent: true, lost: []int64{10, 11, 12},
		},
	} {
		var h histories.History
		add := func(op histories.Op, complete func(*histories.Op)) {
			op.Index, op.Time = int64(len(h)), int64(len(h))*1e9
			if c.isConcurrent {
				op.Time = op.Index
			}
			h = append(h, op)
			op.Index, op.Type = op.Index+1, histories.OK
			complete(&op)
			h = append(h, op)
		}
		for _, r := range c.responses {
			op := histories.New(histories.Invoke, 1, r.f)
			op.Node, op.Value, op.From = r.node, r.value, r.offset
			add(op, func(done *histories.Op) { done.Offset, done.Msgs = r.offset, histtest.Msgs(r.offset, r.value) })
		}
		add(histories.New(histories.Invoke, 1, histories.Final), func(done *histories.Op) { done.From, done.Start, done.HW = 0, 9, 9 })

		run := Of(h).Retained()
		var lost, doubtful []int64
		for i := range int32(len(run.Sends)) {
			if run.Lost(i) {
				lost = append(lost, run.Sends[i].Value)
			} else if !run.Survived(i) {
				doubtful = append(doubtful, run.Sends[i].Value)
			}
		}
		assert.Equal(t, c.lost, lost, name)
		assert.Equal(t, c.doubtful, doubtful, name)
	}
}

// n1's tail ends just below the offset at which it leads again. It has continued either that tail, or
// the log of n2, which led in between.
func TestAnOldLogReturnsOnlyIfItsNodeStayedOutOfSync(t *testing.T) {
	const replicated, restored = "n2's log", "n1's old log"
	epoch := int64(2)
	for name, c := range map[string]struct {
		samples []histories.Observation
		want    string
	}{
		"no sample":             {nil, replicated},
		"no ISR was sampled":    {[]histories.Observation{{Leader: "n2"}}, replicated},
		"another leader's ISR":  {[]histories.Observation{{Leader: "n3", ISR: []string{"n3"}}}, replicated},
		"n1 stayed out of sync": {[]histories.Observation{{Leader: "n2", ISR: []string{"n2"}}}, restored},
		"n1 joined the ISR": {
			[]histories.Observation{{Leader: "n2", ISR: []string{"n2"}}, {Leader: "n2", ISR: []string{"n2", "n1"}}}, replicated,
		},
		"n1 is in an older epoch": {
			[]histories.Observation{{Leader: "n2", Epoch: &epoch, ISR: []string{"n2"}, Logs: []histories.ReplicaLog{{Node: "n1", Epoch: new(epoch - 1)}}}},
			restored,
		},
		"n1 reached the epoch": {
			[]histories.Observation{{Leader: "n2", Epoch: &epoch, ISR: []string{"n2"}, Logs: []histories.ReplicaLog{{Node: "n1", Epoch: &epoch}}}},
			replicated,
		},
	} {
		b := histtest.New()
		b.Send(1, 0, 10).On("n1").OK(0)
		b.At(2*time.Second).Send(1, 0, 20).On("n2").OK(0)
		b.Send(1, 0, 21).On("n2").OK(1)
		for _, o := range c.samples {
			o.Asked, o.Answered = 3e9, 3e9
			b.At(3 * time.Second).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
		}
		b.At(4*time.Second).Send(1, 0, 11).On("n1").OK(1)
		b.Final(5, 0, 0).From(9).OK(9)
		run := Of(b.History()).Retained()
		assert.True(t, run.Lost(run.SendOf(21)), name)
		assert.Equal(t, c.want == restored, run.Lost(run.SendOf(20)), name)
		assert.Equal(t, c.want == replicated, run.Lost(run.SendOf(10)), name)
	}
}

// Without samples, the faults can show that n1 had no opportunity to replicate n2's log.
func TestAnOldLogReturnsIfFaultsSeparatedItsNode(t *testing.T) {
	for n1DownUntil, isRestored := range map[time.Duration]bool{5 * time.Second: true, 3 * time.Second: false} {
		b := histtest.New()
		kill := func(id int, node string, from, to time.Duration) histories.Op {
			b.At(from).Did(histories.NewInject("kill", histories.Event{Strike: id, Harm: histories.HarmNone}, node))
			heal := histories.NewHeal("kill", id, node)
			heal.Effect, heal.Event.Apart = "killed", &histories.Apart{From: int64(from), To: int64(to)}
			return heal
		}
		b.Send(1, 0, 10).On("n1").OK(0)
		healN1 := kill(1, "n1", time.Second, n1DownUntil)
		b.At(2*time.Second).Send(1, 0, 20).On("n2").OK(0)
		b.Send(1, 0, 21).On("n2").OK(1)
		healN2 := kill(2, "n2", 4*time.Second, 7*time.Second)
		b.At(5 * time.Second).Did(healN1)
		b.At(6*time.Second).Send(1, 0, 11).On("n1").OK(1)
		b.At(7 * time.Second).Did(healN2)
		b.Final(5, 0, 0).From(9).OK(9)
		run := Of(b.History()).Retained()
		assert.Equal(t, isRestored, run.Lost(run.SendOf(20)), "n1 is down until %v", n1DownUntil)
		assert.Equal(t, !isRestored, run.Lost(run.SendOf(10)), "n1 is down until %v", n1DownUntil)
	}
}

// n2 has a marker at offset 0, and n1 at offset 1. Only offset 2 can show that n2's log was lost.
func TestSkipInALostLogProvesNoLoss(t *testing.T) {
	for last, isLost := range map[int64]bool{12: true, 22: false} {
		b := histtest.New()
		b.Send(1, 0, 10).On("n1").OK(0)
		b.Send(1, 0, 12).On("n1").OK(2)
		b.Send(2, 0, 21).Info()
		b.Send(3, 0, 22).Info()
		b.Poll(4, 0, 0).On("n2").OK(3, histtest.Msgs(1, 21, last)...)
		b.Final(5, 0, 0).From(2).OK(3, histtest.Msgs(2, 12)...)
		run := Of(b.History()).Retained()
		require.Equal(t, isLost, run.Lost(run.SendOf(10)), "the poll ends with message %d", last)
	}
}

// n1 acknowledges offset 0, n2 replaces it, and n1 continues n2's log a few milliseconds later.
func TestObservedReelectionEndsABranch(t *testing.T) {
	b := histtest.New()
	lead := func(node string, epoch int64) {
		now := b.History()[len(b.History())-1].Time
		o := histories.Observation{Asked: now, Answered: now, Leader: node, Epoch: &epoch}
		o.Logs = []histories.ReplicaLog{{Node: node, Epoch: &epoch}}
		b.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
	}
	b.Send(1, 0, 10).On("n1").OK(0)
	lead("n1", 1)
	b.Send(1, 0, 20).On("n2").OK(0)
	b.Send(1, 0, 21).On("n2").OK(1)
	lead("n2", 2)
	b.Send(1, 0, 32).On("n1").OK(2)
	b.Send(1, 0, 33).On("n1").OK(3)
	lead("n1", 3)
	b.Final(5, 0, 0).From(9).OK(9)
	run := Of(b.History()).Retained()
	require.True(t, run.Lost(run.SendOf(10)))
	require.False(t, run.Lost(run.SendOf(20)))
}

// sampleLeader records a sample of the leader, and of the epoch of n1's last entry.
func sampleLeader(b *histtest.Builder, leader string, epoch, n1Epoch int64, terms ...histories.TermStart) {
	now := b.History()[len(b.History())-1].Time
	o := histories.Observation{Asked: now, Answered: now, Leader: leader, Epoch: &epoch, Terms: terms}
	o.Logs = []histories.ReplicaLog{{Node: "n1", Epoch: &n1Epoch}}
	b.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
}

// n1 acknowledges offsets 1 and 2 just before a sample shows that it leads again. n2 has the last word
// before n1's next acknowledgement. Only the epoch's start shows whose log n1 then extends.
func TestAnEpochsStartDecidesWhoseLogItsLeaderExtends(t *testing.T) {
	for start, lost := range map[int64]int64{1: 21, 2: 11} {
		b := histtest.New()
		b.Send(1, 0, 10).On("n1").OK(0)
		sampleLeader(b, "n1", 1, 1)
		b.At(2*time.Second).Send(1, 0, 21).On("n2").OK(1)
		b.Send(1, 0, 22).On("n2").OK(2)
		b.Send(1, 0, 23).On("n2").OK(3)
		sampleLeader(b, "n2", 2, 1)
		b.At(4*time.Second).Send(1, 0, 11).On("n1").OK(1)
		b.Send(1, 0, 12).On("n1").OK(2)
		b.Send(1, 0, 24).On("n2").OK(4)
		sampleLeader(b, "n1", 3, 3, histories.TermStart{Epoch: 3, Start: start, Leader: "n1"})
		b.At(6*time.Second).Send(1, 0, 16).On("n1").OK(6)
		sampleLeader(b, "n1", 3, 3)
		b.Final(5, 0, 0).From(9).OK(9)
		run := Of(b.History()).Retained()
		for _, value := range []int64{11, 21} {
			require.Equal(t, value == lost, run.Lost(run.SendOf(value)), "message %d, if the epoch starts at %d", value, start)
		}
	}
}

// n1 acknowledged offset 1 in its first epoch, and its next one starts there. Only a follower serves the replacement.
func TestABranchFromAnEarlierEpochEndsAtAReelection(t *testing.T) {
	b := histtest.New()
	b.Send(1, 0, 10).On("n3").OK(0)
	b.Send(1, 0, 11).On("n1").OK(1)
	sampleLeader(b, "n1", 1, 1, histories.TermStart{Epoch: 1, Start: 1, Leader: "n1"})
	b.At(2*time.Second).Send(1, 0, 21).On("n2").OK(1)
	sampleLeader(b, "n2", 2, 1)
	b.At(4*time.Second).Send(3, 0, 31).Info()
	sampleLeader(b, "n1", 3, 3, histories.TermStart{Epoch: 3, Start: 1, Leader: "n1"})
	b.Poll(4, 0, 1).On("n3").OK(2, histtest.Msgs(1, 31)...)
	b.At(6*time.Second).Send(1, 0, 33).On("n1").OK(3)
	sampleLeader(b, "n1", 3, 3)
	b.Final(5, 0, 0).From(9).OK(9)
	run := Of(b.History()).Retained()
	require.True(t, run.Lost(run.SendOf(11)))
	require.True(t, run.Lost(run.SendOf(21)))
}

// n1 is deposed with a tail that ends at offset 1, and leads again from offset 2.
func TestADeposedLeadersReadDoesNotOutlastItsSuccessorsLog(t *testing.T) {
	for isReadLast, lost := range map[bool]int64{false: 11, true: 21} {
		b := histtest.New()
		readTail := func() { b.Poll(2, 0, 1).On("n1").OK(2, histtest.Msgs(1, 11)...) }
		b.Send(1, 0, 10).On("n1").OK(0)
		b.Send(1, 0, 11).On("n1").OK(1)
		b.Send(1, 0, 20).On("n2").OK(0)
		if !isReadLast {
			readTail()
		}
		b.Send(1, 0, 21).On("n2").OK(1)
		b.Send(1, 0, 22).On("n2").OK(2)
		b.At(10 * time.Second)
		if isReadLast {
			readTail()
		}
		b.Send(1, 0, 32).On("n1").OK(2)
		b.Final(5, 0, 0).From(9).OK(9)
		run := Of(b.History()).Retained()
		for _, value := range []int64{11, 21} {
			require.Equal(t, value == lost, run.Lost(run.SendOf(value)), "message %d, if n1 serves its tail last: %t", value, isReadLast)
		}
	}
}
