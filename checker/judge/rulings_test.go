package judge_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// torn is a history of one partition: 10 to 14 are acknowledged at offsets 0 to 4, of which 12
// (offset 2) and up vanish with the leader's disk, along with 15, which only a read has seen at
// offset 5. Then 22 to 26 take the offsets 2 to 6.
func torn() *book {
	b := &book{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	for i := range int64(5) {
		b.send(histories.OK, 10+i, i)
	}
	b.send(histories.Info, 15, histories.Unset)
	b.read(histories.Poll, "n1", 500, 10, 11, 12, 13, 14, 15)
	b.h[len(b.h)-1].HW = 7 // one more was there, that nobody saw
	b.replaced("n1", "n2", 2)
	for i := range int64(7) {
		b.send(histories.OK, 22+i, 2+i)
	}
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	b.read(histories.Final, "n2", 1000, 10, 11, 22, 23, 24, 25, 26, 27, 28)
	return b
}

// retried is torn, but a retry has stored 15 again, at offset 9.
func retried() *book {
	b := torn()
	final := &b.h[len(b.h)-1]
	final.Msgs, final.HW = append(final.Msgs, histories.Message{Offset: 9, Value: 15}), 10
	return b
}

// anomaly of a class about values and offsets of partition 0.
func anomaly(class checker.Class, values, offsets []int64) checker.Anomaly {
	return checker.Anomaly{Class: class, Values: values, Offsets: offsets, Explanation: "x"}
}

func permitted(h histories.History, cfg *promise.Config, a checker.Anomaly) bool {
	got := judged(judge.Input{History: h, Promise: cfg.Promise()}, says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	return got.Anomalies[0].Permitted
}

func async() *promise.Config {
	c := promise.Default(promise.MasterSlave, 2)
	return &c
}

// A loss leaves other messages in a replica, or more of them. One that lacks what is there in the
// end has another reason, unless its leader may refuse it for what it holds elsewhere.
func TestShortReplica(t *testing.T) {
	b := torn()
	for i, node := range []string{"n1", "n2"} {
		b.read(histories.Scan, node, 1001+i, 10, 11, 22, 23, 24, 25, 26, 27, 28)
	}
	short := anomaly(checker.ReplicaDivergence, []int64{23, 24}, []int64{3, 4})
	other := anomaly(checker.ReplicaDivergence, []int64{13}, []int64{3})
	require.False(t, permitted(b.h, async(), short))
	require.True(t, permitted(b.h, async(), other))
	both := judged(judge.Input{History: b.h, Promise: async().Promise()}, says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{short, other}})
	require.True(t, both.Anomalies[0].Permitted)
	require.Len(t, both.Anomalies, 1)
	require.True(t, permitted(torn().h, async(), short), "nobody knows what else it holds")

	holes := async().Promise()
	holes.Holes = true
	require.True(t, judged(judge.Input{History: b.h, Promise: holes}, says{Anomalies: []checker.Anomaly{short}}).Anomalies[0].Permitted)
}

// With event logs, the losses that the invariants list are permitted and no others, whatever the
// promise says. What follows from them is permitted at their offsets.
func TestListedLossesDecide(t *testing.T) {
	const ms = int64(1e6)
	loss := checker.Loss{First: 3, Last: 5, From: 7 * ms, Until: 12 * ms, Full: true, Why: "no disk has it"}
	early, elsewhere, beside, later := loss, loss, loss, loss
	early.Full, elsewhere.Group, beside.Parts, later.At = false, 1, []int32{1}, 20*ms
	before := anomaly(checker.StaleRead, nil, []int64{4})
	before.Witnesses = []int64{14}
	doubted := before
	doubted.Values = []int64{13, 15}
	for _, c := range []struct {
		what   string
		losses []checker.Loss
		a      checker.Anomaly
		want   bool
	}{
		{"a listed message", []checker.Loss{loss}, anomaly(checker.LostWrite, []int64{13}, []int64{3}), true},
		{"nothing is listed", []checker.Loss{}, anomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"in another group", []checker.Loss{elsewhere}, anomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"in another partition", []checker.Loss{beside}, anomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"seen after they were lost", []checker.Loss{loss}, before, true},
		{"seen before", []checker.Loss{later}, before, false},
		{"a send in doubt may take effect after that", []checker.Loss{later}, doubted, true},
		{"acknowledged before they were stored", []checker.Loss{loss}, anomaly(checker.LostWrite, []int64{12}, nil), false},
		{"a later message at a listed offset", []checker.Loss{loss}, anomaly(checker.LostWrite, []int64{23}, []int64{3}), false},
		{"acknowledged above them", []checker.Loss{loss}, anomaly(checker.LostWrite, []int64{14}, []int64{6}), false},
		{"acknowledged in full, and lost before it had its copies", []checker.Loss{early}, anomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"only read, and lost before it had its copies", []checker.Loss{early}, anomaly(checker.RolledBackRead, []int64{15}, []int64{5}), true},
		{"what took its offset", []checker.Loss{loss}, anomaly(checker.InconsistentOffsets, []int64{13, 23}, []int64{3}), true},
		{"the end behind them", []checker.Loss{loss}, anomaly(checker.StaleRead, nil, []int64{6}), true},
		{"offsets below", []checker.Loss{loss}, anomaly(checker.PollSkip, []int64{11}, []int64{1}), false},
		{"an end below them", []checker.Loss{loss}, anomaly(checker.StaleRead, nil, []int64{1}), false},
		{"offsets above", []checker.Loss{loss}, anomaly(checker.PollSkip, []int64{27}, []int64{7}), false},
		{"replicas that differ from there on", []checker.Loss{loss}, anomaly(checker.ReplicaDivergence, []int64{13}, []int64{3}), true},
		{"replicas that differ before", []checker.Loss{loss}, anomaly(checker.ReplicaDivergence, []int64{9, 13}, []int64{1, 3}), false},
	} {
		for _, p := range []contract.Promise{async().Promise(), {}} {
			got := judged(judge.Input{History: torn().h, Promise: p}, says{Anomalies: []checker.Anomaly{c.a}}, says{Verdict: checker.Valid, Losses: c.losses})
			require.Equal(t, c.want, got.Anomalies[0].Permitted, c.what)
			if c.want {
				require.Contains(t, got.Anomalies[0].Why, loss.Why)
			}
		}
	}
}

// A permitted loss permits what can follow from a loss, and nothing else.
func TestWhatFollowsFromALoss(t *testing.T) {
	resends := async()
	resends.Resends = true
	for _, c := range []struct {
		a             checker.Anomaly
		once, resends bool
	}{
		{anomaly(checker.Nonlinearizable, []int64{23}, []int64{3}), true, true},
		{anomaly(checker.StaleRead, nil, nil), true, true},
		{anomaly(checker.PollSkip, []int64{13}, []int64{3}), true, true},
		{anomaly(checker.NonmonotonicPoll, []int64{13}, []int64{3}), true, true},
		{anomaly(checker.NonmonotonicPoll, []int64{14, 13}, []int64{4, 3}), false, false}, // in one answer
		{anomaly(checker.UncommittedRead, nil, []int64{7, 2}), true, true},
		{anomaly(checker.UncommittedRead, []int64{13}, []int64{3}), false, false}, // in one answer
		{anomaly(checker.UncommittedRead, nil, nil), false, false},
		{anomaly(checker.WeakAckLie, []int64{13}, []int64{3}), true, true},
		{anomaly(checker.WeakAckLie, []int64{11}, []int64{1}), false, false}, // it is not lost
		{anomaly(checker.InconsistentOffsets, []int64{13, 23}, []int64{3}), true, true},
		{anomaly(checker.InconsistentOffsets, []int64{22, 23}, []int64{3}), false, false}, // neither was lost
		{anomaly(checker.InconsistentOffsets, []int64{15, 25}, []int64{5}), false, true},
		{anomaly(checker.Duplicate, []int64{15}, []int64{5, 9}), false, true},
		{anomaly(checker.Duplicate, []int64{15}, []int64{5, 8, 9}), false, false}, // only one copy was lost
		{anomaly(checker.PollSkip, []int64{23}, []int64{3}), false, false},        // it only took a lost offset
		{anomaly(checker.NonmonotonicSend, []int64{13}, []int64{3}), false, false},
		{anomaly(checker.Unseen, []int64{13}, []int64{3}), false, false},
		{anomaly(checker.Phantom, []int64{13}, []int64{3}), false, false},
		{anomaly(checker.AbortedRead, []int64{13}, []int64{3}), false, false},
		{anomaly(checker.Stall, nil, nil), false, false},
	} {
		require.Equal(t, c.once, permitted(retried().h, async(), c.a), "%+v", c.a)
		require.Equal(t, c.resends, permitted(retried().h, resends, c.a), "producers send again: %+v", c.a)
	}
}

// A promise with the older type cannot say whether producers send again, so they may.
func TestOlderPromiseKeepsItsDuplicates(t *testing.T) {
	p := contract.Promise{Permits: func(contract.Facts) []contract.Permission { //nolint:staticcheck // that is the test
		return []contract.Permission{{Span: contract.Always()[0], Class: checker.LostWrite}} //nolint:staticcheck // the same
	}}
	got := judged(judge.Input{History: retried().h, Promise: p}, says{Anomalies: []checker.Anomaly{anomaly(checker.Duplicate, []int64{15}, []int64{5, 9})}})
	require.True(t, got.Anomalies[0].Permitted)
}

// No promise can permit a broken invariant.
func TestInvariantIsNeverPermitted(t *testing.T) {
	p := contract.Promise{Permitted: func(contract.Facts) []contract.Permit {
		return contract.Permits(checker.Invariant, "x", contract.Always())
	}}
	got := judged(judge.Input{History: good().h, Promise: p}, says{Anomalies: []checker.Anomaly{anomaly(checker.Invariant, nil, nil)}})
	require.Equal(t, judge.ExitInvalid, got.Exit)
}

// Only a promise that names it permits a panic.
func TestPanicMayBePermitted(t *testing.T) {
	b := good()
	b.nemesis(histories.Note, histories.NotePanic, "n1", "")
	b.err("panic: the log is damaged")
	a := checker.Anomaly{Class: checker.Invariant, Part: -1, Witnesses: []int64{int64(len(b.h) - 1)}, Explanation: "x"}
	for class, want := range map[checker.Class]bool{checker.Invariant: true, checker.LostWrite: false} {
		p := contract.Promise{Permitted: contract.Anytime("x", class)}
		got := judged(judge.Input{History: b.h, Promise: p}, says{Anomalies: []checker.Anomaly{a}})
		require.Equal(t, want, got.Anomalies[0].Permitted, class)
	}
}

// follower is a checker whose anomalies follow from a loss.
type follower struct {
	says
	classes []checker.Class
}

func (f follower) FollowsLoss() []checker.Class { return f.classes }

// A class that nobody here knows follows from a loss if its checker says so, and a loss is
// permitted.
func TestCheckerSaysWhatFollowsFromLoss(t *testing.T) {
	const own checker.Class = "end-regress"
	permits := func(p contract.Promise, a checker.Anomaly, follows ...checker.Class) bool {
		c := follower{says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}}, follows}
		return judged(judge.Input{History: torn().h, Promise: p}, fine, c).Anomalies[0].Permitted
	}
	lost := anomaly(own, []int64{13}, []int64{3})
	require.True(t, permits(async().Promise(), lost, "other", own))
	require.False(t, permits(async().Promise(), lost), "nobody says so")
	require.False(t, permits(async().Promise(), lost, "other"), "nobody says so of this class")
	require.False(t, permits(contract.Promise{}, lost, own), "no loss is permitted")
}

