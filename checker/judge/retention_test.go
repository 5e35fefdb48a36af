package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/nodelogs/nodelogstest"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// Both nodes acknowledge offset 0, and retention removes it before any read. The history is the same whichever log survives.
func TestEventLogsDecideWhichRemovedRecordWasLost(t *testing.T) {
	for _, c := range []struct {
		leader, deposed string
		lost            int64
	}{{"n1", "n2", 20}, {"n2", "n1", 10}} {
		cluster := nodelogstest.New()
		cluster.Produce("n1", 10)
		cluster.Produce("n2", 20)
		cluster.Replicate(c.leader, c.deposed)
		require.Equal(t, []int64{c.lost}, lostBelow(1, c.leader, cluster), "if %s keeps its log", c.leader)
	}
}

// The leader takes a new send for a retry, and acknowledges it with the offset of the stored record.
func TestSendThatWasNeverStoredLosesRemovedOffset(t *testing.T) {
	for _, lastLeader := range []string{"n1", "n2"} { // n2 never gets the stored record
		cluster := nodelogstest.New()
		cluster.Produce("n1", 10)
		cluster.Send(1, 0, 20).On("n1").Stamped(20).OK(0)
		require.Equal(t, []int64{20}, lostBelow(1, lastLeader, cluster), "if %s leads last", lastLeader)
	}
}

// A read passes over message 40, which the leader acknowledged after a false retry.
func TestFalseRetryHidesNoLaterLoss(t *testing.T) {
	for _, retriedOffset := range []int64{0, 1} {
		cluster := nodelogstest.New()
		cluster.Produce("n1", 5)
		cluster.Produce("n1", 10)
		cluster.Send(1, 0, 20).On("n1").Stamped(20).OK(retriedOffset)
		for _, value := range []int64{30, 40, 50} {
			cluster.Produce("n1", value)
		}
		cluster.Replicate("n1", "n2")
		cluster.Poll(3, 0, 2).On("n1").OK(5, append(histtest.Msgs(2, 30), histtest.Msgs(4, 50)...)...)
		require.ElementsMatch(t, []int64{20, 40}, lostBelow(5, "n1", cluster), "a false retry at offset %d", retriedOffset)
	}
}

// n1 never rejoins, and n2 loses its own record too. The copy on n1 does not show that message 10 survived.
func TestStaleReplicaKeepsNoRemovedOffset(t *testing.T) {
	cluster := nodelogstest.New()
	cluster.Produce("n1", 10)
	last := cluster.Produce("n2", 20)
	cluster.Events = append(cluster.Events, histories.NodeEvent{Node: "n2", Kind: histories.NodeCut, End: last.From, Time: last.Time + 1})
	require.Contains(t, lostBelow(1, "n2", cluster), int64(10))
}

// n1 loses offset 0 to n2, and is elected again. The deposed n2 then acknowledges offset 1 last.
func TestWinnerOfLowerOffsetDoesNotOverruleEventLogs(t *testing.T) {
	cluster := nodelogstest.New()
	cluster.Produce("n1", 10)
	cluster.Produce("n2", 20)
	cluster.Replicate("n2", "n1")
	late := cluster.Send(2, 0, 21).On("n2").Stamped(21)
	cluster.Append("n2", nodelogstest.Messages, histories.BatchContents{Values: []int64{21}})
	cluster.Produce("n1", 11)
	late.OK(1)
	cluster.Replicate("n1", "n2")
	require.ElementsMatch(t, []int64{10, 21}, lostBelow(2, "n1", cluster))
}

// lostBelow ends a run with a leader whose log is empty and starts at an offset. It returns the lost values.
func lostBelow(start int64, leader string, cluster *nodelogstest.Cluster) (lost []int64) {
	cluster.Recovered("")
	cluster.Final(5, 0, 0).On(leader).From(start).OK(start)
	retention := contract.Retention{Removes: true, Bytes: -1, Age: time.Nanosecond}
	in := judge.Input{History: recorded.Of(cluster.History()).WithNodes(cluster.Events), NoScans: true, Promise: contract.Promise{Retention: retention}}
	j := judgeWith(in, delivery.New())
	for a := range j.Report.All() {
		if a.Class == checker.LostWrite {
			lost = append(lost, a.Values...)
		}
	}
	return lost
}

// Retention has removed both messages, so no client can tell whether the allowed loss took one of them.
func TestLossAllowsNoSendOrderWithoutEventLogs(t *testing.T) {
	b := lostTailHistory()
	final := &b.h[len(b.h)-1]
	final.Start, final.Msgs = 5, final.Msgs[5:]
	guarantee := asyncConfig().Promise()
	guarantee.Retention = contract.Retention{Removes: true, Bytes: -1, Age: time.Nanosecond}
	a := newAnomaly(checker.NonmonotonicSend, []int64{24, 23}, []int64{4, 3})
	got := judgeWith(judge.Input{History: b.h, Promise: guarantee}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
	require.True(t, got.Anomalies[0].Doubtful)
	require.Equal(t, judge.ExitUnknown, got.Exit)
}
