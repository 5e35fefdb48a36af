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

// lostTailHistory returns a history of one partition. Messages 10 to 14 are acknowledged at offsets
// 0 to 4, and 15 is only read, at offset 5. The leader then loses its disk, and with it everything
// from offset 2 on. Messages 22 to 28 take offsets 2 to 8.
func lostTailHistory() *historyBuilder {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	for i := range int64(5) {
		b.send(histories.OK, 10+i, i)
	}
	b.send(histories.Info, 15, histories.Unset)
	b.read(histories.Poll, "n1", 500, 10, 11, 12, 13, 14, 15)
	b.h[len(b.h)-1].HW = 7 // the log had one more record, which no client read
	b.wipeAndPromote("n1", "n2", 2)
	for i := range int64(7) {
		b.send(histories.OK, 22+i, 2+i)
	}
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	b.read(histories.Final, "n2", 1000, 10, 11, 22, 23, 24, 25, 26, 27, 28)
	return b
}

// retriedHistory is like lostTailHistory, but a retry has stored 15 again, at offset 9.
func retriedHistory() *historyBuilder {
	b := lostTailHistory()
	final := &b.h[len(b.h)-1]
	final.Msgs, final.HW = append(final.Msgs, histories.Message{Offset: 9, Value: 15}), 10
	return b
}

// newAnomaly returns an anomaly about values and offsets of partition 0.
func newAnomaly(class checker.Class, values, offsets []int64) checker.Anomaly {
	return checker.Anomaly{Class: class, Values: values, Offsets: offsets, Explanation: "x"}
}

func isPermitted(h histories.History, cfg *promise.Config, a checker.Anomaly) bool {
	got := judgeWith(judge.Input{History: h, Promise: cfg.Promise()}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	return got.Anomalies[0].Permitted
}

func asyncConfig() *promise.Config {
	c := promise.Default(promise.MasterSlave, 2)
	return &c
}

// A loss leaves a replica with different or extra messages. It does not explain a replica that
// lacks messages of the final log, unless the leader may have rejected that replica for diverging
// elsewhere.
func TestShortReplica(t *testing.T) {
	b := lostTailHistory()
	for i, node := range []string{"n1", "n2"} {
		b.read(histories.Scan, node, 1001+i, 10, 11, 22, 23, 24, 25, 26, 27, 28)
	}
	short := newAnomaly(checker.ReplicaDivergence, []int64{23, 24}, []int64{3, 4})
	conflicting := newAnomaly(checker.ReplicaDivergence, []int64{13}, []int64{3})
	require.False(t, isPermitted(b.h, asyncConfig(), short))
	require.True(t, isPermitted(b.h, asyncConfig(), conflicting))
	both := judgeWith(judge.Input{History: b.h, Promise: asyncConfig().Promise()}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{short, conflicting}})
	require.True(t, both.Anomalies[0].Permitted)
	require.Len(t, both.Anomalies, 1)
	require.True(t, isPermitted(lostTailHistory().h, asyncConfig(), short), "the rest of the replica's log is unknown")

	holes := asyncConfig().Promise()
	holes.Holes = true
	require.True(t, judgeWith(judge.Input{History: b.h, Promise: holes}, stubChecker{Anomalies: []checker.Anomaly{short}}).Anomalies[0].Permitted)
}

