package testcluster

import (
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/internal/kafkaproxy"
)

// unpacker reads batches. It has its own decoder for zstd: franz-go's is closed by a finalizer,
// which is fatal if it was made in a bubble.
type unpacker struct {
	others kgo.Decompressor
	zstd   *zstd.Decoder // starts no goroutine, so it need not be closed
}

func newUnpacker() unpacker {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(kafkaproxy.MaxFrame))
	if err != nil {
		panic(err) // cannot happen: the options are valid
	}
	return unpacker{kgo.DefaultDecompressor(), decoder}
}

// Decompress implements kgo.Decompressor.
func (u unpacker) Decompress(packed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecZstd {
		return u.zstd.DecodeAll(packed, nil)
	}
	return u.others.Decompress(packed, codec)
}

// records returns the records of batches from an offset on, and the offset after them. It leaves
// out what cannot be read: no broker acknowledges that.
func (u unpacker) records(batches []byte, from int64) ([]*kgo.Record, int64) {
	in := kmsg.FetchResponseTopicPartition{RecordBatches: batches}
	out, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from}, &in, u, nil)
	return out.Records, next
}
