package contract_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// timeline collects ops of the harness.
type timeline struct {
	h histories.History
	n int
}

func (x *timeline) add(at int, op histories.Op) {
	op.Index, op.Time = int64(len(x.h)), int64(at)*int64(time.Second)
	x.h = append(x.h, op)
}

// strike is on from one second to another; to 0 is never healed.
func (x *timeline) strike(fault string, harm histories.Harm, from, to int, nodes ...string) {
	x.n++
	x.add(from, histories.NewInject(fault, histories.Event{Strike: x.n, Harm: harm}, nodes...))
	if to > 0 {
		op := histories.NewHeal(fault, x.n, nodes...)
		op.Effect = "done"
		x.add(to, op)
	}
}

func (x *timeline) promote(at, group int, leader string) {
	x.add(at, histories.NewPromoteNote(group, leader, histories.Promote{Epoch: 2, Safe: true}))
}

// ends are the seconds at which the silences of a partition begin and end; -1 is never.
func ends(spans []contract.Span) (all [][2]int) {
	for _, s := range spans {
		until := -1
		if s.Until != math.MaxInt64 {
			until = int(s.Until / 1e9)
		}
		all = append(all, [2]int{int(s.From / 1e9), until})
	}
	return all
}

// A group may be silent while a strike is on that hit it, and for two seconds more.
func TestSilence(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	x.add(0, histories.NewGroupNote(1, "n4", "n5", "n6"))
	x.strike("kill", histories.HarmNone, 10, 12, "n1")
	x.strike("pause", histories.HarmNone, 20, 28, "n5")
	x.strike("corrupt", histories.HarmBits, 30, 31, "n4")
	x.strike("kill", histories.HarmNone, 40, 0, "n1")
	silence := contract.Promise{}.Silence(histories.EventsOf(x.h))
	require.Equal(t, [][2]int{{10, 14}, {40, -1}}, ends(silence(0)))
	require.Equal(t, [][2]int{{20, 30}, {30, -1}}, ends(silence(1)), "nobody repaired the flipped bit")
	require.Equal(t, ends(silence(0)), ends(silence(2)), "partition 2 is in group 0, too")

	led := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}.Silence(histories.EventsOf(x.h))
	require.Equal(t, [][2]int{{10, 14}, {40, -1}}, ends(led(0)))
	require.Equal(t, [][2]int{{30, -1}}, ends(led(1)), "n5 follows")
}

// A flipped bit excuses nothing any more when its node has another disk.
func TestSilenceEndsWithTheRepair(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2"))
	x.strike("corrupt", histories.HarmBits, 10, 11, "n1")
	x.strike("repair", histories.HarmDisk, 20, 22, "n1")
	events := histories.EventsOf(x.h)
	require.Equal(t, [][2]int{{10, 24}, {20, 24}}, ends(contract.Promise{}.Silence(events)(0)))
	facts := contract.FactsOf(events)
	require.Equal(t, int64(22e9), facts.Damages[0].Bad())
	stalls := facts.StallSpans(func(d *contract.Damage) bool { return d.Harm == histories.HarmBits }, "corrupt", true, func(*contract.Damage) bool { return true })
	require.Equal(t, [][2]int{{10, 24}}, ends(stalls))

	x.strike("corrupt:all", histories.HarmBits, 30, 31, "n1", "n2")
	x.strike("repair", histories.HarmDisk, 40, 42, "n1")
	require.Contains(t, ends(contract.Promise{}.Silence(histories.EventsOf(x.h))(0)), [2]int{30, -1}, "n2 still has it")
}