// With event logs, exactly the losses that the invariant checker lists are allowed, regardless of
// the guarantee. Their consequences are allowed at the lost offsets.
func TestEventLogLossesOverrideTheGuarantee(t *testing.T) {
	const ms = int64(1e6)
	loss := checker.Loss{First: 3, Last: 5, From: 7 * ms, Until: 12 * ms, Full: true, Reason: "no disk has it"}
	unreplicated, otherGroup, otherPartition, later := loss, loss, loss, loss
	unreplicated.Full, otherGroup.Group, otherPartition.Parts, later.At = false, 1, []int32{1}, 20*ms
	staleRead := newAnomaly(checker.StaleRead, nil, []int64{4})
	staleRead.Witnesses = []int64{14}
	indeterminate := staleRead
	indeterminate.Values = []int64{13, 15}
	for _, c := range []struct {
		name   string
		losses []checker.Loss
		a      checker.Anomaly
		want   bool
	}{
		{"a listed message", []checker.Loss{loss}, newAnomaly(checker.LostWrite, []int64{13}, []int64{3}), true},
		{"nothing is listed", []checker.Loss{}, newAnomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"in another group", []checker.Loss{otherGroup}, newAnomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"in another partition", []checker.Loss{otherPartition}, newAnomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"seen after the loss", []checker.Loss{loss}, staleRead, true},
		{"seen before the loss", []checker.Loss{later}, staleRead, false},
		{"an indeterminate send may take effect later", []checker.Loss{later}, indeterminate, true},
		{"acknowledged before the lost entries were stored", []checker.Loss{loss}, newAnomaly(checker.LostWrite, []int64{12}, nil), false},
		{"a later message at a listed offset", []checker.Loss{loss}, newAnomaly(checker.LostWrite, []int64{23}, []int64{3}), false},
		{"acknowledged above the lost offsets", []checker.Loss{loss}, newAnomaly(checker.LostWrite, []int64{14}, []int64{6}), false},
		{"acknowledged in full, and lost before it was replicated", []checker.Loss{unreplicated}, newAnomaly(checker.LostWrite, []int64{13}, []int64{3}), false},
		{"only read, and lost before it was replicated", []checker.Loss{unreplicated}, newAnomaly(checker.RolledBackRead, []int64{15}, []int64{5}), true},
		{"a message that reused a lost offset", []checker.Loss{loss}, newAnomaly(checker.InconsistentOffsets, []int64{13, 23}, []int64{3}), true},
		{"a log end just after the lost offsets", []checker.Loss{loss}, newAnomaly(checker.StaleRead, nil, []int64{6}), true},
		{"offsets below", []checker.Loss{loss}, newAnomaly(checker.PollSkip, []int64{11}, []int64{1}), false},
		{"a log end below the lost offsets", []checker.Loss{loss}, newAnomaly(checker.StaleRead, nil, []int64{1}), false},
		{"offsets above", []checker.Loss{loss}, newAnomaly(checker.PollSkip, []int64{27}, []int64{7}), false},
		{"replicas that differ from the lost offsets on", []checker.Loss{loss}, newAnomaly(checker.ReplicaDivergence, []int64{13}, []int64{3}), true},
		{"replicas that differ below the lost offsets", []checker.Loss{loss}, newAnomaly(checker.ReplicaDivergence, []int64{9, 13}, []int64{1, 3}), false},
	} {
		for _, p := range []contract.Promise{asyncConfig().Promise(), {}} {
			got := judgeWith(judge.Input{History: lostTailHistory().h, Promise: p}, stubChecker{Anomalies: []checker.Anomaly{c.a}}, stubChecker{Verdict: checker.Valid, Losses: c.losses})
			require.Equal(t, c.want, got.Anomalies[0].Permitted, c.name)
			if c.want {
				require.Contains(t, got.Anomalies[0].Why, loss.Reason)
			}
		}
	}
}

