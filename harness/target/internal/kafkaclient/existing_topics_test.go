package kafkaclient

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestNormalizeBatchesDoesNotHideCorruption(t *testing.T) {
	sent := Variety{}.encodeBatch([]int64{4, 5}, 10, batchSequence{producerID: -1}, 1000)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	w.Write(sent[batchHeaderSize:])
	require.NoError(t, w.Close())
	stored := slices.Concat(sent[:batchHeaderSize], compressed.Bytes())
	stored[batchAttrsPos+1] = 0x09 // gzip and LogAppendTime
	binary.BigEndian.PutUint32(stored[batchLengthPos:], uint32(len(stored)-batchLengthPos-4))
	binary.BigEndian.PutUint32(stored[batchCRCPos:], batchCRC(stored))

	msgs, err := decodeMessages(normalizeBatches(slices.Concat(stored, sent)), 1)
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 1, Value: 5}, {Offset: 1, Value: 5}}, msgs)

	stored[batchCountPos-1] ^= 1
	require.Equal(t, stored, normalizeBatches(stored), "a corrupt batch must not get a valid checksum")
}

// Codec state that outlives a synctest bubble is a fatal error when the next bubble uses it.
func TestCompressedBatchesDecodeInSuccessiveBubbles(t *testing.T) {
	cfg := Config{Options: Options{Variety: Variety{On: true}}}
	for range 3 {
		synctest.Test(t, func(t *testing.T) {
			codecs := map[byte]bool{}
			for value := range int64(100) {
				batch := cfg.encode([]int64{value}, 100, batchSequence{producerID: -1}, 1)
				codecs[batch[batchAttrsPos+1]] = true
				require.Equal(t, cfg.Options.Variety.encodeBatch([]int64{value}, 100, batchSequence{producerID: -1}, 1), normalizeBatches(batch))
			}
			require.Len(t, codecs, 5)
		})
	}
}
