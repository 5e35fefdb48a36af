package nodelogs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/internal/nodelogs"
	"github.com/assay-project/assay/checker/internal/nodelogs/nodelogstest"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

type (
	cluster  = nodelogstest.Cluster
	contents = histories.BatchContents
	record   = histories.StateRecord
)

// cases ends a scenario in several ways. want is part of the last response's mismatch, or empty.
type cases map[string]struct {
	respond func(*cluster)
	want    string
}

func (all cases) run(t *testing.T, cleanup nodelogs.Cleanup, begin func(*cluster)) {
	for name, tc := range all {
		t.Run(name, func(t *testing.T) {
			c := nodelogstest.New()
			begin(c)
			tc.respond(c)
			last := int64(c.Len() - 1)
			run := c.Run()
			err := nodelogs.Of(run).Check(run.Invocation(last), run.Op(last), cleanup)
			if tc.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.want)
			}
		})
	}
}

// withoutContents turns the event log into one of an earlier version.
func withoutContents(respond func(*cluster)) func(*cluster) {
	return func(c *cluster) {
		respond(c)
		for i := range c.Events {
			c.Events[i].Contents = ""
		}
	}
}

func TestPartitionResponses(t *testing.T) {
	poll := func(node string, hw, first int64, values ...int64) func(*cluster) {
		return func(c *cluster) { c.Poll(2, 0, 0).On(node).OK(hw, histtest.Msgs(first, values...)...) }
	}
	lookUp := func(stamp, offset, found int64) func(*cluster) {
		return func(c *cluster) {
			c.Respond("n2", histories.Op{F: histories.List, Stamp: stamp, Offset: offset, Value: found}, nil)
		}
	}
	rejectedSend := func(stored int64) func(*cluster) {
		return func(c *cluster) {
			p := c.Send(1, 0, 23).On("n2")
			c.Append("n2", nodelogstest.Messages, contents{Values: []int64{stored}})
			c.Lead("n2")
			p.Fail()
		}
	}
	duringTruncation := func(values ...int64) func(*cluster) {
		return func(c *cluster) {
			p := c.Poll(2, 0, 0).On("n1")
			c.Replicate("n2", "n1")
			p.OK(int64(len(values)), histtest.Msgs(0, values...)...)
		}
	}
	cases{
		"the old branch":               {poll("n1", 2, 0, 10, 11), ""},
		"the new branch":               {poll("n2", 3, 0, 10, 21, 22), ""},
		"another node's record":        {poll("n2", 3, 0, 10, 11), "where its log had message 21"},
		"beyond the log end":           {poll("n1", 3, 0, 10, 11, 22), "where its log had nothing"},
		"a skip":                       {poll("n2", 3, 1, 21), "skipped the message"},
		"a withheld record":            {poll("n2", 3, 0), "returned nothing"},
		"a follower may lag":           {poll("n1", 1, 0, 10), ""},
		"a leader may not":             {poll("n2", 1, 0, 10), "had committed its log up to 3"},
		"a watermark beyond the end":   {poll("n1", 3, 0, 10), "its log ended at 2"},
		"just before a truncation":     {duringTruncation(10, 11), ""},
		"just after a truncation":      {duringTruncation(10, 21, 22), ""},
		"a mix of both logs":           {duringTruncation(10, 11, 22), "where its log had"},
		"a truncated record":           {func(c *cluster) { c.Replicate("n2", "n1"); poll("n1", 2, 0, 10, 11)(c) }, "had message 21"},
		"an ack without an append":     {func(c *cluster) { c.Send(1, 0, 12).On("n1").OK(1) }, "acknowledged message 12"},
		"a misplaced weak ack":         {func(c *cluster) { c.Send(1, 0, 12).On("n1").Weak(1) }, "acknowledged message 12"},
		"a rejected send":              {rejectedSend(24), ""},
		"a rejected send that is kept": {rejectedSend(23), "it was committed"},
		"an offset past the end":       {func(c *cluster) { c.Poll(2, 0, 4).On("n2").Rejected(histories.CodePastEnd) }, ""},
		"an offset before the end":     {func(c *cluster) { c.Poll(2, 0, 2).On("n2").Rejected(histories.CodePastEnd) }, "as past the end"},
		"the latest offset":            {lookUp(histories.Latest, 3, -1), ""},
		"the other log's end":          {lookUp(histories.Latest, 2, -1), "had committed"},
		"the earliest offset":          {lookUp(histories.Earliest, 0, -1), ""},
		"a start without retention":    {lookUp(histories.Earliest, 1, -1), "cannot have started"},
		"a timestamp":                  {lookUp(11, 1, 21), ""},
		"the other log's timestamp":    {lookUp(11, 1, 11), "its log had 21 there"},
		"a later match":                {lookUp(11, 2, 22), "missed a message"},
		"no match":                     {lookUp(22, -1, -1), "missed a message"},
		"inferred values":              {withoutContents(poll("n2", 3, 0, 10, 21)), ""},
		"another inferred value":       {withoutContents(poll("n2", 3, 0, 10, 11)), "had message 21"},
	}.run(t, nodelogs.Cleanup{}, func(c *cluster) {
		c.Produce("n1", 10)
		c.Replicate("n1", "n2")
		c.Produce("n1", 11)
		c.Produce("n2", 21)
		c.Produce("n2", 22)
		c.Lead("n2")
	})
}

