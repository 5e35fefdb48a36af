package promise_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

const never = histories.Never

// sentAt describes an acknowledged message that was sent at the given second and is missing at 60
// s.
func sentAt(at int64) contract.Case {
	return contract.Case{Began: at * sec, Seen: 60 * sec, Ack: contract.AckFull}
}

// An event's exemption does not cover other groups, anomalies that were observed before the event,
// or messages that were sent after it ended.
func TestExemptionIsLimitedToGroupAndPeriod(t *testing.T) {
	damaged := func(fault string, led bool) contract.Facts { return factsWith(newDamage(fault, "n1", led, 10, 20)) }
	promote := func(forced bool, injections ...contract.Strike) contract.Facts {
		f := withPromotions(factsWith(), contract.Promotion{Leader: "n3", Forced: forced, Safe: !forced, Moved: true, From: 9 * sec, Done: 10 * sec})
		f.Strikes = injections
		return f
	}
	faultDuring := func(from, until int64) contract.Strike { return contract.Strike{From: from * sec, Until: until * sec} }
	for _, c := range []struct {
		name  string
		facts contract.Facts
		sent  int64
		want  bool
	}{
		{"power: sent before", damaged("power", true), 9, true},
		{"power: sent before the node was started again", damaged("power", true), 11, true},
		{"power: sent after", damaged("power", true), 13, false},
		{"power of a follower", damaged("power", false), 9, false},

		{"promotion: sent while the old leader may not know", promote(true), 11, true},
		{"promotion: sent later", promote(true), 13, false},
		{"promotion: sent while the old leader is partitioned", promote(true, faultDuring(8, 20)), 21, true},
		{"promotion: the old leader partitioned again at once", promote(true, faultDuring(8, 20), faultDuring(21, 30)), 29, true},
		{"promotion: partitioned again after the old leader was fenced", promote(true, faultDuring(8, 20), faultDuring(23, 30)), 29, false},
		{"promotion: partitioned before", promote(true, faultDuring(1, 3)), 13, false},
		{"promotion: never healed", promote(true, contract.Strike{From: 9 * sec, Until: never}), 59, true},
		{"a safe promotion", promote(false), 9, false},

		{"flip: sent before", damaged("corrupt", true), 9, true},
		{"flip: sent later", damaged("corrupt", true), 13, false},
		{"flip at a follower", damaged("corrupt", false), 9, false},
		{"a broken disk", damaged("fsync", true), 9, false},
	} {
		k := contractAfter(asyncConfig("async"), c.facts)
		covers := func(group int, seen int64) bool {
			ok, reason := k.Covers(checker.LostWrite, contract.Case{Group: group, Began: c.sent * sec, Seen: seen * sec})
			require.Equal(t, ok, reason != "", c.name)
			return ok
		}
		require.Equal(t, c.want, covers(0, 60), c.name)
		require.Equal(t, c.want, covers(contract.AnyGroup, 60), "%s, in no group in particular", c.name)
		require.False(t, covers(1, 60), "%s, in another group", c.name)
		require.False(t, covers(0, 8), "%s, seen before", c.name)
	}
}

// With copies=2, a bit flip must lose no message while the other replica is intact.
func TestBitFlipAllowsNoLossWithIntactReplica(t *testing.T) {
	flip := newDamage("corrupt", "n1", true, 10, 0)
	allowsLoss := func(f contract.Facts) bool {
		ok, _ := contractAfter(syncConfig(2, "sync"), f).Covers(checker.LostWrite, sentAt(9))
		return ok
	}
	require.False(t, allowsLoss(factsWith(flip)))
	require.False(t, allowsLoss(factsWith(flip, newDamage("wipe", "n2", false, 5, 7))), "the follower had caught up")
	require.True(t, allowsLoss(factsWith(flip, newDamage("wipe", "n2", false, 5, 12))))
	require.False(t, allowsLoss(factsWith(flip, newDamage("fsync", "n2", false, 5, 12))), "a disk that rejects writes keeps its data")
}