// An event excuses nothing that was complete before it, that it cannot have lost, or that happened
// to another group.
func TestOnlyWhatItMayHaveCaused(t *testing.T) {
	h := torn().h
	healed := slices.IndexFunc(h, func(op histories.Op) bool { return op.F == histories.Heal })
	for i := healed + 2; i < len(h); i++ { // much later: whoever led before has heard of the promote
		h[i].Time += 10e9
	}
	last := int64(len(h) - 1)
	rolled := anomaly(checker.RolledBackRead, []int64{13}, []int64{3})
	rolled.Witnesses = []int64{1, last}
	require.True(t, permitted(h, async(), rolled))
	rolled.Witnesses = []int64{1, 2}
	require.False(t, permitted(h, async(), rolled), "complete before the wipe")

	lost := anomaly(checker.LostWrite, []int64{13}, []int64{3})
	lost.Witnesses = []int64{7, 8, last}
	require.True(t, permitted(h, async(), lost))
	lost.Values = []int64{22}
	first := slices.IndexFunc(h, func(op histories.Op) bool { return op.Value == 22 })
	lost.Witnesses = []int64{int64(first), int64(first) + 1, int64(healed), last}
	require.False(t, permitted(h, async(), lost), "sent long after the promote")
	batch := slices.Clone(h)
	for i := first; i <= first+1; i++ {
		batch[i].Value, batch[i].Offset = histories.Unset, histories.Unset
		batch[i].Msgs = []histories.Message{{Offset: histories.Unset, Value: 21}, {Offset: 2, Value: 22}}
	}
	require.False(t, permitted(batch, async(), lost), "sent long after the promote, in a batch")
	wiped := slices.IndexFunc(h, func(op histories.Op) bool { return op.F == histories.Inject })
	rolled.Witnesses = []int64{1, 2, int64(wiped)}
	require.False(t, permitted(h, async(), rolled), "complete before the wipe, which is only named beside it")

	follows := anomaly(checker.StaleRead, nil, nil)
	follows.Witnesses = []int64{7, last}
	require.True(t, permitted(h, async(), follows))
	follows.Witnesses = []int64{int64(first), last}
	require.False(t, permitted(h, async(), follows), "all that it names came long after the promote")

	two := async()
	two.Groups = 2
	lost = anomaly(checker.LostWrite, []int64{13}, []int64{3})
	lost.Part = 2
	require.True(t, permitted(h, two, lost), "partition 2 lives in group 0")
	lost.Part = 1
	require.False(t, permitted(h, two, lost), "partition 1 lives in group 1")
}

