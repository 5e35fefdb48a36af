package contract_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// historyBuilder builds a history of nemesis ops. Its times are in seconds.
type historyBuilder struct {
	h          histories.History
	injections int
}

func (b *historyBuilder) add(at int, op histories.Op) {
	op.Index, op.Time = int64(len(b.h)), int64(at)*int64(time.Second)
	b.h = append(b.h, op)
}

// inject adds a fault that is active between two times. If to is 0, the fault is never healed.
func (b *historyBuilder) inject(fault string, harm histories.Harm, from, to int, nodes ...string) {
	b.injections++
	b.add(from, histories.NewInject(fault, histories.Event{Strike: b.injections, Harm: harm}, nodes...))
	if to > 0 {
		op := histories.NewHeal(fault, b.injections, nodes...)
		op.Effect = "done"
		b.add(to, op)
	}
}

func (b *historyBuilder) promote(at, group int, leader string) {
	b.add(at, histories.NewPromoteNote(group, leader, histories.Promote{Epoch: 2, Safe: true}))
}

// spanSeconds returns the start and end of each span in seconds. An end of -1 means never.
func spanSeconds(spans []contract.Span) (all [][2]int) {
	for _, s := range spans {
		until := -1
		if s.Until != math.MaxInt64 {
			until = int(s.Until / 1e9)
		}
		all = append(all, [2]int{int(s.From / 1e9), until})
	}
	return all
}

// A group may be unavailable while a fault affects it, and for two more seconds.
func TestAllowedOutages(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.add(0, histories.NewGroupNote(1, "n4", "n5", "n6"))
	b.inject("kill", histories.HarmNone, 10, 12, "n1")
	b.inject("pause", histories.HarmNone, 20, 28, "n5")
	b.inject("corrupt", histories.HarmBits, 30, 31, "n4")
	b.inject("kill", histories.HarmNone, 40, 0, "n1")
	outages := contract.Promise{}.Silence(histories.EventsOf(b.h))
	require.Equal(t, [][2]int{{10, 14}, {40, -1}}, spanSeconds(outages(0)))
	require.Equal(t, [][2]int{{20, 30}, {30, -1}}, spanSeconds(outages(1)), "the corruption was never repaired")
	require.Equal(t, spanSeconds(outages(0)), spanSeconds(outages(2)), "partition 2 is in group 0, too")

	leaderOnly := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}.Silence(histories.EventsOf(b.h))
	require.Equal(t, [][2]int{{10, 14}, {40, -1}}, spanSeconds(leaderOnly(0)))
	require.Equal(t, [][2]int{{30, -1}}, spanSeconds(leaderOnly(1)), "n5 is a follower")
}

func TestOutageEndsWhenCorruptDiskIsReplaced(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2"))
	b.inject("corrupt", histories.HarmBits, 10, 11, "n1")
	b.inject("repair", histories.HarmDisk, 20, 22, "n1")
	events := histories.EventsOf(b.h)
	require.Equal(t, [][2]int{{10, 24}, {20, 24}}, spanSeconds(contract.Promise{}.Silence(events)(0)))
	facts := contract.FactsOf(events)
	require.Equal(t, int64(22e9), facts.Damages[0].Bad())
	stalls := facts.Stalls(func(d *contract.Damage) bool { return d.Harm == histories.HarmBits },
		contract.StallReason{Cause: histories.CauseCorrupt, Lasts: true}, func(*contract.Damage) bool { return true })
	require.Equal(t, [][2]int{{10, 24}}, spanSeconds(stalls))

	b.inject("corrupt:all", histories.HarmBits, 30, 31, "n1", "n2")
	b.inject("repair", histories.HarmDisk, 40, 42, "n1")
	require.Contains(t, spanSeconds(contract.Promise{}.Silence(histories.EventsOf(b.h))(0)), [2]int{30, -1}, "n2 is still corrupt")
}

// The promotions determine which node was the leader. A promotion takes effect shortly before it is
// recorded.
func TestOutagesTrackLeaderChanges(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.inject("kill", histories.HarmNone, 10, 11, "n2")
	b.promote(20, 0, "n2")
	b.inject("kill", histories.HarmNone, 30, 31, "n2")
	b.inject("kill", histories.HarmNone, 40, 41, "n1")
	rejected := histories.NewNote(histories.NotePromote)
	rejected.Err = "not safe"
	b.add(50, rejected)
	b.promote(60, 0, "n3")
	b.inject("wipe:all", histories.HarmDisk, 70, 71, "n1", "n2", "n3")
	b.inject("kill", histories.HarmNone, 80, 81, "n1")
	b.inject("kill", histories.HarmNone, 90, 91, "n2")
	leaderOnly := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}.Silence(histories.EventsOf(b.h))
	require.ElementsMatch(t, [][2]int{{30, 33}, {50, 62}, {70, 73}, {80, 83}}, spanSeconds(leaderOnly(0)),
		"a rejected promotion allows an outage until one succeeds, and a wiped group restarts with its first member as leader")
}

