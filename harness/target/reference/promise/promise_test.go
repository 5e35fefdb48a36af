package promise_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// TestMatrixRows checks the allowed anomalies for the master-slave rows of the verification matrix. It
// omits the rows about name servers, consumer offsets and slaves that act as master.
func TestMatrixRows(t *testing.T) {
	damageBoth := func(atLeader, atFollower string) contract.Facts {
		return factsWith(newDamage(atLeader, "n1", true, 10, 12), newDamage(atFollower, "n2", false, 11, 12))
	}
	loss, diverge, unseen := checker.LostWrite, checker.ReplicaDivergence, checker.Unseen
	for _, row := range []struct {
		id, name string
		cfg      promise.Config
		facts    contract.Facts
		permits  []checker.Class
	}{
		{"VMS-01", "async, async flush, kill of the master", asyncConfig("async"), harmlessFaults("kill"), nil},
		{"VMS-02", "async, async flush, power loss of the master that returns", asyncConfig("async"), factsWith(newDamage("power", "n1", true, 10, 12)), classList(loss, diverge)},
		{"VMS-03", "async, sync flush, power loss of the master", asyncConfig("sync"), factsWith(newDamage("power", "n1", true, 10, 12)), nil},
		{"VMS-04", "async, disk of the master lost, a slave promoted", asyncConfig("sync"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), forcedPromotion), classList(loss)},
		{"VMS-04", "async, async flush, disk of the master lost, a slave promoted", asyncConfig("async"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), forcedPromotion), classList(loss)},
		{"VMS-05", "sync, async flush, kill of the master", syncConfig(2, "async"), harmlessFaults("kill"), nil},
		{"VMS-06", "sync, one slave of one, disk of the master lost, the slave promoted", withTwoNodes(syncConfig(2, "async")), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), safePromotion), nil},
		{"VMS-06", "sync, two slaves, disk of the master lost, and a safe promotion", syncConfig(2, "async"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), safePromotion), nil},
		{"VMS-07", "sync, two slaves, the other slave promoted by force", syncConfig(2, "async"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), forcedPromotion), classList(loss)},
		{"VMS-08", "sync, async flush, power loss of the master that returns unpromoted", syncConfig(2, "async"), factsWith(newDamage("power", "n1", true, 10, 12)), classList(loss, unseen, diverge)},
		{"VMS-09", "sync, async flush, power loss of both", withTwoNodes(syncConfig(2, "async")), damageBoth("power", "power"), classList(loss, unseen, diverge)},
		{"VMS-10", "sync, flush on the master, power loss of both", withTwoNodes(syncConfig(2, "leader")), damageBoth("power", "power"), classList(unseen, diverge)},
		{"VMS-10", "sync, flush on every copy, power loss of both", withTwoNodes(syncConfig(2, "sync")), damageBoth("power", "power"), nil},
		{"VMS-11", "sync, flush on the master, disk of the master lost and power loss of the slave: no promotion is safe", withTwoNodes(syncConfig(2, "leader")), withPromotions(damageBoth("wipe", "power"), forcedPromotion), classList(loss)},
		{"VMS-11", "sync, flush on every replica, disk of the master lost and power loss of the slave", withTwoNodes(syncConfig(2, "sync")), withPromotions(damageBoth("wipe", "power"), safePromotion), nil},
		{"VMS-12", "sync, the slave partitioned", withTwoNodes(syncConfig(2, "async")), harmlessFaults("partition"), nil},
		{"VMS-13", "sync that waits for one copy: the master's", syncConfig(1, "async"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), forcedPromotion), classList(loss)},
		{"VMS-14", "sync, the slave down", syncConfig(2, "async"), harmlessFaults("kill", "restart"), nil},
		{"VMS-14", "visible=appended, the slave down, the master's log intact", withVisibleAppended(syncConfig(2, "sync")), harmlessFaults("kill"), nil},
		{"VMS-14", "visible=appended, disk of the master lost", withVisibleAppended(syncConfig(2, "sync")), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), safePromotion), classList(checker.RolledBackRead)},
		{"VMS-15", "clients partitioned", asyncConfig("async"), harmlessFaults("partition"), nil},
		{"VMS-16", "readers on a slow slave", asyncConfig("async"), harmlessFaults("slow", "kill"), nil},
		{"VMS-22", "the master paused for a minute", asyncConfig("async"), harmlessFaults("pause"), nil},
		{"VMS-23", "sync flush, fsync fails on the master", asyncConfig("sync"), factsWith(newDamage("fsync", "n1", true, 10, 0)), classList(checker.Stall)},
		{"VMS-24", "a slave ahead of its master is rejected", syncConfig(2, "async"), factsWith(newDamage("power", "n1", true, 10, 0)), classList(loss, unseen, diverge)},
	} {
		got := contractAfter(row.cfg, row.facts)
		require.ElementsMatch(t, row.permits, allowedClasses(got), "%s: %s", row.id, row.name)
	}
}