// An allowed loss exempts only the anomalies that a loss can cause.
func TestConsequencesOfAnAllowedLoss(t *testing.T) {
	resends := asyncConfig()
	resends.Resends = true
	for _, c := range []struct {
		a                           checker.Anomaly
		withoutRetries, withRetries bool
	}{
		{newAnomaly(checker.Nonlinearizable, []int64{23}, []int64{3}), true, true},
		{newAnomaly(checker.StaleRead, nil, nil), true, true},
		{newAnomaly(checker.PollSkip, []int64{13}, []int64{3}), true, true},
		{newAnomaly(checker.NonmonotonicPoll, []int64{13}, []int64{3}), true, true},
		{newAnomaly(checker.NonmonotonicPoll, []int64{14, 13}, []int64{4, 3}), false, false}, // within one response
		{newAnomaly(checker.UncommittedRead, nil, []int64{7, 2}), true, true},
		{newAnomaly(checker.UncommittedRead, []int64{13}, []int64{3}), false, false}, // within one response
		{newAnomaly(checker.UncommittedRead, nil, nil), false, false},
		{newAnomaly(checker.WeakAckLie, []int64{13}, []int64{3}), true, true},
		{newAnomaly(checker.WeakAckLie, []int64{11}, []int64{1}), false, false}, // it is not lost
		{newAnomaly(checker.InconsistentOffsets, []int64{13, 23}, []int64{3}), true, true},
		{newAnomaly(checker.InconsistentOffsets, []int64{22, 23}, []int64{3}), false, false}, // neither was lost
		{newAnomaly(checker.InconsistentOffsets, []int64{15, 25}, []int64{5}), false, true},
		{newAnomaly(checker.Duplicate, []int64{15}, []int64{5, 9}), false, true},
		{newAnomaly(checker.Duplicate, []int64{15}, []int64{5, 8, 9}), false, false}, // only one copy was lost
		{newAnomaly(checker.PollSkip, []int64{23}, []int64{3}), false, false},        // it only reused a lost offset
		{newAnomaly(checker.NonmonotonicSend, []int64{13}, []int64{3}), false, false},
		{newAnomaly(checker.Unseen, []int64{13}, []int64{3}), false, false},
		{newAnomaly(checker.Phantom, []int64{13}, []int64{3}), false, false},
		{newAnomaly(checker.AbortedRead, []int64{13}, []int64{3}), false, false},
		{newAnomaly(checker.Stall, nil, nil), false, false},
	} {
		require.Equal(t, c.withoutRetries, isPermitted(retriedHistory().h, asyncConfig(), c.a), "%+v", c.a)
		require.Equal(t, c.withRetries, isPermitted(retriedHistory().h, resends, c.a), "with retries: %+v", c.a)
	}
}

func TestInvariantIsNeverPermitted(t *testing.T) {
	p := contract.Promise{Permitted: func(contract.Facts) []contract.Permit {
		return contract.Permits(checker.Invariant, "x", contract.Always())
	}}
	got := judgeWith(judge.Input{History: validHistory().h, Promise: p}, stubChecker{Anomalies: []checker.Anomaly{newAnomaly(checker.Invariant, nil, nil)}})
	require.Equal(t, judge.ExitInvalid, got.Exit)
}

// A panic is allowed only by an exemption for the invariant class.
func TestPanicMayBePermitted(t *testing.T) {
	b := validHistory()
	b.nemesis(histories.Note, histories.NotePanic, "n1", "")
	b.setLastError("panic: the log is damaged")
	a := checker.Anomaly{Class: checker.Invariant, Part: -1, Witnesses: []int64{int64(len(b.h) - 1)}, Explanation: "x"}
	for class, want := range map[checker.Class]bool{checker.Invariant: true, checker.LostWrite: false} {
		p := contract.Promise{Permitted: contract.Anytime("x", class)}
		got := judgeWith(judge.Input{History: b.h, Promise: p}, stubChecker{Anomalies: []checker.Anomaly{a}})
		require.Equal(t, want, got.Anomalies[0].Permitted, class)
	}
}

// consequenceChecker is a stub that declares the given classes as consequences of a loss.
type consequenceChecker struct {
	stubChecker
	classes []checker.Class
}

func (c consequenceChecker) FollowsLoss() []checker.Class { return c.classes }

// A custom anomaly class is allowed if its checker declares it a consequence of a loss, and the
// loss is allowed.
func TestCheckerDeclaresConsequencesOfLoss(t *testing.T) {
	const custom checker.Class = "end-regress"
	permits := func(p contract.Promise, a checker.Anomaly, consequences ...checker.Class) bool {
		c := consequenceChecker{stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}}, consequences}
		return judgeWith(judge.Input{History: lostTailHistory().h, Promise: p}, reportsValid, c).Anomalies[0].Permitted
	}
	lost := newAnomaly(custom, []int64{13}, []int64{3})
	require.True(t, permits(asyncConfig().Promise(), lost, "other", custom))
	require.False(t, permits(asyncConfig().Promise(), lost), "no consequence is declared")
	require.False(t, permits(asyncConfig().Promise(), lost, "other"), "only another class is declared")
	require.False(t, permits(contract.Promise{}, lost, custom), "no loss is permitted")
}

