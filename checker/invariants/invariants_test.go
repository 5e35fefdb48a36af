package invariants_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

func TestRules(t *testing.T) { stories(t, "rules", run, judgedBy(t, rules()...)) }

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