// These combinations of configuration and fault have no row in the verification matrix.
func TestExemptionsOutsideMatrix(t *testing.T) {
	retries := masterSlaveConfig(func(c *promise.Config) { c.Retries = 3 })
	nonIdempotent := masterSlaveConfig(func(c *promise.Config) { c.Retries, c.Idempotence = 3, false })
	loss := checker.LostWrite
	acks1 := func(c promise.Config) promise.Config { c.Acks = "1"; return c }
	for _, c := range []struct {
		name    string
		cfg     promise.Config
		facts   contract.Facts
		permits []checker.Class
	}{
		{"nothing happened", asyncConfig("async"), factsWith(), nil},
		{"faults that destroy nothing, all together", asyncConfig("async"), harmlessFaults("kill", "pause", "partition", "slow", "loss", "restart", "promote"), nil},
		{"power loss of a follower: the leader has everything", asyncConfig("async"), factsWith(newDamage("power", "n2", false, 10, 12)), nil},
		{"power loss of all followers", syncConfig(2, "async"), factsWith(newDamage("power", "n2", false, 10, 12), newDamage("power", "n3", false, 10, 12)), nil},
		{"disks of all followers lost", syncConfig(2, "async"), factsWith(newDamage("wipe", "n2", false, 10, 12), newDamage("wipe", "n3", false, 10, 12)), nil},
		{"power loss of the leader, flush=leader: records were replicated before they were flushed", asyncConfig("leader"), factsWith(newDamage("power", "n1", true, 10, 12)), classList(checker.ReplicaDivergence)},
		{"the leader's disk lost, then another's, after the first has caught up", syncConfig(2, "async"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 15), newDamage("wipe", "n2", true, 30, 35)), safePromotion, safePromotion), nil},
		{"two leaders' disks lost before the first has caught up: a safe promotion counts no such node", syncConfig(2, "async"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 35), newDamage("wipe", "n2", true, 30, 35)), safePromotion, safePromotion), nil},
		{"a majority of three disks lost, the leader's among them", syncConfig(2, "sync"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 12), newDamage("wipe", "n3", false, 10, 12)), forcedPromotion), classList(loss)},
		{"two disks lost with copies=3: one replica remains", syncConfig(3, "sync"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 12), newDamage("wipe", "n3", false, 10, 12)), safePromotion), nil},
		{"two disks lost in different groups", syncConfig(2, "sync"), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 12), inOtherGroup(newDamage("wipe", "n3", false, 10, 12))), safePromotion), nil},
		{"all disks lost", syncConfig(3, "sync"), factsWith(newDamage("wipe", "n1", true, 1, 0), newDamage("wipe", "n2", false, 1, 0), newDamage("wipe", "n3", false, 1, 0)), classList(loss)},
		{"a follower without its tail, and the leader's disk lost before it had caught up: no promotion is safe", syncConfig(2, "async"), withPromotions(factsWith(newDamage("power", "n2", false, 10, 20), newDamage("wipe", "n1", true, 15, 30)), forcedPromotion), classList(loss)},
		{"flush=sync, power loss of a follower, then the leader's disk lost", syncConfig(2, "sync"), withPromotions(factsWith(newDamage("power", "n2", false, 10, 20), newDamage("wipe", "n1", true, 15, 30)), safePromotion), nil},
		{"a safe promotion", asyncConfig("async"), withPromotions(factsWith(), safePromotion), nil},
		{"the current leader promoted again", asyncConfig("async"), withPromotions(factsWith(), sameLeaderPromotion), nil},
		{"a forced promotion without any other fault", syncConfig(2, "sync"), withPromotions(factsWith(), forcedPromotion), classList(loss)},
		{"acks=1, a safe promotion of another node", acks1(syncConfig(2, "sync")), withPromotions(factsWith(), safePromotion), classList(loss)},
		{"acks=1, the current leader promoted again", acks1(syncConfig(2, "sync")), withPromotions(factsWith(), sameLeaderPromotion), nil},
		{"acks=1, kill", acks1(syncConfig(2, "sync")), harmlessFaults("kill"), nil},
		{"acks=1, flush=sync, power loss of the leader: the append was not flushed yet", acks1(syncConfig(2, "sync")), factsWith(newDamage("power", "n1", true, 10, 12)), classList(loss)},
		{"acks=1, the leader's disk lost", acks1(syncConfig(2, "sync")), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 12)), safePromotion), classList(loss)},
		{"retries with idempotence", retries, harmlessFaults("loss"), nil},
		{"retries without idempotence", nonIdempotent, harmlessFaults("loss"), classList(checker.Duplicate, checker.NonmonotonicSend)},
		{"idempotent retries, copies=2, the leader's disk lost", with2Copies(retries), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), safePromotion), nil},
		{"retries with visible=appended", withVisibleAppended(with2Copies(retries)), withPromotions(factsWith(newDamage("wipe", "n1", true, 10, 20)), safePromotion), classList(checker.RolledBackRead)},
		{"visible=appended, kill", withVisibleAppended(asyncConfig("async")), harmlessFaults("kill"), nil},
		{"visible=appended, the leader's disk lost, and no promotion: a wiped node does not lead", withVisibleAppended(syncConfig(2, "sync")), factsWith(newDamage("wipe", "n1", true, 10, 12)), nil},
		{"visible=appended, a safe promotion of another node", withVisibleAppended(syncConfig(2, "async")), withPromotions(factsWith(), safePromotion), classList(checker.RolledBackRead)},
		{"visible=appended, the current leader promoted again", withVisibleAppended(syncConfig(2, "async")), withPromotions(factsWith(), sameLeaderPromotion), nil},
		{"visible=appended, flush=sync, power loss of the leader: only what is flushed is visible", withVisibleAppended(syncConfig(2, "sync")), factsWith(newDamage("power", "n1", true, 10, 12)), nil},
		{"power loss of the leader, and a concurrent promotion", asyncConfig("async"), withHarmlessFault(factsWith(newDamage("power", "n1", true, 10, 12)), "promote"), classList(loss, checker.ReplicaDivergence, checker.Stall)},
		{"flush=sync, power loss of the leader, and a concurrent promotion", asyncConfig("sync"), withHarmlessFault(factsWith(newDamage("power", "n1", true, 10, 12)), "promote"), nil},
		{"power loss of a follower, and a concurrent promotion", asyncConfig("async"), withHarmlessFault(factsWith(newDamage("power", "n2", false, 10, 12)), "promote"), nil},
		{"visible=appended, power loss of the leader", withVisibleAppended(asyncConfig("async")), factsWith(newDamage("power", "n1", true, 10, 12)), classList(loss, checker.RolledBackRead, checker.ReplicaDivergence)},
		{"a bit flip at a follower", syncConfig(2, "sync"), factsWith(newDamage("corrupt", "n2", false, 10, 0)), classList(checker.Stall)},
		{"a bit flip at the leader, and another copy is left", syncConfig(2, "sync"), factsWith(newDamage("corrupt", "n1", true, 10, 0)), classList(checker.Stall)},
		{"a bit flip at the leader, whose copy is the only one that counted", asyncConfig("sync"), factsWith(newDamage("corrupt", "n1", true, 10, 0)), classList(loss, checker.ReplicaDivergence, checker.Stall)},
		{"a bit flip at a follower of two, and acks=1", withTwoNodes(acks1(syncConfig(2, "sync"))), factsWith(newDamage("corrupt", "n2", false, 10, 0)), classList(checker.Stall, checker.Unseen, checker.Nonlinearizable)},
		{"a full disk", syncConfig(2, "sync"), factsWith(newDamage("full", "n1", true, 10, 0)), classList(checker.Stall)},
	} {
		got := contractAfter(c.cfg, c.facts)
		require.ElementsMatch(t, c.permits, allowedClasses(got), c.name)
		for _, p := range got.List() {
			require.Regexp(t, `^\w.* \(VMS-\d\d(, VMS-\d\d)*\)$`, contract.Exemption{Reason: p.Reason, Rows: p.Rows}.String())
		}
		for _, class := range c.permits {
			_, reason := got.Permits(class)
			require.Contains(t, reason, "VMS-")
		}
		diverges, _ := got.Permits(checker.ReplicaDivergence)
		require.Equal(t, diverges, got.DivergencePermitted(0))
	}
}

