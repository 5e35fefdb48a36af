package kafka_test

import (
	"encoding/binary"
	"math"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/records"
)

// lengthPrefix encodes a frame's length field.
func lengthPrefix(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }

// requireServing checks that the server responds on a new connection.
func (tc *testCluster) requireServing() {
	tc.t.Helper()
	require.Zero(tc.t, call[*kmsg.ApiVersionsResponse](tc.connect(0), kmsg.NewPtrApiVersionsRequest()).ErrorCode)
}

func TestMalformedFramesCloseTheConnection(t *testing.T) {
	tc := startLoopback(t, 1, defaultConfig())
	header := func(key, version int16) []byte {
		b := binary.BigEndian.AppendUint16(nil, uint16(key))
		b = binary.BigEndian.AppendUint16(b, uint16(version))
		return append(b, 0, 0, 0, 1, 0xff, 0xff)
	}
	frame := func(b []byte) []byte { return append(lengthPrefix(uint32(len(b))), b...) }
	for name, sent := range map[string][]byte{
		"negative length":        lengthPrefix(1 << 31),
		"zero length":            lengthPrefix(0),
		"shorter than a header":  append(lengthPrefix(7), 0, 0, 0, 0, 0, 0, 0),
		"above the size limit":   append(lengthPrefix(200<<20), header(99, 0)...),
		"http":                   []byte("GET / HTTP/1.1\r\n\r\n"),
		"tls":                    {0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01, 0xfc, 0x03, 0x03, 0x00, 0x00, 0x00, 0x00},
		"oversized non-produce":  append(lengthPrefix(2<<20), header(3, 1)...),
		"body missing":           frame(header(1, 4)),
		"truncated client id":    frame([]byte{0, 3, 0, 1, 0, 0, 0, 1, 0, 9, 'x'}),
		"huge array":             frame(append(header(3, 1), 0x7f, 0xff, 0xff, 0xff)),
		"four billion tags":      frame(append(header(3, 9), 0, 0xff, 0xff, 0xff, 0xff, 0x0f)),
		"four billion body tags": frame(append(header(60, 0), 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f)),
		"string above the limit": frame(slices.Concat(header(3, 9), []byte{0, 2, 0x81, 0x80, 0x02}, make([]byte, 1<<15+5))),
		"bad varint":             frame(append(header(3, 9), 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff)),
	} {
		t.Run(name, func(t *testing.T) {
			r := tc.connect(0)
			before := tc.servers[0].Stats().Malformed
			_, err := r.nc.Write(sent)
			require.NoError(t, err)
			r.requireClosed()
			require.Equal(t, before+1, tc.servers[0].Stats().Malformed)
			tc.requireServing()
		})
	}
}

// The error message quotes the name, which makes it too long for the protocol.
func TestResponseThatCannotBeEncodedClosesTheConnection(t *testing.T) {
	tc := startLoopback(t, 1, defaultConfig())
	tc.createTopic("t", 1)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: strings.Repeat("x", math.MaxInt16), Value: new("1")}},
	}}
	r := tc.connect(0)
	r.send(req)
	r.requireClosed()
	tc.requireServing()
}

func TestRequestsBeforeMalformedFrameGetResponses(t *testing.T) {
	tc := startLoopback(t, 1, defaultConfig())
	tc.createTopic("t", 1)
	r := tc.connect(0)
	req := produceRequest(9, -1, "t", 0, newBatch("v"))
	for range 5 {
		r.send(req)
	}
	_, err := r.nc.Write(lengthPrefix(3))
	require.NoError(t, err)
	for range 5 {
		_, resp := r.receive(req)
		require.Zero(t, resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	r.requireClosed()
}

// The server allocates memory only as a request's bytes arrive.
func TestDeclaredLengthIsNotAllocated(t *testing.T) {
	cfg := defaultConfig()
	cfg.MaxRequestBytes = 512 << 20
	tc := startLoopback(t, 1, cfg)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 8 {
		r := tc.connect(0)
		_, err := r.nc.Write(append(lengthPrefix(500<<20), 0, 0, 0, 9, 0, 0, 0, 1, 'x'))
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return tc.servers[0].Stats().Connections == 8 }, 5*time.Second, time.Millisecond)
	tc.requireServing()
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(64<<20))
}

func TestLargeRequestRoundTrips(t *testing.T) {
	cfg := defaultConfig()
	cfg.Records = records.NewInspector(records.Limits{BatchBytes: 8 << 20})
	tc := startLoopback(t, 1, cfg)
	tc.createTopic("t", 1)
	r := tc.connect(0)
	value := strings.Repeat("0123456789", 700_000)
	require.Zero(t, produceOne(r, produceRequest(9, -1, "t", 0, newBatch(value))).ErrorCode)
	req := fetchRequest(12, "t", 0, 0)
	got, _ := decodeValues(t, fetchOne(r, req).RecordBatches)
	require.Equal(t, []string{value}, got)
}

