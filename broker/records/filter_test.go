package records_test

import (
	"context"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/records"
)

// keys returns a batch with a record for each key, one in each millisecond from 100 on.
func keys(all ...[]byte) []byte {
	b := kmsg.RecordBatch{Magic: 2, LastOffsetDelta: int32(len(all) - 1), NumRecords: int32(len(all)), FirstTimestamp: 100, ProducerID: -1}
	for i, key := range all {
		r := kmsg.Record{OffsetDelta: int32(i), TimestampDelta64: int64(i), Key: key, Value: key, Headers: []kmsg.Header{{Key: "h"}}}
		body := r.AppendTo(nil)[1:]
		b.Records = append(binary.AppendVarint(b.Records, int64(len(body))), body...)
	}
	b.Length = int32(49 + len(b.Records))
	return seal(b.AppendTo(nil))
}

func TestKeyed(t *testing.T) {
	in, ctx := records.NewInspector(records.Limits{}), context.Background()
	require.NoError(t, in.Check(ctx, keys([]byte("a"), []byte{}), records.Bounds{Keyed: true}), "an empty key is one")
	require.NoError(t, in.Check(ctx, keys([]byte("a"), nil), records.Bounds{}))
	require.ErrorIs(t, in.Check(ctx, keys([]byte("a"), nil), records.Bounds{Keyed: true}), kerr.InvalidRecord)
}

// A client reads what is left of a batch at the old offsets, however the batch was packed.
func TestFilter(t *testing.T) {
	in, ctx := records.NewInspector(records.Limits{}), context.Background()
	plain := keys([]byte("a"), []byte("b"), []byte("c"), []byte("d"), []byte("e"))
	batches := [][]byte{plain}
	for _, p := range packings() {
		batches = append(batches, with(plain, p.codec, p.pack(t, plain[61:])))
	}
	for _, b := range batches {
		seen := ""
		left, latest, err := in.Filter(ctx, b, func(r records.Record) bool {
			seen += string(r.Key)
			return r.Key[0] == 'b' || r.Key[0] == 'd'
		})
		require.NoError(t, err)
		require.Equal(t, "edcba", seen)
		require.EqualValues(t, 103, latest)
		got, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: left}, kgo.DefaultDecompressor(), nil)
		require.NoError(t, got.Err)
		require.EqualValues(t, 4, next)
		require.Len(t, got.Records, 2)
		for i, r := range got.Records {
			require.Equal(t, []any{int64(1 + 2*i), "bd"[i : i+1], int64(101 + 2*i), 1}, []any{r.Offset, string(r.Value), r.Timestamp.UnixMilli(), len(r.Headers)})
		}
		found, err := in.Since(ctx, left, 102)
		require.NoError(t, err)
		require.Equal(t, records.Found{OffsetDelta: 3, Timestamp: 103, Latest: 103}, found)
		require.ErrorIs(t, check(left), kerr.InvalidRecord, "no producer may send gaps")

		left, _, _ = in.Filter(ctx, b, func(records.Record) bool { return true })
		require.Equal(t, b, left)
		left, _, _ = in.Filter(ctx, b, func(records.Record) bool { return false })
		require.Nil(t, left)
	}
}
