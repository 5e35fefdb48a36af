package kafkaclient

import (
	"context"
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/histories"
)

// The key identifies the message, and any change to the key, value or timestamp is detected.
func TestMessageValueDetectsCorruption(t *testing.T) {
	for _, size := range []int{1, 2, 7, 8, 9, 32, 1000, 1 << 20} {
		for _, v := range []int64{0, 42, 1<<63 - 1} {
			m := messageID{value: v, size: size, timestamp: 946684800123}
			r := kmsg.Record{Key: m.appendKey(nil), Value: m.appendValue(nil)}
			require.Len(t, r.Value, size)
			require.Equal(t, v, messageValue(&r, m.timestamp))
			require.Less(t, messageValue(&r, m.timestamp+1), int64(histories.Unset), "another timestamp")
			for _, p := range [][]byte{r.Key, r.Value} {
				for i := 0; i < len(p); i += 1 + len(p)/100 {
					p[i] ^= 1
					require.Less(t, messageValue(&r, m.timestamp), int64(histories.Unset), "flipped a bit of byte %d", i)
					p[i] ^= 1
				}
			}
			r.Value = r.Value[:size-1]
			require.Less(t, messageValue(&r, m.timestamp), int64(histories.Unset), "a byte is missing")
		}
	}
	good := string(messageID{value: 42, size: 1, timestamp: 7}.appendKey(nil))
	require.Regexp(t, `^assay:42:1:7:[0-9a-f]{8}$`, good)
	for _, key := range []string{"", "hello", "assay:", "assay:42:1:7:00000000", "assay:042" + good[len("assay:42"):], good + "0", good[:len(good)-1]} {
		_, ok := parseKey([]byte(key))
		require.False(t, ok, key)
	}
}

// A value with two swapped blocks, or the value of another message, is detected as corrupt.
func TestMisplacedValueBytesAreDetected(t *testing.T) {
	m := messageID{value: 42, size: 8192, timestamp: 7}
	swapped := m.appendValue(nil)
	swapped = append(swapped[4096:], swapped[:4096]...)
	require.False(t, m.matchesValue(swapped))
	require.False(t, m.matchesValue(messageID{value: 43, size: 8192}.appendValue(nil)))
	require.NotEqual(t, messageID{value: 42, size: 8}.appendValue(nil), m.appendValue(nil)[:8])
}

func TestDecodeBatches(t *testing.T) {
	none := batchSequence{producerID: -1, epoch: -1, baseSequence: -1}
	batchAt := func(base int64, values ...int64) []byte {
		b := Variety{}.encodeBatch(values, 40, none, 1000)
		binary.BigEndian.PutUint64(b, uint64(base))
		return b
	}
	require.NoError(t, records.NewInspector(records.Limits{}).Check(t.Context(), batchAt(0, 1, 2, 3), records.Bounds{}), "the broker must accept the client's batches")
	two := append(batchAt(10, 1, 2), batchAt(12, 3)...)
	got, err := decodeMessages(two, 11)
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 11, Value: 2}, {Offset: 12, Value: 3}}, got)
	got, err = decodeMessages(two[:len(two)-1], 0)
	require.NoError(t, err)
	require.Len(t, got, 2, "the partial batch is skipped")

	flipped := batchAt(5, 1, 2)
	flipped[len(flipped)-3] ^= 1
	compressed := batchAt(5, 1, 2)
	compressed[22] = 2
	binary.BigEndian.PutUint32(compressed[17:], batchCRC(compressed))
	for _, b := range [][]byte{flipped, compressed} {
		got, err = decodeMessages(b, 0)
		require.NoError(t, err)
		require.Len(t, got, 2)
		require.Less(t, got[0].Value, int64(histories.Unset), "a corrupt record gets a value that was never sent")
		require.Less(t, got[1].Value, int64(histories.Unset))
	}
	for _, bad := range [][]byte{make([]byte, 61), func() []byte { b := batchAt(0, 1); b[16] = 1; return b }()} {
		_, err = decodeMessages(bad, 0)
		require.Error(t, err)
	}
}

// For any input, decoding does not panic and returns no message below the requested offset.
func FuzzDecodeBatches(f *testing.F) {
	f.Add(Variety{}.encodeBatch([]int64{1, 2, 3}, 5, batchSequence{producerID: 7}, 5), int64(1))
	f.Add([]byte(nil), int64(0))
	f.Fuzz(func(t *testing.T, b []byte, from int64) {
		got, _ := decodeMessages(b, from)
		for _, m := range got {
			require.GreaterOrEqual(t, m.Offset, from)
		}
	})
}

// Any Kafka client can identify a message from its key.
func TestKeyIsPlainText(t *testing.T) {
	runWithCluster(t, 1, func(t *testing.T, env *testEnv) {
		_, err := env.newClient(idempotentOptions()).testSend(t, 0, 42)
		require.NoError(t, err)
		cl, err := kgo.NewClient(kgo.SeedBrokers(env.seeds...), kgo.Dialer(env.defaultDial), kgo.ConsumeTopics("t"), kgo.DisableClientMetrics())
		require.NoError(t, err)
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		fetches := cl.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		require.Equal(t, 1, fetches.NumRecords())
		require.Regexp(t, `^assay:42:32:[0-9]+:[0-9a-f]{8}$`, string(fetches.Records()[0].Key))
	})
}
