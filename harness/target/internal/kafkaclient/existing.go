package kafkaclient

import (
	"encoding/binary"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/kafkacodec"
)

// This file is for topics that others have made and configured.

// Use makes a topic that exists one of the run. It sends no request. With brokers that have no topic
// ids, the id is uuid.Nil and the run can have only this topic.
func (t *Topics) Use(topic harness.Topic, id uuid.UUID) error {
	err := t.begin(topic)
	t.learn(topic, id)
	return err
}

// asSent decompresses record batches, and undoes what a topic's message.timestamp.type has done
// to them. A batch that is damaged stays as it is.
func asSent(batches []byte) (plain []byte) {
	const codec, appendTime = 0x07, 0x08
	for b := range wholeBatches(batches) {
		if len(b) < batchHeader || binary.BigEndian.Uint32(b[batchCRCAt:]) != batchCRC(b) {
			plain = append(plain, b...)
			continue
		}
		records, err := kafkacodec.Decompressor{}.Decompress(b[batchHeader:], kgo.CompressionCodecType(b[batchAttrsAt+1]&codec))
		if err == nil {
			b = slices.Concat(b[:batchHeader], records)
			b[batchAttrsAt+1] &^= codec | appendTime
			b = sealBatch(b)
		}
		plain = append(plain, b...)
	}
	return plain
}