func TestHalfOpenConnectionsTimeOut(t *testing.T) {
	for _, c := range []struct {
		name string
		sent []byte
		want time.Duration
	}{
		{"idle", nil, kafka.DefaultIdleTimeout},
		{"half a length", []byte{0, 0}, kafka.DefaultIdleTimeout},
		{"half a request", append(lengthPrefix(100), 0, 3, 0, 1), kafka.DefaultIOTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc := startSimulated(t, defaultConfig())
				r := tc.connect(0)
				start := time.Now()
				if c.sent != nil {
					_, err := r.nc.Write(c.sent)
					require.NoError(t, err)
				}
				r.requireClosed()
				require.InDelta(t, c.want.Seconds(), time.Since(start).Seconds(), 1)
				require.Zero(t, tc.servers[0].Stats().Connections)
			})
		})
	}
}

// A client that does not read its responses is disconnected, and does not block other clients.
func TestSlowReaderIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := startSimulated(t, defaultConfig())
		tc.createTopic("t", 1)
		p := tc.connect(0)
		for range 4 {
			require.Zero(t, produceOne(p, produceRequest(9, -1, "t", 0, newBatch(strings.Repeat("x", 900<<10)))).ErrorCode)
		}
		slow := tc.connect(0)
		req := fetchRequest(12, "t", 0, 0)
		req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 16<<20, 16<<20
		for range 10 {
			slow.send(req)
		}
		time.Sleep(time.Second)
		require.Zero(t, produceOne(p, produceRequest(9, -1, "t", 0, newBatch("v"))).ErrorCode)
		require.EqualValues(t, 2, tc.servers[0].Stats().Connections-1, "the producer and the slow reader are connected, besides createTopic's client")
		time.Sleep(kafka.DefaultIOTimeout + time.Second)
		require.EqualValues(t, 1, tc.servers[0].Stats().Connections-1)
		tc.requireServing()
	})
}

func TestTooManyConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := defaultConfig()
		cfg.MaxConnections = 3
		tc := startSimulated(t, cfg)
		first := tc.connect(0)
		tc.connect(0)
		tc.connect(0)
		time.Sleep(time.Second)
		tc.connect(0).requireClosed()
		require.EqualValues(t, 1, tc.servers[0].Stats().Refused)
		require.NoError(t, first.nc.Close())
		time.Sleep(time.Second)
		tc.requireServing()
	})
}

// When a client disconnects, its pending Produce or Fetch is canceled, and its goroutines exit.
func TestDisconnectCancelsPendingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := startSimulated(t, defaultConfig())
		tc.createTopic("t", 1)
		time.Sleep(kafka.DefaultIdleTimeout + time.Minute) // let createTopic's connection time out
		tc.fake.Hold()
		waiting, polling := tc.connect(0), tc.connect(0)
		req := produceRequest(9, -1, "t", 0, newBatch("v"))
		req.TimeoutMillis = 300_000
		waiting.send(req)
		poll := fetchRequest(12, "t", 0, 0)
		poll.MaxWaitMillis = 300_000
		polling.send(poll)
		time.Sleep(time.Second)
		require.EqualValues(t, 2, tc.servers[0].Stats().Connections)
		require.NoError(t, waiting.nc.Close())
		require.NoError(t, polling.nc.Close())
		time.Sleep(time.Second)
		require.Zero(t, tc.servers[0].Stats().Connections)
	})
}

// Close returns promptly even with pending requests. It is idempotent, and a later Serve fails.
func TestCloseCancelsPendingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := startSimulated(t, defaultConfig())
		tc.createTopic("t", 1)
		tc.fake.Hold()
		producer, consumer, idle := tc.connect(0), tc.connect(0), tc.connect(0)
		for range 10 {
			producer.send(produceRequest(9, -1, "t", 0, newBatch("v")))
		}
		poll := fetchRequest(12, "t", 0, 0)
		poll.MaxWaitMillis = 300_000
		consumer.send(poll)
		time.Sleep(time.Second)
		start := time.Now()
		require.NoError(t, tc.servers[0].Close())
		require.Less(t, time.Since(start), time.Second)
		require.NoError(t, tc.servers[0].Close())
		for _, r := range []*rawClient{producer, consumer, idle} {
			r.requireClosed()
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		require.ErrorIs(t, tc.servers[0].Serve(l), kafka.ErrServerClosed)
	})
}
