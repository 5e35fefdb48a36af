package invariants_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// verdict is what a story comes to: a part of the first broken rule, or of the first allowed loss.
type verdict struct{ broken, allowed string }

func (v verdict) require(t *testing.T, r checker.Result) {
	t.Helper()
	require.NotNil(t, r.Losses, "the rule decides about losses")
	if v.broken != "" {
		require.NotEmpty(t, r.Anomalies, "allowed: %+v", r.Losses)
		require.Contains(t, r.Anomalies[0].Explanation, v.broken)
		return
	}
	require.Empty(t, r.Anomalies)
	if v.allowed == "" {
		require.Empty(t, r.Losses)
		return
	}
	require.NotEmpty(t, r.Losses)
	require.Contains(t, r.Losses[0].Why, v.allowed)
}

// forced notes a forced promote, which the nodes answered.
func (f *forger) forced(epoch int64, node string, named bool, answered ...string) {
	var held []histories.Held
	for _, n := range answered {
		held = append(held, histories.Held{Node: n})
	}
	f.log(histories.NewPromoteNote(0, node, histories.Promote{Epoch: epoch, Forced: true, Named: named}, held...))
}

// losses returns the losses that are allowed in a group whose leaders are promoted.
func (f *forger) losses(t *testing.T, exposure invariants.Exposure) []checker.Loss {
	policy := invariants.LossPolicy{
		Messages: exposure, Unclean: invariants.ForcedPromotion(), Undetected: invariants.LeaderLostTail(both, false),
	}
	return f.checkWith(t, policy, invariants.LeaderCompleteness()).Losses
}

func TestLeaderCompletenessWithPromotions(t *testing.T) {
	stories(t, "promotions", run, checkedWith(t, masterSlave(both, false),
		invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog()))
}

// The allowed losses name offsets and times. What never had its copies is among them only if
// somebody may have heard of it, and only after a fault.
func TestLossesBeforeTheCopies(t *testing.T) {
	for exposure, full := range map[invariants.Exposure][]bool{invariants.Hidden: nil,
		invariants.VisibleEarly: {false}, invariants.AckedEarly: {true}} {
		for _, fault := range []bool{true, false} {
			f := run()
			f.batch(3, 2, "n1")
			from := f.now
			f.batch(3, 3, "n1")
			if fault {
				f.healed(histories.HarmNone, "n1")
			}
			f.lead(4, "n2")
			got := f.losses(t, exposure)
			if !fault || full == nil {
				require.Empty(t, got)
				continue
			}
			require.Len(t, got, 1)
			require.Equal(t, checker.Loss{
				First: 2, Last: 3, At: f.now, From: from, Until: from + 1e6, Full: full[0],
				Reason: got[0].Why, Why: got[0].Why, Name: "event-log/never-replicated", Source: got[0].Source,
			}, got[0])
		}
	}
}

// A recovery picks the best log that is left.
func TestRecoveryTakesTheBestLog(t *testing.T) {
	for wiped, want := range map[bool]verdict{false: {broken: "n2 responded with a better log"}, true: {allowed: "no disk has"}} {
		f := elect()
		f.batch(1, 0, "n1", "n2")
		f.commit("n1", 1)
		f.healed(histories.HarmDisk, "n1")
		if wiped {
			f.healed(histories.HarmDisk, "n2")
		}
		f.entry("n3", histories.NodeEvent{Epoch: 2, Voters: "n3"})
		f.led("n3", 2)
		want.require(t, f.checkWith(t, raft(false), invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog()))
	}
}

// torn has a node lose its power, and the last entry of its log with it.
func (f *insync) torn(node string) {
	f.healed(histories.HarmUnsynced, node)
	f.logs[node] = f.logs[node][:len(f.logs[node])-1]
	f.add(node, histories.NodeEvent{Kind: histories.NodeOpened, End: f.end(node), Chain: f.chain(node)})
}

// leadsAlone has a node elected as the only one in sync.
func (f *insync) leadsAlone(node string, epoch int64) {
	f.assign(epoch, int64(node[1]-'0'), node, node)
	f.lead(node, epoch)
}