// Who led when is drawn from the promotes. A promote takes effect a little before it is noted.
func TestSilenceFollowsTheLeader(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	x.strike("kill", histories.HarmNone, 10, 11, "n2")
	x.promote(20, 0, "n2")
	x.strike("kill", histories.HarmNone, 30, 31, "n2")
	x.strike("kill", histories.HarmNone, 40, 41, "n1")
	refused := histories.NewNote(histories.NotePromote)
	refused.Err = "not safe"
	x.add(50, refused)
	x.promote(60, 0, "n3")
	x.strike("wipe:all", histories.HarmDisk, 70, 71, "n1", "n2", "n3")
	x.strike("kill", histories.HarmNone, 80, 81, "n1")
	x.strike("kill", histories.HarmNone, 90, 91, "n2")
	led := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}.Silence(histories.EventsOf(x.h))
	require.ElementsMatch(t, [][2]int{{30, 33}, {50, 62}, {70, 73}, {80, 83}}, ends(led(0)),
		"also after a refused promote, until one succeeds; and a group without disks begins anew with its first member")
}

// An outage tells how many members strikes that were on together hit, and a strike is looked at in
// pieces: a short one does not excuse all of a long one.
func TestOutage(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	x.strike("pause", histories.HarmNone, 10, 20, "n2")
	x.strike("kill", histories.HarmNone, 15, 16, "n3")
	x.strike("kill", histories.HarmNone, 30, 31, "n3")
	x.strike("promote", histories.HarmLeadership, 40, 41)
	var got []contract.Outage
	contract.Promise{Silences: func(o contract.Outage) bool {
		o.Strike = nil
		got = append(got, o)
		return true
	}}.Silence(histories.EventsOf(x.h))
	require.Equal(t, []contract.Outage{
		{Struck: 1, Members: 3, Lately: 1}, {Struck: 2, Members: 3, Lately: 2}, {Struck: 1, Members: 3, Lately: 2}, // while n2 is frozen
		{Struck: 2, Members: 3, Lately: 2}, {Struck: 1, Members: 3, Lately: 2}, {Led: true, Members: 3, Lately: 1},
	}, got)
	both := contract.Promise{Silences: func(o contract.Outage) bool { return o.Struck > 1 }}.Silence(histories.EventsOf(x.h))
	require.Equal(t, [][2]int{{15, 17}, {15, 18}}, ends(both(0)))

	unknown := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}.Silence(histories.EventsOf(x.h[1:]))
	require.Len(t, unknown(7), 4, "without a word about groups, any strike may be about any partition")
}

// Nobody can catch up with a node that is struck again and again: who was struck before that began
// may lack something still.
func TestLatelyWhileANodeIsNotLeftAlone(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2"))
	x.strike("kill", histories.HarmNone, 10, 11, "n1")
	for at := 12; at < 50; at += 12 {
		x.strike("pause", histories.HarmNone, at, at+10, "n2")
	}
	x.strike("pause", histories.HarmNone, 80, 81, "n2")
	lately := make(map[int64]int)
	contract.Promise{Silences: func(o contract.Outage) bool {
		lately[o.Strike.From/sec] = o.Lately
		return true
	}}.Silence(histories.EventsOf(x.h))
	require.Equal(t, 2, lately[48])
	require.Equal(t, 1, lately[80])
}

// A leader that lost its disk comes back empty and leads no more. Where operators promote, its
// group is silent until they do; elsewhere it has to find a leader itself.
func TestSilenceOfAWipedLeader(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	x.strike("wipe:follower", histories.HarmDisk, 2, 4, "n2")
	x.strike("wipe:leader", histories.HarmDisk, 10, 12, "n1")
	led := contract.Promise{Silences: func(o contract.Outage) bool { return o.Led }}
	require.Equal(t, [][2]int{{10, 14}}, ends(led.Silence(histories.EventsOf(x.h))(0)))
	x.promote(40, 0, "n3")
	require.Equal(t, [][2]int{{10, 42}}, ends(led.Silence(histories.EventsOf(x.h))(0)))
}

