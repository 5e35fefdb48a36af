package kafkaclient

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// scriptedBroker is a broker with id 0 that responds like Apache Kafka. It leads the single
// partition of every topic, and closes the connection if a request's version is too new.
type scriptedBroker struct {
	maxProduceVersion int16
	produceResp       kmsg.ProduceResponseTopicPartition
	log               []byte
	uncommitted       []byte // batches above the high watermark
	highWatermark     int64
	logEndOffset      int64
	commitErrorCode   int16 // returned for every OffsetCommit
	commitDelay       time.Duration
	requireSASL       bool     // a connection must begin with a SaslHandshake
	assignedTopic     [16]byte // the topic ID in every KIP-848 assignment

	lastHeartbeat atomic.Pointer[kmsg.ConsumerGroupHeartbeatRequest]
	lastTopic     atomic.Pointer[string] // the topic name in the last Produce or OffsetCommit request
}

func (b *scriptedBroker) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		for first := true; b.serve(server, first); first = false {
		}
	}()
	return client, nil
}

func (b *scriptedBroker) serve(conn net.Conn, first bool) bool {
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return false
	}
	r := kbin.Reader{Src: make([]byte, binary.BigEndian.Uint32(size[:]))}
	if _, err := io.ReadFull(conn, r.Src); err != nil {
		return false
	}
	req := kmsg.RequestForKey(r.Int16())
	req.SetVersion(r.Int16())
	out := kbin.AppendInt32(nil, r.Int32())
	r.NullableString()
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
		if req.Key() != kmsg.ApiVersions.Int16() {
			out = append(out, 0)
		}
	}
	tooNew := req.Key() == kmsg.Produce.Int16() && req.GetVersion() > b.maxProduceVersion
	if req.ReadFrom(r.Src) != nil || tooNew || first && b.requireSASL && req.Key() != kmsg.SASLHandshake.Int16() {
		return false
	}
	_, err := conn.Write(kbin.AppendBytes(nil, b.respond(req).AppendTo(out)))
	return err == nil
}

func (b *scriptedBroker) respond(req kmsg.Request) kmsg.Response {
	out := req.ResponseKind()
	switch resp := out.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, maxVersion := range map[kmsg.Key]int16{kmsg.Produce: b.maxProduceVersion, kmsg.Fetch: 17, kmsg.ListOffsets: 9, kmsg.Metadata: 12, kmsg.ApiVersions: 4} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: maxVersion})
		}
	case *kmsg.MetadataResponse:
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "b", Port: 9092}}
		for _, t := range req.(*kmsg.MetadataRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: t.Topic, TopicID: [16]byte{1}, Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)})
		}
	case *kmsg.ProduceResponse:
		t := req.(*kmsg.ProduceRequest).Topics[0]
		b.lastTopic.Store(&t.Topic)
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{b.produceResp}}}
	case *kmsg.FetchResponse:
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark, p.RecordBatches = b.highWatermark, b.log
		if req.(*kmsg.FetchRequest).ReplicaID == futureLocalReplicaID && b.uncommitted != nil {
			p.RecordBatches = b.uncommitted
		}
		resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}
	case *kmsg.FindCoordinatorResponse:
		resp.Host, resp.Port = "b", 9092
	case *kmsg.OffsetCommitResponse:
		harness.Sleep(context.Background(), b.commitDelay)
		b.lastTopic.Store(&req.(*kmsg.OffsetCommitRequest).Topics[0].Topic)
		resp.Topics = []kmsg.OffsetCommitResponseTopic{{Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: b.commitErrorCode}}}}
	case *kmsg.ConsumerGroupHeartbeatResponse:
		b.lastHeartbeat.Store(req.(*kmsg.ConsumerGroupHeartbeatRequest))
		topics := []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{{TopicID: b.assignedTopic, Partitions: []int32{0}}}
		resp.MemberEpoch, resp.Assignment = 1, &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: topics}
	case *kmsg.ListOffsetsResponse:
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: b.logEndOffset}}}}
	}
	return out
}

// newClient returns a client with acks=all. The broker-side name of its topic "t" is "run-t".
func (b *scriptedBroker) newClient(t *testing.T, cfg Config) *Client {
	cfg.Dial, cfg.Seeds, cfg.Options = b.dial, []string{"b:9092"}, Options{Acks: -1}
	cfg.Topics = &Topics{Rename: func(t harness.Topic) string { return "run-" + t.Name }}
	require.NoError(t, cfg.Topics.register(harness.Topic{Name: "t", Partitions: 1}))
	c, err := New(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	return c
}

func TestApacheProduceErrorClassification(t *testing.T) {
	for _, c := range []struct {
		code   *kerr.Error
		offset int64
		want   string
	}{
		{kerr.NotLeaderForPartition, -1, "fail"},
		{kerr.NotLeaderForPartition, 0, "info"}, // appended, but leadership was lost before replication
		{kerr.UnknownTopicOrPartition, 7, "info"},
		{kerr.NotEnoughReplicas, -1, "fail"},
		{kerr.NotEnoughReplicasAfterAppend, 7, "info"},
		{kerr.RequestTimedOut, 7, "info"},
		{kerr.KafkaStorageError, -1, "info"},
		{kerr.TopicAuthorizationFailed, -1, "fail"},
		{kerr.UnknownServerError, -1, "info"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &scriptedBroker{maxProduceVersion: 13, produceResp: kmsg.ProduceResponseTopicPartition{ErrorCode: c.code.Code, BaseOffset: c.offset}}
			op, err := b.newClient(t, Config{Dialect: Apache()}).testSend(t, 0, 1)
			require.Equal(t, c.want, outcomeOf(err), "%s at %d", c.code.Message, c.offset)
			require.ErrorContains(t, err, c.code.Message)
			require.EqualValues(t, histories.Unset, op.Offset)
			require.Equal(t, "n0", op.Node)
		})
	}
}