// No rule allows these anomalies, because they are bugs in every configuration.
func TestNeverPermitted(t *testing.T) {
	for _, r := range slices.Concat(promise.Rules(), promise.ElectedRules(), promise.InSyncRules()) {
		for _, c := range []checker.Class{checker.Phantom, checker.AbortedRead, checker.WeakAckLie} {
			require.NotContains(t, r.Permits, c)
		}
	}
}

// The zero Contract forbids every anomaly, and so does the contract of a mode without rules.
func TestAnomaliesAreForbiddenByDefault(t *testing.T) {
	require.Empty(t, allowedClasses(contract.Contract{}))
	all := factsWith(newDamage("wipe", "n1", true, 1, 0), newDamage("power", "n2", true, 1, 0))
	unknown := masterSlaveConfig(func(c *promise.Config) { c.Mode = "quorum" })
	require.Empty(t, allowedClasses(contractAfter(unknown, all)))
	k, terms := contract.Promise{}.After(all)
	require.Empty(t, allowedClasses(k))
	require.Zero(t, terms, "the zero Promise guarantees neither replication nor linearizable reads")
}

func TestParse(t *testing.T) {
	c, err := promise.Parse(promise.MasterSlave, 4, map[string]string{
		"replication": "sync", "copies": "3", "flush": "leader", "visible": "appended", "acks": "-1", "idempotence": "false", "retries": "2", "groups": "2", "partitions": "9",
		"retention.bytes": "30000", "retention.ms": "7000", "on-timeout": "refuse", "replication.timeout.ms": "500",
	})
	require.NoError(t, err)
	require.Equal(t, promise.Config{
		Mode: promise.MasterSlave, Nodes: 2, Groups: 2, Replication: "sync", Copies: 3, Flush: "leader", Visible: "appended", Acks: "all", Retries: 2,
		Timeout: 500 * time.Millisecond, OnTimeout: "refuse", RetentionBytes: 30000, Retention: 7 * time.Second,
	}, c)
	require.Equal(t, contract.Retention{Removes: true, Bytes: 30000, Age: 7 * time.Second, Repeats: 2, OffsetFetchesAppend: true}, c.Promise().Retention)
	c.Retries, c.Blind = 0, true
	require.Negative(t, c.Promise().Retention.Repeats)
	c.Idempotence = true
	require.Zero(t, c.Promise().Retention.Repeats)
	c, err = promise.Parse(promise.MasterSlave, 3, nil)
	require.NoError(t, err)
	require.Equal(t, promise.Default(promise.MasterSlave, 3), c)
	for _, bad := range []struct{ key, value, wantErr string }{
		{"replication", "semi", `replication="semi": want one of ["async" "sync"]`}, {"flush", "", `flush="": want one of ["async" "sync" "leader"]`},
		{"visible", "x", `visible="x": want one of ["replicated" "appended"]`}, {"acks", "2", `acks="2": want one of ["all" "1" "0" "-1" "ladder"]`},
		{"read-from", "anybody", `read-from="anybody": want one of ["leader" "follower"]`},
		{"copies", "two", `copies="two" is not a number`}, {"copies", "0", "copies=0"}, {"retries", "-1", "retries=-1"}, {"groups", "0", "groups=0"},
		{"idempotence", "maybe", `idempotence="maybe": want true or false`},
	} {
		_, err := promise.Parse(promise.MasterSlave, 3, map[string]string{bad.key: bad.value})
		require.ErrorContains(t, err, bad.wantErr)
	}
}

