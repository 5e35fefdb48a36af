package invariants_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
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
		}, verdict{allowed: "forced the promote of n1"}},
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
			require.Equal(t, checker.Loss{First: 2, Last: 3, From: from, Until: from + 1e6, Full: full[0], Why: got[0].Why}, got[0])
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

// A partition that nobody leads after the load is lost as a whole, if its controllers or all its
// replicas were.
func TestAbandonedPartition(t *testing.T) {
	for _, c := range []struct {
		script func(f *insync)
		want   verdict
	}{
		{func(f *insync) { f.healed(histories.HarmDisk, "n4") }, verdict{allowed: "the controllers that knew the topic"}},
		{func(f *insync) { f.emptied("n1", "n2", "n3") }, verdict{allowed: "no disk has"}},
		{func(f *insync) { f.emptied("n1", "n2") }, verdict{}},
	} {
		f := newInSync()
		c.script(f)
		f.log(histories.New(histories.Invoke, 1, histories.Send))
		for i := range f.events {
			f.events[i].Topic = 7
		}
		c.want.require(t, invariants.NewPerPartition(f.events, keptInSync(false, false, false)).Check(t.Context(), f.ops))
	}
}