// A follower loses its unflushed records in a power loss. Then the leader, which has the last
// replica, loses its disk.
func TestLosingLastReplicaAllowsLoss(t *testing.T) {
	power, wipe := newDamage("power", "n2", false, 10, 0), newDamage("wipe", "n1", true, 12, 14)
	allowsLoss := func(flush string, f contract.Facts) bool {
		ok, _ := contractAfter(syncConfig(2, flush), f).Covers(checker.LostWrite, sentAt(9))
		return ok
	}
	require.True(t, allowsLoss("leader", factsWith(power, wipe)))
	require.False(t, allowsLoss("sync", factsWith(power, wipe)), "everything was flushed")
	require.False(t, allowsLoss("leader", factsWith(power)), "the leader still has the message")
	power.Until, wipe.From = 13*sec, 15*sec
	require.False(t, allowsLoss("leader", factsWith(power, wipe)), "the follower had caught up")
}

// A damaged node whose group is unknown may belong to any group.
func TestDamageOfUnknownGroup(t *testing.T) {
	ungrouped := newDamage("wipe", "n3", true, 10, 20)
	ungrouped.Group = contract.AnyGroup
	k := contractAfter(syncConfig(2, "sync"), factsWith(newDamage("wipe", "n1", true, 10, 20), ungrouped))
	for _, group := range []int{0, 1} {
		ok, _ := k.Covers(checker.LostWrite, contract.Case{Group: group, Seen: 60 * sec})
		require.True(t, ok)
	}
}

// After a leader loses power, replicas may diverge, but only in its group and only until the next
// promotion.
func TestDivergenceIsAllowedUntilPromotion(t *testing.T) {
	power := newDamage("power", "n1", true, 10, 12)
	k := contractAfter(asyncConfig("async"), factsWith(power))
	require.True(t, k.DivergencePermitted(0))
	require.False(t, k.DivergencePermitted(1))
	late, _ := k.Covers(checker.ReplicaDivergence, contract.Case{Began: 60 * sec, Seen: 60 * sec})
	require.True(t, late, "divergence is detected at the end of the run")
	require.False(t, contractAfter(asyncConfig("async"), withPromotions(factsWith(power), safePromotion)).DivergencePermitted(0))
	require.True(t, contractAfter(asyncConfig("async"), withPromotions(factsWith(power), contract.Promotion{Done: 9 * sec})).DivergencePermitted(0))
}