func TestLatelyEndsWhenAllWereWell(t *testing.T) {
	for _, want := range []int{2, 1} {
		x := &timeline{}
		x.add(0, histories.NewGroupNote(0, "n1", "n2"))
		x.strike("kill", histories.HarmNone, 10, 11, "n1")
		if want == 1 {
			x.add(13, histories.NewNote(histories.NoteWell))
		}
		x.strike("pause", histories.HarmNone, 14, 15, "n2")
		lately := 0
		contract.Promise{Silences: func(o contract.Outage) bool {
			lately = o.Lately
			return true
		}}.Silence(histories.EventsOf(x.h))
		require.Equal(t, want, lately)
	}
}

// While a run goes on, a node that was killed is away until its heal is noted.
func TestOwed(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2"))
	x.strike("pause", histories.HarmNone, 10, 12, "n1")
	x.strike("pause", histories.HarmNone, 11, 13, "n2")
	x.add(20, histories.NewInject("kill", histories.Event{Strike: 3, Instant: true}, "n1"))
	owed := func(from int64) int64 {
		return contract.Promise{}.Owed(histories.EventsOf(x.h), 0, from*sec, 30*sec) / sec
	}
	require.Equal(t, []int64{7, 5, 0}, []int64{owed(8), owed(12), owed(25)})
}

func TestAgainAndEndures(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	x.strike("slow", histories.HarmNone, 10, 11, "n1")
	x.strike("pause", histories.HarmNone, 12, 13, "n2")
	x.strike("kill", histories.HarmNone, 14, 15, "n1")
	x.strike("kill", histories.HarmNone, 20, 21, "n2") // a frozen node has dropped nobody
	x.strike("full", histories.HarmWrites, 50, 60, "n1")
	x.strike("slowdisk:controller/hang", histories.HarmNone, 80, 90, "n4")
	p := contract.Promise{Endures: 3 * time.Second, Silences: func(o contract.Outage) bool { return o.Again }}
	require.Equal(t, [][2]int{{14, 17}, {50, 53}, {80, 83}}, ends(p.Silence(histories.EventsOf(x.h))(0)))
}

// A leadership that was handed to a node which is cut off may be stuck there until the cut ends.
func TestHanded(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2", "n3"))
	x.strike("partition", histories.HarmNone, 10, 30, "n2")
	x.strike("transfer", histories.HarmLeadership, 12, 13, "n2")
	x.strike("partition", histories.HarmNone, 50, 70, "n2")
	x.strike("transfer", histories.HarmLeadership, 52, 53, "n1")
	p := contract.Promise{Silences: func(o contract.Outage) bool { return o.Handed && o.Strike.Fault == "partition" }}
	require.Equal(t, [][2]int{{12, 32}}, ends(p.Silence(histories.EventsOf(x.h))(0)))
}

// A fault that took no message explains no silence. Before its heal, nobody knows.
func TestSilenceNeedsATakenMessage(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2"))
	x.strike("drop:all/rare", histories.HarmNone, 10, 12, "n1", "n2")
	x.strike("hold:all/rare", histories.HarmNone, 20, 22, "n1", "n2")
	x.h[len(x.h)-1].Effect = ""
	x.strike("hold:all/rare", histories.HarmNone, 30, 0, "n1", "n2")
	require.Equal(t, [][2]int{{10, 14}, {30, -1}}, ends(contract.Promise{}.Silence(histories.EventsOf(x.h))(0)))
}

// Clients on the side of one group's node do not reach the other group either.
func TestSilenceOfClientsThatAreCutOff(t *testing.T) {
	x := &timeline{}
	x.add(0, histories.NewGroupNote(0, "n1", "n2"))
	x.add(0, histories.NewGroupNote(1, "n3", "n4"))
	x.strike("partition:leader/alone", histories.HarmNone, 10, 12, "n1")
	x.strike("partition:leader/alone/with-clients", histories.HarmNone, 20, 22, "n1")
	require.Equal(t, [][2]int{{20, 24}}, ends(contract.Promise{}.Silence(histories.EventsOf(x.h))(1)))
}
