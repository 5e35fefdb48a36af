package invariants_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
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

// In run(), n1 and n2 have two committed batches, and n3 has nothing.
func TestKeptWithPromotes(t *testing.T) {
	const lacks, better = "n3 began to lead epoch 5 without the entry", "n2 answered with a better log"
	for name, c := range map[string]struct {
		script func(f *forger)
		want   verdict
	}{
		"nothing is lost":        {func(f *forger) { f.promoted(4, true, "n2"); f.lead(4, "n2") }, verdict{}},
		"nobody forced it":       {func(f *forger) { f.lead(5, "n3") }, verdict{broken: lacks}},
		"a named node":           {func(f *forger) { f.forced(5, "n3", true, "n3", "n2"); f.lead(5, "n3", "n2") }, verdict{allowed: "an operator forced"}},
		"the only one to answer": {func(f *forger) { f.forced(5, "n3", false, "n3"); f.lead(5, "n3") }, verdict{allowed: "an operator forced"}},
		"a better log answered":  {func(f *forger) { f.forced(5, "n3", false, "n3", "n2"); f.lead(5, "n3", "n2") }, verdict{broken: better}},
		"one disk of two is lost": {func(f *forger) {
			f.healed(histories.HarmDisk, "n1")
			f.reopen("n1", 0, 0)
			f.lead(5, "n3")
		}, verdict{broken: "and which n2 has"}},
		"both are":                             {func(f *forger) { f.healed(histories.HarmDisk, "n1", "n2"); f.lead(5, "n3") }, verdict{allowed: "no disk has the message"}},
		"both copies are gone without a fault": {func(f *forger) { f.cut("n1", 0); f.cut("n2", 0); f.lead(5, "n3") }, verdict{broken: lacks}},
		"retention has emptied the other one": {func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeBegun, End: f.end("n1"), Chain: f.chain("n1")})
			f.healed(histories.HarmDisk, "n1")
			f.lead(5, "n3")
		}, verdict{allowed: "no disk has the message"}},
		"retention has left the other one a batch": {func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRemoved, End: f.end("n2") - entrySize})
			f.healed(histories.HarmDisk, "n1")
			f.lead(5, "n3")
		}, verdict{broken: "and which n2 has"}},
		"the log begins again below what retention removed": {func(f *forger) {
			f.lead(4, "n2")
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRemoved, End: f.end("n1")})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: 4, End: f.end("n2"), Alone: true})
			f.healed(histories.HarmDisk, "n1", "n2")
			f.lead(5, "n3")
		}, verdict{allowed: "no disk has the message"}},
		"the choice counts once": {func(f *forger) {
			f.forced(4, "n2", true)
			f.lead(4, "n2")
			f.batch(4, 2, "n2", "n1")
			f.commit("n2", 4)
			f.reopen("n2", 4, 4)
			f.add("n2", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 4})
		}, verdict{broken: "n2 began to lead epoch 4 without the entry at position 400"}},
		"the old leader commits on after a forced promote": {func(f *forger) {
			f.forced(4, "n2", true)
			f.lead(4, "n2")
			f.promoted(7, true, "n2")
			f.lead(7, "n2")
			f.batch(3, 2, "n1")
			f.commit("n1", 3)
			f.commit("n2", 7)
		}, verdict{allowed: "an operator forced"}},
		"a forced promote gets a lower epoch": {func(f *forger) {
			f.promoted(7, true, "n2")
			f.lead(7, "n2")
			f.commit("n2", 7)
			f.forced(6, "n1", true)
			f.lead(6, "n1")
			f.batch(6, 2, "n1")
			f.commit("n1", 6)
			f.commit("n2", 7)
		}, verdict{allowed: "forced a promote [n1 at"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := run()
			f.now += int64(5 * time.Second)
			c.script(f)
			c.want.require(t, invariants.New(f.events, kept(both, false), invariants.Best()).Check(t.Context(), f.ops))
		})
	}
}