// A stall is allowed only if the damage explains it: the damaged node is down with a matching
// cause, or its group cannot acknowledge without it. The exemption ends when the node restarts on a
// healthy disk.
func TestStallMustBeCausedByDamagedNode(t *testing.T) {
	nodeDown := func(node string, causes ...histories.Cause) contract.Case {
		return contract.Case{Seen: 60 * sec, Stall: true, Down: &contract.Down{Node: node, Causes: causes}}
	}
	stallAt := func(at int64) contract.Case { return contract.Case{Seen: at * sec, Stall: true} }
	corrupt := histories.CauseCorrupt
	for _, c := range []struct {
		name    string
		cfg     promise.Config
		damage  contract.Damage
		anomaly contract.Case
		want    bool
	}{
		{"a flipped bit, and its node is down because of it", syncConfig(2, "sync"), newDamage("corrupt", "n2", false, 10, 0), nodeDown("n2", corrupt), true},
		{"a flipped bit, and another node is down", syncConfig(2, "sync"), newDamage("corrupt", "n2", false, 10, 0), nodeDown("n1", corrupt), false},
		{"a flipped bit, and its node is down for another reason", syncConfig(2, "sync"), newDamage("corrupt", "n2", false, 10, 0), nodeDown("n2", histories.CauseOther), false},
		{"a power loss, and the log is corrupt", syncConfig(2, "async"), newDamage("power", "n1", true, 10, 0), nodeDown("n1", corrupt), false},
		{"a flipped bit at a follower, and an outage", syncConfig(2, "sync"), newDamage("corrupt", "n2", false, 10, 0), stallAt(60), false},
		{"a flipped bit at a follower, and every node is needed", syncConfig(3, "sync"), newDamage("corrupt", "n2", false, 10, 0), stallAt(60), true},
		{"a flipped bit at the leader, and an outage", syncConfig(2, "sync"), newDamage("corrupt", "n1", true, 10, 0), stallAt(60), true},
		{"fsync fails at the leader", syncConfig(2, "sync"), newDamage("fsync", "n1", true, 10, 0), stallAt(12), true},
		{"fsync failed, but the leader restarted on a healthy disk", syncConfig(2, "sync"), newDamage("fsync", "n1", true, 10, 0), stallAt(15), false},
		{"fsync failed, and the leader can no longer start", syncConfig(2, "sync"), newDamage("fsync", "n1", true, 10, 0), nodeDown("n1", histories.CauseDisk, corrupt), false},
		{"the disk of a follower is full", syncConfig(2, "sync"), newDamage("full", "n2", false, 10, 0), stallAt(12), false},
		{"the disk of a follower is full, and every node is needed", syncConfig(3, "sync"), newDamage("full", "n2", false, 10, 0), stallAt(12), true},
	} {
		k := contractAfter(c.cfg, factsWith(c.damage))
		ok, _ := k.Covers(checker.Stall, c.anomaly)
		require.Equal(t, c.want, ok, c.name)
	}
}

// A leader that lost power rejects followers that are ahead of it until the next promotion. Until
// then, a retrying producer gets no acknowledgement.
func TestStallIsAllowedUntilPromotion(t *testing.T) {
	retrying := func(c promise.Config) promise.Config { c.Retries = 3; return c }
	waiting := func(d time.Duration, c promise.Config) promise.Config { c.SendTimeout = d; return c }
	refusing := func(c promise.Config) promise.Config { c.OnTimeout = promise.Refuse; return c }
	power := factsWith(newDamage("power", "n1", true, 10, 12))
	promotedLater := withPromotions(power, contract.Promotion{Leader: "n2", Forced: true, Moved: true, From: 69 * sec, Done: 70 * sec})
	for _, c := range []struct {
		name  string
		cfg   promise.Config
		facts contract.Facts
		at    int64
		want  bool
	}{
		{"without a promotion", retrying(syncConfig(2, "async")), power, 60, true},
		{"before the promotion", retrying(syncConfig(2, "async")), promotedLater, 60, true},
		{"after the promotion", retrying(syncConfig(2, "async")), promotedLater, 75, false},
		{"without retries, weak acknowledgements complete the sends", syncConfig(2, "async"), power, 60, false},
		{"a producer times out before the weak acknowledgement", waiting(time.Second, syncConfig(2, "async")), power, 60, true},
		{"it times out after the promotion", waiting(time.Second, syncConfig(2, "async")), promotedLater, 75, false},
		{"it times out although no follower is ahead", waiting(time.Second, syncConfig(2, "sync")), power, 60, false},
		{"it waits for the weak acknowledgement", waiting(5*time.Second, syncConfig(2, "async")), power, 60, false},
		{"only flushed records were replicated", retrying(syncConfig(2, "sync")), power, 60, false},
		{"one copy is enough", retrying(asyncConfig("async")), power, 60, false},
		{"on-timeout=refuse without a promotion", refusing(syncConfig(2, "async")), power, 60, true},
		{"on-timeout=refuse after the promotion", refusing(syncConfig(2, "async")), promotedLater, 75, false},
	} {
		ok, _ := contractAfter(c.cfg, c.facts).Covers(checker.Stall, contract.Case{Seen: c.at * sec, Stall: true})
		require.Equal(t, c.want, ok, c.name)
	}
}
