package txnlife_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/internal/nodelogs/nodelogstest"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// Two producers with one epoch get offset 0 for their first sends, and retention removes it before any later read.
func TestOnlyEventLogsShowThatARemovedRecordSurvivedItsFalseRetry(t *testing.T) {
	for name, c := range map[string]struct {
		hasEventLogs, isIndeterminate, isRetried, survived bool
		leader, deposed                                    string // if both nodes store a record
	}{
		"the second send is not stored":                {hasEventLogs: true, survived: true},
		"the second send replaces the first":           {hasEventLogs: true, leader: "n2", deposed: "n1"},
		"the second send is stored, and lost":          {hasEventLogs: true, leader: "n1", deposed: "n2"},
		"the first send is indeterminate":              {hasEventLogs: true, isIndeterminate: true, survived: true},
		"only a deposed leader stores the second send": {hasEventLogs: true, isRetried: true, survived: true},
		"no event logs":                                {},
	} {
		cluster := nodelogstest.New()
		send := func(txn int64, instance, node string, isStored bool) {
			producer := histories.Transactor{ID: "id", Name: instance, ProducerID: nodelogstest.Producer, Epoch: 8}
			cluster.InitTxn(int(txn), producer).Granted(producer)
			pending := cluster.Txn(int(txn), txn).By(producer).Send(0, 10*txn).On(node)
			if isStored {
				cluster.Append(node, nodelogstest.Messages, histories.BatchContents{Values: []int64{10 * txn}, Transactional: true})
			}
			if txn == 2 && c.isRetried {
				cluster.Append("n2", nodelogstest.Messages, histories.BatchContents{Values: []int64{20}, Transactional: true})
				cluster.Replicate("n1", "n2")
			}
			if txn == 1 && c.isIndeterminate {
				pending.Info()
				cluster.Poll(3, 0, 0).On(node).OK(1, histtest.Msgs(0, 10)...)
			} else {
				pending.OK(0)
			}
		}
		send(1, "first", "n1", true)
		if c.leader != "" {
			send(2, "second", "n2", true)
			cluster.Replicate(c.leader, c.deposed)
		} else {
			send(2, "second", "n1", false)
		}
		cluster.Recovered("")
		cluster.Final(5, 0, 0).From(1).OK(1)
		run := recorded.Of(cluster.History())
		if c.hasEventLogs {
			run = run.WithNodes(cluster.Events)
		}
		reuse, ok := txnlife.New(run).Deduplicated(20)
		require.True(t, ok, name)
		require.Equal(t, c.survived, reuse.Survived, name)
	}
}
