package promise_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// TestElectedExcuses: what mode dledger permits, and next to each case one in which that is no
// excuse.
func TestElectedExcuses(t *testing.T) {
	elected := func(flush, read string) promise.Config {
		c := promise.Default(promise.DLedger, 3)
		c.Flush, c.Read = flush, read
		return c
	}
	sync, async, local := elected(promise.Sync, promise.Quorum), elected(promise.Async, promise.Quorum), elected(promise.Sync, promise.Local)
	// From 10 to 20 s. Nothing of partition 1 was flushed.
	hurt := func(fault, node string) contract.Damage {
		d := hit(fault, node, false, 10, 20)
		d.Flushed = map[int32]int64{0: 50, 1: 0}
		return d
	}
	removed := hurt("wipe", "n2")
	removed.Harm = histories.HarmMembers
	unsure := removed
	unsure.Unclear = true
	silent := func(at int64) contract.Case { return contract.Case{Seen: at * sec, Stall: true} }
	read := func(at int64) contract.Case { return contract.Case{Began: at * sec, Seen: at * sec} }
	strike := facts()
	strike.Strikes = []contract.Strike{{From: 10 * sec, Until: 20 * sec}}
	alone := facts(removed, hurt("wipe", "n2"), hurt("wipe", "n1"))
	alone.Promotions = []contract.Promotion{{Leader: "n2", Forced: true, From: 10 * sec, Done: 10 * sec}}
	for _, c := range []struct {
		name  string
		cfg   promise.Config
		facts contract.Facts
		class checker.Class
		about contract.Case
		want  bool
	}{
		{"power takes what one node had not flushed", async, facts(hurt("power", "n1")), checker.LostWrite, sent(3), true},
		{"and nothing with flush=sync", sync, facts(hurt("power", "n1")), checker.LostWrite, sent(3), false},
		{"two disks of three", sync, facts(hurt("wipe", "n1"), hurt("wipe", "n2")), checker.LostWrite, sent(3), true},
		{"one", sync, facts(hurt("wipe", "n1")), checker.LostWrite, sent(3), false},
		{"one of two, as the third was taken out before it was emptied", sync, facts(removed, hurt("wipe", "n2"), hurt("wipe", "n1")), checker.LostWrite, sent(3), false},
		{"which nobody knows", sync, facts(unsure, hurt("wipe", "n2"), hurt("wipe", "n1")), checker.LostWrite, sent(3), true},
		{"or the one that was taken out had gone on alone since", sync, alone, checker.LostWrite, sent(3), true},
		{"a group that lost its majority is silent", sync, facts(hurt("wipe", "n1"), hurt("wipe", "n2")), checker.Stall, silent(13), true},
		{"but not for ever", sync, facts(hurt("wipe", "n1"), hurt("wipe", "n2")), checker.Stall, silent(300), false},
		{"a topic whose making was not flushed", async, facts(hurt("power", "n1")), checker.Stall, contract.Case{Seen: 300 * sec, Stall: true}, true},
		{"one that was flushed before it was confirmed", sync, facts(hurt("power", "n1")), checker.Stall, contract.Case{Seen: 300 * sec, Stall: true}, false},
		{"a local read while a fault is on", local, strike, checker.StaleRead, read(15), true},
		{"of a leader that must have heard", local, strike, checker.StaleRead, read(60), false},
		{"before any fault", local, strike, checker.StaleRead, read(5), false},
		{"of a majority", sync, strike, checker.StaleRead, read(15), false},
	} {
		ok, why := after(c.cfg, c.facts).Covers(c.class, c.about)
		require.Equal(t, c.want, ok, "%s: %s", c.name, why)
	}
}