func TestEachLogHasItsOwnTransactionOutcomes(t *testing.T) {
	begin := func(c *cluster) {
		c.Append("n1", nodelogstest.Messages, contents{Values: []int64{10}, Transactional: true})
		c.Replicate("n1", "n2")
		c.Append("n1", nodelogstest.Messages, contents{Marker: histories.CommitTxn})
		c.Append("n2", nodelogstest.Messages, contents{Marker: histories.AbortTxn})
		c.Append("n2", nodelogstest.Messages, contents{Values: []int64{11}, Transactional: true})
	}
	poll := func(node string, lso, hw int64, msgs ...histories.Message) func(*cluster) {
		return func(c *cluster) { c.Poll(2, 0, 0).On(node).Stable(lso).Next(2).OK(hw, msgs...) }
	}
	uncommitted := func(c *cluster) { c.Poll(2, 0, 0).On("n2").OK(3, histtest.Msgs(2, 11)...) }
	cases{
		"committed":           {poll("n1", 2, 2, histtest.Msgs(0, 10)...), ""},
		"aborted":             {poll("n2", 2, 3), ""},
		"hidden by n1":        {poll("n1", 2, 2), "skipped the message"},
		"shown by n2":         {poll("n2", 2, 3, histtest.Msgs(0, 10)...), "had aborted"},
		"open":                {poll("n2", 3, 3, histtest.Msgs(2, 11)...), "was open"},
		"a wrong LSO":         {poll("n2", 3, 3), "that of its log was 2"},
		"a message as marker": {poll("n2", 2, 3, histtest.Msgs(1, 11)...), "a transaction marker"},
		"read_uncommitted":    {uncommitted, "skipped the message"},
	}.run(t, nodelogs.Cleanup{}, begin)
	cases{
		"compacted":                  {uncommitted, ""},
		"committed, with compaction": {poll("n1", 2, 2), "skipped the message"},
	}.run(t, nodelogs.Cleanup{Compaction: true}, begin)
}

// n2 has lost the end of its log, including the marker of a transaction that it began to store.
func TestLogThatEndsBeforeItsStartOffset(t *testing.T) {
	poll := func(continuesAt, end int64, msgs ...histories.Message) func(*cluster) {
		return func(c *cluster) {
			if continuesAt > 0 {
				c.ContinueAt("n2", continuesAt)
			}
			c.Poll(2, 0, end-int64(len(msgs))).On("n2").Stable(end).Next(end).OK(end, msgs...)
		}
	}
	cases{
		"at the start offset":      {poll(3, 3), ""},
		"without the event":        {poll(0, 3), "its log ended at 1"},
		"beyond the start offset":  {poll(2, 3), "its log ended at 2"},
		"an offset that never was": {poll(4, 4), "its log ended at 1"},
		"a deleted message":        {poll(3, 3, histtest.Msgs(2, 11)...), "where its log had nothing"},
	}.run(t, nodelogs.Cleanup{Retention: true}, func(c *cluster) {
		c.Append("n1", nodelogstest.Messages, contents{Values: []int64{10}, Transactional: true})
		c.Replicate("n1", "n2")
		c.Append("n1", nodelogstest.Messages, contents{Marker: histories.CommitTxn})
		c.Produce("n1", 11)
	})
}

func offsetRecord(kind string, offset int64) record {
	partition := histories.StoredPartition{Topic: nodelogstest.Messages}
	return record{Kind: kind, Key: "0", Offsets: []histories.StoredOffset{{StoredPartition: partition, Offset: offset}}}
}