// A fault does not exempt an anomaly that was complete before it, a message that it cannot have
// lost, or another replication group.
func TestFaultExemptsOnlyAnomaliesItCanCause(t *testing.T) {
	h := lostTailHistory().h
	healed := slices.IndexFunc(h, func(op histories.Op) bool { return op.F == histories.Heal })
	for i := healed + 2; i < len(h); i++ { // much later, when the old leader has learned of the promotion
		h[i].Time += 10e9
	}
	last := int64(len(h) - 1)
	rolledBack := newAnomaly(checker.RolledBackRead, []int64{13}, []int64{3})
	rolledBack.Witnesses = []int64{1, last}
	require.True(t, isPermitted(h, asyncConfig(), rolledBack))
	rolledBack.Witnesses = []int64{1, 2}
	require.False(t, isPermitted(h, asyncConfig(), rolledBack), "complete before the wipe")

	lost := newAnomaly(checker.LostWrite, []int64{13}, []int64{3})
	lost.Witnesses = []int64{7, 8, last}
	require.True(t, isPermitted(h, asyncConfig(), lost))
	lost.Values = []int64{22}
	first := slices.IndexFunc(h, func(op histories.Op) bool { return op.Value == 22 })
	lost.Witnesses = []int64{int64(first), int64(first) + 1, int64(healed), last}
	require.False(t, isPermitted(h, asyncConfig(), lost), "sent long after the promotion")
	batch := slices.Clone(h)
	for i := first; i <= first+1; i++ {
		batch[i].Value, batch[i].Offset = histories.Unset, histories.Unset
		batch[i].Msgs = []histories.Message{{Offset: histories.Unset, Value: 21}, {Offset: 2, Value: 22}}
	}
	require.False(t, isPermitted(batch, asyncConfig(), lost), "sent long after the promotion, in a batch")
	wiped := slices.IndexFunc(h, func(op histories.Op) bool { return op.F == histories.Inject })
	rolledBack.Witnesses = []int64{1, 2, int64(wiped)}
	require.False(t, isPermitted(h, asyncConfig(), rolledBack), "complete before the wipe, even though the wipe is a witness")

	staleRead := newAnomaly(checker.StaleRead, nil, nil)
	staleRead.Witnesses = []int64{7, last}
	require.True(t, isPermitted(h, asyncConfig(), staleRead))
	staleRead.Witnesses = []int64{int64(first), last}
	require.False(t, isPermitted(h, asyncConfig(), staleRead), "all witnesses are long after the promotion")

	twoGroups := asyncConfig()
	twoGroups.Groups = 2
	lost = newAnomaly(checker.LostWrite, []int64{13}, []int64{3})
	lost.Part = 2
	require.True(t, isPermitted(h, twoGroups, lost), "partition 2 lives in group 0")
	lost.Part = 1
	require.False(t, isPermitted(h, twoGroups, lost), "partition 1 lives in group 1")
}

// With synchronous replication and a safe promotion, both the loss and its consequences are
// forbidden.
func TestConsequencesOfAForbiddenLossAreForbidden(t *testing.T) {
	b := lostTailHistory()
	for i := range b.h {
		if b.h[i].Fault == histories.NotePromote {
			b.h[i].Effect = promotionText(histories.Promote{Epoch: 2, Safe: true})
		}
	}
	cfg := asyncConfig()
	cfg.Replication = promise.Sync
	for _, class := range []checker.Class{checker.LostWrite, checker.RolledBackRead, checker.InconsistentOffsets, checker.Nonlinearizable} {
		require.False(t, isPermitted(b.h, cfg, newAnomaly(class, []int64{13}, []int64{3})), string(class))
	}
}

