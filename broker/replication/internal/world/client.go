package world

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/broker/replica"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/kafkaproxy"
)

// served adapts a node to the Kafka server, for readers.
type served struct{ replication.Broker }

var _ kafka.Backend = served{}

// Partition implements kafka.Backend.
func (s served) Partition(name string, id uuid.UUID, index int32) (kafka.Partition, error) {
	r, err := s.Replica(name, id, index)
	if err != nil {
		return nil, err
	}
	return &replica.Frontend{Replica: r, Records: records.NewInspector(records.Limits{}), Counter: uncounted{}}, nil
}

// Node implements kafka.Backend.
func (served) Node() kafka.Node { return kafka.Node{} }

type uncounted struct{}

func (uncounted) Produced(int, error) {}
func (uncounted) Fetched(int)         {}

// client reads the topic's partition from its leader, by Kafka's protocol.
type client struct {
	w  *World
	nc net.Conn
}

// serve calls f with a client of the present leader.
func (w *World) serve(f func(c *client)) {
	w.T.Helper()
	leader, _ := w.Leader()
	s := kafka.NewServer(kafka.Config{Rand: rand.New(rand.NewPCG(1, 1))}, served{w.Broker(leader)}, slog.New(slog.DiscardHandler))
	l, err := w.Host(leader).Listen("tcp", ":9092")
	require.NoError(w.T, err)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	nc, err := w.Admin.Dial(context.Background(), "tcp", w.Members[leader-1].Kafka)
	require.NoError(w.T, err)
	f(&client{w: w, nc: nc})
	_ = nc.Close()
	require.NoError(w.T, s.Close())
	require.NoError(w.T, <-done)
}

// ask sends a request in its version, and returns the response.
func ask[Resp kmsg.Response](c *client, req kmsg.Request) Resp {
	c.w.T.Helper()
	resp, err := kafkaproxy.Exchange(c.nc, "world", req, kafkaproxy.MaxFrame)
	require.NoError(c.w.T, err)
	return resp.(Resp)
}

// ended asks where an epoch ended.
func (c *client) ended(epoch int32) ended {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version = 4
	p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.LeaderEpoch = epoch
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}}}
	got := ask[*kmsg.OffsetForLeaderEpochResponse](c, req).Topics[0].Partitions[0]
	require.Zero(c.w.T, got.ErrorCode)
	return ended{epoch: epoch, found: got.LeaderEpoch, end: got.EndOffset}
}

// listed asks for the offset of a timestamp, as a client that knows an epoch of the leader.
func (c *client) listed(timestamp int64, leaderEpoch int32, want *kerr.Error) kafka.Listed {
	c.w.T.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 7, -1
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp, p.CurrentLeaderEpoch = timestamp, leaderEpoch
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	got := ask[*kmsg.ListOffsetsResponse](c, req).Topics[0].Partitions[0]
	require.Equal(c.w.T, want, code(kerr.ErrorForCode(got.ErrorCode)), "timestamp %d, epoch %d", timestamp, leaderEpoch)
	return kafka.Listed{Timestamp: got.Timestamp, Offset: got.Offset, LeaderEpoch: got.LeaderEpoch}
}

// fetch reads from an offset, as a client whose last record was of an epoch.
func (c *client) fetch(offset int64, last int32) kmsg.FetchResponseTopicPartition {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.MaxBytes, req.SessionEpoch = 12, -1, 1<<20, -1
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.LastFetchedEpoch, p.PartitionMaxBytes = offset, last, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return ask[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]
}