func TestGroupResponses(t *testing.T) {
	owner := func(id string) histories.StoredMember {
		return histories.StoredMember{ID: id, Assigned: []histories.StoredPartition{{}}}
	}
	generation := func(number int64, members ...histories.StoredMember) record {
		return record{Kind: histories.StateGeneration, Epoch: number, Members: members}
	}
	commit := func(node string, generation, offset, stored int64) func(*cluster) {
		return func(c *cluster) {
			op := histories.Op{F: histories.Commit, Offset: offset, Member: &histories.Member{ID: "a", Generation: generation}}
			c.Respond(node, op, func() { c.Store(node, nodelogstest.Offsets, offsetRecord(histories.StateOffset, stored)) })
		}
	}
	fetch := func(node string, offset int64) func(*cluster) {
		return func(c *cluster) { c.StableOffset(3, 0).On(node).OK(offset) }
	}
	join := func(protocol, id string, generation int64, parts ...int32) func(*cluster) {
		m := &histories.Member{Protocol: protocol, ID: id, Generation: generation, Parts: parts}
		return func(c *cluster) { c.Respond("n2", histories.Op{F: histories.Join, Member: m}, nil) }
	}
	after := func(respond func(*cluster), records ...record) func(*cluster) {
		return func(c *cluster) { c.Store("n2", nodelogstest.Offsets, records...); respond(c) }
	}
	consumer := func(m histories.StoredMember) record {
		return record{Kind: histories.StateMember, Key: m.ID, Epoch: 3, Members: []histories.StoredMember{m}}
	}
	consumerJoin, revoking := join(histories.ProtocolConsumer, "b", 3, 0), histories.StoredMember{ID: "c", Revoking: owner("").Assigned}
	cases{
		"the last commit":               {fetch("n1", 9), ""},
		"the last surviving commit":     {fetch("n2", 7), ""},
		"a forgotten commit":            {fetch("n2", 5), "its log had 7"},
		"all commits forgotten":         {fetch("n2", histories.Unset), "its log had 7"},
		"a topic that n1 created again": {func(c *cluster) { c.CreateAgain("n1"); fetch("n2", histories.Unset)(c) }, "its log had 7"},
		"a lost commit":                 {fetch("n2", 9), "its log had 7"},
		"a deleted offset":              {after(fetch("n2", histories.Unset), record{Kind: histories.StateOffset, Key: "0", Deleted: true}), ""},
		"a pending offset":              {after(fetch("n2", 7), offsetRecord(histories.StatePending, 8)), "pending offset 8"},
		"an inferred commit":            {withoutContents(fetch("n2", 7)), ""},
		"an older inferred commit":      {withoutContents(fetch("n2", 5)), "later commit of 7"},
		"no inferred commit":            {withoutContents(fetch("n2", histories.Unset)), "later commit of 7"},
		"a lost inferred commit":        {withoutContents(fetch("n2", 9)), "later commit of 7"},
		"a commit":                      {commit("n2", 2, 8, 8), ""},
		"a commit that is not kept":     {commit("n2", 2, 8, 7), "did not append"},
		"a fenced commit":               {commit("n2", 1, 8, 8), "had fenced"},
		"an assignment":                 {join("", "a", 2, 0), ""},
		"another generation":            {join("", "a", 3, 0), "in generation 2"},
		"other partitions":              {join("", "a", 2), "had [0]"},
		"another member":                {join("", "b", 2, 0), "did not have that member"},
		"two stored owners":             {after(join("", "a", 3, 0), generation(3, owner("a"), owner("b"))), "two owners"},
		"a KIP-848 assignment":          {after(consumerJoin, generation(3), consumer(owner("b"))), ""},
		"before its revocation":         {after(consumerJoin, generation(3), consumer(owner("b")), consumer(revoking)), "two owners"},
	}.run(t, nodelogs.Cleanup{}, func(c *cluster) {
		c.Produce("n1", 10)
		c.Store("n1", nodelogstest.Offsets, generation(2, owner("a")))
		commit("n1", 2, 5, 5)(c)
		commit("n1", 2, 7, 7)(c)
		c.Replicate("n1", "n2")
		commit("n1", 2, 9, 9)(c)
	})
}

