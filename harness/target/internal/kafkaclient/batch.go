package kafkaclient

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

// batchSequence holds the idempotence fields of a batch. Without idempotence, producerID is -1.
type batchSequence struct {
	producerID   int64
	epoch        int16
	baseSequence int32
}

// The size of a record batch header, and the byte positions of its fields.
const (
	batchHeaderSize = 61
	batchLengthPos  = 8
	batchEpochPos   = 12
	batchCRCPos     = 17
	batchAttrsPos   = 21
	batchCountPos   = 57
)

// encodeBatch encodes an uncompressed record batch (magic 2) with one record per element of values,
// which are the numbers that identify the messages in the history. size is each record's payload
// size in bytes, and timestamp is in Unix milliseconds. v selects which records have headers, or a
// null or empty key or value.
func (v Variety) encodeBatch(values []int64, size int, seq batchSequence, timestamp int64) []byte {
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1,
		Magic:                2,
		LastOffsetDelta:      int32(len(values) - 1),
		FirstTimestamp:       timestamp,
		MaxTimestamp:         timestamp,
		ProducerID:           seq.producerID,
		ProducerEpoch:        seq.epoch,
		FirstSequence:        seq.baseSequence,
		NumRecords:           int32(len(values)),
	}
	out := b.AppendTo(make([]byte, 0, batchHeaderSize+len(values)*(size+maxKeySize+24)))
	for i, value := range values {
		m := messageID{value: value, timestamp: timestamp, layout: v.layoutFor(value, size)}
		if m.layout.hasValue() {
			m.size = size
		}
		out = m.appendRecord(out, int32(i))
	}
	return sealBatch(out)
}

// appendRecord appends the message as the record at an offset delta of its batch.
func (m messageID) appendRecord(out []byte, delta int32) []byte {
	var keyBuf [maxKeySize]byte
	var key []byte
	if m.layout.hasKey() {
		key = m.appendKey(keyBuf[:0])
	} else if m.layout == layoutEmptyKey {
		key = []byte{}
	}
	size := int32(m.size)
	if m.layout == layoutNullValue {
		size = -1
	}
	head := make([]byte, 2, maxKeySize+16) // the attributes and the timestamp delta are 0
	head = kbin.AppendVarint(head, delta)
	head = kbin.AppendVarintBytes(head, key)
	head = kbin.AppendVarint(head, size)
	headers := m.headers()
	tail := kbin.AppendVarint(make([]byte, 0, maxKeySize+16), int32(len(headers)))
	for _, h := range headers {
		tail = kbin.AppendVarintBytes(kbin.AppendVarintString(tail, h.Key), h.Value)
	}
	out = kbin.AppendVarint(out, int32(len(head)+m.size+len(tail)))
	return append(m.appendValue(append(out, head...)), tail...)
}

// sealBatch sets the length and the checksum of a batch.
func sealBatch(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[batchLengthPos:], uint32(len(batch)-batchLengthPos-4))
	binary.BigEndian.PutUint32(batch[batchCRCPos:], batchCRC(batch))
	return batch
}

func batchCRC(batch []byte) uint32 {
	return crc32.Checksum(batch[batchAttrsPos:], crc32.MakeTable(crc32.Castagnoli))
}

// decodeBatches decodes concatenated record batches, and appends the messages at or after offset
// from to read. Like Kafka's clients, it skips transaction markers and a partial last batch. A
// message that this client cannot have written gets a negative value, as does every message of a
// corrupt or compressed batch. An error means that the bytes are not record batches.
func decodeBatches(read *histories.Op, batches []byte, from int64) error {
	records := 0
	for b := range completeBatches(batches) {
		if len(b) >= batchHeaderSize {
			records += int(min(binary.BigEndian.Uint32(b[batchCountPos:]), maxBatchRecords))
		}
	}
	read.Msgs = slices.Grow(read.Msgs, records)
	for b := range completeBatches(batches) {
		if len(b) < batchHeaderSize {
			return fmt.Errorf("a record batch of %d bytes", len(b))
		}
		if err := decodeBatch(read, b, from); err != nil {
			return err
		}
	}
	return nil
}

// completeBatches iterates over the complete record batches of a fetch response. A batch that is
// shorter than a header is corrupt; it is yielded and ends the iteration.
func completeBatches(b []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(b) >= batchHeaderSize {
			size := max(0, batchLengthPos+4+int64(int32(binary.BigEndian.Uint32(b[batchLengthPos:]))))
			if size > int64(len(b)) || !yield(b[:size:size]) || size < batchHeaderSize {
				return
			}
			b = b[size:]
		}
	}
}

// lastLeaderEpoch returns the partition leader epoch of the last complete batch.
func lastLeaderEpoch(batches []byte) (epoch int32) {
	for b := range completeBatches(batches) {
		if len(b) >= batchHeaderSize {
			epoch = int32(binary.BigEndian.Uint32(b[batchEpochPos:]))
		}
	}
	return epoch
}

// firstOffsetAfterEpoch returns the base offset of the first complete batch whose leader epoch is
// greater than epoch, or -1 if there is none.
func firstOffsetAfterEpoch(batches []byte, epoch int32) int64 {
	for b := range completeBatches(batches) {
		if lastLeaderEpoch(b) > epoch {
			return int64(binary.BigEndian.Uint64(b))
		}
	}
	return -1
}

// maxBatchRecords limits the memory that a corrupt record count can make the client allocate.
const maxBatchRecords = 1 << 16

func decodeBatch(read *histories.Op, b []byte, from int64) error {
	var rb kmsg.RecordBatch
	if err := rb.ReadFrom(b); err != nil {
		return fmt.Errorf("a record batch: %w", err)
	}
	if rb.Magic != 2 || rb.NumRecords < 0 || rb.NumRecords > maxBatchRecords {
		return fmt.Errorf("a record batch of magic %d with %d records", rb.Magic, rb.NumRecords)
	}
	valid := uint32(rb.CRC) == batchCRC(b)
	if valid && rb.Attributes&^attrDeleteHorizon == attrTransactional|attrControl && markerKey(&rb) != "" {
		return nil
	}
	valid = valid && (rb.Attributes == 0 || rb.Attributes&^attrDeleteHorizon == attrTransactional)
	rest := rb.Records
	removed, skipped := max(0, rb.LastOffsetDelta+1-rb.NumRecords), int32(0) // records removed by compaction: in total, and so far
	for i := range rb.NumRecords {
		m := histories.Message{Offset: rb.FirstOffset + int64(i+skipped)}
		var r kmsg.Record
		if valid {
			size, n := binary.Varint(rest)
			valid = n > 0 && size >= 0 && size <= int64(len(rest)-n) && r.ReadFrom(rest[:n+int(size)]) == nil
			if valid = valid && i+skipped <= r.OffsetDelta && r.OffsetDelta <= i+removed; valid {
				m.Offset, skipped = rb.FirstOffset+int64(r.OffsetDelta), r.OffsetDelta-i
				if m.Offset >= from {
					m.Value = messageValue(&r, rb.FirstTimestamp+r.TimestampDelta64)
				}
				rest = rest[n+int(size):]
			}
		}
		if !valid {
			m.Value = corruptValue(b)
		}
		if m.Offset < from {
			continue
		}
		read.Msgs = append(read.Msgs, m)
		switch {
		case !valid:
			read.AddExcerpt(m.Offset, "in a damaged batch with the records "+histories.Quote(rb.Records))
		case histories.IsCorrupt(m.Value):
			read.AddExcerpt(m.Offset, quoteRecord(&r))
		}
	}
	return nil
}
