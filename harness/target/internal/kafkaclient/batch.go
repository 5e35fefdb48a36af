package kafkaclient

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

// A message is known by its record's key, so that its value may be as small as one byte. The key is
// text, for any tool to show:
//
//	assay:42:1024:946684800123:1c291ca3
//
// the message's number, the size of its value, its timestamp (ms since 1970), and the CRC-32 (IEEE)
// of what stands before that, in 8 hexadecimal digits. The bytes of the value follow from number
// and size, so a reader knows each of them. A shape other than the plain one is a fourth number.
const (
	keyPrefix = "assay:"
	keyMost   = len(keyPrefix) + 3*20 + 2 + 8
	keySum    = 8
)

// defaultValueBytes is the size of a value when nobody asks for one.
const defaultValueBytes = 32

// identity is what a key says.
type identity struct {
	value int64 // not negative
	size  int
	stamp int64
	shape shape
}

func (m identity) appendKey(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, keyPrefix...)
	for _, n := range [...]int64{m.value, int64(m.size), m.stamp} {
		dst = append(strconv.AppendInt(dst, n, 10), ':')
	}
	if m.shape != shapePlain {
		dst = append(dst, '0'+byte(m.shape), ':')
	}
	return appendHex(dst, crc32.ChecksumIEEE(dst[start:len(dst)-1]))
}

func appendHex(dst []byte, v uint32) []byte {
	const digits = "0123456789abcdef"
	for shift := 4 * (keySum - 1); shift >= 0; shift -= 4 {
		dst = append(dst, digits[v>>shift&15])
	}
	return dst
}

// parseKey reads what appendKey wrote; anything else is refused.
func parseKey(key []byte) (m identity, ok bool) {
	rest, ok := bytes.CutPrefix(key, []byte(keyPrefix))
	var numbers [3]int64
	for i := range numbers {
		if !ok {
			return m, false
		}
		numbers[i], rest, ok = cutNumber(rest)
	}
	m = identity{value: numbers[0], size: int(numbers[1]), stamp: numbers[2]}
	if n, after, found := cutNumber(rest); found && n > 0 && n < int64(shapeCount) {
		m.shape, rest = shape(n), after
	}
	var sum [keySum]byte
	return m, ok && string(rest) == string(appendHex(sum[:0], crc32.ChecksumIEEE(key[:len(key)-len(rest)-1])))
}

// cutNumber reads a number of up to 63 bits as strconv writes it, and the colon behind it.
func cutNumber(b []byte) (n int64, rest []byte, ok bool) {
	const mostDigits = 19
	i := 0
	for ; i < len(b) && b[i] >= '0' && b[i] <= '9'; i++ {
		n = n*10 + int64(b[i]-'0')
	}
	if i == 0 || i > mostDigits || n < 0 || i > 1 && b[0] == '0' || i == len(b) || b[i] != ':' {
		return 0, nil, false
	}
	return n, b[i+1:], true
}

// The bytes of a value are an arithmetic progression of 64-bit words that begins at a number of its
// own: a word that stands elsewhere, or in another message, differs.
const fillStep = 0x9e3779b97f4a7c15

func (m identity) fill() uint64 {
	x := (uint64(m.value) ^ uint64(m.size)<<40) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>29) * 0x94d049bb133111eb
	return x ^ x>>32
}

func (m identity) appendValue(dst []byte) []byte {
	word, rest := m.fill(), m.size
	for ; rest >= 8; rest -= 8 {
		dst = binary.LittleEndian.AppendUint64(dst, word)
		word += fillStep
	}
	for ; rest > 0; rest-- {
		dst = append(dst, byte(word))
		word >>= 8
	}
	return dst
}

// isValue says whether p is the value of m, byte for byte.
func (m identity) isValue(p []byte) bool {
	if len(p) != m.size {
		return false
	}
	word := m.fill()
	for ; len(p) >= 8; p = p[8:] {
		if binary.LittleEndian.Uint64(p) != word {
			return false
		}
		word += fillStep
	}
	for _, b := range p {
		if b != byte(word) {
			return false
		}
		word >>= 8
	}
	return true
}

