package invariants_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

func TestRules(t *testing.T) {
	for _, c := range []struct {
		name   string
		then   func(f *forger)
		broken string // how the explanation begins; "": nothing is broken
	}{
		{"a quiet run", func(*forger) {}, ""},
		{"a promote", func(f *forger) {
			f.promoted(4, true, "n2")
			f.lead(4, "n2", "n3", "n1")
		}, ""},
		{"two nodes write in an epoch", func(f *forger) { f.append(3, 1, "n3") }, "rule 1, "},
		{"a node leads an epoch that names another one", func(f *forger) { f.lead(6, "n2") }, "rule 1, "},
		{"a leader commits after it has recorded a newer epoch", func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.commit("n1", 3)
		}, "rule 1, "},
		{"a node forgets its epoch", func(f *forger) { f.reopen("n2", 2, 3) }, "rule 2, "},
		{"a node that was wiped does", func(f *forger) {
			f.strike(histories.HarmDisk, "n2")
			f.reopen("n2", 0, 0)
		}, ""},
		{"what is committed is removed as too old", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRemoved, End: f.end("n2")})
			f.promoted(4, true, "n2")
			f.lead(4, "n2", "n3", "n1")
		}, ""},
		{"what nobody committed is removed", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRemoved, End: f.end("n1")})
		}, "rule 28, "},
		{"a node begins anew where its leader's log begins", func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRemoved, End: 2 * entrySize})
			f.logs["n3"] = slices.Clone(f.logs["n1"][:2])
			f.add("n3", histories.NodeEvent{Kind: histories.NodeBegun, End: 2 * entrySize, Chain: f.chain("n3")})
			f.batch(3, 1, "n3")
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.batch(3, 2, "n3")
		}, ""},
		{"two histories of one epoch", func(f *forger) {
			f.append(3, 8, "n1")
			f.flush("n1")
			f.append(3, 9, "n2")
		}, "rule 3, "},
		{"committed with one copy", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.commit("n1", 3)
		}, "rule 4, "},
		{"committed with a copy that is not flushed", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.batch(3, 2, "n2")
			f.commit("n1", 3)
		}, "rule 4, "},
		{"committed with a copy of a node that has moved on", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5})
			f.batch(3, 2, "n2")
			f.flush("n2")
			f.commit("n1", 3)
		}, "rule 4, "},
		{"committed with a copy that was wiped since", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.batch(3, 2, "n2")
			f.flush("n2")
			f.strike(histories.HarmDisk, "n2")
			f.reopen("n2", 0, 0)
			f.commit("n1", 3)
		}, ""},
		{"committed goes back", func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: 3, End: entrySize})
		}, "rule 4, "},
		{"an old entry is committed before one of the epoch", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Leading: true})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 4, End: f.end("n2")})
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.commit("n2", 4)
		}, "rule 4, "},
		{"a leader lacks a committed entry", func(f *forger) {
			f.promoted(5, true, "n3")
			f.lead(5, "n3")
			f.commit("n1", 3)
		}, "rule 5, "},
		{"so it does after a forced promote", func(f *forger) {
			f.promoted(5, false, "n3")
			f.lead(5, "n3")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5})
		}, ""},
		{"or when no disk has it any more", func(f *forger) {
			f.append(3, 0, "n3")
			f.batch(3, 0, "n3")
			f.flush("n3")
			f.strike(histories.HarmDisk, "n1")
			f.strike(histories.HarmBits, "n2")
			f.reopen("n1", 0, 0)
			f.reopen("n2", 3, 2)
			f.promoted(5, true, "n3")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5, Joining: true})
			f.lead(5, "n3", "n2")
		}, ""},
		{"written after the disk has failed", func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeFailed})
			f.entry("n1", histories.NodeEvent{Epoch: 3, Late: true})
		}, "rule 8, "},
		{"a consumer is given what is not committed", func(f *forger) {
			f.batch(3, 2, "n1")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 2})
		}, "rule 9, "},
		{"a batch is stored twice", func(f *forger) {
			f.entry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Offset: 2, Last: 2, Producer: 5, Sequence: 1})
		}, "rule 11, "},
		{"a follower has what the leader has not flushed", func(f *forger) { f.batch(3, 2, "n1", "n2") }, "rule 12, "},
		{"a killed node lacks an entry", func(f *forger) { f.reopen("n2", 3, 2) }, "rule 13, "},
		{"a node without power lacks a flushed entry", func(f *forger) {
			f.strike(histories.HarmUnsynced, "n2")
			f.reopen("n2", 3, 2)
		}, "rule 13, "},
		{"a node without power lacks an entry that was not flushed", func(f *forger) {
			f.batch(3, 2, "n1")
			f.strike(histories.HarmUnsynced, "n1")
			f.reopen("n1", 3, 3)
		}, ""},
		{"a power loss undoes a cut", func(f *forger) { f.uncut(histories.HarmUnsynced) }, ""},
		{"a killed node comes back with what it had cut off", func(f *forger) { f.uncut(histories.HarmNone) }, "rule 13, "},
		{"a batch is acknowledged before it is committed", func(f *forger) {
			f.batch(3, 2, "n1")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 7, Offset: 2})
		}, "rule 14, "},
		{"a batch is acknowledged that no log has", func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 7, Offset: 9})
		}, "rule 14, "},
		{"an offset is left out", func(f *forger) {
			f.entry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Offset: 3, Last: 3, Producer: 6})
		}, "rule 15, "},
		{"a safe promote that one of three nodes knows of", func(f *forger) {
			f.promoted(4, true, "n2")
			f.lead(4, "n2")
		}, "rule 17, "},
		{"a safe promote that counts a joining node", func(f *forger) {
			f.promoted(4, true, "n2")
			f.add("n3", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Joining: true})
			f.lead(4, "n2")
		}, "rule 17, "},
		{"a safe promote that counts a node that has lost something", func(f *forger) {
			f.strike(histories.HarmBits, "n2")
			f.reopen("n2", 3, 2)
			f.promoted(5, true, "n3")
			f.lead(5, "n3", "n2")
		}, "rule 17, "},
		{"a safe promote leaves behind what another node has", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.promoted(4, true, "n2")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.lead(4, "n2", "n3")
		}, "rule 17, "},
		{"a leader begins without what it stated", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.strike(histories.HarmBits, "n2")
			f.reopen("n2", 4, 2)
			f.lead(4, "n2")
		}, "rule 18, "},
		{"a leader begins with what is not flushed", func(f *forger) {
			f.append(3, 1, "n2")
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Leading: true})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 4, End: f.end("n2")})
		}, "rule 18, "},
		{"a leader begins twice", func(f *forger) { f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3}) }, "rule 18, "},
		{"a leader begins that has not stated its log since it was restarted", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.reopen("n2", 4, 3)
			f.lead(4, "n2")
		}, "rule 18, "},
		{"a leader that was told to lead begins after a restart", func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 6})
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 6, Leading: true})
			f.reopen("n1", 6, 3)
			f.append(6, 0, "n1")
			f.flush("n1")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 6, End: f.end("n1")})
		}, ""},
		{"a leader begins again after a restart", func(f *forger) {
			f.reopen("n1", 3, 3)
			f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3})
		}, ""},
		{"a leader with an empty disk begins the group anew", func(f *forger) {
			f.strike(histories.HarmDisk, "n1")
			f.reopen("n1", 0, 0)
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 3, Leading: true})
			f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3})
		}, "rule 18, "},
		{"a node has joined without anything of its epoch", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Joining: true})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
		}, "rule 20, "},
		{"a leader serves before its log is committed", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.reopen("n1", 3, 4)
			f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
			f.now += int64(3 * time.Second)
			f.add("n1", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
		}, "rule 19, "},
		{"it goes by a newer epoch, which is not on its disk yet", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.now += int64(3 * time.Second)
			f.add("n2", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5})
		}, ""},
		{"a node that is to lead serves consumers", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.now += int64(3 * time.Second)
			f.add("n2", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
		}, "rule 19, "},
		{"a node that is to lead serves consumers when it wakes up", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.now += int64(3 * time.Second)
			f.strike(histories.HarmNone, "n2")
			f.add("n2", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
		}, ""},
		{"an answer to a consumer is on its way when a node is to lead", func(f *forger) {
			f.now += int64(3 * time.Second)
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
		}, ""},
		{"a node that was asked for a promote is wiped before that is over", func(f *forger) {
			f.promoted(4, true, "n2")
			f.add("n3", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.strike(histories.HarmDisk, "n3")
			f.reopen("n3", 0, 0)
			f.add("n3", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Joining: true})
			f.lead(4, "n2")
		}, ""},
		{"two operators ask a node for one epoch, and it was restarted in between", func(f *forger) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.strike(histories.HarmLeadership)
			f.strike(histories.HarmLeadership)
			f.reopen("n2", 4, 3)
			f.lead(4, "n2")
		}, ""},
		{"a promote comes before the first leader of a group", func(f *forger) {
			f.strike(histories.HarmDisk, "n1", "n2", "n3")
			for _, n := range []string{"n1", "n2", "n3"} {
				f.reopen(n, 0, 0)
			}
			f.lead(4, "n2")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 3, Leading: true})
			f.append(3, 4, "n1")
			f.flush("n1")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
		}, ""},
		{"a node that another one is to lead serves consumers", func(f *forger) {
			f.add("n3", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.now += int64(3 * time.Second)
			f.add("n3", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
		}, ""},
		{"a follower serves what its leader has lost", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.batch(3, 2, "n2")
			f.flush("n2")
			f.commit("n1", 3)
			f.healed(histories.HarmBits, "n1")
			f.reopen("n1", 3, 3)
			f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
			f.entry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Offset: 2, Last: 3, Producer: 5, Sequence: 2}) // another one in its place
			f.now += int64(3 * time.Second)
			f.add("n2", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 2})
		}, "rule 22, "},
		{"a topic is made before that is committed", func(f *forger) {
			f.append(3, 5, "n1")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, End: f.end("n1")})
		}, "rule 14, "},
		{"a follower cuts off an entry of its leader's epoch that the leader has lost", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.batch(3, 2, "n2")
			f.strike(histories.HarmBits, "n1")
			f.reopen("n1", 3, 3)
			f.cut("n2", 3)
		}, "rule 16, "},
		{"a promote is refused without a reason", func(f *forger) { f.refuse() }, "rule 21, "},
		{"a promote is refused because too many nodes are joining", func(f *forger) {
			for _, n := range []string{"n2", "n3"} {
				f.add(n, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Joining: true})
			}
			f.refuse()
		}, ""},
		{"a refused promote leaves nobody who leads", func(f *forger) {
			f.now += int64(2 * time.Second)
			f.halfway(4, "n1", "n2")
		}, "rule 24, "},
		{"the former leader could not answer when the promote began", func(f *forger) {
			f.now += int64(2 * time.Second)
			f.healed(histories.HarmNone, "n1")
			f.halfway(4, "n2", "n1")
		}, ""},
		{"nobody could know yet who led", func(f *forger) { f.halfway(4, "n1", "n2") }, ""},
		{"whoever led before learns that another one leads", func(f *forger) {
			f.now += int64(2 * time.Second)
			f.lead(4, "n2", "n3")
			f.halfway(4, "n1")
		}, ""},
		{"it gives the group back", func(f *forger) {
			f.lead(6, "n1", "n2")
			f.halfway(6)
		}, ""},
		{"the former leader was struck", func(f *forger) {
			f.now += int64(2 * time.Second)
			f.strike(histories.HarmNone, "n1")
			f.halfway(4, "n1", "n2")
		}, ""},
		{"too few others are there", func(f *forger) {
			f.now += int64(2 * time.Second)
			f.strike(histories.HarmNone, "n2", "n3")
			f.halfway(4, "n1", "n2")
		}, ""},
		{"the former leader hears of it only later", func(f *forger) {
			f.now += int64(2 * time.Second)
			f.halfway(4, "n2")
			f.halfway(4, "n1")
		}, ""},
		{"two operators are at work", func(f *forger) {
			f.now += int64(2 * time.Second)
			f.strike(histories.HarmLeadership, "n2")
			f.strike(histories.HarmLeadership, "n3")
			f.halfway(4, "n1", "n2")
		}, ""},
		{"a topic is deleted because a client wants it", func(f *forger) {
			f.topic(5, 0, "n1")
			f.asks(false)
			f.topic(0, 5, "n1")
		}, ""},
		{"the one that was made after it is, too", func(f *forger) {
			f.topic(5, 0, "n1")
			f.asks(true)
			f.topic(0, 5, "n1")
			f.topic(6, 0, "n1")
			f.topic(0, 6, "n1")
		}, "rule 23, "},
		{"a topic is deleted before a client wants it", func(f *forger) {
			f.topic(5, 0, "n1")
			f.topic(0, 5, "n1")
			f.now++
			f.asks(true)
		}, "rule 23, "},
		{"a topic is deleted because a client wants a new one", func(f *forger) {
			f.topic(5, 0, "n1")
			f.now++
			f.asksTo(histories.Create, false)
			f.topic(0, 5, "n1")
		}, ""},
		{"a topic is deleted that a client has just made", func(f *forger) {
			f.asksTo(histories.Create, false)
			f.now++
			f.topic(5, 0, "n1")
			f.topic(0, 5, "n1")
		}, "rule 23, "},
		{"a node takes part without what it had flushed", func(f *forger) {
			f.lose()
			f.batch(3, 1, "n2")
		}, "rule 26, "},
		{"it joins", func(f *forger) {
			f.lose()
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 3, Joining: true})
			f.batch(3, 1, "n2")
		}, ""},
		{"a node takes part without what it had flushed last", func(f *forger) {
			f.strike(histories.HarmBits, "n2")
			f.reopen("n2", 3, 2)
			f.batch(3, 1, "n2")
		}, ""},
		{"a leader leads on for long though another node has what it has lost", func(f *forger) {
			f.overwrite()
			f.now += int64(6 * time.Second)
			f.batch(3, 3, "n1")
		}, "rule 27, "},
		{"it has not heard of that yet", func(f *forger) { f.overwrite() }, ""},
		{"they cannot talk to each other", func(f *forger) {
			f.overwrite()
			f.now += int64(6 * time.Second)
			f.strike(histories.HarmNone, "n2")
			f.batch(3, 3, "n1")
		}, ""},
		{"a follower cuts off what its leader has", func(f *forger) { f.cut("n2", 1) }, "rule 16, "},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := run()
			c.then(f)
			r := invariants.New(f.events, rules()...).Check(context.Background(), f.ops)
			if c.broken == "" {
				require.Empty(t, r.Anomalies)
				require.Equal(t, checker.Valid, r.Verdict)
				return
			}
			require.NotEmpty(t, r.Anomalies)
			require.Equal(t, checker.Invariant, r.Anomalies[0].Class)
			require.True(t, slices.ContainsFunc(r.Anomalies, func(a checker.Anomaly) bool { return strings.HasPrefix(a.Explanation, c.broken) }), r.Anomalies)
		})
	}
}