// judged judges the events by all rules of a mode with three nodes and three controllers.
func (f *forger) judged(t *testing.T, mode string) checker.Result {
	c := promise.Default(mode, 3)
	if mode == promise.ISR {
		c.Controllers = 3
		f.partitioned()
	}
	config, rules := invariants.Unwrap(c.Promise().Invariants(nil))
	return checkRun(t, recorded.Of(f.ops).WithNodes(f.events), config, rules...)
}

func TestWholeModes(t *testing.T) {
	stories(t, "isr", newInSync, func(f *insync, _ string) checker.Result { return f.judged(t, promise.ISR) })
	stories(t, "dledger", elect, func(f *forger, _ string) checker.Result { return f.judged(t, promise.DLedger) })
}

// A loss names its partition by the numbers that the history has for it.
func TestLossesNameTheirPartition(t *testing.T) {
	f := run()
	f.topic(7, 0, "n1")
	f.entry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Part: 1})
	f.commit("n1", 3)
	for part, do := range map[int32]string{0: histories.Final, 3: histories.Final, 4: histories.Final, 6: histories.Create} {
		op := histories.New(histories.Invoke, int(part), do)
		op.Part, op.Topic = part, map[bool]string{true: "other", false: "t"}[part == 0]
		f.log(op)
	}
	f.forced(4, "n2", true)
	f.lead(4, "n2")
	losses := f.checkWith(t, masterSlave(both, false), invariants.LeaderCompleteness()).Losses
	require.Len(t, losses, 1)
	require.Equal(t, []int32{4, 7}, losses[0].Parts)
}

// A message without its copies may be missed by one leader, and come back with the next one.
// Readers have seen two versions of the log then.
func TestMissedAndBack(t *testing.T) {
	f := run()
	f.batch(3, 2, "n1")
	f.healed(histories.HarmNone, "n1")
	f.lead(4, "n2")
	f.lead(6, "n1")
	f.commit("n1", 6)
	policy := invariants.LossPolicy{
		Messages: invariants.AckedEarly, Unclean: invariants.ForcedPromotion(),
		Undetected: invariants.LeaderLostTail(both, false),
	}
	verdict{allowed: "was not fully replicated yet"}.require(t, f.checkWith(t, policy, invariants.LeaderCompleteness()))
}

// An old leader that goes on alone may outlive the new one. Readers see two versions of the log
// while both lead.
func TestLossBesideAnOlderLeader(t *testing.T) {
	f := run()
	f.healed(histories.HarmNone, "n1")
	f.lead(4, "n2")
	f.batch(3, 2, "n1")
	f.batch(3, 3, "n1")
	f.batch(4, 2, "n2")
	both := f.events[len(f.events)-1].Time
	f.healed(histories.HarmNone, "n2")
	f.lead(6, "n1")
	policy := invariants.LossPolicy{
		Messages: invariants.AckedEarly, Unclean: invariants.ForcedPromotion(),
	}
	losses := f.checkWith(t, policy, invariants.LeaderCompleteness()).Losses
	require.Len(t, losses, 1)
	require.LessOrEqual(t, losses[0].At, both)
}

// The offsets of groups are no partition of the history, and what producers ask for does not expose
// them.
func TestLossesOfOffsets(t *testing.T) {
	f := run()
	f.entry("n1", histories.NodeEvent{Epoch: 3, Makes: 8, Name: "__consumer_offsets"})
	f.entry("n1", histories.NodeEvent{Epoch: 3, Topic: 8})
	f.log(histories.New(histories.Invoke, 0, histories.Final))
	f.healed(histories.HarmNone, "n1")
	f.lead(4, "n2")
	allowed := func(l invariants.LossPolicy) []checker.Loss {
		l.Unclean, l.Undetected = invariants.ForcedPromotion(), invariants.LeaderLostTail(both, false)
		return f.checkWith(t, l, invariants.LeaderCompleteness()).Losses
	}
	require.Empty(t, allowed(invariants.LossPolicy{Messages: invariants.AckedEarly}))
	got := allowed(invariants.LossPolicy{Offsets: invariants.VisibleEarly})
	require.Len(t, got, 1)
	require.True(t, got[0].Offsets)
	require.Nil(t, got[0].Parts)
}

