package kafkaclient

import (
	"bytes"
	"errors"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// lz4Compressor writes blocks of 64 KiB, as Kafka's Java client does. With kgo's blocks of 4 MiB,
// each concurrent writer and reader needs buffers of that size.
type lz4Compressor struct{}

// Compress implements kgo.Compressor.
func (lz4Compressor) Compress(dst *bytes.Buffer, src []byte, _ ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	w := lz4.NewWriter(dst)
	badOption := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb))
	if _, err := w.Write(src); errors.Join(badOption, err, w.Close()) != nil {
		return nil, kgo.CodecError
	}
	return dst.Bytes(), kgo.CodecLz4
}
