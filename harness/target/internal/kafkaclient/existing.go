package kafkaclient

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/harness"
)

// This file is for topics that others have made and configured.

// Use makes a topic that exists one of the run. It sends no request.
func (t *Topics) Use(topic harness.Topic, id uuid.UUID) error {
	if id == uuid.Nil {
		return fmt.Errorf("topic %s has no id (want Kafka 2.8 or newer)", topic.Name)
	}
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
		records, err := decompressor().Decompress(b[batchHeader:], kgo.CompressionCodecType(b[batchAttrsAt+1]&codec))
		if err == nil {
			b = slices.Concat(b[:batchHeader], records)
			b[batchAttrsAt+1] &^= codec | appendTime
			b = sealBatch(b)
		}
		plain = append(plain, b...)
	}
	return plain
}
