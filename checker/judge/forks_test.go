package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/nodelogs/nodelogstest"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// rulingWithLogs rules on an anomaly in a cluster that was allowed to lose some batches.
func rulingWithLogs(t *testing.T, c *nodelogstest.Cluster, a checker.Anomaly, lost ...histories.NodeEvent) string {
	found := stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}, Losses: []checker.Loss{}}
	for _, e := range lost {
		found.Losses = append(found.Losses, checker.Loss{
			First: e.Offset, Last: e.Last, From: e.Time, Until: e.Time, Full: true, Reason: "allowed",
			Offsets: e.Topic == nodelogstest.Offsets, Transactions: e.Topic == nodelogstest.Transactions,
		})
	}
	in := judge.Input{History: c.Run(), NoScans: true, Promise: contract.Promise{Offsets: contract.Offsets{InLog: true}}}
	return rulingOn(t, judgeWith(in, found), a.Class)
}

// lastOps returns the indexes of the last n ops.
func lastOps(c *nodelogstest.Cluster, n int) (indexes []int64) {
	for i := c.Len() - n; i < c.Len(); i++ {
		indexes = append(indexes, int64(i))
	}
	return indexes
}

func TestConflictingReadsNeedALostEntryBetweenTheirLogs(t *testing.T) {
	for name, tc := range map[string]struct {
		delay time.Duration
		ahead string // the node whose poll reaches further
		want  string
	}{
		"one read has the lost entry":   {time.Second, "n1", "allowed"},
		"however late it is":            {time.Hour, "n1", "allowed"},
		"both reads are of the new log": {time.Second, "n2", "forbidden"},
	} {
		c := nodelogstest.New()
		lost := c.Produce("n1", 10)
		c.Produce("n2", 20)
		c.At(tc.delay).Poll(2, 0, 1).On(tc.ahead).OK(1)
		c.Poll(2, 0, 0).On("n2").OK(0)
		a := checker.Anomaly{Class: checker.StaleRead, Offsets: []int64{0, 1}, Witnesses: lastOps(c, 4)}
		assert.Equal(t, tc.want, rulingWithLogs(t, c, a, lost), name)
	}
}

// n2 leads without message 10, a marker takes its offset, and then n1 leads again.
func TestSkipOfARestoredRecordNeedsTheOtherLog(t *testing.T) {
	for isRestored, want := range map[bool]string{false: "allowed", true: "forbidden"} {
		c := nodelogstest.New()
		record := c.Produce("n1", 10)
		marker := c.Append("n2", nodelogstest.Messages, histories.BatchContents{Marker: histories.AbortTxn})
		if isRestored {
			c.Replicate("n1", "n2")
		}
		c.Produce("n2", 12)
		c.Poll(2, 0, 0).On("n2").OK(2, histtest.Msgs(1, 12)...)
		a := checker.Anomaly{Class: checker.PollSkip, Values: []int64{10}, Offsets: []int64{0}, Witnesses: lastOps(c, 2)}
		c.Whole(0, 10)
		assert.Equal(t, want, rulingWithLogs(t, c, a, record, marker), "restored: %v", isRestored)
	}
}

func TestTwoOwnersNeedALostGeneration(t *testing.T) {
	for second, want := range map[string]string{"n2": "allowed", "n1": "forbidden"} {
		c := nodelogstest.New()
		c.Store("n1", nodelogstest.Offsets)
		c.Replicate("n1", "n2")
		assign := func(node, id string, at time.Duration) histories.NodeEvent {
			members := []histories.StoredMember{{ID: id, Assigned: []histories.StoredPartition{{}}}}
			e := c.Store(node, nodelogstest.Offsets, histories.StateRecord{Kind: histories.StateGeneration, Epoch: 8, Members: members})
			c.At(at) // a deposed coordinator can respond long after its last append
			c.Respond(node, histories.Op{F: histories.Join, Member: &histories.Member{ID: id, Generation: 8, Parts: []int32{0}}}, nil)
			return e
		}
		lost := []histories.NodeEvent{assign("n1", "a", time.Minute), assign(second, "b", time.Hour)}
		a := checker.Anomaly{Class: checker.TwoOwners, Witnesses: lastOps(c, 4)}
		assert.Equal(t, want, rulingWithLogs(t, c, a, lost...), second)
		assert.Equal(t, "forbidden", rulingWithLogs(t, c, a), "no loss is allowed")
	}
}

func TestOnlyItsOwnLostEntriesExposeATransaction(t *testing.T) {
	stateOf := func(id string) histories.BatchContents {
		return histories.BatchContents{State: []histories.StateRecord{{Kind: histories.StateTxn, Key: id}}}
	}
	for name, tc := range map[string]struct {
		topic uint64
		lost  histories.BatchContents
		want  string
	}{
		"its marker":                 {nodelogstest.Messages, histories.BatchContents{Marker: histories.CommitTxn}, "allowed"},
		"another producer's message": {nodelogstest.Messages, histories.BatchContents{Values: []int64{11}}, "forbidden"},
		"its state":                  {nodelogstest.Transactions, stateOf("a"), "allowed"},
		"another ID's state":         {nodelogstest.Transactions, stateOf("b"), "forbidden"},
	} {
		c := nodelogstest.New()
		x := c.Txn(1, 1).By(histories.Transactor{ID: "a", ProducerID: nodelogstest.Producer})
		send := x.Send(0, 10).On("n1")
		c.Append("n1", nodelogstest.Messages, histories.BatchContents{Values: []int64{10}, Transactional: true})
		send.OK(0)
		lost := c.Append("n1", tc.topic, tc.lost)
		x.Commit().Done()
		c.Whole(0, 10)
		a := checker.Anomaly{Class: checker.HangingTransaction, Values: []int64{10}, Txns: []int64{1}, Witnesses: lastOps(c, 2)}
		assert.Equal(t, tc.want, rulingWithLogs(t, c, a, lost), name)
	}
}

// Without event logs, only the lost message 21 shows that n2 had another log.
func TestSkipOfARestoredRecordIsUnspecifiedWithoutEventLogs(t *testing.T) {
	for returned, want := range map[int64]string{21: "unspecified", 11: "forbidden"} {
		b := histtest.New()
		b.Txn(1, 1).Abort().Done()
		b.Send(2, 0, 10).On("n1").OK(0)
		b.Send(2, 0, 11).On("n1").OK(1)
		b.At(time.Second).Send(2, 0, 21).On("n2").OK(1)
		b.Poll(3, 0, 0).On("n2").OK(2, histtest.Msgs(1, returned)...)
		b.At(time.Minute).Whole(0, 10, 11)
		lost := checker.Loss{First: 1, Last: 1, From: 1e9, Until: 1.1e9, At: 5e9, Full: true, Reason: "allowed"}
		j := judgeWith(judge.Input{History: b.History(), NoScans: true}, order.New(), stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{lost}})
		assert.Equal(t, want, rulingOn(t, j, checker.PollSkip), returned)
	}
}