// With visible=appended as the only exemption, weakly acknowledged messages may be rolled back, but
// strongly acknowledged ones must not be.
func TestVisibleAppended(t *testing.T) {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	b.send(histories.OK, 10, 0)
	b.send(histories.OK, 11, 1)
	b.send(histories.Weak, 12, 2)
	b.read(histories.Poll, "n1", 500, 10, 11, 12)
	b.nemesis(histories.Inject, "wipe:leader", "n1", "")
	b.nemesis(histories.Note, histories.NotePromote, "n2", promotionText(histories.Promote{Epoch: 2, Safe: true}))
	b.nemesis(histories.Heal, "wipe:leader", "n1", "wiped")
	b.send(histories.OK, 20, 1)
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	b.read(histories.Final, "n2", 1000, 10, 20)
	cfg := asyncConfig()
	cfg.Replication, cfg.Visible = promise.Sync, promise.Appended
	for _, class := range []checker.Class{checker.RolledBackRead, checker.InconsistentOffsets, checker.Nonlinearizable} {
		require.True(t, isPermitted(b.h, cfg, newAnomaly(class, []int64{12}, []int64{2})), "weak acknowledgement: %s", class)
	}
	require.False(t, isPermitted(b.h, cfg, newAnomaly(checker.RolledBackRead, []int64{11}, []int64{1})), "strong acknowledgement")
	require.False(t, isPermitted(b.h, cfg, newAnomaly(checker.LostWrite, []int64{11}, nil)))
	cfg.Visible = promise.Replicated
	require.False(t, isPermitted(b.h, cfg, newAnomaly(checker.RolledBackRead, []int64{12}, []int64{2})))
}

// If a partition has no final read, its lost messages cannot be identified. The verdict is then
// unknown even though losses are allowed.
func TestConsequencesWithoutFinalRead(t *testing.T) {
	b := lostTailHistory()
	b.h = b.h[:len(b.h)-3]
	a := newAnomaly(checker.InconsistentOffsets, []int64{13}, []int64{3})
	got := judgeWith(judge.Input{History: b.h, Promise: asyncConfig().Promise()}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	require.Equal(t, judge.ExitUnknown, got.Exit)
	require.Contains(t, fmt.Sprint(got.Unknown), "no final read of partition 0")

	// A send may reuse the offset of a lost message, and it is unknown which messages were lost.
	a.Class = checker.NonmonotonicSend
	got = judgeWith(judge.Input{History: b.h, Promise: asyncConfig().Promise()}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	require.Equal(t, judge.ExitUnknown, got.Exit)
	durable := asyncConfig()
	durable.Replication = promise.Sync
	b.h[slices.IndexFunc(b.h, func(op histories.Op) bool { return op.Fault == histories.NotePromote })].Effect = promotionText(histories.Promote{Epoch: 2, Safe: true})
	got = judgeWith(judge.Input{History: b.h, Promise: durable.Promise()}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	require.Equal(t, judge.ExitInvalid, got.Exit, "where no loss is permitted")
}

// Allowed and forbidden anomalies of one class are summarized separately, and the forbidden ones
// decide the verdict.
func TestMixedRulingsWithinOneClass(t *testing.T) {
	found := stubChecker{Verdict: checker.Invalid, Figures: map[string]float64{"rolled-back-read": 10}, Anomalies: []checker.Anomaly{
		newAnomaly(checker.RolledBackRead, []int64{13}, nil), newAnomaly(checker.RolledBackRead, []int64{14}, nil), newAnomaly(checker.RolledBackRead, []int64{10}, nil),
	}}
	found.Anomalies[2].Witnesses = []int64{1, 2} // complete before the wipe
	got := judgeWith(judge.Input{History: lostTailHistory().h, Promise: asyncConfig().Promise()}, found)
	require.Equal(t, judge.ExitInvalid, got.Exit)
	require.Len(t, got.Anomalies, 2)
	require.False(t, got.Anomalies[0].Permitted)
	require.EqualValues(t, 8, got.Anomalies[0].Count, "unlisted anomalies count toward the stricter ruling")
	require.EqualValues(t, 2, got.Anomalies[1].Count)
}

// An anomaly's Kind decides whether it can be exempt, regardless of how many offsets it lists.
func TestAnomalyKindDeterminesExemption(t *testing.T) {
	for _, class := range []checker.Class{checker.UncommittedRead, checker.NonmonotonicPoll} {
		allows := contract.Promise{Permitted: contract.Anytime("allowed", class)}
		for _, offsets := range [][]int64{{1}, {2, 1}} {
			require.True(t, isExempt(allows, nil, checker.Anomaly{Class: class, Kind: checker.AcrossResponses, Offsets: offsets}))
			require.False(t, isExempt(allows, nil, checker.Anomaly{Class: class, Kind: checker.WithinResponse, Offsets: offsets}))
		}
	}
}