// The allowed losses name offsets and times. What never had its copies is among them only if
// somebody may have heard of it, and only after a fault.
func TestLossesBeforeTheCopies(t *testing.T) {
	for exposure, full := range map[invariants.Exposure][]bool{invariants.Hidden: nil, invariants.Shown: {false}, invariants.Promised: {true}} {
		for _, fault := range []bool{true, false} {
			f := run()
			f.batch(3, 2, "n1")
			from := f.now
			f.batch(3, 3, "n1")
			if fault {
				f.healed(histories.HarmNone, "n1")
			}
			f.lead(4, "n2")
			rule := invariants.Kept(invariants.Losses{Exposure: exposure, Chosen: invariants.ForcedPromote(), Unaware: invariants.LeadsOn(both, false)})
			got := invariants.New(f.events, rule).Check(t.Context(), f.ops).Losses
			if !fault || full == nil {
				require.Empty(t, got)
				continue
			}
			require.Len(t, got, 1)
			require.Equal(t, checker.Loss{First: 2, Last: 3, At: f.now, From: from, Until: from + 1e6, Full: full[0], Why: got[0].Why}, got[0])
		}
	}
}

// A recovery picks the best log that is left.
func TestRecoveryTakesTheBestLog(t *testing.T) {
	for wiped, want := range map[bool]verdict{false: {broken: "n2 answered with a better log"}, true: {allowed: "no disk has"}} {
		f := elect()
		f.batch(1, 0, "n1", "n2")
		f.commit("n1", 1)
		f.healed(histories.HarmDisk, "n1")
		if wiped {
			f.healed(histories.HarmDisk, "n2")
		}
		f.entry("n3", histories.NodeEvent{Epoch: 2, Voters: "n3"})
		f.led("n3", 2)
		want.require(t, invariants.New(f.events, invariants.Kept(raft(false)), invariants.Best()).Check(t.Context(), f.ops))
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

// In newInSync(), all three have two committed batches.
func TestKeptInSync(t *testing.T) {
	const lacks = "began to lead epoch 2 without the entry"
	recovered := func(f *insync) {
		f.now += int64(time.Second)
		f.forced(0, "n1", true)
		f.now += int64(15 * time.Second)
	}
	shrunk := func(f *insync) { f.healed(histories.HarmNone, "n2", "n3"); f.torn("n1") }
	for name, c := range map[string]struct {
		eligible bool
		script   func(f *insync)
		want     verdict
	}{
		"recovered controllers elect an empty disk": {false, func(f *insync) { recovered(f); f.emptied("n2") }, verdict{allowed: "after an operator's recovery"}},
		"the same when all were in sync again": {false, func(f *insync) {
			recovered(f)
			f.commits("n1", 1, "n1,n2,n3")
			f.emptied("n2")
		}, verdict{broken: lacks}},
		"the last one in sync loses its tail":    {false, func(f *insync) { f.healed(histories.HarmNone, "n1", "n3"); f.torn("n2") }, verdict{allowed: "the last replica in sync"}},
		"nothing had put the others out of sync": {false, func(f *insync) { f.torn("n2") }, verdict{broken: lacks}},
		"an eligible replica is left":            {true, func(f *insync) { f.healed(histories.HarmNone, "n1", "n3"); f.torn("n2") }, verdict{broken: lacks}},
		"it has restarted too":                   {true, func(f *insync) { shrunk(f); f.torn("n2") }, verdict{allowed: "the last replica in sync"}},
		"its power loss was long ago, and now its disk is empty": {false, func(f *insync) {
			f.healed(histories.HarmUnsynced, "n2")
			f.healed(histories.HarmNone, "n1", "n3")
			f.emptied("n2")
		}, verdict{broken: lacks}},
		"all were in sync since its power loss": {false, func(f *insync) {
			f.healed(histories.HarmUnsynced, "n2")
			f.commits("n1", 1, "n1,n2,n3")
			f.healed(histories.HarmNone, "n1", "n3")
			f.cut("n2", 2)
		}, verdict{broken: lacks}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newInSync()
			c.script(f)
			f.leadsAlone("n2", 2)
			for i := range f.events {
				f.events[i].Topic = 7
			}
			c.want.require(t, invariants.NewPerPartition(f.events, keptInSync(true, false, c.eligible)).Check(t.Context(), f.ops))
		})
	}
}

// judged judges the events by all rules of a mode, with flushed copies.
func (f *forger) judged(t *testing.T, mode string) checker.Result {
	c := promise.Default(mode, 3)
	if c.Flush = promise.Sync; mode == promise.ISR {
		c.Flush, c.Controllers = promise.Async, 3
		for i := range f.events {
			f.events[i].Topic = cmp.Or(f.events[i].Makes, 7)
		}
	}
	return c.Promise().Invariants(f.events).Check(t.Context(), f.ops)
}

// If the operator had to make a topic again, its old partitions are lost as a whole. That is
// allowed if most of its controllers were lost just then, or all its replicas.
func TestTopicMadeAgain(t *testing.T) {
	for name, c := range map[string]struct {
		script func(f *insync)
		want   verdict
	}{
		"two controllers": {func(f *insync) { f.healed(histories.HarmDisk, "n4", "n5") }, verdict{allowed: "2 of 3 controllers"}},
		"one controller":  {func(f *insync) { f.healed(histories.HarmBits, "n4") }, verdict{}},
		"two controllers long ago": {func(f *insync) {
			f.healed(histories.HarmDisk, "n4", "n5")
			f.now += int64(time.Minute)
			f.commits("n1", 1, "n1,n2,n3")
		}, verdict{}},
		"all replicas": {func(f *insync) { f.emptied("n1", "n2", "n3") }, verdict{allowed: "no disk has"}},
		"two replicas": {func(f *insync) { f.emptied("n1", "n2") }, verdict{}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newInSync()
			c.script(f)
			f.add("n1", histories.NodeEvent{Kind: histories.NodeFound, Makes: 8})
			c.want.require(t, f.judged(t, promise.ISR))
		})
	}
}