func TestTransactionResponses(t *testing.T) {
	store := func(c *cluster, node string, producer, epoch int64, decision string) {
		c.Store(node, nodelogstest.Transactions, record{Kind: histories.StateTxn, Key: "t", Producer: producer, Epoch: epoch, Decision: decision})
	}
	grant := func(node string, producer, epoch int64) func(*cluster) {
		return func(c *cluster) {
			p := c.InitTxn(4, histories.Transactor{ID: "t"}).On(node)
			store(c, node, producer, epoch, "")
			p.Granted(histories.Transactor{ID: "t", ProducerID: producer, Epoch: epoch})
		}
	}
	producer := func(name string) histories.Transactor {
		return histories.Transactor{ID: "t", Name: name, ProducerID: 7}
	}
	reject := func(stored string) func(*cluster) {
		return func(c *cluster) {
			p := c.Txn(4, 1).By(producer("p1")).Commit().On("n2")
			store(c, "n2", 7, 0, stored)
			p.Fail()
		}
	}
	deduplicate := func(second string) func(*cluster) {
		return func(c *cluster) {
			p := c.Txn(4, 1).By(producer("p1")).Send(0, 10).On("n1")
			c.Append("n1", nodelogstest.Messages, contents{Values: []int64{10}, Transactional: true})
			p.OK(0)
			c.Txn(4, 2).By(producer(second)).Send(0, 11).On("n1").OK(0)
		}
	}
	commit := func(node, stored string) func(*cluster) {
		return func(c *cluster) {
			op := histories.Op{F: histories.CommitTxn, Txn: 1, Transactor: &histories.Transactor{ID: "t", ProducerID: 7}}
			c.Respond(node, op, func() { store(c, node, 7, 0, stored) })
		}
	}
	cases{
		"a rejected commit":                {reject(histories.AbortTxn), ""},
		"a rejected commit that is kept":   {reject(histories.CommitTxn), "appended that decision"},
		"a retry of another grant's batch": {deduplicate("p2"), nodelogs.ErrDeduplicated.Error()},
		"a retry of its own last batch":    {deduplicate("p1"), "where its log had message 10"},
		"the next epoch":                   {grant("n1", 7, 2), ""},
		"an epoch that was lost":           {grant("n2", 7, 1), ""},
		"an epoch that the log has":        {grant("n1", 7, 1), "not the next ones"},
		"a forgotten producer ID":          {grant("n2", 8, 0), "not the next ones"},
		"a commit after a lost bump":       {commit("n2", histories.CommitTxn), ""},
		"a fenced commit":                  {commit("n1", histories.CommitTxn), "did not have that decision"},
		"the opposite decision":            {commit("n2", histories.AbortTxn), "did not have that decision"},
	}.run(t, nodelogs.Cleanup{}, func(c *cluster) {
		grant("n1", 7, 0)(c)
		c.Replicate("n1", "n2")
		grant("n1", 7, 1)(c)
	})
}

func TestLaterReadBoundsTheLogStart(t *testing.T) {
	for _, op := range []histories.Op{
		{F: histories.Poll, Start: 1, HW: 2, Msgs: histtest.Msgs(1, 11)},
		{F: histories.List, Stamp: histories.Earliest, Offset: 1},
		{F: histories.List, Stamp: 10, Offset: 1, Value: 11},
	} {
		for _, isTruncated := range []bool{false, true} {
			c := nodelogstest.New()
			c.Produce("n1", 10)
			c.Produce("n1", 11)
			c.Respond("n1", op, nil)
			index := int64(c.Len() - 1)
			if isTruncated {
				c.Replicate("n1", "n1")
			}
			c.Poll(2, 0, 0).On("n1").OK(2, histtest.Msgs(0, 10)...)
			run := c.Run()
			err := nodelogs.Of(run).Check(run.Invocation(index), run.Op(index), nodelogs.Cleanup{Retention: true})
			require.Equal(t, isTruncated, err == nil, "%s %d: %v", op.F, op.Stamp, err)
		}
	}
}

func TestUnusableEventLogs(t *testing.T) {
	c := nodelogstest.New()
	c.Produce("n1", 10)
	require.NoError(t, nodelogs.Of(c.Run()).Err)
	c.Events[len(c.Events)-1].Contents = `{"values":"ten"}`
	require.Error(t, nodelogs.Of(c.Run()).Err)
	c.Events[0].RealTime = true
	require.Nil(t, nodelogs.Of(c.Run()))
}

func TestLogThatIsEmptiedDuringARequestIsAVersion(t *testing.T) {
	c := nodelogstest.New()
	c.Produce("n1", 7)
	c.Lead("n1")
	c.Poll(2, 0, 0).On("n1").OK(1, histtest.Msgs(0, 7)...)
	before := int64(c.Len() - 1)
	poll := c.Poll(2, 0, 0).On("n1")
	c.Replicate("n2", "n1")
	poll.OK(0)
	after := int64(c.Len() - 1)
	versions := nodelogs.Of(c.Run()).BehindResponses(nodelogs.Partition, 0, before, after)
	require.True(t, versions.Fork(nodelogs.Entries{Until: histories.Never}))
}
