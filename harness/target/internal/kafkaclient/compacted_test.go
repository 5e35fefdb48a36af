package kafkaclient

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

func TestKeyWritesAreReadAcrossGaps(t *testing.T) {
	put, tombstone := keyWrite{1, 10, false}.batch(batchSequence{producerID: -1}, 1), keyWrite{1, 11, true}.batch(batchSequence{producerID: -1}, 1)
	binary.BigEndian.PutUint64(tombstone, 7)
	var read histories.Op
	next, err := addKeyWrites(&read, &kmsg.FetchResponseTopicPartition{RecordBatches: append(put, tombstone...)}, 0)
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 0, Value: 10}, {Offset: 7, Value: 11}}, read.Msgs)
	require.EqualValues(t, 8, next)
}

func TestEmptyValueIsNoTombstone(t *testing.T) {
	sent := keyWrite{1, 11, true}.record()
	header := []kgo.RecordHeader{kgo.RecordHeader(sent.Headers[0])}
	require.EqualValues(t, 11, keyWriteValue(&kgo.Record{Key: sent.Key, Headers: header}))
	require.Negative(t, keyWriteValue(&kgo.Record{Key: sent.Key, Value: []byte{}, Headers: header}))
}