// Kafka 3.9 supports Produce up to version 11, 4.0 up to 12, and 4.1 up to 13.
func TestVersionsAreNegotiated(t *testing.T) {
	for maxVersion, wantTopic := range map[int16]string{7: "run-t", 11: "run-t", 12: "run-t", 13: "", 14: ""} {
		synctest.Test(t, func(t *testing.T) {
			b := &scriptedBroker{maxProduceVersion: maxVersion, produceResp: kmsg.ProduceResponseTopicPartition{BaseOffset: 7}}
			op, err := b.newClient(t, Config{Dialect: Apache()}).testSend(t, 0, 1)
			require.NoError(t, err)
			require.EqualValues(t, 7, op.Offset)
			require.Equal(t, wantTopic, *b.lastTopic.Load())
			_, err = b.newClient(t, Config{Dialect: Reference()}).testSend(t, 0, 1)
			require.Equal(t, maxVersion < produceVersion, err != nil, "a client that does not negotiate: %v", err)
		})
	}
	synctest.Test(t, func(t *testing.T) {
		_, err := (&scriptedBroker{maxProduceVersion: 6}).newClient(t, Config{Dialect: Apache()}).testSend(t, 0, 1)
		require.ErrorIs(t, err, harness.ErrNotApplied)
		require.ErrorContains(t, err, "Produce only up to version 6")
	})
}

func TestReportedEndOffsetDependsOnDialect(t *testing.T) {
	for _, c := range []struct {
		name, f, node               string
		dialect                     Dialect
		highWatermark, logEndOffset int64
		want                        int64
	}{
		{"the watermark is older than the records", histories.Poll, "", Apache(), 1, 2, 2},
		{"the reference broker's stale watermark is passed to the checkers", histories.Poll, "", Reference(), 1, 2, 1},
		{"a scan reports the log end offset", histories.Scan, "n0", Apache(), 2, 3, 3},
		{"a final read reports the high watermark", histories.Final, "", Apache(), 2, 3, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &scriptedBroker{highWatermark: c.highWatermark, logEndOffset: c.logEndOffset, log: Variety{}.encodeBatch([]int64{5, 6}, 8, batchSequence{-1, -1, -1}, 1)}
			op, err := b.newClient(t, Config{Dialect: c.dialect}).testRead(t, c.f, c.node, 0, 0)
			require.NoError(t, err, c.name)
			require.Len(t, op.Msgs, 2, c.name)
			require.Equal(t, c.want, op.HW, c.name)
		})
	}
}

func TestApacheScanReadsAboveHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &scriptedBroker{logEndOffset: 2, uncommitted: Variety{}.encodeBatch([]int64{5, 6}, 8, batchSequence{-1, -1, -1}, 1)}
		op, err := b.newClient(t, Config{Dialect: Apache()}).testRead(t, histories.Scan, "n0", 0, 0)
		require.NoError(t, err)
		require.Len(t, op.Msgs, 2)
		require.EqualValues(t, 2, op.HW)
	})
}

// The handshake runs first on every connection, whether it is for metadata, sends or reads.
func TestHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &scriptedBroker{maxProduceVersion: 13, requireSASL: true}
		c := b.newClient(t, Config{Dialect: Apache(), Handshake: func(_ context.Context, conn net.Conn, _ string) (net.Conn, error) {
			_, err := Exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
			return conn, err
		}})
		_, err := c.testSend(t, 0, 1)
		require.NoError(t, err)
		_, err = c.testRead(t, histories.Poll, "", 0, 0)
		require.NoError(t, err)
		for name, handshake := range map[string]func(context.Context, net.Conn, string) (net.Conn, error){
			"none":    nil,
			"refused": func(context.Context, net.Conn, string) (net.Conn, error) { return nil, errors.New("bad password") },
			"silent": func(_ context.Context, conn net.Conn, _ string) (net.Conn, error) {
				_, err := conn.Read(make([]byte, 1))
				return conn, err
			},
		} {
			_, err := b.newClient(t, Config{Dialect: Apache(), Handshake: handshake}).testSend(t, 0, 1)
			require.Equal(t, "fail", outcomeOf(err), "%s: %v", name, err)
		}
	})
}
