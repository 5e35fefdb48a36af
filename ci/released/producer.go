package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// producerTopic is the topic that the idempotent producer of a fixture writes to.
const producerTopic = "pid"

// producer is an idempotent producer that goes on after its broker was replaced. Clients do not
// offer that, so it makes its requests itself.
type producer struct {
	ID    int64
	Epoch int16
	Next  int32 // sequence number of the next message
	Last  int64 // offset of the last one
}

// send writes a batch with one message under a sequence number, and returns its offset.
func (p *producer) send(ctx context.Context, addrs []string, sequence int32) (int64, error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), 9) // later ones name topics by their id
	cl, err := connect(addrs, kgo.MaxVersions(versions))
	if err != nil {
		return -1, err
	}
	defer cl.Close()
	topics, err := kadm.NewClient(cl).ListTopics(ctx, producerTopic)
	if err != nil {
		return -1, err
	}
	parts := []kmsg.ProduceRequestTopicPartition{{Records: p.batch(sequence)}}
	req := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{Topic: producerTopic, Partitions: parts}}}
	r, err := req.RequestWith(ctx, cl.Broker(int(topics[producerTopic].Partitions[0].Leader)))
	if err != nil {
		return -1, err
	}
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return -1, fmt.Errorf("the response to one message has %d topics", len(r.Topics))
	}
	answer := r.Topics[0].Partitions[0]
	return answer.BaseOffset, kerr.ErrorForCode(answer.ErrorCode)
}

// batch is a record batch with one message.
func (p *producer) batch(sequence int32) []byte {
	record := kmsg.Record{Value: []byte("x"), Length: 7} // of what follows the length
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: p.ID, ProducerEpoch: p.Epoch, FirstSequence: sequence, NumRecords: 1, Records: record.AppendTo(nil),
	}
	b := batch.AppendTo(nil)
	const lengthEnds, crcBegins, crcEnds = 12, 17, 21
	binary.BigEndian.PutUint32(b[lengthEnds-4:], uint32(len(b)-lengthEnds))
	binary.BigEndian.PutUint32(b[crcBegins:], crc32.Checksum(b[crcEnds:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}