// A fault is evaluated in intervals, so an overlap with a short fault does not allow an outage for
// the whole of a long one.
func TestOutageCountsConcurrentlyAffectedMembers(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.inject("pause", histories.HarmNone, 10, 20, "n2")
	b.inject("kill", histories.HarmNone, 15, 16, "n3")
	b.inject("kill", histories.HarmNone, 30, 31, "n3")
	b.inject("promote", histories.HarmLeadership, 40, 41)
	var got []contract.Outage
	contract.Promise{Silences: func(o contract.Outage) bool {
		o.Strike = nil
		got = append(got, o)
		return true
	}}.Silence(histories.EventsOf(b.h))
	require.Equal(t, []contract.Outage{
		{Struck: 1, Members: 3, Lately: 1}, {Struck: 2, Members: 3, Lately: 2}, {Struck: 1, Members: 3, Lately: 2}, // while n2 is paused
		{Struck: 2, Members: 3, Lately: 2}, {Struck: 1, Members: 3, Lately: 2}, {Led: true, Members: 3, Lately: 1},
	}, got)
	both := contract.Promise{Silences: func(o contract.Outage) bool { return o.Struck > 1 }}.Silence(histories.EventsOf(b.h))
	require.Equal(t, [][2]int{{15, 17}, {15, 18}}, spanSeconds(both(0)))

	unknown := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}.Silence(histories.EventsOf(b.h[1:]))
	require.Len(t, unknown(7), 4, "without recorded groups, any fault may affect any partition")
}

// No replica can catch up from a node that has one fault after another. A replica that failed
// before that series may still lag.
func TestCatchUpWindowExtendsOverRepeatedFaults(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2"))
	b.inject("kill", histories.HarmNone, 10, 11, "n1")
	for at := 12; at < 50; at += 12 {
		b.inject("pause", histories.HarmNone, at, at+10, "n2")
	}
	b.inject("pause", histories.HarmNone, 80, 81, "n2")
	recentlyAffected := make(map[int64]int)
	contract.Promise{Silences: func(o contract.Outage) bool {
		recentlyAffected[o.Strike.From/sec] = o.Lately
		return true
	}}.Silence(histories.EventsOf(b.h))
	require.Equal(t, 2, recentlyAffected[48])
	require.Equal(t, 1, recentlyAffected[80])
}

// A leader that lost its disk restarts empty and is no longer the leader. With manual failover, its
// group is unavailable until the promotion. Otherwise, the group must elect a leader itself.
func TestWipedLeaderAllowsOutageUntilPromotion(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.inject("wipe:follower", histories.HarmDisk, 2, 4, "n2")
	b.inject("wipe:leader", histories.HarmDisk, 10, 12, "n1")
	leaderOnly := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}
	require.Equal(t, [][2]int{{10, 14}}, spanSeconds(leaderOnly.Silence(histories.EventsOf(b.h))(0)))
	b.promote(40, 0, "n3")
	require.Equal(t, [][2]int{{10, 42}}, spanSeconds(leaderOnly.Silence(histories.EventsOf(b.h))(0)))
}

func TestCatchUpWindowEndsWhenClusterIsHealthy(t *testing.T) {
	for _, want := range []int{2, 1} {
		b := &historyBuilder{}
		b.add(0, histories.NewGroupNote(0, "n1", "n2"))
		b.inject("kill", histories.HarmNone, 10, 11, "n1")
		if want == 1 {
			b.add(13, histories.NewNote(histories.NoteWell))
		}
		b.inject("pause", histories.HarmNone, 14, 15, "n2")
		recentlyAffected := 0
		contract.Promise{Silences: func(o contract.Outage) bool {
			recentlyAffected = o.Lately
			return true
		}}.Silence(histories.EventsOf(b.h))
		require.Equal(t, want, recentlyAffected)
	}
}