// Exemptions depend on the impact that the history records for a fault. A fault with an unknown
// name counts as a wipe if it destroys the disk, and a fault without impact allows nothing.
func TestExemptionsDependOnImpactNotFaultName(t *testing.T) {
	contractOf := func(c promise.Config, fault string, impact histories.Harm) contract.Contract {
		ops := []histories.Op{
			histories.NewGroupNote(0, "n1"), histories.NewInject(fault, histories.Event{Strike: 1, Harm: impact}, "n1"),
			histories.NewHeal(fault, 1, "n1"), histories.NewNote(histories.NoteCaughtUp, "n1"),
		}
		for i := range ops {
			ops[i].Index, ops[i].Time = int64(i), int64(i)*10*sec
		}
		return contractAfter(c, contract.FactsOf(histories.EventsOf(histories.History(ops))))
	}
	for _, c := range []promise.Config{asyncConfig("async"), asyncConfig("sync"), syncConfig(2, "async"), syncConfig(2, "sync"), withVisibleAppended(syncConfig(2, "leader"))} {
		for _, impact := range []histories.Harm{histories.HarmDisk, histories.HarmUnsynced, histories.HarmBits, histories.HarmWrites, histories.HarmNone} {
			known := map[histories.Harm]string{
				histories.HarmDisk: "wipe", histories.HarmUnsynced: "power", histories.HarmBits: "corrupt", histories.HarmWrites: "fsync", histories.HarmNone: "kill",
			}[impact]
			require.Equal(t, contractOf(c, known, impact).List(), contractOf(c, "acid:leader", impact).List(), "%v %s", c, impact)
		}
		require.Empty(t, contractOf(c, "wipe:leader", histories.HarmNone).List(), "the fault's name must not matter")
	}
	wiped := contractOf(asyncConfig("sync"), "acid", histories.HarmDisk)
	for at, want := range map[int64]bool{5: true, 19: true, 21: false} { // the node is back at 20 s, so later messages cannot be lost with its disk
		ok, _ := wiped.Covers(checker.LostWrite, sentAt(at))
		require.Equal(t, want, ok, at)
	}
}