func TestNothingKept(t *testing.T) {
	r := invariants.New(nil, rules()...).Check(context.Background(), histories.History{})
	require.Equal(t, checker.Unknown, r.Verdict)
}

// Where two nodes wrote different histories in one epoch, no promote is safe.
func TestRefusedForDifferentLogs(t *testing.T) {
	f := run()
	f.append(3, 8, "n1")
	f.append(3, 9, "n2")
	f.refuse()
	require.Empty(t, invariants.New(f.events, invariants.Refused(both)).Check(context.Background(), f.ops).Anomalies)
	f = run() // or where a bit was flipped
	f.strike(histories.HarmBits, "n3")
	f.ops = append(f.ops, histories.NewHeal("strike", 1, "n3"))
	f.refuse()
	require.Empty(t, invariants.New(f.events, invariants.Refused(both)).Check(context.Background(), f.ops).Anomalies)
}

// Where the authority has lost the end of its log, an earlier topic has the name again, and the
// other groups follow it.
func TestTopicsFollowTheAuthority(t *testing.T) {
	f := run()
	f.topic(4, 0, "n1")
	f.topic(5, 0, "n2")
	f.topic(0, 5, "n2")
	require.Empty(t, invariants.New(f.events, invariants.Deleted()).Check(context.Background(), f.ops).Anomalies)
}

