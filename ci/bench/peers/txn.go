// Transactions, with version 2 of Kafka's protocol (KIP-890).

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// txnLogPartitions is the partition count of __transaction_state in every system.
const txnLogPartitions = "4"

// kafkaTxnArgs give Kafka the reference broker's transaction log. By default, Kafka also pauses for
// 20 ms when a transaction begins before the previous one has its markers, which would be the limit.
func kafkaTxnArgs() []string {
	return []string{
		"--override", "transaction.state.log.num.partitions=" + txnLogPartitions,
		"--override", "transaction.state.log.replication.factor=3",
		"--override", "transaction.state.log.min.isr=2",
		"--override", "add.partitions.to.txn.retry.backoff.ms=1",
	}
}

// transactor commits one transaction after another. Each is one Produce and one EndTxn request.
type transactor struct {
	id, topic           string
	leader, coordinator framed
	batch               kmsg.RecordBatch // with the current producer ID and epoch
	encoded             []byte
	committed           map[int64]int // records, by producer ID: it changes when the epochs run out
}

// transact is load for a point with transactions. It fails unless read_committed then returns exactly
// the records whose commits were acknowledged.
func (c *cluster) transact(ctx context.Context, leader harness.NodeID, p point, length time.Duration) (t turn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connect := func(n harness.NodeID) (framed, error) {
		conn, err := c.dial(ctx, n, length+patience)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		return framed{Conn: conn}, err
	}
	all, steps := make([]*transactor, p.inFlight), make([]step, p.inFlight)
	for i := range all {
		x := newTransactor(fmt.Sprint("bench-", i), c.topic, p.records)
		if x.leader, err = connect(leader); err == nil {
			err = until(ctx, func() error { return x.start(connect) })
		}
		if err != nil {
			return t, fmt.Errorf("start a transactional producer: %w", err)
		}
		all[i], steps[i] = x, x.commit
	}
	reader := &all[0].leader
	from, err := highWatermark(reader, c.topic)
	if err != nil {
		return t, err
	}
	if t, err = c.timed(steps, leader, length, p.records); err != nil {
		return t, err
	}
	want := map[int64]int{}
	for _, x := range all {
		maps.Copy(want, x.committed)
	}
	return t, verifyCommitted(reader, c.topic, from, want)
}

func newTransactor(id, topic string, records int) *transactor {
	const transactional = 0x10
	x := &transactor{id: id, topic: topic, committed: map[int64]int{}}
	now := time.Now().UnixMilli()
	x.batch = kmsg.RecordBatch{
		Magic: 2, Attributes: transactional, FirstTimestamp: now, MaxTimestamp: now,
		NumRecords: int32(records), LastOffsetDelta: int32(records) - 1,
	}
	for i := range int32(records) {
		body := (&kmsg.Record{OffsetDelta: i, Value: make([]byte, recordSize)}).AppendTo(nil)[1:] // without its length
		x.batch.Records = append(binary.AppendVarint(x.batch.Records, int64(len(body))), body...)
	}
	return x
}

// start connects to the coordinator, and gets a producer ID.
func (x *transactor) start(connect func(harness.NodeID) (framed, error)) error {
	var found kmsg.FindCoordinatorResponse
	err := x.leader.ask(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: x.id, CoordinatorType: 1}, &found)
	if err = errors.Join(err, kerr.ErrorForCode(found.ErrorCode)); err != nil {
		return err
	}
	if x.coordinator, err = connect(target.NodeName(int(found.NodeID))); err != nil {
		return err
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &x.id, int32(patience.Milliseconds())
	var resp kmsg.InitProducerIDResponse
	err = x.coordinator.ask(req, &resp)
	x.batch.ProducerID, x.batch.ProducerEpoch = resp.ProducerID, resp.ProducerEpoch
	return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
}

// commit is a step that counts transactions.
func (x *transactor) commit() (int, error) {
	for _, request := range []func() error{x.produce, x.end} {
		err := request()
		for errors.Is(err, kerr.ConcurrentTransactions) { // the connection's deadline ends this
			err = request()
		}
		if err != nil {
			return 0, err
		}
	}
	return 1, nil
}

// encode returns the batch, which is valid until the next call.
func (x *transactor) encode() []byte {
	const lengthAt, crcAt, checkedFrom = 8, 17, 21
	b := x.batch.AppendTo(x.encoded[:0])
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthAt-4))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[checkedFrom:], crc32.MakeTable(crc32.Castagnoli)))
	x.encoded = b
	return b
}

func (x *transactor) produce() error {
	req := &kmsg.ProduceRequest{Version: 12, TransactionID: &x.id, Acks: -1, TimeoutMillis: int32(patience.Milliseconds())}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: x.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: x.encode()}}}}
	var resp kmsg.ProduceResponse
	if err := x.leader.ask(req, &resp); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (x *transactor) end() error {
	b := &x.batch
	req := &kmsg.EndTxnRequest{Version: 5, TransactionalID: x.id, Commit: true}
	req.ProducerID, req.ProducerEpoch = b.ProducerID, b.ProducerEpoch
	var resp kmsg.EndTxnResponse
	err := x.coordinator.ask(req, &resp)
	if err = errors.Join(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
		x.committed[b.ProducerID] += int(b.NumRecords)
		b.ProducerID, b.ProducerEpoch = resp.ProducerID, resp.ProducerEpoch
	}
	return err
}

func highWatermark(c *framed, topic string) (int64, error) {
	req := &kmsg.ListOffsetsRequest{Version: 2, ReplicaID: -1}
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}}}
	var resp kmsg.ListOffsetsResponse
	if err := c.ask(req, &resp); err != nil {
		return 0, err
	}
	p := resp.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

// errWrongRecords ends the benchmark: unlike other errors, it is no reason to repeat a round.
var errWrongRecords = errors.New("read_committed does not return the committed records")

// verifyCommitted reads from an offset to the high watermark with read_committed, and compares the
// number of each producer's records.
func verifyCommitted(c *framed, topic string, from int64, want map[int64]int) error {
	req, got := fetchRequest(topic), map[int64]int{}
	req.IsolationLevel = 1
	for end := time.Now().Add(patience / 2); time.Now().Before(end); {
		req.Topics[0].Partitions[0].FetchOffset = from
		var resp kmsg.FetchResponse
		if err := c.ask(req, &resp); err != nil {
			return err
		}
		opts := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted()}
		read, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if read.Err != nil {
			return read.Err
		}
		for _, r := range read.Records {
			got[r.ProducerID]++
		}
		if from = next; from >= read.HighWatermark {
			break
		}
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("%w: %v by producer ID (want %v)", errWrongRecords, got, want)
	}
	return nil
}