// The guarantees include the number of replicas per acknowledgement, and whether reads are
// linearizable.
func TestReplicaAndReadGuarantees(t *testing.T) {
	acks := func(c promise.Config, acks string) promise.Config { c.Acks = acks; return c }
	followers := func(c promise.Config) promise.Config { c.FollowerReads = true; return c }
	for _, c := range []struct {
		name  string
		cfg   promise.Config
		facts contract.Facts
		want  contract.Terms
	}{
		{"async", asyncConfig("async"), factsWith(), contract.Terms{Groups: 1, Copies: 1, AckersServe: true, LinearReads: true}},
		{"sync", syncConfig(2, "async"), factsWith(), contract.Terms{Groups: 1, Copies: 2, AckersServe: true, LinearReads: true}},
		{"acks=1", acks(syncConfig(2, "async"), "1"), factsWith(), contract.Terms{Groups: 1, Copies: 1}},
		{"acks=0", acks(syncConfig(2, "async"), "0"), factsWith(), contract.Terms{Groups: 1, Copies: 1, NoAcks: true}},
		{"acks=1, visible=appended", withVisibleAppended(acks(syncConfig(2, "async"), "1")), factsWith(), contract.Terms{Groups: 1, Copies: 1, LinearReads: true}},
		{"acks=1, visible=appended, flush=sync: acknowledged before it is visible", withVisibleAppended(acks(syncConfig(2, "sync"), "1")), factsWith(), contract.Terms{Groups: 1, Copies: 1}},
		{"follower reads", followers(syncConfig(3, "async")), factsWith(), contract.Terms{Groups: 1, Copies: 3}},
		{"faults without a leader change", syncConfig(2, "async"), harmlessFaults("kill", "partition"), contract.Terms{Groups: 1, Copies: 2, AckersServe: true, LinearReads: true}},
		{"a promotion", syncConfig(2, "async"), withPromotions(factsWith(), safePromotion), contract.Terms{
			Groups: 1, Copies: 2, AckersServe: true, LinearReads: true, TwoLeaders: []contract.Span{{From: 15 * sec, Until: 18 * sec}},
		}},
	} {
		_, terms := c.cfg.Promise().After(c.facts)
		c.want.NeverPanics = true
		require.Equal(t, c.want, terms, c.name)
	}
	require.Equal(t, 4, masterSlaveConfig(func(c *promise.Config) { c.Groups = 4 }).Promise().Groups)
}

