package world

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/internal/vfs"
)

// txnBatch returns a transactional batch with one record, in producer epoch 0.
func txnBatch(producer int64, seq int, key, value string) []byte {
	const attributesAt, transactional = 22, 0x10
	b := keyedBatch(producer, seq, keyed{key: key, value: value})
	b[attributesAt] |= transactional
	return b
}

func marker(producer int64, commit bool) []byte {
	return records.Marker{ProducerID: producer, CoordinatorEpoch: 3, Commit: commit}.Batch(time.Now().UnixMilli())
}

// store sends each batch until it is acknowledged.
func (w *World) store(batches ...[]byte) {
	w.T.Helper()
	for _, b := range batches {
		(&ledger{World: w, sent: b}).again()
	}
}

// fetchCommitted reads at isolation level read_committed, and waits for records up to some time.
func (c *client) fetchCommitted(offset int64, wait time.Duration) *kmsg.FetchResponseTopicPartition {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.MaxBytes, req.SessionEpoch = 12, -1, 1<<20, -1
	req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = 1, 1, int32(wait.Milliseconds())
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	got := &ask[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]
	require.Zero(c.w.T, got.ErrorCode)
	return got
}

// delivered returns the values that franz-go passes to a read_committed consumer.
func (w *World) delivered(p *kmsg.FetchResponseTopicPartition) (values []string) {
	opts := kgo.ProcessFetchPartitionOpts{IsolationLevel: kgo.ReadCommitted(), DisableCRCValidation: true}
	got, _ := kgo.ProcessFetchPartition(opts, p, kgo.DefaultDecompressor(), nil)
	require.NoError(w.T, got.Err)
	for _, r := range got.Records {
		values = append(values, string(r.Value))
	}
	return values
}

// committedOn returns the values that a node would deliver as the leader, from a well cluster.
func (w *World) committedOn(id int32) []string {
	r := w.replica(id)
	v, err := r.View()
	require.NoError(w.T, err)
	extent := v.Part.Extent(v.Part.LogEnd())
	var p kmsg.FetchResponseTopicPartition
	var next int64
	if p.RecordBatches, next = v.Part.AppendKept(nil, extent.Start, extent.Stable, 1<<20); next >= 0 {
		p.RecordBatches, err = r.AppendBatches(p.RecordBatches, v.Part.Batches(next, extent.Stable, 1<<20))
		require.NoError(w.T, err)
	}
	aborted, complete := v.Part.Aborted(extent, extent.Start, extent.Stable)
	if !complete {
		return w.committedOn(id)
	}
	for _, a := range aborted {
		p.AbortedTransactions = append(p.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
	}
	return w.delivered(&p)
}

// markers checks that a mode passes guards and markers to the partition, and replicates the result.
func markers(w *World) {
	w.Up()
	leader, _ := w.Leader()
	p, err := served{w.Broker(leader)}.Partition(topic, uuid.Nil, 0)
	require.NoError(w.T, err)
	expect := func(want *kerr.Error, batch []byte, g partitions.Guard) {
		w.T.Helper()
		a, err := p.AppendTxn(context.Background(), batch, true, g)
		if err == nil {
			_, err = a.Wait(context.Background())
		}
		require.Equal(w.T, want, code(err), "%v", err)
	}
	guard, err := p.Guard(txnBatch(7, 0, "k", "late"), false)
	require.NoError(w.T, err)
	require.True(w.T, guard.Verify)
	w.store(marker(7, false))
	expect(kerr.InvalidTxnState, txnBatch(7, 0, "k", "late"), guard)

	w.store(txnBatch(7, 0, "k", "open"))
	expect(kerr.InvalidProducerEpoch, marker(7, true), partitions.Guard{V2: true})
	expect(kerr.TransactionCoordinatorFenced, records.Marker{ProducerID: 7, CoordinatorEpoch: 2}.Batch(0), partitions.Guard{})
	w.reboot(vfs.PowerLoss)
	w.serve(func(c *client) {
		req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
		got := ask[*kmsg.DescribeProducersResponse](c, req).Topics[0].Partitions[0].ActiveProducers
		require.Len(w.T, got, 1)
		require.Positive(w.T, got[0].LastTimestamp)
		require.Equal(w.T, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
			ProducerID: 7, LastTimestamp: got[0].LastTimestamp, CoordinatorEpoch: 3, CurrentTxnStartOffset: 1,
		}, got[0])
	})
}