// messageValue returns the number of the message that a record is. Whatever this client cannot have
// sent just so, with that key, value and timestamp, is a negative number below Unset, the same for
// the same bytes.
func messageValue(r *kmsg.Record, stamp int64) int64 {
	key := r.Key
	if len(key) == 0 && len(r.Headers) > 0 {
		key = r.Headers[0].Value
	}
	m, ok := parseKey(key)
	if !ok || m.stamp != stamp || !m.matches(r) {
		return noValue(r.Key, r.Value)
	}
	return m.value
}

// noValue is what stands for bytes that this client cannot have written: a number below Unset.
func noValue(parts ...[]byte) int64 {
	sum := uint32(0)
	for _, p := range parts {
		sum = crc32.Update(sum, crc32.IEEETable, p)
	}
	return histories.Unset - 1 - int64(sum)
}

// sequence is what an idempotent producer puts on a batch; id -1 is none.
type sequence struct {
	id    int64
	epoch int16
	first int32
}

const (
	batchHeader   = 61
	batchLengthAt = 8
	batchEpochAt  = 12
	batchCRCAt    = 17
	batchAttrsAt  = 21
	batchCountAt  = 57
)

// encodeBatch makes one uncompressed record batch (magic 2) of values of that size, with that
// timestamp in ms.
func (v Variety) encodeBatch(values []int64, size int, by sequence, stamp int64) []byte {
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1,
		Magic:                2,
		LastOffsetDelta:      int32(len(values) - 1),
		FirstTimestamp:       stamp,
		MaxTimestamp:         stamp,
		ProducerID:           by.id,
		ProducerEpoch:        by.epoch,
		FirstSequence:        by.first,
		NumRecords:           int32(len(values)),
	}
	out := b.AppendTo(make([]byte, 0, batchHeader+len(values)*(size+keyMost+24)))
	for i, value := range values {
		m := identity{value: value, stamp: stamp, shape: v.shape(value, size)}
		if m.shape.valued() {
			m.size = size
		}
		out = m.appendRecord(out, int32(i))
	}
	return sealBatch(out)
}

// appendRecord appends the message as the record at an offset delta of its batch.
func (m identity) appendRecord(out []byte, delta int32) []byte {
	var keyBuf [keyMost]byte
	var key []byte
	if m.shape.keyed() {
		key = m.appendKey(keyBuf[:0])
	} else if m.shape == shapeEmptyKey {
		key = []byte{}
	}
	size := int32(m.size)
	if m.shape == shapeNullValue {
		size = -1
	}
	head := make([]byte, 2, keyMost+16) // the attributes and the timestamp delta are 0
	head = kbin.AppendVarint(head, delta)
	head = kbin.AppendVarintBytes(head, key)
	head = kbin.AppendVarint(head, size)
	headers := m.headers()
	tail := kbin.AppendVarint(make([]byte, 0, keyMost+16), int32(len(headers)))
	for _, h := range headers {
		tail = kbin.AppendVarintBytes(kbin.AppendVarintString(tail, h.Key), h.Value)
	}
	out = kbin.AppendVarint(out, int32(len(head)+m.size+len(tail)))
	return append(m.appendValue(append(out, head...)), tail...)
}

// sealBatch sets the length and the checksum of a batch.
func sealBatch(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[batchLengthAt:], uint32(len(batch)-batchLengthAt-4))
	binary.BigEndian.PutUint32(batch[batchCRCAt:], batchCRC(batch))
	return batch
}

func batchCRC(batch []byte) uint32 {
	return crc32.Checksum(batch[batchAttrsAt:], crc32.MakeTable(crc32.Castagnoli))
}