// A promotion may report an error after the new leader has started to serve (swarm seed 68658).
func TestTwoLeadersWithoutAPromotion(t *testing.T) {
	for _, err := range []string{"", "no new leader"} {
		e := histories.Events{Strikes: []histories.Strike{
			{Name: "promote", Harm: histories.HarmLeadership, Traits: histories.Promotes, From: 10 * sec, To: 12 * sec, Err: err},
			{Name: "partition", Harm: histories.HarmNone, Traits: histories.CutsNetwork, From: 11 * sec, To: 20 * sec},
		}}
		_, terms := syncConfig(2, "sync").Promise().After(contract.FactsOf(&e))
		require.Equal(t, err == "", terms.OneLeader(0, 19*sec, 19*sec), "while the old leader is partitioned")
		require.True(t, terms.OneLeader(0, 9*sec, 9*sec))
		require.True(t, terms.OneLeader(0, 30*sec, 30*sec))
	}
}

// After a promotion, the old leader may keep serving until it is certain to be fenced. Only reads
// in that period and group are exempt from linearizability.
func TestTwoLeaders(t *testing.T) {
	second := contract.Promotion{Group: 1, Leader: "n5", Safe: true, From: 30 * sec, Done: 31 * sec}
	f := withPromotions(factsWith(), safePromotion, second)
	f.Strikes = []contract.Strike{{From: 30 * sec, Until: 40 * sec}}
	_, terms := masterSlaveConfig(func(c *promise.Config) { c.Groups = 2 }).Promise().After(f)
	for _, c := range []struct {
		part       int32
		call, done int64
		want       bool
	}{
		{0, 13, 14, true}, {0, 14, 15, false}, {2, 17, 17, false}, {0, 18, 19, false}, {0, 19, 20, true}, {0, 31, 31, true},
		{1, 16, 16, true}, {1, 31, 31, false}, {1, 42, 43, false}, {3, 43, 43, true}, {1, 1, 60, false},
	} {
		require.Equal(t, c.want, terms.Linear(c.part, c.call*sec, c.done*sec), "%+v", c)
	}
	terms.LinearReads = false
	require.False(t, terms.Linear(0, 1, 2))
}

// A promotion may choose a lower epoch if it reaches no node that knows of the previous promotion.
// The new leader's unreplicated messages are then lost when the leader with the higher epoch
// returns.
func TestLowerEpochLeaderMayLoseWrites(t *testing.T) {
	covered := func(c promise.Config, epoch int64) bool {
		first := contract.Promotion{Leader: "n1", Epoch: 6, Safe: true, From: 5 * sec, Done: 6 * sec}
		second := contract.Promotion{Leader: "n2", Epoch: epoch, Safe: true, Moved: true, From: 15 * sec, Done: 16 * sec}
		ok, _ := contractAfter(withTwoNodes(c), withPromotions(factsWith(), first, second)).Covers(checker.LostWrite, sentAt(17))
		return ok
	}
	require.True(t, covered(asyncConfig("sync"), 3))
	require.False(t, covered(asyncConfig("sync"), 7))
	require.False(t, covered(syncConfig(2, "sync"), 3), "both nodes have every acknowledged message")
}

// The window of data that a power loss may destroy follows the flush interval.
func TestUnflushedFollowsTheInterval(t *testing.T) {
	for interval, want := range map[string]time.Duration{"": 500 * time.Millisecond, "3000": 3 * time.Second} {
		options := map[string]string{"flush": "async"}
		if interval != "" {
			options["flush.interval.ms"] = interval
		}
		c, err := promise.Parse(promise.DLedger, 3, options)
		require.NoError(t, err)
		require.Equal(t, want, c.Promise().Unflushed)
	}
}