// In a run that is still in progress, a killed node counts as down until its heal is recorded.
func TestRequiredAvailability(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2"))
	b.inject("pause", histories.HarmNone, 10, 12, "n1")
	b.inject("pause", histories.HarmNone, 11, 13, "n2")
	b.add(20, histories.NewInject("kill", histories.Event{Strike: 3, Instant: true}, "n1"))
	requiredSeconds := func(from int64) int64 {
		return contract.Promise{}.Owed(histories.EventsOf(b.h), 0, from*sec, 30*sec) / sec
	}
	require.Equal(t, []int64{7, 5, 0}, []int64{requiredSeconds(8), requiredSeconds(12), requiredSeconds(25)})
}

func TestOutagesFromRepeatedFaultsAndDiskTimeouts(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.inject("slow", histories.HarmNone, 10, 11, "n1")
	b.inject("pause", histories.HarmNone, 12, 13, "n2")
	b.inject("kill", histories.HarmNone, 14, 15, "n1")
	b.inject("kill", histories.HarmNone, 20, 21, "n2") // a paused node cannot have evicted other members
	b.inject("full", histories.HarmWrites, 50, 60, "n1")
	b.inject("slowdisk:controller/hang", histories.HarmNone, 80, 90, "n4")
	p := contract.Promise{Endures: 3 * time.Second, Silences: func(o contract.Outage) bool { return o.Again }}
	require.Equal(t, [][2]int{{14, 17}, {50, 53}, {80, 83}}, spanSeconds(p.Silence(histories.EventsOf(b.h))(0)))
}

// Leadership that is transferred to an isolated node may stay there until the network partition
// heals.
func TestOutageAfterTransferToIsolatedNode(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.inject("partition", histories.HarmNone, 10, 30, "n2")
	b.inject("transfer", histories.HarmLeadership, 12, 13, "n2")
	b.inject("partition", histories.HarmNone, 50, 70, "n2")
	b.inject("transfer", histories.HarmLeadership, 52, 53, "n1")
	p := contract.Promise{Silences: func(o contract.Outage) bool { return o.Handed && o.Strike.Fault == "partition" }}
	require.Equal(t, [][2]int{{12, 32}}, spanSeconds(p.Silence(histories.EventsOf(b.h))(0)))
}

// A fault that intercepted no message allows no outage. That is known only once the fault is
// healed.
func TestOutageRequiresAnInterceptedMessage(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2"))
	b.inject("drop:all/rare", histories.HarmNone, 10, 12, "n1", "n2")
	b.inject("hold:all/rare", histories.HarmNone, 20, 22, "n1", "n2")
	b.h[len(b.h)-1].Effect = ""
	b.inject("hold:all/rare", histories.HarmNone, 30, 0, "n1", "n2")
	require.Equal(t, [][2]int{{10, 14}, {30, -1}}, spanSeconds(contract.Promise{}.Silence(histories.EventsOf(b.h))(0)))
}

// Clients that are isolated together with one group's node cannot reach the other group either.
func TestIsolatedClientsAllowOutageInEveryGroup(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2"))
	b.add(0, histories.NewGroupNote(1, "n3", "n4"))
	b.inject("partition:leader/alone", histories.HarmNone, 10, 12, "n1")
	b.inject("partition:leader/alone/with-clients", histories.HarmNone, 20, 22, "n1")
	require.Equal(t, [][2]int{{20, 24}}, spanSeconds(contract.Promise{}.Silence(histories.EventsOf(b.h))(1)))
}

func TestOutagesFromSlowRestartsAndAuxiliaryNodes(t *testing.T) {
	b := &historyBuilder{}
	b.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	b.inject("kill", histories.HarmNone, 10, 12, "n1")
	b.inject("kill", histories.HarmNone, 20, 22, "n2")
	b.inject("kill:helper", histories.HarmNone, 60, 62, "ns")
	outages := func(p contract.Promise) [][2]int { return spanSeconds(p.Silence(histories.EventsOf(b.h))(0)) }
	twoAffected := func(o contract.Outage) bool { return o.Struck >= 2 }
	require.Empty(t, outages(contract.Promise{Silences: twoAffected}))
	require.Equal(t, [][2]int{{20, 29}, {20, 28}}, outages(contract.Promise{Silences: twoAffected, Restarts: 15 * time.Second}), "n1 was still starting")
	require.Equal(t, [][2]int{{60, 64}}, outages(contract.Promise{Silences: twoAffected, NeedsHelpers: true}))
	require.Equal(t, [][2]int{{10, 19}, {20, 29}, {60, 69}}, outages(contract.Promise{Restarts: 5 * time.Second}))
}
