package replica

import (
	"context"
	"encoding/binary"
	"math"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
)

// timedBatch is a batch of records with those timestamps (ms). Its header says that the greatest
// one is said.
func timedBatch(compressed bool, said int64, times ...int64) []byte {
	n := int32(len(times))
	b := kmsg.RecordBatch{Magic: 2, ProducerID: -1, FirstTimestamp: times[0], MaxTimestamp: said, NumRecords: n, LastOffsetDelta: n - 1}
	for i, at := range times {
		r := kmsg.Record{TimestampDelta64: at - times[0], OffsetDelta: int32(i), Value: []byte("v")}
		r.Length = int32(len(r.AppendTo(nil)) - 1) // below 64 it takes one byte
		b.Records = r.AppendTo(b.Records)
	}
	if compressed {
		b.Attributes, b.Records = 2, snappy.Encode(nil, b.Records)
	}
	b.Length = int32(49 + len(b.Records))
	return b.AppendTo(nil)
}

// A log of a version that believed the headers: their greatest timestamps are right, missing, too
// high, or too low, and one batch says that it is compressed and is not. What is found by time is
// what the records say, in whatever order it is asked for.
func TestOffsetsByTimeInAnOldLog(t *testing.T) {
	garbage := timedBatch(false, 400, 400)
	binary.BigEndian.PutUint16(garbage[21:], 1)
	log := [][]byte{
		timedBatch(false, 130, 100, 130, 110), // offsets 0 to 2
		timedBatch(true, math.MaxInt64/2, 140, 150),
		timedBatch(false, math.MaxInt64/2, 145),
		timedBatch(true, -1, 160, 190, 170), // 6 to 8
		timedBatch(false, 0, 180, 200),      // 9, 10
		garbage,                             // 11
		timedBatch(false, 0, 300, 310),      // 12, 13
		timedBatch(true, 310, 310),
	}
	asked := map[int64][2]int64{
		0: {0, 100}, 100: {0, 100}, 101: {1, 130}, 131: {3, 140}, 141: {4, 150}, 151: {6, 160}, 161: {7, 190}, 191: {10, 200},
		201: {12, 300}, 310: {13, 310}, 311: {-1, -1}, math.MaxInt64: {-1, -1}, kafka.MaxTimestamp: {13, 310},
	}
	for again := range 5 { // the order of a map is another each time
		m := newMemory(t)
		p := m.partition()
		none, err := p.Offsets(context.Background(), kafka.Consumer, kafka.MaxTimestamp, -1)
		require.NoError(t, err)
		require.EqualValues(t, -1, none.Offset, "an empty log")
		for _, b := range log {
			_, err := p.Append(context.Background(), b, true)
			require.NoError(t, err)
		}
		for at, want := range asked {
			l, err := p.Offsets(context.Background(), kafka.Consumer, at, -1)
			require.NoError(t, err)
			require.Equal(t, want, [2]int64{l.Offset, l.Timestamp}, "timestamp %d, try %d", at, again)
		}
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_, err = p.Offsets(ended, kafka.Consumer, 100, -1)
		require.ErrorIs(t, err, context.Canceled)
	}
}

// A new leader that may not know yet of everything that is committed does not say that no record is
// as late as a time, nor which one is the latest. What it knows, it says.
func TestOffsetsByTimeOfANewLeader(t *testing.T) {
	m, _ := oneMessage(t)
	m.view.Behind = true
	p := m.partition()
	found, err := p.Offsets(context.Background(), kafka.Consumer, 5, -1)
	require.NoError(t, err)
	require.Zero(t, found.Offset)
	for _, at := range []int64{11, kafka.MaxTimestamp, kafka.Latest} {
		_, err := p.Offsets(context.Background(), kafka.Consumer, at, -1)
		require.ErrorIs(t, err, kerr.OffsetNotAvailable, "timestamp %d", at)
	}
}