// Where the authority has lost a topic altogether, another group deletes its own one only if it has
// no messages of it.
func TestTopicsWithoutAuthority(t *testing.T) {
	for _, messages := range []bool{false, true} {
		f := run()
		f.add("n4", histories.NodeEvent{Kind: histories.NodeOpened, Group: 1})
		f.topic(5, 0, "n4")
		if messages {
			f.entry("n4", histories.NodeEvent{Epoch: 3, Topic: 5, Last: 1})
		}
		f.topic(0, 5, "n4")
		found := invariants.New(f.events, invariants.Deleted()).Check(context.Background(), f.ops).Anomalies
		require.Equal(t, messages, len(found) == 1, found)
	}
}

// A node that names whoever led another group before is seen, but not one that had no time to hear.
func TestNamesOfOtherGroups(t *testing.T) {
	for _, c := range []struct {
		name   string
		says   int64 // the epoch
		since  time.Duration
		struck string
		dead   bool // the leader has done nothing since
		broken bool
	}{
		{"it has heard", 5, time.Minute, "", false, false},
		{"it has not", 4, time.Minute, "", false, true},
		{"it knows more than the leader's disk", 6, time.Minute, "", false, false},
		{"it had no time to", 4, time.Second, "", false, false},
		{"it was cut off", 4, time.Minute, "n1", false, false},
		{"the leader was cut off", 4, time.Minute, "n4", false, false},
		{"nobody leads any more", 4, time.Minute, "", true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := run()
			f.add("n4", histories.NodeEvent{Kind: histories.NodeOpened, Group: 1})
			f.add("n4", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5, Leading: true})
			f.add("n4", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 5})
			f.add("n1", histories.NodeEvent{Kind: histories.NodeNamed, Group: 1, Epoch: c.says, Leader: 4})
			if c.struck != "" {
				f.strike(histories.HarmNone, c.struck)
			}
			f.now += int64(c.since)
			if !c.dead {
				f.add("n4", histories.NodeEvent{Kind: histories.NodeFlushed})
			}
			f.add("n1", histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: 1})
			r := invariants.New(f.events, invariants.Names()).Check(context.Background(), f.ops)
			require.Equal(t, c.broken, len(r.Anomalies) == 1, r.Anomalies)
		})
	}
}

