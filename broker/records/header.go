package records

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A record batch, magic 2, all integers big endian:
//
//	 0 int64 base offset            23 int32 last offset delta       51 int16 producer epoch
//	 8 int32 length of what follows 27 int64 first timestamp         53 int32 first sequence
//	12 int32 leader epoch           35 int64 max timestamp           57 int32 number of records
//	16 int8  magic                  43 int64 producer id             61 records
//	17 uint32 CRC-32C of what follows
//	21 int16 attributes: bits 0-2 codec, 3 log append time, 4 transactional, 5 control
const (
	prefixLen = 12 // base offset and length
	lengthAt  = 8
	magicAt   = 16
	crcAt     = 17
	attrsAt   = 21
	deltaAt   = 23
	firstAt   = 27
	latestAt  = 35
	pidAt     = 43
	pEpochAt  = 51
	seqAt     = 53
	countAt   = 57
	headerLen = 61

	attrCodec         = 0x07
	attrLogAppendTime = 0x08
	attrTransactional = 0x10
	attrControl       = 0x20
)

// Codec is the compression of a batch's records.
type Codec uint8

// The codecs of Kafka's record batches.
const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

func (c Codec) String() string {
	switch c {
	case None:
		return "no compression"
	case Gzip:
		return "gzip"
	case Snappy:
		return "snappy"
	case LZ4:
		return "lz4"
	case Zstd:
		return "zstd"
	}
	return fmt.Sprintf("codec %d", uint8(c))
}

// CodecOf returns the codec of a batch. The batch must have a whole header.
func CodecOf(batch []byte) Codec {
	return Codec(binary.BigEndian.Uint16(batch[attrsAt:]) & attrCodec)
}

// AnyZstd says whether any of these concatenated batches of magic 2 is compressed with zstd.
func AnyZstd(batches []byte) bool {
	for len(batches) >= headerLen && batches[magicAt] == 2 {
		if CodecOf(batches) == Zstd {
			return true
		}
		size := prefixLen + int64(int32(binary.BigEndian.Uint32(batches[lengthAt:])))
		if size < headerLen || size > int64(len(batches)) {
			return false
		}
		batches = batches[size:]
	}
	return false
}

func count(batch []byte) int32          { return int32(binary.BigEndian.Uint32(batch[countAt:])) }
func firstTimestamp(batch []byte) int64 { return int64(binary.BigEndian.Uint64(batch[firstAt:])) }
func maxTimestamp(batch []byte) int64   { return int64(binary.BigEndian.Uint64(batch[latestAt:])) }

func checksum(batch []byte) uint32 {
	return crc32.Checksum(batch[attrsAt:], crc32.MakeTable(crc32.Castagnoli))
}

// setMaxTimestamp corrects the header, and the CRC with it.
func setMaxTimestamp(batch []byte, latest int64) {
	if maxTimestamp(batch) == latest {
		return
	}
	binary.BigEndian.PutUint64(batch[latestAt:], uint64(latest))
	binary.BigEndian.PutUint32(batch[crcAt:], checksum(batch))
}

// SetAppendTime marks a batch as having a log append time (ms), which overrides the timestamps of
// all its records.
func SetAppendTime(batch []byte, at int64) {
	batch[attrsAt+1] |= attrLogAppendTime
	binary.BigEndian.PutUint64(batch[latestAt:], uint64(at))
	binary.BigEndian.PutUint32(batch[crcAt:], checksum(batch))
}

// AppendTime returns the log append time (ms) of a batch, and whether it has one.
func AppendTime(batch []byte) (int64, bool) {
	if len(batch) < headerLen || batch[attrsAt+1]&attrLogAppendTime == 0 {
		return noTimestamp, false
	}
	return maxTimestamp(batch), true
}

// timestampOf returns the timestamp (ms) that consumers see for a record with this timestamp delta.
func timestampOf(batch []byte, delta int64) int64 {
	if at, ok := AppendTime(batch); ok {
		return at
	}
	return firstTimestamp(batch) + delta
}

// checkFrame returns nil when b is exactly one record batch of magic 2, with an honest length and
// CRC.
func checkFrame(b []byte, maxBytes int) error {
	if len(b) <= magicAt {
		return refuse(kerr.InvalidRecord, "%d bytes hold no record batch (want one per partition)", len(b))
	}
	if magic := int8(b[magicAt]); magic != 2 {
		return refuse(kerr.UnsupportedForMessageFormat, "unsupported message format %d (want record batches of magic 2)", magic)
	}
	if len(b) < headerLen {
		return refuse(kerr.CorruptMessage, "the record batch ends after %d bytes, within its header", len(b))
	}
	be := binary.BigEndian
	size := int64(int32(be.Uint32(b[lengthAt:]))) + prefixLen
	if size < headerLen || size > int64(len(b)) {
		return refuse(kerr.CorruptMessage, "the record batch claims %d bytes and has %d", size, len(b))
	}
	if size < int64(len(b)) {
		return refuse(kerr.InvalidRecord, "%d bytes follow the first record batch (want one batch per partition)", int64(len(b))-size)
	}
	if len(b) > maxBytes {
		return refuse(kerr.MessageTooLarge, "the record batch has %d bytes (want at most %d, message.max.bytes)", len(b), maxBytes)
	}
	if want, got := be.Uint32(b[crcAt:]), checksum(b); want != got {
		return refuse(kerr.CorruptMessage, "the record batch has CRC %08x (want %08x)", want, got)
	}
	return nil
}

// checkHeader checks the fields that can be judged without the records.
func checkHeader(b []byte, transactional bool) error {
	be := binary.BigEndian
	attrs := be.Uint16(b[attrsAt:])
	delta := int32(be.Uint32(b[deltaAt:]))
	pid, epoch, seq := int64(be.Uint64(b[pidAt:])), int16(be.Uint16(b[pEpochAt:])), int32(be.Uint32(b[seqAt:]))
	switch {
	case attrs&attrControl != 0:
		return refuse(kerr.InvalidRecord, "clients may not write control batches")
	case attrs&attrTransactional != 0 && !transactional:
		return refuse(kerr.InvalidTxnState, "a transactional batch requires a transactional id")
	case attrs&attrTransactional != 0 && pid < 0:
		return refuse(kerr.InvalidRecord, "a transactional batch requires a producer id")
	case attrs&attrLogAppendTime != 0:
		return refuse(kerr.InvalidTimestamp, "clients may not write batches with log append time")
	case CodecOf(b) > Zstd:
		return refuse(kerr.UnsupportedCompressionType, "unknown compression codec %d", attrs&attrCodec)
	case be.Uint64(b) != 0:
		return refuse(kerr.InvalidRecord, "the base offset is %d (want 0 from a producer)", int64(be.Uint64(b)))
	case count(b) <= 0 || delta != count(b)-1:
		return refuse(kerr.InvalidRecord, "the batch has %d records and last offset delta %d", count(b), delta)
	case pid < -1 || (pid >= 0 && (epoch < 0 || seq < 0)): // meaningless without a producer id; kgo still increments them
		return refuse(kerr.InvalidRecord, "producer id %d does not fit epoch %d and sequence %d", pid, epoch, seq)
	}
	return nil
}

func refuse(e *kerr.Error, format string, args ...any) error {
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), e)
}
