package promise_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

const never = histories.Never

// sent is the case of a message that was sent at a second, and is missing a minute into the run.
func sent(at int64) contract.Case {
	return contract.Case{Began: at * sec, Seen: 60 * sec, Ack: contract.AckFull}
}

// An event excuses nothing in another group, nothing that was complete before it, and no message
// that was sent when it was over.
func TestCovers(t *testing.T) {
	hurt := func(fault string, led bool) contract.Facts { return facts(hit(fault, "n1", led, 10, 20)) }
	promote := func(forced bool, strikes ...contract.Strike) contract.Facts {
		f := promoted(facts(), contract.Promotion{Leader: "n3", Forced: forced, Safe: !forced, Moved: true, From: 9 * sec, Done: 10 * sec})
		f.Strikes = strikes
		return f
	}
	on := func(from, until int64) contract.Strike { return contract.Strike{From: from * sec, Until: until * sec} }
	for _, c := range []struct {
		what  string
		facts contract.Facts
		sent  int64
		want  bool
	}{
		{"power: sent before", hurt("power", true), 9, true},
		{"power: sent before the node was started again", hurt("power", true), 11, true},
		{"power: sent after", hurt("power", true), 13, false},
		{"power of a follower", hurt("power", false), 9, false},

		{"promote: sent while the old leader may not know", promote(true), 11, true},
		{"promote: sent later", promote(true), 13, false},
		{"promote: sent while the old leader is cut off", promote(true, on(8, 20)), 21, true},
		{"promote: the old leader cut off again at once", promote(true, on(8, 20), on(21, 30)), 29, true},
		{"promote: cut off again when it knew", promote(true, on(8, 20), on(23, 30)), 29, false},
		{"promote: cut off before", promote(true, on(1, 3)), 13, false},
		{"promote: never healed", promote(true, contract.Strike{From: 9 * sec, Until: never}), 59, true},
		{"a safe promote", promote(false), 9, false},

		{"flip: sent before", hurt("corrupt", true), 9, true},
		{"flip: sent later", hurt("corrupt", true), 13, false},
		{"flip at a follower", hurt("corrupt", false), 9, false},
		{"a broken disk", hurt("fsync", true), 9, false},
	} {
		k := after(async("async"), c.facts)
		covers := func(group int, seen int64) bool {
			ok, why := k.Covers(checker.LostWrite, contract.Case{Group: group, Began: c.sent * sec, Seen: seen * sec})
			require.Equal(t, ok, why != "", c.what)
			return ok
		}
		require.Equal(t, c.want, covers(0, 60), c.what)
		require.Equal(t, c.want, covers(contract.AnyGroup, 60), "%s, in no group in particular", c.what)
		require.False(t, covers(1, 60), "%s, in another group", c.what)
		require.False(t, covers(0, 8), "%s, seen before", c.what)
	}
}

// With two copies, a flipped bit costs nothing while the other copy is sound.
func TestFlipWithAnotherCopy(t *testing.T) {
	flip := hit("corrupt", "n1", true, 10, 0)
	excuses := func(f contract.Facts) bool {
		ok, _ := after(sync(2, "sync"), f).Covers(checker.LostWrite, sent(9))
		return ok
	}
	require.False(t, excuses(facts(flip)))
	require.False(t, excuses(facts(flip, hit("wipe", "n2", false, 5, 7))), "it had caught up")
	require.True(t, excuses(facts(flip, hit("wipe", "n2", false, 5, 12))))
	require.False(t, excuses(facts(flip, hit("fsync", "n2", false, 5, 12))), "a disk that takes no writes keeps what it has")
}

// A power loss takes what a follower had not flushed, and then the leader, which has the last copy,
// loses its disk.
func TestLastCopyLost(t *testing.T) {
	power, wipe := hit("power", "n2", false, 10, 0), hit("wipe", "n1", true, 12, 14)
	excuses := func(flush string, f contract.Facts) bool {
		ok, _ := after(sync(2, flush), f).Covers(checker.LostWrite, sent(9))
		return ok
	}
	require.True(t, excuses("leader", facts(power, wipe)))
	require.False(t, excuses("sync", facts(power, wipe)), "everything was flushed")
	require.False(t, excuses("leader", facts(power)), "the leader has it")
	power.Until, wipe.From = 13*sec, 15*sec
	require.False(t, excuses("leader", facts(power, wipe)), "the follower had it again")
}

// A node of which nothing is known may be beside a leader of any group.
func TestDamageOfUnknownGroup(t *testing.T) {
	stray := hit("wipe", "n3", true, 10, 20)
	stray.Group = contract.AnyGroup
	k := after(sync(2, "sync"), facts(hit("wipe", "n1", true, 10, 20), stray))
	for _, group := range []int{0, 1} {
		ok, _ := k.Covers(checker.LostWrite, contract.Case{Group: group, Seen: 60 * sec})
		require.True(t, ok)
	}
}