// A replaced leader wakes up, gives out an offset again, and later wins a forced promote. Producers
// can tell from that write on, although the two batches are at different positions.
func TestLossToAnOlderLeader(t *testing.T) {
	f := run()
	f.healed(histories.HarmNone, "n1")
	f.lead(4, "n2")
	f.batch(4, 2, "n2", "n3")
	f.commit("n2", 4)
	f.batch(4, 3, "n2") // it has no copies, and no batch of n1 begins at its offset
	f.entry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Offset: 2, Last: 4, Producer: 6})
	written := f.now
	f.healed(histories.HarmNone, "n2", "n3")
	f.forced(6, "n1", true, "n1")
	f.lead(6, "n1")
	losses := f.losses(t, invariants.VisibleEarly)
	require.Len(t, losses, 2)
	require.Equal(t, []int64{written, written}, []int64{losses[0].At, losses[1].At})
}

// Two nodes lead in turn, and neither hears from the other. Producers can tell that the loser's
// second term gives out the winner's offsets, although none of its batches begins where one of the
// winner's does (isr, swarm seed 47171). If the winner has what that term began with, they cannot.
func TestLossOnALogThatHadForked(t *testing.T) {
	for _, parted := range []bool{true, false} {
		f := run()
		f.batch(3, 2, "n1")
		f.healed(histories.HarmNone, "n1")
		f.led("n2", 4)
		if parted {
			f.entry("n2", histories.NodeEvent{Epoch: 4, Topic: 7, Offset: 2, Last: 4, Producer: 6})
		}
		f.lead(5, "n1")
		if !parted {
			f.batch(3, 2, "n2")
		}
		f.batch(5, 3, "n1")
		written := f.now
		f.healed(histories.HarmNone, "n1")
		f.lead(6, "n2")
		losses := f.losses(t, invariants.VisibleEarly)
		require.NotEmpty(t, losses)
		l := losses[len(losses)-1]
		require.Equal(t, written, l.From)
		require.Equal(t, map[bool]int64{true: written, false: f.now}[parted], l.At)
	}
}

// n1 and n2 give out one offset. Clients can tell at once, however n1 comes to win.
func TestLossOfAnOffsetGivenOutTwice(t *testing.T) {
	for name, then := range map[string]func(*forger){
		"n1 loses it later, too (swarm seed 55128)": func(f *forger) {
			f.lead(5, "n1")
			f.healed(histories.HarmNone, "n1")
			f.cut("n2", 3)
			f.lead(6, "n2")
		},
		"n2 has lost it before": func(f *forger) {
			f.healed(histories.HarmUnsynced, "n2")
			f.reopen("n2", 4, 4)
			f.lead(5, "n1")
		},
		"n1 outlives n2 without an election": func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: 3, End: f.end("n1"), Alone: true})
		},
	} {
		f := run()
		f.batch(3, 2, "n1")
		f.healed(histories.HarmNone, "n1")
		f.lead(4, "n2")
		f.batch(4, 2, "n2")
		written := f.now
		f.healed(histories.HarmNone, "n2")
		then(f)
		losses := f.losses(t, invariants.VisibleEarly)
		require.NotEmpty(t, losses, name)
		l := losses[len(losses)-1]
		require.Equal(t, []int64{written, written}, []int64{l.From, max(l.From, l.At)}, name)
	}
}

// What the winner has in another partition gives out no offset twice.
func TestLossBesideAnotherPartition(t *testing.T) {
	f := run()
	f.entry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Part: 1, Offset: 2, Last: 2, Producer: 6})
	f.healed(histories.HarmNone, "n1")
	f.lead(4, "n2")
	f.batch(4, 2, "n2")
	f.healed(histories.HarmNone, "n2")
	f.lead(5, "n1")
	losses := f.losses(t, invariants.VisibleEarly)
	require.Len(t, losses, 2)
	require.Equal(t, f.now, losses[1].At)
}

// A replaced leader that is restarted leads its old epoch again. Readers see two versions of the
// log from its first message on, long before the next term begins.
func TestLossOfAnOvertakenLeader(t *testing.T) {
	f := run()
	f.healed(histories.HarmNone, "n1")
	f.lead(4, "n2")
	f.batch(4, 2, "n2", "n3")
	f.commit("n2", 4)
	f.led("n1", 3)
	f.batch(3, 2, "n1")
	written := f.now
	f.healed(histories.HarmNone, "n1")
	f.lead(6, "n2")
	losses := f.losses(t, invariants.AckedEarly)
	require.Len(t, losses, 1)
	require.LessOrEqual(t, losses[0].At, written)
}