// A group that lost every disk begins with a lower epoch than it had.
func TestGroupBeginsAnew(t *testing.T) {
	f := run()
	f.promoted(4, true, "n2")
	f.lead(4, "n2", "n3", "n1")
	f.commit("n2", 4)
	f.strike(histories.HarmDisk, "n1", "n2", "n3")
	for _, n := range []string{"n1", "n2", "n3"} {
		f.logs[n] = nil
		f.add(n, histories.NodeEvent{Kind: histories.NodeOpened})
	}
	f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 3, Leading: true})
	f.append(3, 5, "n1")
	f.flush("n1")
	f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
	f.commit("n1", 3)
	require.Empty(t, invariants.New(f.events, kept(invariants.Copies{Nodes: 1}, false)).Check(context.Background(), f.ops).Anomalies)
}

// An epoch may come twice in a group that lost every disk. The note of the second promote says
// nothing of who led the first one, and whose own promote ended without an answer.
func TestNoteOfAnotherPromote(t *testing.T) {
	f := run()
	f.batch(3, 2, "n1")
	f.flush("n1")
	f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
	f.lead(4, "n2", "n3")
	f.add("n2", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 4, End: f.end("n2")})
	f.promoted(4, true, "n2")
	require.Empty(t, invariants.New(f.events, invariants.Safe(both)).Check(context.Background(), f.ops).Anomalies)
}

// A create that is refused because the old topic is in its way lets the operator delete that. A
// refused delete asks for nothing.
func TestDeletedAfterARefusal(t *testing.T) {
	for do, want := range map[string]int{histories.Create: 0, histories.Delete: 1} {
		f := run()
		f.topic(8, 0, "n1")
		f.now++
		f.asksTo(do, true)
		f.ops[len(f.ops)-1].Type = histories.Fail
		f.topic(0, 8, "n1")
		require.Len(t, invariants.New(f.events, invariants.Deleted()).Check(t.Context(), f.ops).Anomalies, want, do)
	}
}