// Replicas may differ after the leader lost its power, in its group alone, and until somebody is
// promoted.
func TestDivergence(t *testing.T) {
	power := hit("power", "n1", true, 10, 12)
	k := after(async("async"), facts(power))
	require.True(t, k.DivergencePermitted(0))
	require.False(t, k.DivergencePermitted(1))
	late, _ := k.Covers(checker.ReplicaDivergence, contract.Case{Began: 60 * sec, Seen: 60 * sec})
	require.True(t, late, "it shows in the end")
	require.False(t, after(async("async"), promoted(facts(power), safe)).DivergencePermitted(0))
	require.True(t, after(async("async"), promoted(facts(power), contract.Promotion{Done: 9 * sec})).DivergencePermitted(0))
}

// A stall is permitted only where a damaged node has to do with it: it stays away for its own
// reason, or its group cannot acknowledge without it, until it was restarted on a good disk.
func TestStalls(t *testing.T) {
	away := func(node, reason string) contract.Case {
		return contract.Case{Seen: 60 * sec, Stall: true, Down: &contract.Down{Node: node, Reason: reason}}
	}
	silent := func(at int64) contract.Case { return contract.Case{Seen: at * sec, Stall: true} }
	corrupt := "could not start: the log is corrupt"
	for _, c := range []struct {
		what   string
		cfg    promise.Config
		damage contract.Damage
		of     contract.Case
		want   bool
	}{
		{"a flipped bit, and its node is away for it", sync(2, "sync"), hit("corrupt", "n2", false, 10, 0), away("n2", corrupt), true},
		{"a flipped bit, and another node is away", sync(2, "sync"), hit("corrupt", "n2", false, 10, 0), away("n1", corrupt), false},
		{"a flipped bit, and its node is away for another reason", sync(2, "sync"), hit("corrupt", "n2", false, 10, 0), away("n2", "could not start: no such file"), false},
		{"a power loss, and the log is corrupt", sync(2, "async"), hit("power", "n1", true, 10, 0), away("n1", corrupt), false},
		{"a flipped bit at a follower, and silence", sync(2, "sync"), hit("corrupt", "n2", false, 10, 0), silent(60), false},
		{"the same where every node is needed", sync(3, "sync"), hit("corrupt", "n2", false, 10, 0), silent(60), true},
		{"a flipped bit at the leader, and silence", sync(2, "sync"), hit("corrupt", "n1", true, 10, 0), silent(60), true},
		{"fsync fails at the leader", sync(2, "sync"), hit("fsync", "n1", true, 10, 0), silent(12), true},
		{"it was restarted on a good disk", sync(2, "sync"), hit("fsync", "n1", true, 10, 0), silent(15), false},
		{"it cannot start any more", sync(2, "sync"), hit("fsync", "n1", true, 10, 0), away("n1", "the disk is corrupt"), false},
		{"the disk of a follower is full", sync(2, "sync"), hit("full", "n2", false, 10, 0), silent(12), false},
		{"the same where every node is needed", sync(3, "sync"), hit("full", "n2", false, 10, 0), silent(12), true},
	} {
		k := after(c.cfg, facts(c.damage))
		ok, _ := k.Covers(checker.Stall, c.of)
		require.Equal(t, c.want, ok, c.what)
	}
}

// Where followers have more than a leader that returned from a power loss, it confirms nothing to
// them until a promote. A producer that retries hears nothing then.
func TestSilenceUntilPromote(t *testing.T) {
	retrying := func(c promise.Config) promise.Config { c.Retries = 3; return c }
	refusing := func(c promise.Config) promise.Config { c.OnTimeout = promise.Refuse; return c }
	power := facts(hit("power", "n1", true, 10, 12))
	later := promoted(power, contract.Promotion{Leader: "n2", Forced: true, Moved: true, From: 69 * sec, Done: 70 * sec})
	for _, c := range []struct {
		what  string
		cfg   promise.Config
		facts contract.Facts
		at    int64
		want  bool
	}{
		{"without a promote", retrying(sync(2, "async")), power, 60, true},
		{"before the promote", retrying(sync(2, "async")), later, 60, true},
		{"after the promote", retrying(sync(2, "async")), later, 75, false},
		{"without retries, weak acknowledgements are heard", sync(2, "async"), power, 60, false},
		{"flushed frames only were shipped", retrying(sync(2, "sync")), power, 60, false},
		{"one copy is enough", retrying(async("async")), power, 60, false},
		{"refusals are not", refusing(sync(2, "async")), power, 60, true},
		{"refusals after the promote", refusing(sync(2, "async")), later, 75, false},
	} {
		ok, _ := after(c.cfg, c.facts).Covers(checker.Stall, contract.Case{Seen: c.at * sec, Stall: true})
		require.Equal(t, c.want, ok, c.what)
	}
}
