package kafkaclient

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

// Producers holds the producers that a cluster's clients share, keyed by histories.Op.Producer. The
// zero value is ready to use. It is safe for concurrent use.
type Producers struct {
	mu       sync.Mutex // guards the fields below; never held while blocking
	current  map[int]*producer
	previous map[int]*producer // the previous generation; see evictIdle
}

// generationSize is how many producers Producers.current may hold before evictIdle replaces it. It
// exceeds the number of clients that a run may have, so active producers are not evicted.
const generationSize = 1024

// evictIdle drops unused producers, as a two-generation cache does: when current is full, it
// replaces previous, and get copies producers that are still in use into the new current. Workloads
// replace a producer after an indeterminate send, so an endless run would otherwise accumulate
// them.
func (s *Producers) evictIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.current) >= generationSize {
		s.previous, s.current = s.current, nil
	}
}

func (s *Producers) get(number int, o Options) *producer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		s.current = make(map[int]*producer)
	}
	if s.current[number] == nil {
		s.current[number] = s.previous[number]
	}
	if s.current[number] == nil {
		s.current[number] = newProducer(o, number)
	}
	return s.current[number]
}

// producerFor returns the shared producer that op.Producer names, or else the client's own. With
// retries enabled, clients do not share producers.
func (c *Client) producerFor(op *histories.Op) *producer {
	o := c.cfg.Options.withAcks(op.Acks)
	if op.Producer > 0 && c.cfg.Producers != nil && o.Retries == 0 {
		if c.cfg.Rewritten { // an existing cluster
			c.cfg.Producers.evictIdle()
		}
		return c.cfg.Producers.get(op.Producer, o)
	}
	if c.ownProducer == nil {
		c.ownProducer = newProducer(o, op.Process)
	}
	return c.ownProducer
}

// send produces the values of op, on op.Node if that is set. The returned op has the records'
// timestamp, whatever the outcome.
func (c *Client) send(ctx context.Context, op histories.Op) (histories.Op, error) {
	if len(op.Msgs) == 0 && op.Value < 0 {
		return op, notApplied("a send without a value")
	}
	if op.Stamp <= 0 {
		op.Stamp = time.Now().UnixMilli()
	}
	if c.cfg.Send != nil {
		return c.sendExternal(ctx, op)
	}
	values, size, timestamp := op.Sent(), valueBytes(&op), op.Stamp
	p := c.producerFor(&op)
	batch := outgoingBatch{
		topic: op.Topic, node: op.Node, firstValue: values[0],
		part: op.Part, recordCount: int32(len(values)), timeout: c.brokerTimeout(ctx),
		encode: func(seq batchSequence) []byte { return c.cfg.encode(values, size, seq, timestamp) },
	}
	result, err := p.send(ctx, c, batch)
	if err == nil {
		c.rememberBatch(p, batch, result)
	}
	c.cfg.dropRejectedCodec(values[0], err)
	if p != c.ownProducer || op.Producer == 0 { // a private producer's send order does not apply to op.Producer
		op.Seq = result.sendOrder
	}
	if result.logAppendTime > 0 && c.cfg.needsNormalizing() {
		op.Stamp = result.logAppendTime // ListOffsets searches by the log append time
	}
	if result.degraded {
		op.Acks = histories.AcksAlone
	}
	if result.node >= 0 {
		op.Node = string(NodeName(result.node))
	}
	if result.baseOffset >= 0 { // an acknowledgement with too few replicas may have no offset
		op.StoredAt(result.baseOffset)
	}
	return op, err
}

// brokerTimeout returns how long the broker may wait for a send to replicate. A send with a short
// deadline gets an even shorter timeout, so that it receives the broker's timeout error and can
// retry. A deadline of at most retryBackoff simulates a producer crash, and does not shorten the
// timeout.
func (c *Client) brokerTimeout(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline() // Invoke always sets a deadline
	return brokerTimeoutWithin(time.Until(deadline), c.cfg.Timeout)
}

func brokerTimeoutWithin(left, clientTimeout time.Duration) time.Duration {
	if left > retryBackoff && left < clientTimeout/2 {
		return left / 3
	}
	return clientTimeout
}

// SendTimeout returns how long a client with DefaultTimeout waits for replication, in a send that
// must complete within opTimeout.
func SendTimeout(opTimeout time.Duration) time.Duration {
	return min(opTimeout, brokerTimeoutWithin(opTimeout, DefaultTimeout))
}

// Record is a record for Config.Send to produce.
type Record struct {
	Topic      string
	Partition  int32
	Stamp      int64 // timestamp in Unix milliseconds
	Key, Value []byte
}

// sendExternal produces the op's value through Config.Send.
func (c *Client) sendExternal(ctx context.Context, op histories.Op) (histories.Op, error) {
	topic, _, ok := c.cfg.Topics.lookUpPartition(op.Part)
	values := op.Sent()
	if !ok || len(values) != 1 {
		return op, notApplied("a send of %d values to partition %d (want one, to a partition of a topic)", len(values), op.Part)
	}
	if op.Node != "" {
		return op, notApplied("this producer always sends to the leader, so it cannot send to %s", op.Node)
	}
	m := messageID{value: values[0], size: valueBytes(&op), timestamp: op.Stamp}
	offset, err := c.cfg.Send(ctx, Record{
		Topic: c.cfg.Topics.Name(topic), Partition: op.Part - topic.First,
		Stamp: m.timestamp, Key: m.appendKey(nil), Value: m.appendValue(nil),
	})
	if err == nil {
		op.StoredAt(offset)
	}
	return op, err
}

// valueBytes is the size of each value of a send.
func valueBytes(op *histories.Op) int {
	if op.Bytes > 0 {
		return int(op.Bytes)
	}
	return defaultValueBytes
}

// produceRequest returns a Produce request for one partition.
func produceRequest(r route, acks int16, timeout time.Duration, batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{
		Version: produceVersion, Acks: acks, TimeoutMillis: int32(timeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: r.topicName, TopicID: r.topicID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: r.index, Records: batch}},
		}},
	}
}
