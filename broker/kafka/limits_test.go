package kafka_test

import (
	"encoding/binary"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/kafka/kafkafake"
)

// stamped is a batch whose records all have that timestamp.
func stamped(at int64, values ...string) []byte {
	b := batch(values...)
	binary.BigEndian.PutUint64(b[27:], uint64(at))
	binary.BigEndian.PutUint64(b[35:], uint64(at))
	return seal(b)
}

// A record an hour ahead is refused, as by Kafka 4: it would keep retention from removing anything.
func TestRecordsFromTheFutureAreRefused(t *testing.T) {
	w := loopback(t, 1, defaultConfig())
	w.createTopic("t", 1)
	r := w.raw(0)
	id := metadata(r, 12, false, "t").Topics[0].TopicID
	now := time.Now()
	for version := int16(3); version <= 13; version++ {
		for _, c := range []struct {
			what string
			at   int64
			want *kerr.Error
		}{
			{"microseconds", now.UnixMicro(), kerr.InvalidTimestamp},
			{"two hours ahead", now.Add(2 * time.Hour).UnixMilli(), kerr.InvalidTimestamp},
			{"half an hour ahead", now.Add(30 * time.Minute).UnixMilli(), nil},
			{"none", -1, nil},
			{"the past", 1, nil},
		} {
			req := produceRequest(version, -1, "t", 0, stamped(c.at, "a", "b"))
			req.Topics[0].TopicID = id
			got := onePart(r, req)
			if c.want == nil {
				require.Zero(t, got.ErrorCode, c.what)
				require.Empty(t, got.ErrorRecords)
				continue
			}
			require.Equal(t, c.want.Code, got.ErrorCode, c.what)
			if version >= 8 {
				require.Len(t, got.ErrorRecords, 2)
				require.EqualValues(t, 1, got.ErrorRecords[1].RelativeOffset)
				require.Contains(t, *got.ErrorRecords[1].ErrorMessage, "too far ahead")
			}
		}
	}
	require.Equal(t, 1, w.log.count("invalid timestamps"), "one line a minute")
}

// settled is a node whose topics have settings.
type settled struct {
	kafka.Backend
	settings map[string]string
}

// Partition implements kafka.Backend.
func (s settled) Partition(topic string, id uuid.UUID, index int32) (kafka.Partition, error) {
	p, err := s.Backend.Partition(topic, id, index)
	if err != nil {
		return nil, err
	}
	return settledPartition{p, s.settings}, nil
}

type settledPartition struct {
	kafka.Partition
	settings map[string]string
}

// Topic implements kafka.Partition.
func (settledPartition) Topic() string { return "t" }

// Setting implements kafka.Partition.
func (p settledPartition) Setting(name string) string { return p.settings[name] }

// What a topic says counts, whether it is more or less than the server's own limit.
func TestLimitsOfATopic(t *testing.T) {
	large := func(size int) []byte { return batch(strings.Repeat("x", size-75)) }
	require.Len(t, large(1_048_588), 1_048_588-3)
	now := time.Now()
	for _, c := range []struct {
		what     string
		settings map[string]string
		batch    []byte
		want     *kerr.Error
	}{
		{"Kafka's default", nil, large(1_048_588), nil},
		{"more than the default", nil, large(1_048_600), kerr.MessageTooLarge},
		{"more, in a topic that takes it", map[string]string{"max.message.bytes": "3000000"}, large(2_900_000), nil},
		{"more than that", map[string]string{"max.message.bytes": "3000000"}, large(3_000_100), kerr.MessageTooLarge},
		{"less", map[string]string{"max.message.bytes": "1000"}, large(1200), kerr.MessageTooLarge},
		{"more than a log takes", map[string]string{"max.message.bytes": "2000000000"}, large(8<<20 + 100), kerr.MessageTooLarge},
		{"two hours ahead", map[string]string{"message.timestamp.after.max.ms": "7300000"}, stamped(now.Add(2*time.Hour).UnixMilli(), "v"), nil},
		{"microseconds", map[string]string{"message.timestamp.after.max.ms": "9223372036854775807"}, stamped(now.UnixMicro(), "v"), nil},
		{"a minute ahead", map[string]string{"message.timestamp.after.max.ms": "0"}, stamped(now.Add(time.Minute).UnixMilli(), "v"), kerr.InvalidTimestamp},
	} {
		w := &world{t: t, cluster: kafkafake.New(), dial: (&net.Dialer{}).DialContext, log: newLog()}
		w.backend = func(n *kafkafake.Node) kafka.Backend { return settled{n, c.settings} }
		w.listen(1, defaultConfig())
		w.createTopic("t", 1)
		got := onePart(w.raw(0), produceRequest(9, -1, "t", 0, c.batch))
		if c.want == nil {
			require.Zero(t, got.ErrorCode, c.what)
		} else {
			require.Equal(t, c.want.Code, got.ErrorCode, c.what)
		}
	}
}
