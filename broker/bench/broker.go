package bench

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/internal/launch"
)

const (
	benchTopic   = "bench"
	benchNodes   = 3
	benchTimeout = 30 * time.Second
)

// Broker is a running cluster of three nodes of the reference broker. It has one topic with one
// partition.
type Broker struct {
	launch.Nodes
	program string // runs the nodes

	mu     sync.Mutex // guards what follows; held while somebody looks for a leader
	leader string     // address of the partition's last known leader
}

// StartBroker starts the nodes, with their data in dir. It returns when they acknowledge messages.
// program must run a node when called with the arguments of `assay node`.
func StartBroker(ctx context.Context, program, dir, mode string, options map[string]string) (_ *Broker, err error) {
	ctx, cancel := context.WithTimeout(ctx, benchTimeout)
	defer cancel()
	nodes, err := newNodes(dir, benchNodes, mode, options)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if err := n.Serve(program); err != nil {
			return nil, errors.Join(err, nodes.Close())
		}
	}
	b := &Broker{Nodes: nodes, program: program}
	defer func() {
		if err != nil {
			err = errors.Join(err, b.Close())
		}
	}()
	cl, err := client(nodes...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if err := launch.Await(ctx, nodes, func() error { return createTopic(ctx, cl, 1) }); err != nil {
		return nil, fmt.Errorf("create a topic: %w", err)
	}
	return b, launch.Await(ctx, nodes, func() error { return b.ready(ctx) })
}

// createTopic creates the topic, if there is none.
func createTopic(ctx context.Context, cl *kgo.Client, partitions int) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 10000
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: benchTopic, NumPartitions: int32(partitions), ReplicationFactor: -1}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	return nil
}

// partitionOf asks a client's nodes about the partition.
func partitionOf(ctx context.Context, cl *kgo.Client) (p kmsg.MetadataResponseTopicPartition, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(benchTopic)}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return p, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return p, errors.New("the topic is still unknown")
	}
	return resp.Topics[0].Partitions[0], nil
}

// leads asks a client's nodes who leads the partition.
func (b *Broker) leads(ctx context.Context, cl *kgo.Client) (*launch.Node, error) {
	p, err := partitionOf(ctx, cl)
	if err != nil {
		return nil, err
	}
	for _, n := range b.Nodes {
		if n.ID == p.Leader {
			return n, nil
		}
	}
	return nil, errors.New("there is no leader yet")
}

// ready finds out who leads the partition, and has it take a message.
func (b *Broker) ready(ctx context.Context) error {
	if err := b.look(ctx, b.leader); err != nil {
		return err
	}
	c, err := b.dial(ctx, 1, 1)
	if err != nil {
		return err
	}
	return errors.Join(c.producer.Send(), c.Close())
}

// look asks who leads the partition, unless another goroutine has already found a new leader.
func (b *Broker) look(ctx context.Context, known string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leader != known {
		return nil
	}
	cl, err := client(b.Nodes...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return launch.Await(ctx, b.Nodes, func() error {
		n, err := b.leads(ctx, cl)
		if err == nil {
			b.leader = n.Kafka
		}
		return err
	})
}

// produceVersion is a version of Produce, and one whose header has no tags.
const produceVersion = 8

// producer sends the same Produce request again and again. It does as little as a client can, so
// that the broker is measured, and not a client library.
type producer struct {
	net.Conn
	in      *bufio.Reader
	request []byte
	answer  []byte
}

// Producer returns a client that sends to partition 0 of a topic, whose leader c is connected to.
// That may be any Kafka broker. A request is one batch with acks=all.
func Producer(c net.Conn, topic string, records, size int) Conn {
	return &producer{Conn: c, in: bufio.NewReader(c), request: produceBytes(topic, records, size)}
}

func produceBytes(topic string, records, size int) []byte {
	req := produce(1, recordBatch(records, size))
	req.Topics[0].Topic = topic
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
}

// brokerConn is a producer that follows the leader.
type brokerConn struct {
	producer
	b      *Broker
	leader string // its address
}

// Connect implements System. A request is one batch with acks=all.
func (b *Broker) Connect(ctx context.Context, records, size int) (Conn, error) {
	return b.dial(ctx, records, size)
}

func (b *Broker) dial(ctx context.Context, records, size int) (*brokerConn, error) {
	c := &brokerConn{b: b}
	if err := c.reach(ctx); err != nil {
		return nil, errors.Join(err, b.Crashed())
	}
	c.request = produceBytes(benchTopic, records, size)
	return c, nil
}

// produce returns a request with the same batch for each of the first partitions, with acks=all.
func produce(partitions int, batch []byte) *kmsg.ProduceRequest {
	topic := kmsg.ProduceRequestTopic{Topic: benchTopic}
	for i := range int32(partitions) {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: i, Records: batch})
	}
	return &kmsg.ProduceRequest{Version: produceVersion, Acks: -1, TimeoutMillis: int32(benchTimeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{topic}}
}

// reach connects to the leader.
func (c *brokerConn) reach(ctx context.Context) error {
	c.b.mu.Lock()
	c.leader = c.b.leader
	c.b.mu.Unlock()
	conn, err := dialSoon(ctx, c.leader)
	if err != nil {
		return err
	}
	c.Conn, c.in = conn, bufio.NewReader(conn)
	return nil
}

// Send implements Conn. On a busy machine, the leader may change. Then Send continues with the next
// leader, like any client, and this time counts.
func (c *brokerConn) Send() error {
	if c.producer.Send() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), benchTimeout)
	defer cancel()
	return launch.Await(ctx, c.b.Nodes, func() error {
		if err := c.b.look(ctx, c.leader); err != nil {
			return err
		}
		_ = c.Close() // nobody waits for its answer
		if err := c.reach(ctx); err != nil {
			return err
		}
		return c.producer.Send()
	})
}

// Send implements Conn. It sends the request once.
func (c *producer) Send() error {
	if _, err := c.Write(c.request); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	var head [8]byte // length, and the number of the request
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	c.answer = resize(c.answer, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(c.in, c.answer); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	resp := kmsg.ProduceResponse{Version: produceVersion}
	if err := resp.ReadFrom(c.answer); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("produce: the response is for another partition")
	}
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	return nil
}

// recordBatch is a batch as a producer without an id writes it.
func recordBatch(records, size int) []byte {
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: int32(records), LastOffsetDelta: int32(records - 1), FirstTimestamp: 1, MaxTimestamp: 1,
	}
	for i := range records {
		r := kmsg.NewRecord()
		r.Value, r.OffsetDelta = make([]byte, size), int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1) // a length of zero takes one byte
		batch.Records = r.AppendTo(batch.Records)
	}
	const beforeLength, beforeCRC = 12, 21 // bytes of the header that length and checksum do not cover
	batch.Length = int32(len(batch.AppendTo(nil)) - beforeLength)
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[beforeCRC:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil)
}