// A replica that was moved away need not be in sync for a recovery's excuse to end, and its log is
// none that a recovery could have chosen.
func TestMovedReplica(t *testing.T) {
	moved := func() *insync {
		f := newInSync()
		f.healed(histories.HarmMembers, "n3")
		f.assign(1, 1, "n1,n2", "n1", "n2")
		f.now += int64(time.Second)
		return f
	}
	f := moved()
	f.forced(0, "n1", true)
	f.now += int64(time.Minute)
	f.commits("n1", 1, "n1,n2")
	f.emptied("n2")
	f.leadsAlone("n2", 2)
	verdict{broken: "rule 5"}.require(t, f.judged(t, promise.ISR))

	f = moved()
	f.emptied("n1", "n2")
	f.add("n2", histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 2, Leader: 2, Voters: "n2", Version: 9, Unclean: 2})
	f.lead("n2", 2)
	f.forced(2, "n2", true)
	verdict{allowed: "no disk has"}.require(t, f.judged(t, promise.ISR))
}

// With flushed copies, neither a power loss nor an old flipped bit excuses a Raft group.
func TestFlushedCopiesStay(t *testing.T) {
	all := []string{"n1", "n2", "n3"}
	f := elect()
	f.batch(1, 0, all...)
	f.flush(all...)
	f.commit("n1", 1)
	f.healed(histories.HarmUnsynced, all...)
	for _, n := range all {
		f.reopen(n, 1, 1)
	}
	verdict{broken: "rule 13"}.require(t, f.judged(t, promise.DLedger))

	f = elect()
	f.healed(histories.HarmBits, "n3")
	f.reopen("n3", 1, 1)
	f.batch(1, 0, "n1", "n2")
	f.flush("n1", "n2")
	f.commit("n1", 1)
	f.healed(histories.HarmDisk, "n2")
	f.reopen("n2", 0, 0)
	f.vote("n2", 2, 2, 3)
	f.vote("n3", 2, 2, 3)
	f.led("n3", 2)
	verdict{broken: "rule 5"}.require(t, f.judged(t, promise.DLedger))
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
	losses := invariants.New(f.events, kept(both, false)).Check(t.Context(), f.ops).Losses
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
	rule := invariants.Kept(invariants.Losses{Exposure: invariants.Promised, Chosen: invariants.ForcedPromote(), Unaware: invariants.LeadsOn(both, false)})
	verdict{allowed: "did not have its copies yet"}.require(t, invariants.New(f.events, rule).Check(t.Context(), f.ops))
}