// stableOffset checks read_committed consumers through a power loss, a long poll and a failover.
func stableOffset(w *World) {
	w.Up()
	w.store(txnBatch(7, 0, "k", "aborted"), txnBatch(8, 0, "k", "committed"), marker(7, false), keyedBatch(9, 0, keyed{value: "plain"}))
	w.reboot(vfs.PowerLoss)
	leader, _ := w.Leader()
	w.serve(func(c *client) {
		got := c.fetchCommitted(0, 0)
		require.Equal(w.T, []int64{1, 4}, []int64{got.LastStableOffset, got.HighWatermark})
		require.Empty(w.T, w.delivered(got))
		latest := []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: kafka.Latest}}
		req := &kmsg.ListOffsetsRequest{
			Version: 2, ReplicaID: -1, IsolationLevel: 1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: latest}},
		}
		require.EqualValues(w.T, 1, ask[*kmsg.ListOffsetsResponse](c, req).Topics[0].Partitions[0].Offset)

		began, sent := time.Now(), make(chan error, 1)
		time.AfterFunc(time.Second, func() {
			_, err := w.Send(leader, marker(8, true))
			sent <- err
		})
		require.Equal(w.T, []string{"committed", "plain"}, w.delivered(c.fetchCommitted(1, 20*time.Second)))
		require.Less(w.T, time.Since(began), 2*time.Second, "the marker ends the long poll")
		require.NoError(w.T, <-sent)
	})
	if len(w.Members) == 1 {
		return
	}
	w.store(txnBatch(8, 1, "k", "undecided"))
	w.Well()
	heal := w.Cut(leader)
	_, err := w.Send(leader, marker(8, true))
	require.Error(w.T, err)
	time.Sleep(10 * time.Second)
	v, err := w.view(leader)
	require.NoError(w.T, err)
	require.Equal(w.T, []int64{5, 7}, []int64{v.Part.Stable(v.Visible), v.Part.LogEnd()}, "an unreplicated marker ends nothing")
	want := []string{"committed", "plain"}
	if next, _ := w.Leader(); next == leader {
		want = append(want, "undecided")
	} else {
		w.store(marker(8, false), marker(8, false)) // twice, so that Well waits for the truncation
	}
	heal()
	w.Well()
	for _, id := range w.All() {
		require.Equal(w.T, want, w.committedOn(id), "node %d", id)
	}
}

// transactions: a follower is down while two transactions end and compaction removes their
// segments. A third transaction stays open across the next compaction and a power loss.
func (l *ledger) transactions() {
	padding, seq := strings.Repeat(".", 300), 0
	fill := func() {
		for range 4 {
			for range 12 {
				l.store(keyedBatch(2, seq, keyed{key: "padding", value: padding}))
				seq++
			}
			time.Sleep(4 * time.Second)
		}
	}
	expect := func(want ...string) {
		l.T.Helper()
		l.Well()
		for _, id := range l.All() {
			require.Equal(l.T, want, slices.DeleteFunc(l.committedOn(id), func(v string) bool { return v == padding }), "node %d", id)
		}
	}
	l.store(txnBatch(7, 0, "k", "committed"), txnBatch(8, 0, "k", "aborted"))
	l.Well()
	away := l.follower()
	l.Stop(away)
	l.store(marker(7, true), marker(8, false))
	fill()
	l.store(txnBatch(9, 0, "k", "open"))
	l.Start(away)
	fill()
	expect("committed")
	l.reboot(vfs.PowerLoss)
	expect("committed")
	l.store(marker(9, false), txnBatch(7, 1, "other", "last"), marker(7, true))
	fill()
	expect("committed", "last")
	for _, id := range l.All() {
		for _, k := range l.records(id, topic) {
			require.NotContains(l.T, []string{"aborted", "open"}, k.value, "node %d", id)
		}
		require.Less(l.T, l.logged(id), int64(20<<10), "node %d", id)
	}
}