// The same anomalies are excluded where the loss is: under sync replication with a safe promote.
func TestNothingImpliedWithoutPermission(t *testing.T) {
	b := torn()
	for i := range b.h {
		if b.h[i].Fault == histories.NotePromote {
			b.h[i].Effect = promoteText(histories.Promote{Epoch: 2, Safe: true})
		}
	}
	cfg := async()
	cfg.Replication = promise.Sync
	for _, class := range []checker.Class{checker.LostWrite, checker.RolledBackRead, checker.InconsistentOffsets, checker.Nonlinearizable} {
		require.False(t, permitted(b.h, cfg, anomaly(class, []int64{13}, []int64{3})), string(class))
	}
}

// Where only visible=appended permits it, weakly acknowledged messages may be rolled back, strongly
// acknowledged ones may not.
func TestVisibleAppended(t *testing.T) {
	b := &book{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	b.send(histories.OK, 10, 0)
	b.send(histories.OK, 11, 1)
	b.send(histories.Weak, 12, 2)
	b.read(histories.Poll, "n1", 500, 10, 11, 12)
	b.nemesis(histories.Inject, "wipe:leader", "n1", "")
	b.nemesis(histories.Note, histories.NotePromote, "n2", promoteText(histories.Promote{Epoch: 2, Safe: true}))
	b.nemesis(histories.Heal, "wipe:leader", "n1", "wiped")
	b.send(histories.OK, 20, 1)
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	b.read(histories.Final, "n2", 1000, 10, 20)
	cfg := async()
	cfg.Replication, cfg.Visible = promise.Sync, promise.Appended
	for _, class := range []checker.Class{checker.RolledBackRead, checker.InconsistentOffsets, checker.Nonlinearizable} {
		require.True(t, permitted(b.h, cfg, anomaly(class, []int64{12}, []int64{2})), "the weak one: %s", class)
	}
	require.False(t, permitted(b.h, cfg, anomaly(checker.RolledBackRead, []int64{11}, []int64{1})), "the strong one")
	require.False(t, permitted(b.h, cfg, anomaly(checker.LostWrite, []int64{11}, nil)))
	cfg.Visible = promise.Replicated
	require.False(t, permitted(b.h, cfg, anomaly(checker.RolledBackRead, []int64{12}, []int64{2})))
}

// A partition whose end nobody read: nothing can be said about its messages, and the verdict is
// unknown whatever is permitted.
func TestImpliedWithoutFinalRead(t *testing.T) {
	b := torn()
	b.h = b.h[:len(b.h)-3]
	a := anomaly(checker.InconsistentOffsets, []int64{13}, []int64{3})
	got := judged(judge.Input{History: b.h, Promise: async().Promise()}, says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	require.Equal(t, judge.ExitUnknown, got.Exit)
	require.Contains(t, fmt.Sprint(got.Unknown), "no final read of partition 0")

	// One that takes the offset of a lost one is in order, and nobody knows which ones are lost.
	a.Class = checker.NonmonotonicSend
	got = judged(judge.Input{History: b.h, Promise: async().Promise()}, says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	require.Equal(t, judge.ExitUnknown, got.Exit)
	kept := async()
	kept.Replication = promise.Sync
	b.h[slices.IndexFunc(b.h, func(op histories.Op) bool { return op.Fault == histories.NotePromote })].Effect = promoteText(histories.Promote{Epoch: 2, Safe: true})
	got = judged(judge.Input{History: b.h, Promise: kept.Promise()}, says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	require.Equal(t, judge.ExitInvalid, got.Exit, "where no loss is permitted")
}

// Of one class, some anomalies may be permitted and others not: they are summed up apart, and the
// verdict is the worse.
func TestMixed(t *testing.T) {
	found := says{Verdict: checker.Invalid, Figures: map[string]float64{"rolled-back-read": 10}, Anomalies: []checker.Anomaly{
		anomaly(checker.RolledBackRead, []int64{13}, nil), anomaly(checker.RolledBackRead, []int64{14}, nil), anomaly(checker.RolledBackRead, []int64{10}, nil),
	}}
	found.Anomalies[2].Witnesses = []int64{1, 2} // complete before the wipe
	got := judged(judge.Input{History: torn().h, Promise: async().Promise()}, found)
	require.Equal(t, judge.ExitInvalid, got.Exit)
	require.Len(t, got.Anomalies, 2)
	require.False(t, got.Anomalies[0].Permitted)
	require.EqualValues(t, 8, got.Anomalies[0].Count, "what is not listed counts as the worse kind")
	require.EqualValues(t, 2, got.Anomalies[1].Count)
}

// The kind decides whether a loss can excuse an anomaly, however many offsets the anomaly lists.
func TestKindDecides(t *testing.T) {
	for _, class := range []checker.Class{checker.UncommittedRead, checker.NonmonotonicPoll} {
		allows := contract.Promise{Permitted: contract.Anytime("allowed", class)}
		for _, offsets := range [][]int64{{1}, {2, 1}} {
			require.True(t, ruled(allows, nil, checker.Anomaly{Class: class, Kind: checker.AcrossResponses, Offsets: offsets}))
			require.False(t, ruled(allows, nil, checker.Anomaly{Class: class, Kind: checker.WithinResponse, Offsets: offsets}))
		}
	}
}