// decodeBatches appends the messages of concatenated record batches from offset on. A last batch
// that is cut off is left out, as Kafka clients do. A message that this client cannot have written,
// all those of a damaged or compressed batch included, has a negative value. The error says that
// the bytes are no record batches. Transaction markers are skipped.
func decodeBatches(dst []histories.Message, batches []byte, from int64) ([]histories.Message, error) {
	records := 0
	for b := range wholeBatches(batches) {
		if len(b) >= batchHeader {
			records += int(min(binary.BigEndian.Uint32(b[batchCountAt:]), maxBatchRecords))
		}
	}
	dst = slices.Grow(dst, records)
	for b := range wholeBatches(batches) {
		if len(b) < batchHeader {
			return dst, fmt.Errorf("a record batch of %d bytes", len(b))
		}
		var err error
		if dst, err = decodeBatch(dst, b, from); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

// wholeBatches returns the record batches in an answer. One that is shorter than a header is
// damaged, and the last.
func wholeBatches(b []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(b) >= batchHeader {
			size := max(0, batchLengthAt+4+int64(int32(binary.BigEndian.Uint32(b[batchLengthAt:]))))
			if size > int64(len(b)) || !yield(b[:size:size]) || size < batchHeader {
				return
			}
			b = b[size:]
		}
	}
}

// lastEpoch returns the leader's epoch of the last whole batch.
func lastEpoch(batches []byte) (epoch int32) {
	for b := range wholeBatches(batches) {
		if len(b) >= batchHeader {
			epoch = int32(binary.BigEndian.Uint32(b[batchEpochAt:]))
		}
	}
	return epoch
}

// firstAfter returns the first offset of the first whole batch of a later epoch; -1: there is none.
func firstAfter(batches []byte, epoch int32) int64 {
	for b := range wholeBatches(batches) {
		if lastEpoch(b) > epoch {
			return int64(binary.BigEndian.Uint64(b))
		}
	}
	return -1
}

// maxBatchRecords bounds what a damaged count can make of a batch.
const maxBatchRecords = 1 << 16

func decodeBatch(dst []histories.Message, b []byte, from int64) ([]histories.Message, error) {
	var rb kmsg.RecordBatch
	if err := rb.ReadFrom(b); err != nil {
		return dst, fmt.Errorf("a record batch: %w", err)
	}
	if rb.Magic != 2 || rb.NumRecords < 0 || rb.NumRecords > maxBatchRecords {
		return dst, fmt.Errorf("a record batch of magic %d with %d records", rb.Magic, rb.NumRecords)
	}
	good := uint32(rb.CRC) == batchCRC(b)
	if good && rb.Attributes&^attrDeleteHorizon == attrTransactional|attrControl && markerKey(&rb) != "" {
		return dst, nil
	}
	good = good && (rb.Attributes == 0 || rb.Attributes&^attrDeleteHorizon == attrTransactional)
	rest := rb.Records
	removed, skipped := max(0, rb.LastOffsetDelta+1-rb.NumRecords), int32(0) // records, by compaction
	for i := range rb.NumRecords {
		m := histories.Message{Offset: rb.FirstOffset + int64(i+skipped)}
		if good {
			var r kmsg.Record
			size, n := binary.Varint(rest)
			good = n > 0 && size >= 0 && size <= int64(len(rest)-n) && r.ReadFrom(rest[:n+int(size)]) == nil
			if good = good && i+skipped <= r.OffsetDelta && r.OffsetDelta <= i+removed; good {
				m.Offset, skipped = rb.FirstOffset+int64(r.OffsetDelta), r.OffsetDelta-i
				if m.Offset >= from {
					m.Value = messageValue(&r, rb.FirstTimestamp+r.TimestampDelta64)
				}
				rest = rest[n+int(size):]
			}
		}
		if !good {
			m.Value = noValue(b)
		}
		if m.Offset >= from {
			dst = append(dst, m)
		}
	}
	return dst, nil
}
