package kafka_test

import (
	"bytes"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/internal/trials"
)

// many is a Produce request to so many partitions of topic t, with a batch of that size for each.
func many(version int16, partitions, size int) *kmsg.ProduceRequest {
	req := produceRequest(version, -1, "t", 0, nil)
	p := req.Topics[0].Partitions[0]
	req.Topics[0].Partitions = nil
	for i := range partitions {
		p.Partition, p.Records = int32(i), batch(strings.Repeat("x", size))
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

// bytesOf is a request as it is sent.
func bytesOf(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("raw")).AppendRequest(nil, req, 1)
}

// What producers have collected during an outage comes in one request, of up to 100 MiB.
func TestLargestRequest(t *testing.T) {
	w := loopback(t, 1, defaultConfig())
	w.createTopic("t", 100)
	resp := call[*kmsg.ProduceResponse](w.raw(0), many(9, 100, 1_048_000))
	require.Len(t, resp.Topics[0].Partitions, 100)
	for _, p := range resp.Topics[0].Partitions {
		require.Zero(t, p.ErrorCode)
	}
}

// A producer whose request is too large is told so for each partition, in each version, and goes on
// being served. Without an answer it would send the same for ever.
func TestRequestTooLargeIsAnswered(t *testing.T) {
	cfg := defaultConfig()
	cfg.MaxRequestBytes = 2 << 20
	w := loopback(t, 1, cfg)
	w.createTopic("t", 4)
	r := w.raw(0)
	id := metadata(r, 12, false, "t").Topics[0].TopicID
	for version := int16(3); version <= 13; version++ {
		req := many(version, 4, 1_000_000)
		req.Topics[0].TopicID = id
		got := call[*kmsg.ProduceResponse](r, req).Topics[0].Partitions
		require.Len(t, got, 4)
		for i, p := range got {
			require.EqualValues(t, i, p.Partition)
			require.Equal(t, kerr.MessageTooLarge.Code, p.ErrorCode)
			require.EqualValues(t, -1, p.BaseOffset)
			if version >= 8 {
				require.Contains(t, *p.ErrorMessage, "socket.request.max.bytes")
			}
		}
		small := produceRequest(version, -1, "t", 0, batch("v"))
		small.Topics[0].TopicID = id
		require.Zero(t, onePart(r, small).ErrorCode)
	}
	require.Equal(t, 1, w.log.count("request too large"), "one line a minute")
	require.EqualValues(t, 0, w.servers[0].Stats().Malformed)
}

// Connections that announce much, and those that send a part of it, do not take more memory than
// the server may use. Others are served meanwhile.
func TestMemoryOfAllRequestsIsBounded(t *testing.T) {
	trials.Integration(t, "allocates much memory")
	for _, sent := range []int{0, 300 << 10, 5 << 20} {
		w := loopback(t, 1, defaultConfig())
		w.createTopic("t", 1)
		begin := append(lengthOf(100<<20), 0, 0, 0, 9, 0, 0, 0, 1, 0xff, 0xff)
		part := make([]byte, sent)
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for range 200 {
			r := w.raw(0)
			_, err := r.nc.Write(begin)
			require.NoError(t, err)
			go func() { _, _ = r.nc.Write(part) }() // it may have to wait
		}
		r := w.raw(0)
		for range 50 {
			require.Zero(t, onePart(r, produceRequest(9, -1, "t", 0, batch("v"))).ErrorCode)
			require.Zero(t, fetched(r, fetchRequest(12, "t", 0, 0)).ErrorCode)
		}
		require.Zero(t, onePart(r, produceRequest(9, -1, "t", 0, batch(strings.Repeat("x", 1_000_000)))).ErrorCode)
		runtime.GC()
		runtime.ReadMemStats(&after)
		require.Less(t, int64(after.HeapAlloc)-int64(before.HeapAlloc), int64(300<<20), "%d bytes each", sent)
	}
}

// Requests that together need more memory than there is are all carried out, also when some
// connections stop in the middle.
func TestLargeRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := defaultConfig()
		cfg.MaxRequestBytes = 4 << 20
		w := simulated(t, cfg)
		w.createTopic("t", 3)
		whole := bytesOf(many(9, 3, 1_000_000))
		for range 5 { // three quarters of a request, and then nothing
			_, err := w.raw(0).nc.Write(whole[:len(whole)*3/4])
			require.NoError(t, err)
		}
		time.Sleep(time.Second)
		begun := time.Now()
		answered := make(chan *raw)
		for range 20 {
			r := w.raw(0)
			go func() {
				_, err := r.nc.Write(whole)
				if err == nil {
					answered <- r
				}
			}()
		}
		for range 20 {
			r := <-answered
			_, resp := r.receive(many(9, 0, 0))
			for _, p := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
				require.Zero(t, p.ErrorCode)
			}
		}
		require.Less(t, time.Since(begun), 2*kafka.DefaultIOTimeout, "those that stopped are given up")
	})
}

// A request may take long as long as it goes on.
func TestSlowSenderIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := simulated(t, defaultConfig())
		w.createTopic("t", 4)
		req := many(9, 4, 1_000_000)
		r := w.raw(0)
		for b := bytes.NewBuffer(bytesOf(req)); b.Len() > 0; time.Sleep(kafka.DefaultIOTimeout / 3) {
			_, err := r.nc.Write(b.Next(500_000))
			require.NoError(t, err)
		}
		_, resp := r.receive(req)
		require.Zero(t, resp.(*kmsg.ProduceResponse).Topics[0].Partitions[3].ErrorCode)
	})
}
