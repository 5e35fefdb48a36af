package e2e

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the requests of TestAnswers that concern topics and their settings.

func (a *asker) internalTopicPattern() {
	w := who{group: "pattern", id: "m"}
	join := with(w.beat(), func(r *beatRequest) { r.SubscribedTopicNames, r.SubscribedTopicRegex = nil, new("__consumer.*") })
	a.settle(w.in(a.ask(1, join).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch))
	g := a.ask(1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{w.group}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
	fmt.Fprintf(&a.notes, "assigned by a pattern: %s\n", g.Members[0].Assignment.TopicPartitions[0].Topic)
}

// createRequest creates a topic with one partition. Settings have the form name=value.
func createRequest(topic string, settings ...string) *kmsg.CreateTopicsRequest {
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	return &kmsg.CreateTopicsRequest{TimeoutMillis: patience, Topics: []kmsg.CreateTopicsRequestTopic{t}}
}

// settingValues notes the type of every topic setting, and which sample values it accepts.
func (a *asker) settingValues() {
	samples := []string{
		"", "-3", "-2", "-1", "0", "1", "4", "10", "23", "1048576", "2147483648", "0.5", "TRUE", "false",
		"lz4", "LogAppendTime", "delete,compact", "0:1", "*", "[]",
	}
	describe := &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "read"}},
	}
	var lines []string
	for _, c := range a.ask(4, describe).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		accepted := slices.DeleteFunc(slices.Clone(samples), func(value string) bool {
			req := with(createRequest("sample", c.Name+"="+value), func(r *kmsg.CreateTopicsRequest) { r.ValidateOnly = true })
			return a.ask(7, req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode != 0
		})
		lines = append(lines, fmt.Sprintf("values of %s: %s %q\n", c.Name, c.ConfigType, accepted))
	}
	slices.Sort(lines)
	a.notes.WriteString(strings.Join(lines, ""))
}

// create creates a topic and waits for its leader.
func (a *asker) create(topic string, settings ...string) {
	require.Zero(a.t, a.ask(7, createRequest(topic, settings...)).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, settings)
	require.True(a.t, until(soon, func() bool { return a.fetch(topic).ErrorCode == 0 }))
}

func (a *asker) fetch(topic string) *kmsg.FetchResponseTopicPartition {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return &a.ask(11, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// produceRequest has an idempotent producer's first batch. Timestamp deltas are relative to now.
func (a *asker) produceRequest(topic string, codec kgo.CompressionCodec, records ...kmsg.Record) kmsg.Request {
	now, n := time.Now().UnixMilli(), int32(len(records))
	b := kmsg.RecordBatch{Magic: 2, LastOffsetDelta: n - 1, NumRecords: n, FirstTimestamp: now, MaxTimestamp: now, ProducerID: 1}
	for i, r := range records {
		r.OffsetDelta = int32(i)
		body := r.AppendTo(nil)[1:] // without its length
		b.Records = append(binary.AppendVarint(b.Records, int64(len(body))), body...)
	}
	compressor, err := kgo.DefaultCompressor(codec)
	require.NoError(a.t, err)
	if compressor != nil {
		compressed, used := compressor.Compress(new(bytes.Buffer), b.Records)
		b.Records, b.Attributes = compressed, int16(used)
	}
	b.Length = int32(49 + len(b.Records))
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: patience, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.AppendTo(nil)}}},
	}}
}

const dayMillis = 24 * 60 * 60 * 1000

func (a *asker) invalidRecords() {
	key, plain, gzip := []byte("k"), kgo.NoCompression(), kgo.GzipCompression()
	valid, keyless, large := kmsg.Record{Key: key}, kmsg.Record{}, kmsg.Record{Key: key, Value: make([]byte, 2000)}
	old, future := kmsg.Record{Key: key, TimestampDelta64: -dayMillis}, kmsg.Record{Key: key, TimestampDelta64: dayMillis}
	a.create("strict", "cleanup.policy=compact", "message.timestamp.before.max.ms=3600000")
	a.note("records without keys", a.produceRequest("strict", plain, valid, keyless, valid, keyless), 7, 9)
	a.note("compressed records without keys", a.produceRequest("strict", gzip, valid, keyless, valid, keyless), 9)
	a.note("timestamps out of range", a.produceRequest("strict", plain, valid, old, valid, future), 9)
	a.note("no key, and an old timestamp", a.produceRequest("strict", plain, valid, keyless, old), 9)

	a.create("small", "compression.type=uncompressed", "max.message.bytes=1000")
	a.note("too large after recompression", a.produceRequest("small", gzip, large), 9)
	a.create("inflated", "max.decompressed.message.bytes=1000")
	medium := kmsg.Record{Value: make([]byte, 600)}
	a.note("large compressed record", a.produceRequest("inflated", gzip, valid, large), 9)
	a.note("large compressed batch", a.produceRequest("inflated", gzip, medium, medium), 9)
	a.note("large uncompressed record", a.produceRequest("inflated", plain, valid, large), 9)

	a.create("forever", "cleanup.policy=")
	a.note("empty cleanup.policy", a.produceRequest("forever", plain, keyless), 9)
	a.note("empty cleanup.policy", &kmsg.DeleteRecordsRequest{TimeoutMillis: patience, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "forever", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}},
	}}, 2)
}

// storedBatches notes how the broker rewrites a batch for LogAppendTime and each compression.type.
func (a *asker) storedBatches() {
	for _, codec := range []string{"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"} {
		a.create(codec, "message.timestamp.type=LogAppendTime", "compression.type="+codec)
		req := a.produceRequest(codec, kgo.GzipCompression(), kmsg.Record{Value: []byte("v"), TimestampDelta64: dayMillis})
		send := func() int64 { return a.ask(9, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0].LogAppendTime }
		at := send()
		require.True(a.t, until(soon, func() bool { return time.Now().UnixMilli() > at }))
		require.Equal(a.t, at, send(), "a duplicate has the timestamp of its original")
		got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, a.fetch(codec), kgo.DefaultDecompressor(), nil)
		require.Len(a.t, got.Records, 1)
		r := got.Records[0]
		require.Equal(a.t, at, r.Timestamp.UnixMilli())
		fmt.Fprintf(&a.notes, "stored with compression.type=%s: %s, codec %d, timestamp type %d\n",
			codec, r.Value, r.Attrs.CompressionType(), r.Attrs.TimestampType())
	}
}
