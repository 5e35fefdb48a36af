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

func TestAsSentUndoesOnlyWhatATopicDoes(t *testing.T) {
	sent := Variety{}.encodeBatch([]int64{4, 5}, 10, sequence{id: -1}, 1000)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write(sent[batchHeader:])
	require.NoError(t, w.Close())
	stored := slices.Concat(sent[:batchHeader], packed.Bytes())
	stored[batchAttrsAt+1] = 0x09 // gzip, and the broker's time
	binary.BigEndian.PutUint32(stored[batchLengthAt:], uint32(len(stored)-batchLengthAt-4))
	binary.BigEndian.PutUint32(stored[batchCRCAt:], batchCRC(stored))

	msgs, err := decodeBatches(nil, asSent(slices.Concat(stored, sent)), 1)
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 1, Value: 5}, {Offset: 1, Value: 5}}, msgs)

	stored[batchCountAt-1] ^= 1
	require.Equal(t, stored, asSent(stored), "a damaged batch does not get a good checksum")
}

// Codec state that outlives a synctest bubble is a fatal error when the next bubble uses it.
func TestCompressedBatchesDecodeInSuccessiveBubbles(t *testing.T) {
	cfg := Config{Options: Options{Variety: Variety{On: true}}}
	for range 3 {
		synctest.Test(t, func(t *testing.T) {
			codecs := map[byte]bool{}
			for value := range int64(100) {
				batch := cfg.encode([]int64{value}, 100, sequence{id: -1}, 1)
				codecs[batch[batchAttrsAt+1]] = true
				require.Equal(t, cfg.Options.Variety.encodeBatch([]int64{value}, 100, sequence{id: -1}, 1), asSent(batch))
			}
			require.Len(t, codecs, 5)
		})
	}
}
